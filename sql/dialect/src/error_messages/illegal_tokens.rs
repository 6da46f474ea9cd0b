//! Detection of illegal tokens, for SQLite's message `unrecognized token: "1a"`.

use ferrolite_sql_text::lexer::{Lexeme, LexemeKind, Scanner};

/// Returns the first illegal token of a statement.
pub(super) fn illegal(sql: &str) -> Option<&str> {
    let mut tokens = Scanner::new(sql).peekable();
    while let Some(token) = tokens.next() {
        let next = tokens.peek().filter(|next| next.start == token.end());
        let end = match token.text.chars().next()? {
            ';' => return None,
            _ if token.kind == LexemeKind::UnclosedQuote => Some(token.end()),
            '0'..='9' => (!is_number(token.text, next)).then_some(token.end()),
            '#' | '\\' | '^' | '{' | '}' => Some(token.end()),
            '$' | '@' | ':' => (token.kind != LexemeKind::Parameter).then_some(token.end()),
            '!' => next
                .is_none_or(|next| next.text != "=")
                .then_some(token.end()),
            'x' | 'X' => next
                .filter(|next| token.text.len() == 1 && next.text.starts_with('\''))
                .filter(|next| !is_blob(next.text))
                .map(Lexeme::end),
            _ => None,
        };
        if let Some(end) = end {
            return sql.get(token.start..end);
        }
    }
    None
}

/// Returns whether a word that begins with a digit is a number, or the part of a number before the sign of its
/// exponent.
fn is_number(word: &str, next: Option<&Lexeme<'_>>) -> bool {
    let is_whole = |text: &str| {
        text.bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'_')
    };
    if let Some(digits) = word.strip_prefix("0x").or_else(|| word.strip_prefix("0X")) {
        return !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    }
    match word.split_once(['e', 'E']) {
        Some((digits, "")) => {
            is_whole(digits) && next.is_some_and(|next| matches!(next.text, "+" | "-"))
        }
        Some((digits, exponent)) => is_whole(digits) && is_whole(exponent),
        None => is_whole(word),
    }
}

/// Returns whether a quoted string consists of pairs of hexadecimal digits.
fn is_blob(quoted: &str) -> bool {
    let digits = quoted.trim_matches('\'');
    digits.len().is_multiple_of(2) && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Illegal tokens are found, and similar legal ones are not.
    #[test]
    fn parts() {
        for (sql, wanted) in [
            ("SELECT 'a", Some("'a")),
            ("SELECT 'a''", Some("'a''")),
            ("SELECT 1a, 2", Some("1a")),
            ("SELECT x'0'", Some("x'0'")),
            ("SELECT a # b", Some("#")),
            ("SELECT !a", Some("!")),
            (
                "SELECT 1.5e-3, 1e5, 0xAf, x'00', a != b, ?1, :a, @b, $c, \"a\"\"b\", [a], x; 1a",
                None,
            ),
        ] {
            assert_eq!(illegal(sql), wanted, "{sql}");
        }
    }
}
