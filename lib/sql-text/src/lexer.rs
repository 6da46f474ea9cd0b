//! SQL lexer: words, quotes and comments.
//!
//! [`Lexer`] is incremental. If the input ends inside a string or a comment, it resumes at the same byte when more
//! input arrives, so a statement that arrives in a million lines is still read only once. [`Scanner`] builds on it for
//! input that is complete, and also recognizes parameters and doubled quotes.
//!
//! The rules are those of SQLite's tokenizer: `'…'`, `"…"`, `` `…` `` and `[…]` are quotes (a doubled quote is an
//! escaped quote), `--` starts a comment that ends with the line, `/*` starts one that ends at `*/`, and every byte
//! above 127 is part of a word.

mod scanner;

use std::ops::Range;

pub use scanner::{Lexeme, LexemeKind, Scanner, skip_empty_statements};

/// The kind of a [`Token`]. Whitespace and comments are not tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenKind {
    /// A keyword, an unquoted identifier, or a number.
    Word,
    /// A string literal or a quoted identifier, with its quotes.
    Quoted,
    /// `;`
    Semicolon,
    /// Any other single byte.
    Punctuation(u8),
}

/// A token and its position in the input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// The kind of token.
    pub kind: TokenKind,
    /// The byte range of the token.
    pub range: Range<usize>,
}

impl Token {
    /// Returns the token's source text. `text` is the input that the token was read from.
    pub fn text<'t>(&self, text: &'t str) -> &'t str {
        text.get(self.range.clone()).unwrap_or("")
    }

    /// Returns whether the token is the given keyword, ignoring ASCII case.
    pub fn is_keyword(&self, text: &str, keyword: &str) -> bool {
        self.kind == TokenKind::Word && self.text(text).eq_ignore_ascii_case(keyword)
    }
}

/// The construct that the lexer is inside of.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Normal,
    /// A quoted token that began at `start` and ends at the byte `close`.
    Quote {
        start: usize,
        close: u8,
    },
    LineComment,
    BlockComment,
}

/// An incremental tokenizer. See the [module documentation](self).
#[derive(Debug, Clone, Default)]
pub struct Lexer {
    /// The offset of the next byte to read. It never exceeds the length of the input.
    position: usize,
    state: State,
}

impl Lexer {
    /// Creates a lexer at the start of the input.
    #[inline]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns whether the input read so far ends inside a string, a quoted identifier or a block comment.
    pub fn is_open(&self) -> bool {
        matches!(self.state, State::Quote { .. } | State::BlockComment)
    }

    /// Adjusts the lexer after the first `bytes` bytes of the input were removed. They must precede every token that
    /// has not been returned yet.
    pub fn rebase(&mut self, bytes: usize) {
        self.position = self.position.saturating_sub(bytes);
        if let State::Quote { start, .. } = &mut self.state {
            *start = start.saturating_sub(bytes);
        }
    }

    /// Returns the next token of `text`, or `None` at its end.
    ///
    /// `text` must be the input of the previous call, optionally with more appended. It must not end inside a word or
    /// between the two characters of `--`, `/*` or `*/`, so feed whole lines. The second quote of a doubled quote
    /// starts another quoted token; [`Scanner`] joins the two.
    #[inline]
    pub fn next_token(&mut self, text: &str) -> Option<Token> {
        let bytes = text.as_bytes();
        loop {
            match self.state {
                State::Normal => {}
                State::Quote { start, close } => {
                    if !self.skip_past(text, &[close]) {
                        return None;
                    }
                    return Some(self.token(TokenKind::Quoted, start));
                }
                State::LineComment => {
                    if !self.skip_past(text, b"\n") {
                        return None;
                    }
                }
                State::BlockComment => {
                    if !self.skip_past(text, b"*/") {
                        return None;
                    }
                }
            }
            let start = self.position;
            let byte = *bytes.get(start)?;
            self.position += 1;
            match byte {
                b' ' | b'\t' | b'\n' | b'\r' | b'\x0c' => {}
                b'\'' | b'"' | b'`' => self.state = State::Quote { start, close: byte },
                b'[' => self.state = State::Quote { start, close: b']' },
                b'-' if bytes.get(self.position) == Some(&b'-') => {
                    self.state = State::LineComment;
                }
                b'/' if bytes.get(self.position) == Some(&b'*') => {
                    self.position += 1;
                    self.state = State::BlockComment;
                }
                b';' => return Some(self.token(TokenKind::Semicolon, start)),
                _ if is_word(byte) => {
                    while bytes.get(self.position).copied().is_some_and(is_word) {
                        self.position += 1;
                    }
                    return Some(self.token(TokenKind::Word, start));
                }
                _ => return Some(self.token(TokenKind::Punctuation(byte), start)),
            }
        }
    }

    /// Advances past the next `end`, which closes the current quote or comment. If there is none yet, advances to the
    /// end of the input and returns `false`.
    fn skip_past(&mut self, text: &str, end: &[u8]) -> bool {
        let rest = text.get(self.position..).unwrap_or("");
        let found = match end {
            // `find` uses `memchr`, which matters for long literals.
            [byte] => rest.find(char::from(*byte)),
            _ => rest
                .as_bytes()
                .windows(end.len())
                .position(|window| window == end),
        };
        match found {
            Some(offset) => {
                self.position += offset + end.len();
                self.state = State::Normal;
                true
            }
            None => {
                self.position = text.len();
                false
            }
        }
    }

    #[inline]
    fn token(&self, kind: TokenKind, start: usize) -> Token {
        Token {
            kind,
            range: start..self.position,
        }
    }
}

/// Returns whether a byte can be part of a word, like SQLite's `IdChar`.
#[inline]
fn is_word(byte: u8) -> bool {
    static IS_WORD: [bool; 256] = {
        let mut table = [false; 256];
        let (mut rest, mut byte) = (table.as_mut_slice(), 0_u8);
        while let [entry, others @ ..] = rest {
            *entry = byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'$' || byte >= 0x80;
            (rest, byte) = (others, byte.wrapping_add(1));
        }
        table
    };
    IS_WORD.get(usize::from(byte)) == Some(&true)
}

/// Returns the tokens of a complete input.
pub fn tokens(text: &str) -> impl Iterator<Item = Token> {
    let mut lexer = Lexer::new();
    std::iter::from_fn(move || lexer.next_token(text))
}

/// Returns the length of SQL from the first token of its first statement on.
#[must_use]
pub fn significant_bytes(sql: &str) -> usize {
    tokens(sql)
        .find(|it| it.kind != TokenKind::Semicolon)
        .map_or(0, |it| sql.len() - it.range.start)
}

/// Terminates a trailing comment, so that a semicolon can be appended to the statement. The schema stores some
/// statements with such a comment.
pub fn closed(statement: &str) -> String {
    let mut lexer = Lexer::new();
    while lexer.next_token(statement).is_some() {}
    let end = match lexer.state {
        State::LineComment => "\n",
        State::BlockComment => " */",
        State::Normal | State::Quote { .. } => "",
    };
    format!("{statement}{end}")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;
    use proptest::prelude::*;

    fn texts(sql: &str) -> Vec<&str> {
        let ranges: Vec<_> = tokens(sql).map(|token| token.range).collect();
        ranges.into_iter().map(|range| &sql[range]).collect()
    }

    /// Comments and whitespace are skipped, and have no meaning inside quotes.
    #[test]
    fn quotes_hide_and_comments_vanish() {
        assert_eq!(
            texts("a-- x;\n b /* ; */ 'c;--' [d;] \"e\" `f` ;-1"),
            ["a", "b", "'c;--'", "[d;]", "\"e\"", "`f`", ";", "-", "1"]
        );
        assert_eq!(texts("/*/ still a comment */ x"), ["x"]);
        assert_eq!(texts("größe"), ["größe"]);
    }

    /// In a dump, a view that ends with a comment must not run into the next statement.
    #[test]
    fn no_comment_swallows_the_semicolon() {
        for (kept, written) in [
            ("SELECT 1 -- one", "SELECT 1 -- one\n"),
            ("SELECT 1 /* one", "SELECT 1 /* one */"),
            ("SELECT '--' /* one */", "SELECT '--' /* one */"),
            ("SELECT 1 -- one\n", "SELECT 1 -- one\n"),
        ] {
            assert_eq!(closed(kept), written);
        }
    }

    proptest! {
        /// Input that is fed line by line yields the same tokens as the whole input.
        #[test]
        fn feeding_lines_changes_nothing(text in "[a';\"\\[\\]*/\n -]{0,80}") {
            let whole: Vec<_> = tokens(&text).collect();
            let mut lexer = Lexer::new();
            let mut fed = String::new();
            let mut pieces = Vec::new();
            for line in text.split_inclusive('\n') {
                fed.push_str(line);
                while let Some(token) = lexer.next_token(&fed) {
                    pieces.push(token);
                }
            }
            prop_assert_eq!(pieces, whole);
        }
    }
}
