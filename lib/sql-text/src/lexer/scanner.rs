//! Token iterator for SQL text that is complete.

use std::borrow::Cow;

use super::{Lexer, State, TokenKind, is_word};

const BYTE_ORDER_MARK: char = '\u{feff}';

/// The kind of a [`Lexeme`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LexemeKind {
    /// A keyword, an unquoted identifier, or a part of a number: `1.5e-3` is `1`, `.`, `5e`, `-` and `3`.
    Word,
    /// A string literal or a quoted identifier, including any doubled quotes inside it.
    Quoted,
    /// An opening quote that is never closed, and the rest of the input.
    UnclosedQuote,
    /// A parameter: `?`, `?1`, `:name`, `@name`, `$name`, or one of Tcl's forms `$ns::name` and `$name(index)`.
    Parameter,
    /// `;`
    Semicolon,
    /// Any other character, or a parameter prefix without a name. An operator such as `<=` is two lexemes.
    Punctuation,
}

/// A token together with its source text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lexeme<'t> {
    /// The kind of token.
    pub kind: LexemeKind,
    /// The source text, including quotes.
    pub text: &'t str,
    /// The byte offset of the token in the input.
    pub start: usize,
}

impl<'t> Lexeme<'t> {
    /// Returns the byte offset just past the token.
    #[inline]
    pub fn end(&self) -> usize {
        self.start + self.text.len()
    }

    /// Returns whether the token is the given keyword or punctuation, ignoring ASCII case. A quoted token is not a keyword.
    #[inline]
    pub fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word)
    }

    /// Returns whether the token [is](Self::is) one of `words`.
    #[inline]
    pub fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    /// Returns whether the token begins with a quote or a square bracket.
    #[inline]
    pub fn is_quoted(&self) -> bool {
        matches!(self.kind, LexemeKind::Quoted | LexemeKind::UnclosedQuote)
    }

    /// Returns the source text without the enclosing quotes. Doubled quotes remain doubled.
    #[inline]
    pub fn inner(&self) -> &'t str {
        let end = match self.kind {
            LexemeKind::Quoted => self.text.len().saturating_sub(1),
            LexemeKind::UnclosedQuote => self.text.len(),
            _ => return self.text,
        };
        self.text.get(1..end).unwrap_or_default()
    }

    /// Returns the name or string that the token denotes: without the enclosing quotes, and with doubled quotes unescaped.
    pub fn value(&self) -> Cow<'t, str> {
        let inner = self.inner();
        let (doubled, single) = match self.text.as_bytes().first() {
            Some(b'\'') => ("''", "'"),
            Some(b'"') => ("\"\"", "\""),
            Some(b'`') => ("``", "`"),
            _ => return inner.into(),
        };
        if inner.contains(doubled) {
            inner.replace(doubled, single).into()
        } else {
            inner.into()
        }
    }
}

/// An iterator over the tokens of a complete SQL text. It skips whitespace and comments, and does not allocate.
///
/// A scanner drives a [`Lexer`] and adds the rules that need the whole input: a doubled quote does not end a token, an unclosed quote is
/// a token, and a parameter is one token. As in SQLite, a byte order mark at the start of a token is whitespace. Clone the scanner to
/// look ahead.
///
/// ```
/// use ferrolite_sql_text::lexer::Scanner;
///
/// let mut tokens = Scanner::new(r#"DROP /* old */ TABLE "a ""b"""; VACUUM"#);
/// assert!(tokens.next().unwrap().is("drop"));
/// assert_eq!(tokens.nth(1).unwrap().value(), r#"a "b""#);
/// assert_eq!(tokens.rest(), "; VACUUM");
/// ```
#[derive(Debug, Clone)]
pub struct Scanner<'t> {
    text: &'t str,
    lexer: Lexer,
}

impl<'t> Scanner<'t> {
    /// Creates a scanner at the start of `text`.
    #[inline]
    pub fn new(text: &'t str) -> Self {
        Self {
            text,
            lexer: Lexer::new(),
        }
    }

    /// Returns the byte offset just past the last token, or the length of the input once the scanner has returned `None`.
    #[inline]
    pub fn offset(&self) -> usize {
        self.lexer.position
    }

    /// Returns the input from the current [offset](Self::offset) on.
    #[inline]
    pub fn rest(&self) -> &'t str {
        self.text.get(self.offset()..).unwrap_or_default()
    }

    /// Extends a quoted token over its doubled quotes. The lexer reports `'a''b'` as two adjacent tokens.
    #[inline]
    fn finish_quoted(&mut self, quote: u8) -> LexemeKind {
        while quote != b'[' && self.text.as_bytes().get(self.offset()) == Some(&quote) {
            if self.lexer.next_token(self.text).is_none() {
                self.lexer.state = State::Normal;
                return LexemeKind::UnclosedQuote;
            }
        }
        LexemeKind::Quoted
    }

    /// Reads the parameter whose prefix is at `start`.
    fn finish_parameter(&mut self, start: usize, prefix: u8) -> LexemeKind {
        self.lexer.position = start + 1;
        if prefix == b'?' {
            self.skip_while(|byte| byte.is_ascii_digit());
            return LexemeKind::Parameter;
        }
        let mut has_name = self.skip_while(is_word);
        while self.skip_prefix("::") {
            has_name |= self.skip_while(is_word);
        }
        if !has_name {
            return LexemeKind::Punctuation;
        }
        // Quotes and semicolons have no meaning in a Tcl array index.
        if self.skip_prefix("(") {
            self.skip_while(|byte| byte != b')' && !byte.is_ascii_whitespace());
            self.skip_prefix(")");
        }
        LexemeKind::Parameter
    }

    /// Returns whether any byte was skipped.
    fn skip_while(&mut self, accepts: impl Fn(u8) -> bool) -> bool {
        let length = self.rest().bytes().take_while(|b| accepts(*b)).count();
        self.lexer.position += length;
        length > 0
    }

    /// Returns whether `prefix` was found.
    fn skip_prefix(&mut self, prefix: &str) -> bool {
        let is_found = self.rest().starts_with(prefix);
        if is_found {
            self.lexer.position += prefix.len();
        }
        is_found
    }

    #[inline]
    fn lexeme(&self, kind: LexemeKind, start: usize) -> Option<Lexeme<'t>> {
        let text = self.text.get(start..self.offset())?;
        Some(Lexeme { kind, text, start })
    }
}

impl<'t> Iterator for Scanner<'t> {
    type Item = Lexeme<'t>;

    #[inline]
    fn next(&mut self) -> Option<Lexeme<'t>> {
        loop {
            let Some(token) = self.lexer.next_token(self.text) else {
                return match std::mem::replace(&mut self.lexer.state, State::Normal) {
                    State::Quote { start, .. } => self.lexeme(LexemeKind::UnclosedQuote, start),
                    _ => None,
                };
            };
            let start = token.range.start;
            let kind = match (token.kind, *self.text.as_bytes().get(start)?) {
                (_, prefix @ (b'?' | b':' | b'@' | b'$')) => self.finish_parameter(start, prefix),
                (TokenKind::Word, 0xef) if token.text(self.text).starts_with(BYTE_ORDER_MARK) => {
                    let rest = token.text(self.text).trim_start_matches(BYTE_ORDER_MARK);
                    self.lexer.position -= rest.len();
                    continue;
                }
                (TokenKind::Word, _) => LexemeKind::Word,
                (TokenKind::Quoted, quote) => self.finish_quoted(quote),
                (TokenKind::Semicolon, _) => LexemeKind::Semicolon,
                (TokenKind::Punctuation(_), _) => LexemeKind::Punctuation,
            };
            return self.lexeme(kind, start);
        }
    }
}

/// Returns `text` from the first token of its first statement on, or `""` if it has no statement.
///
/// Skips whitespace, comments, byte order marks and empty statements, as the engine does.
pub fn skip_empty_statements(text: &str) -> &str {
    let first = Scanner::new(text).find(|token| token.kind != LexemeKind::Semicolon);
    first
        .and_then(|token| text.get(token.start..))
        .unwrap_or("")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;
    use proptest::prelude::*;

    fn texts(sql: &str) -> Vec<&str> {
        Scanner::new(sql).map(|token| token.text).collect()
    }

    #[test]
    fn quoted_tokens_are_whole_and_unescaped() {
        for (sql, kind, value) in [
            ("'it''s' x", LexemeKind::Quoted, "it's"),
            ("\"\"\"\"", LexemeKind::Quoted, "\""),
            ("`a``'b`", LexemeKind::Quoted, "a`'b"),
            ("[a''][b]", LexemeKind::Quoted, "a''"),
            ("''", LexemeKind::Quoted, ""),
            ("'", LexemeKind::UnclosedQuote, ""),
            ("'a''é; --", LexemeKind::UnclosedQuote, "a'é; --"),
            ("größe€ x", LexemeKind::Word, "größe€"),
        ] {
            let token = Scanner::new(sql).next().unwrap();
            assert_eq!((token.kind, &*token.value()), (kind, value), "{sql}");
        }
    }

    #[test]
    fn parameters_are_single_tokens() {
        assert_eq!(
            texts("?12a,:a::b(;) @c(') $d(e f$g : $ :::"),
            [
                "?12", "a", ",", ":a::b(;)", "@c(')", "$d(e", "f$g", ":", "$", ":::"
            ]
        );
    }

    #[test]
    fn byte_order_marks_and_empty_statements_are_skipped() {
        assert_eq!(texts("\u{feff}\u{feff}a\u{feff}b \u{feff}"), ["a\u{feff}b"]);
        assert_eq!(skip_empty_statements("\u{feff}; /* ; */ ;x; y"), "x; y");
        assert_eq!(skip_empty_statements(" ; /* open"), "");
    }

    proptest! {
        /// The scanner consumes any input, and each token is a non-empty slice of it, in order.
        #[test]
        fn any_input_is_consumed(text in "[aé\u{feff}1';\"`\\[\\]*/\n ?:$@()-]{0,60}") {
            let (mut scanner, mut end) = (Scanner::new(&text), 0);
            for token in scanner.by_ref() {
                prop_assert!(token.start >= end && !token.text.is_empty());
                prop_assert_eq!(&text[token.start..token.end()], token.text);
                prop_assert!(token.value().len() <= token.text.len());
                end = token.end();
            }
            prop_assert_eq!(scanner.offset(), text.len());
        }
    }
}
