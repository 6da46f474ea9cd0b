//! The parameter count of a statement as it was written.
//!
//! The engine counts the parameters that remain in the program. A rewrite can remove one, for example with an unused
//! column of a subquery, and the client still sends a value for it.

use ferrolite_sql_text::Parameters;

/// The highest parameter number in `sql`, given that the engine has found `compiled`.
pub(crate) fn count(sql: &str, compiled: usize) -> usize {
    let bytes = sql.as_bytes();
    let (mut markers, mut is_numbered) = (0, false);
    for (at, byte) in bytes.iter().enumerate() {
        if matches!(byte, b'?' | b':' | b'@' | b'$') {
            markers += 1;
            is_numbered |= *byte == b'?' && bytes.get(at + 1).is_some_and(u8::is_ascii_digit);
        }
    }
    if markers <= compiled && !is_numbered {
        return compiled;
    }
    Parameters::of(sql).count().max(compiled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_numbered_as_in_sqlite() {
        for (sql, expected) in [
            ("SELECT '?', \":a\", a$b -- ?", 0),
            ("SELECT ?, ?FROM t", 2),
            ("SELECT ?5, ?, ?2", 6),
            ("SELECT :a, @a, $a, :a, $a, ?", 4),
        ] {
            assert_eq!(count(sql, 0), expected, "{sql}");
        }
    }
}
