//! Balancing of AND and OR chains, so that they may be as long as in SQLite.
//!
//! ```sql
//! a OR b OR c OR d OR …
//! a OR ((b OR c) OR (d OR …))
//! ```
//!
//! The engine's parser rejects an expression that is more than 100 operators deep; SQLite's limit is 1,000. Such an
//! expression comes from a long list of conditions, or from a program that parenthesizes each step:
//! `(((a OR b) OR c) OR d) OR …`. A balanced tree means the same. A statement that the parser rejects for its depth is
//! parenthesized differently and parsed again; no other text is changed. The conditions keep their order.

use limbo_core::{Dialect, LimboError, SqliteDialect};
use turso_parser::ast::Cmd;
use turso_parser::lexer::Lexer;
use turso_parser::token::TokenType;

use super::deep_expressions;
use crate::ast::chains::MAX_FLAT_TERMS;
use crate::ast::visit::Result;

/// The maximum nesting of parentheses and CASE in a text that is balanced.
const MAX_DEPTH: usize = 1000;

/// Parses the first statement like the engine, but also accepts long chains.
pub fn parse(sql: &str) -> Result<(Option<Cmd>, usize)> {
    match SqliteDialect.parse(sql) {
        Err(error) if is_too_deep(&error) => parse_too_deep(sql).ok_or(error),
        parsed => parsed,
    }
}

/// Parses a statement that the engine's parser has rejected for its depth.
pub fn parse_too_deep(sql: &str) -> Option<(Option<Cmd>, usize)> {
    let low = EditedText::low(sql)?;
    let (cmd, end) = match SqliteDialect.parse(&low.text) {
        Err(still) if is_too_deep(&still) => {
            let parsed = deep_expressions::parse(&low.text);
            parsed.map(|(cmd, end)| (Some(cmd), end))
        }
        parsed => parsed.ok(),
    }?;
    Some((cmd, low.origin(end)))
}

pub fn is_too_deep(error: &LimboError) -> bool {
    let words = error.to_string();
    words.contains("Expression tree is too large")
}

/// An edited text, with a mapping from its offsets to those of the original.
#[derive(Debug, Default)]
pub struct EditedText {
    pub text: String,
    /// The end of each part, in this text and in the original.
    offsets: Vec<(usize, usize)>,
}

impl EditedText {
    /// Appends the replacement for the original text up to the offset `origin`.
    pub fn push(&mut self, text: &str, origin: usize) {
        self.text.push_str(text);
        self.offsets.push((self.text.len(), origin));
    }

    /// Maps an offset in this text to the original.
    pub fn origin(&self, place: usize) -> usize {
        let mut before = self.offsets.iter().rev();
        let before = before.find(|(here, _)| *here <= place);
        before.map_or(place, |(here, there)| there + (place - here))
    }

    /// Returns the text with balanced chains of AND and OR, or `None` if it is malformed.
    fn low(sql: &str) -> Option<Self> {
        let mut reader = Reader { sql, at: 0 };
        let mut low = Self::default();
        loop {
            let content = reader.content(Frame::Text, 0)?;
            low.content(&content);
            let Some(end) = content.end else {
                low.push("", reader.at);
                return Some(low);
            };
            low.push(end, reader.at);
        }
    }

    fn content(&mut self, content: &Content<'_>) {
        for item in &content.items {
            match item {
                Item::Text(text) => self.text.push_str(text),
                Item::Chain(chain) => {
                    let start = self.text.len();
                    self.chain(&chain.0, " OR ", &mut |low, all| {
                        low.chain(all, " AND ", &mut Self::operand);
                    });
                    // The parentheses that separated it from the previous word may have been removed. A needless space would
                    // change the name of a result column.
                    let (before, written) = self.text.split_at(start);
                    if !before.ends_with(['(', ',']) && !written.starts_with(char::is_whitespace) {
                        self.text.insert(start, ' ');
                    }
                }
            }
        }
    }

    /// Writes a chain. The first operand stays outside the parentheses, because it may begin with words that are not
    /// part of the condition.
    fn chain<T>(&mut self, all: &[T], operator: &str, write: &mut impl FnMut(&mut Self, &T)) {
        let Some((first, rest)) = all.split_first() else {
            return;
        };
        write(self, first);
        if all.len() > MAX_FLAT_TERMS {
            self.text.push_str(operator);
            self.balanced(rest, operator, write);
        } else {
            for one in rest {
                self.text.push_str(operator);
                write(self, one);
            }
        }
    }

    fn balanced<T>(&mut self, all: &[T], operator: &str, write: &mut impl FnMut(&mut Self, &T)) {
        match all {
            [] => {}
            [one] => write(self, one),
            _ => {
                let (left, right) = all.split_at(all.len() / 2);
                self.text.push('(');
                self.balanced(left, operator, write);
                self.text.push_str(operator);
                self.balanced(right, operator, write);
                self.text.push(')');
            }
        }
    }

    fn operand(&mut self, operand: &Operand<'_>) {
        for part in operand {
            match part {
                Part::Text(text) => self.text.push_str(text),
                Part::Nested(open, content) => {
                    self.text.push_str(open);
                    self.content(content);
                    self.text.push_str(content.end.unwrap_or_default());
                }
            }
        }
    }
}

/// A disjunction of conjunctions.
struct Chain<'a>(Vec<Vec<Operand<'a>>>);

type Operand<'a> = Vec<Part<'a>>;

enum Part<'a> {
    Text(&'a str),
    /// The token that opens parentheses or a CASE, and the content.
    Nested(&'a str, Content<'a>),
}

enum Item<'a> {
    Chain(Chain<'a>),
    /// A token that is not part of a condition.
    Text(&'a str),
}

struct Content<'a> {
    items: Vec<Item<'a>>,
    /// The closing token.
    end: Option<&'a str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Frame {
    Text,
    Brackets,
    Case,
}

impl Default for Chain<'_> {
    fn default() -> Self {
        Self(vec![vec![Vec::new()]])
    }
}

impl<'a> Chain<'a> {
    fn push(&mut self, part: Part<'a>) {
        if let Some(operand) = self.0.last_mut().and_then(|all| all.last_mut()) {
            operand.push(part);
        }
    }

    fn and(&mut self) {
        if let Some(all) = self.0.last_mut() {
            all.push(Vec::new());
        }
    }

    fn or(&mut self) {
        self.0.push(vec![Vec::new()]);
    }

    fn is_empty(&self) -> bool {
        matches!(self.0.as_slice(), [all] if matches!(all.as_slice(), [one] if one.is_empty()))
    }

    fn is_one(&self) -> bool {
        matches!(self.0.as_slice(), [all] if all.len() == 1)
    }

    /// Removes redundant parentheses.
    fn flat(self) -> Self {
        let mut flat = Vec::new();
        for all in self.0 {
            let mut flat_all = Vec::new();
            for operand in all {
                match bracketed(operand) {
                    Ok(mut inner) if inner.0.len() == 1 => {
                        flat_all.extend(inner.0.pop().unwrap_or_default())
                    }
                    Ok(inner) => flat_all.push(vec![Part::Nested(
                        " (",
                        Content {
                            items: vec![Item::Chain(inner)],
                            end: Some(")"),
                        },
                    )]),
                    Err(operand) => flat_all.push(operand),
                }
            }
            match <[Operand<'_>; 1]>::try_from(flat_all) {
                Ok([only]) => match bracketed(only) {
                    Ok(inner) => flat.extend(inner.0),
                    Err(only) => flat.push(vec![only]),
                },
                Err(flat_all) => flat.push(flat_all),
            }
        }
        Self(flat)
    }
}

/// Returns the chain inside an operand that consists only of a parenthesized chain.
fn bracketed(mut operand: Operand<'_>) -> std::result::Result<Chain<'_>, Operand<'_>> {
    let is_chain = match operand.as_slice() {
        [Part::Nested(_, content)] => {
            content.end.is_some_and(|end| end.ends_with(')'))
                && matches!(content.items.as_slice(), [Item::Chain(_)])
        }
        _ => false,
    };
    if !is_chain {
        return Err(operand);
    }
    match operand.pop() {
        Some(Part::Nested(_, mut content)) => match content.items.pop() {
            Some(Item::Chain(chain)) => Ok(chain),
            _ => Err(operand),
        },
        _ => Err(operand),
    }
}

/// Tokenizes a text with the engine's own lexer.
pub(crate) struct Reader<'a> {
    pub(crate) sql: &'a str,
    pub(crate) at: usize,
}

impl<'a> Reader<'a> {
    /// Returns the next token with the whitespace and comments before it, `Some(None)` at the end, and `None` for an
    /// invalid token.
    pub(crate) fn word(&mut self) -> Option<Option<(TokenType, &'a str)>> {
        let from = self.at;
        let mut lexer = Lexer::new(self.sql.as_bytes().get(from..)?);
        loop {
            let Some(token) = lexer.next() else {
                return Some(None);
            };
            let kind = token.ok()?.token_type;
            self.at = self.sql.len() - lexer.remaining().len();
            let kind = match kind {
                TokenType::TK_NONE => continue,
                TokenType::TK_LBRACKET => {
                    self.at += self.sql.get(self.at..)?.find(']')? + 1;
                    TokenType::TK_ID
                }
                kind => kind,
            };
            return Some(Some((kind, self.sql.get(from..self.at)?)));
        }
    }

    /// Reads to the end of a frame. Returns `None` if the text is malformed or nested too deeply.
    fn content(&mut self, frame: Frame, depth: usize) -> Option<Content<'a>> {
        use TokenType::{
            TK_AND, TK_BETWEEN, TK_CASE, TK_DISTINCT, TK_END, TK_FROM, TK_IS, TK_ISNULL, TK_LP,
            TK_NONE, TK_NOT, TK_NOTNULL, TK_OR, TK_RP, TK_SEMI,
        };
        if depth > MAX_DEPTH {
            return None;
        }
        let mut items = Vec::new();
        let mut chain = Chain::default();
        let (mut between, mut last, mut is_whole) = (0_usize, TK_NONE, false);
        let end = loop {
            let Some((kind, text)) = self.word()? else {
                break None;
            };
            let was_whole = std::mem::take(&mut is_whole);
            match kind {
                TK_LP | TK_CASE => {
                    let inner = if kind == TK_LP {
                        Frame::Brackets
                    } else {
                        Frame::Case
                    };
                    chain.push(Part::Nested(text, self.content(inner, depth + 1)?));
                    is_whole = true;
                }
                TK_RP if frame == Frame::Brackets => break Some(text),
                TK_END if frame == Frame::Case => break Some(text),
                TK_SEMI if frame == Frame::Text => break Some(text),
                TK_RP | TK_SEMI => return None,
                TK_OR => {
                    chain.or();
                    between = 0;
                }
                TK_AND if between == 0 => chain.and(),
                TK_AND => {
                    between -= 1;
                    chain.push(Part::Text(text));
                }
                TK_BETWEEN => {
                    between += 1;
                    chain.push(Part::Text(text));
                }
                TK_DISTINCT if matches!(last, TK_IS | TK_NOT) => chain.push(Part::Text(text)),
                TK_FROM if last == TK_DISTINCT => chain.push(Part::Text(text)),
                _ if joins_values(kind) => {
                    chain.push(Part::Text(text));
                    is_whole = matches!(kind, TK_ISNULL | TK_NOTNULL);
                }
                // A value that follows a value is its alias.
                _ if is_value(kind) && !was_whole => {
                    chain.push(Part::Text(text));
                    is_whole = true;
                }
                _ => {
                    finish(&mut items, std::mem::take(&mut chain), false);
                    items.push(Item::Text(text));
                    between = 0;
                }
            }
            last = kind;
        };
        if end.is_none() && frame != Frame::Text {
            return None;
        }
        let is_alone = frame == Frame::Brackets && items.is_empty();
        finish(&mut items, chain, is_alone);
        Some(Content { items, end })
    }
}

fn finish<'a>(items: &mut Vec<Item<'a>>, chain: Chain<'a>, is_alone: bool) {
    if chain.is_empty() {
        return;
    }
    // A single parenthesized operand may need its parentheses, as in VALUES.
    let is_sure = is_alone || !chain.is_one();
    items.push(Item::Chain(if is_sure { chain.flat() } else { chain }));
}

/// Whether a token appears between the values of a condition, or before one.
fn joins_values(kind: TokenType) -> bool {
    use TokenType::{
        TK_BITAND, TK_BITNOT, TK_BITOR, TK_COLLATE, TK_CONCAT, TK_DOT, TK_EQ, TK_ESCAPE, TK_EXISTS,
        TK_FILTER, TK_GE, TK_GT, TK_IN, TK_IS, TK_ISNULL, TK_LE, TK_LIKE_KW, TK_LSHIFT, TK_LT,
        TK_MATCH, TK_MINUS, TK_NE, TK_NOT, TK_NOTNULL, TK_OVER, TK_PLUS, TK_PTR, TK_REM, TK_RSHIFT,
        TK_SLASH, TK_STAR,
    };
    matches!(
        kind,
        TK_BITAND
            | TK_BITNOT
            | TK_BITOR
            | TK_COLLATE
            | TK_CONCAT
            | TK_DOT
            | TK_EQ
            | TK_ESCAPE
            | TK_EXISTS
            | TK_FILTER
            | TK_GE
            | TK_GT
            | TK_IN
            | TK_IS
            | TK_ISNULL
            | TK_LE
            | TK_LIKE_KW
            | TK_LSHIFT
            | TK_LT
            | TK_MATCH
            | TK_MINUS
            | TK_NE
            | TK_NOT
            | TK_NOTNULL
            | TK_OVER
            | TK_PLUS
            | TK_PTR
            | TK_REM
            | TK_RSHIFT
            | TK_SLASH
            | TK_STAR
    )
}

pub(super) fn is_value(kind: TokenType) -> bool {
    use TokenType::{
        TK_BLOB, TK_FLOAT, TK_ID, TK_INDEXED, TK_INTEGER, TK_JOIN_KW, TK_NULL, TK_STRING,
        TK_VARIABLE,
    };
    matches!(
        kind.fallback_id_if_ok(),
        TK_BLOB
            | TK_FLOAT
            | TK_ID
            | TK_INDEXED
            | TK_INTEGER
            | TK_JOIN_KW
            | TK_NULL
            | TK_STRING
            | TK_VARIABLE
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn low(sql: &str) -> String {
        EditedText::low(sql).map_or_else(String::new, |low| low.text)
    }

    #[test]
    fn few_conditions_keep_their_order() {
        for (sql, wanted) in [
            (
                "SELECT a OR b /* OR */ AND (c) x, \"OR\" FROM [a b] WHERE ((a OR b) OR (c AND d)) OR NOT (e OR f)",
                "SELECT a OR b AND c x, \"OR\" FROM [a b] WHERE a OR b OR c AND d OR NOT (e OR f)",
            ),
            (
                "VALUES (1); SELECT (a OR b) AND c BETWEEN 1 AND 2 AND (d, e) = (1, 2)",
                "VALUES (1); SELECT (a OR b) AND c BETWEEN 1 AND 2 AND (d, e) = (1, 2)",
            ),
            (
                "UPDATE t SET a = (b OR c), d = CASE WHEN (x OR y) OR z THEN 1 END WHERE x IN ((SELECT 1)) OR (y)",
                "UPDATE t SET a = (b OR c), d = CASE WHEN x OR y OR z THEN 1 END WHERE x IN ((SELECT 1)) OR y",
            ),
        ] {
            let words = |sql: &str| {
                sql.split_whitespace()
                    .collect::<Vec<_>>()
                    .join(" ")
                    .replace("( ", "(")
            };
            assert_eq!(words(&low(sql)), wanted);
        }
        for sql in [
            "SELECT (1",
            "SELECT 1)",
            "SELECT CASE 1",
            "SELECT 'x",
            "SELECT [x",
        ] {
            assert!(EditedText::low(sql).is_none(), "{sql}");
        }
    }

    #[test]
    fn long_chains_are_parsed() {
        let conditions = " OR (a = 1 AND b = 2)".repeat(999);
        let sql = format!("SELECT 1 WHERE 0{conditions} ; SELECT 2");
        assert!(SqliteDialect.parse(&sql).is_err());
        let low = low(&sql);
        let parsed = SqliteDialect.parse(&low);
        assert!(parsed.is_ok(), "{:?} {}", parsed.err(), &low[..300]);
        assert_eq!(parse(&sql).map(|(_, end)| end).ok(), Some(sql.len() - 8));
    }
}
