//! Counts the parameters of a statement as it was written.
//!
//! The engine counts those that remain in the program. A rewrite can remove one, such as an unused column of a subquery, and the
//! client still sends a value for it.

use std::collections::HashSet;

use crate::parser::schema_text::tokens;

/// The highest parameter number in `sql`, given that the engine has found `compiled`.
pub(crate) fn count(sql: &str, compiled: usize) -> usize {
    let bytes = sql.as_bytes();
    let markers = bytes.iter().filter(|byte| b"?:@$".contains(byte)).count();
    let is_numbered = |pair: &[u8]| matches!(pair, [b'?', b'0'..=b'9']);
    if markers <= compiled && !bytes.windows(2).any(is_numbered) {
        return compiled;
    }
    let (mut highest, mut names) = (0, HashSet::new());
    let mut tokens = tokens(sql).peekable();
    while let Some(token) = tokens.next() {
        let mut suffix = || {
            let is_word = |text: &str| text.starts_with(|c: char| c.is_alphanumeric() || c == '_');
            let is_digit = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
            let fits = |text| {
                if token.is("?") {
                    is_digit(text)
                } else {
                    is_word(text)
                }
            };
            tokens.next_if(|next| next.start == token.end() && fits(next.text))
        };
        highest = match token.text {
            "?" => suffix().map_or(highest + 1, |number| {
                number.text.parse().unwrap_or(0).max(highest)
            }),
            ":" | "@" => {
                let name = suffix().and_then(|name| sql.get(token.start..name.end()));
                highest + usize::from(name.is_some_and(|name| names.insert(name)))
            }
            name => highest + usize::from(name.starts_with('$') && names.insert(name)),
        };
    }
    highest.max(compiled)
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
