//! The words that options, rank functions and queries consist of. Each function returns a word and the remaining text.

/// Splits off ASCII letters, digits, underscores, the substitute character and all non-ASCII characters.
pub(super) fn split_bareword(text: &str) -> Option<(&str, &str)> {
    let is_allowed = |it: &u8| it.is_ascii_alphanumeric() || matches!(it, b'_' | 0x1a | 0x80..);
    let length = text.bytes().take_while(is_allowed).count();
    text.split_at_checked(length).filter(|_| length > 0)
}

/// Splits off a word in any of SQL's quotes, and unquotes it.
pub(super) fn split_quoted(text: &str) -> Option<(String, &str)> {
    let close = match text.chars().next()? {
        '[' => ']',
        quote @ ('\'' | '"' | '`') => quote,
        _ => return None,
    };
    let (mut word, mut rest) = (String::new(), text.get(1..)?);
    loop {
        let (part, after) = rest.split_once(close)?;
        word.push_str(part);
        match after.strip_prefix(close) {
            Some(after) => rest = after,
            None => return Some((word, after)),
        }
        word.push(close);
    }
}

/// Splits off a bareword or a quoted word.
pub(super) fn split_word(text: &str) -> Option<(String, &str)> {
    let bareword = split_bareword(text).map(|(word, rest)| (word.to_owned(), rest));
    bareword.or_else(|| split_quoted(text))
}

/// Returns the text before the first NUL, where SQLite stops reading queries and patterns.
pub(super) fn before_nul(text: &str) -> &str {
    text.split('\0').next().unwrap_or_default()
}
