//! Statement normalization: the text of a statement without its values, for statistics and logs.
//!
//! ```
//! use ferrolite_sql_text::normalize::normalize;
//!
//! let normalized = normalize("SELECT a FROM t /* report */ WHERE b = 'x' AND c IN (1, 2);", |_| false);
//! assert_eq!(normalized.text, "SELECT a FROM t WHERE b = ? AND c IN (...)");
//! ```
//!
//! Literals, parameters, PRAGMA arguments and savepoint names become `?`, and comments are removed. SQLite reads a
//! double-quoted word as a string unless it names something, so such a word is kept only if it is known to be a name.

use crate::lexer::{Lexeme, LexemeKind, Scanner, skip_empty_statements};

/// The lengths to which the beginning and the end of a long text are cut, in bytes. The end has the conditions.
const HEAD_BYTES: usize = 700;
const TAIL_BYTES: usize = 295;
const ELLIPSIS: &str = " … ";

/// Keywords that are followed by an operand. After `IS` and `NOT`, `NULL` is part of the operator.
const BEFORE_OPERANDS: &[&str] = &[
    "and", "between", "case", "default", "else", "having", "like", "limit", "offset", "on", "or",
    "select", "then", "when", "where",
];

/// Keywords that are followed by a name, and never by an expression.
const BEFORE_NAMES: &[&str] = &[
    "add",
    "as",
    "collate",
    "column",
    "constraint",
    "exists",
    "index",
    "into",
    "join",
    "over",
    "references",
    "table",
    "to",
    "trigger",
    "update",
    "view",
    "window",
];

/// The keywords of statements whose only other word is a savepoint name. ORMs generate a new one each time.
const SAVEPOINT_KEYWORDS: &[&str] = &["release", "rollback", "savepoint", "to", "transaction"];

/// A statement without its values.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Normalized {
    /// The text: one line of at most 1,000 bytes, without control characters.
    pub text: String,
    /// A hash of the text before it was cut, ignoring whitespace and ASCII case. It is the same in every process.
    pub id: u64,
}

/// Normalizes one statement. `is_name` is asked about each double-quoted word that may be a string.
pub fn normalize(sql: &str, is_name: impl Fn(&str) -> bool) -> Normalized {
    let mut normalizer = Normalizer {
        tokens: Scanner::new(skip_empty_statements(sql)),
        is_name,
        text: String::with_capacity(sql.len().min(HEAD_BYTES)),
        previous: "",
        before_previous: "",
        clause: Clause::Start,
        groups: Vec::new(),
    };
    normalizer.run();
    let mut text = normalizer.text;
    text.truncate(text.trim_end_matches([';', ' ']).len());
    Normalized {
        id: hash(&text),
        text: printable(cut(text)),
    }
}

/// The parts of a statement in which words have a special meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Clause {
    /// Before the statement's verb.
    Start,
    /// Between `CREATE` and the kind of object.
    Create,
    /// Between `CREATE TABLE` and its columns.
    TableName,
    PragmaName,
    PragmaArgument,
    Savepoint,
    Other,
}

/// What an open parenthesis begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    /// The operand of `IN`, which starts at this offset of the normalized text.
    List(usize),
    /// The first row of `VALUES`.
    Row,
    /// The column definitions of `CREATE TABLE`.
    Columns,
    Other,
}

struct Normalizer<'t, F> {
    tokens: Scanner<'t>,
    is_name: F,
    text: String,
    /// The last two tokens, as they were written to `text`.
    previous: &'t str,
    before_previous: &'t str,
    clause: Clause,
    groups: Vec<Group>,
}

impl<'t, F: Fn(&str) -> bool> Normalizer<'t, F> {
    fn run(&mut self) {
        let mut end = 0;
        while let Some(token) = self.tokens.next() {
            if token.start > end {
                self.text.push(' ');
            }
            let written = if self.take_value(token) {
                "?"
            } else {
                token.text
            };
            match written {
                "(" => self.open(),
                ")" => self.close(),
                _ => self.text.push_str(written),
            }
            self.clause = self.clause_after(token);
            (self.before_previous, self.previous) = (self.previous, written);
            end = self.tokens.offset();
        }
    }

    fn clause_after(&self, token: Lexeme<'_>) -> Clause {
        match self.clause {
            Clause::Start if token.is_any(&["explain", "query", "plan"]) => Clause::Start,
            Clause::Start if token.is("create") => Clause::Create,
            Clause::Start if token.is("pragma") => Clause::PragmaName,
            Clause::Start if token.is_any(SAVEPOINT_KEYWORDS) => Clause::Savepoint,
            Clause::Create if token.is_any(&["temp", "temporary"]) => Clause::Create,
            Clause::Create if token.is("table") => Clause::TableName,
            Clause::Start | Clause::Create => Clause::Other,
            Clause::TableName if token.is_any(&["(", "as"]) => Clause::Other,
            Clause::PragmaName if token.is_any(&["(", "="]) => Clause::PragmaArgument,
            unchanged => unchanged,
        }
    }

    /// Returns whether a value begins with `token`, and consumes the rest of it.
    fn take_value(&mut self, token: Lexeme<'t>) -> bool {
        let rest = self.tokens.rest();
        match (token.kind, token.text.as_bytes()) {
            (LexemeKind::Parameter | LexemeKind::UnclosedQuote, _) | (_, [b'\'', ..]) => true,
            (_, [b'0'..=b'9', ..]) => self.take_number(token),
            (_, b".") => starts_with_digit(rest) && self.take_number(token),
            (_, b"-" | b"+") => {
                let is_number = |next: Lexeme<'_>| starts_with_digit(next.text) || next.is(".");
                self.expects_operand()
                    && self.peek().is_some_and(is_number)
                    && self
                        .tokens
                        .next()
                        .is_some_and(|next| self.take_number(next))
            }
            (_, b"x" | b"X") if rest.starts_with('\'') => self.tokens.next().is_some(),
            (LexemeKind::Word | LexemeKind::Quoted, _) if self.is_word_a_value(token) => true,
            (_, [b'"', ..]) => !self.is_in_place_of_name() && !(self.is_name)(&token.value()),
            _ => token.is_any(&["null", "true", "false"]) && self.expects_operand(),
        }
    }

    /// Consumes the other tokens of a number such as `1.5e-3`. Always returns true.
    fn take_number(&mut self, mut last: Lexeme<'t>) -> bool {
        let is_hexadecimal = matches!(last.text.as_bytes(), [b'0', b'x' | b'X', ..]);
        loop {
            let continues = match (last.text.as_bytes(), self.tokens.rest().as_bytes()) {
                (_, [b'.', ..]) | (b"." | b"+" | b"-", [b'0'..=b'9' | b'e' | b'E', ..]) => true,
                ([.., b'e' | b'E'], [b'+' | b'-', b'0'..=b'9', ..]) => !is_hexadecimal,
                _ => false,
            };
            match continues.then(|| self.tokens.next()).flatten() {
                Some(next) => last = next,
                None => return true,
            }
        }
    }

    /// Whether a word is a value here, however it is quoted.
    fn is_word_a_value(&self, token: Lexeme<'_>) -> bool {
        match self.clause {
            Clause::PragmaArgument => true,
            Clause::Savepoint => !token.is_any(SAVEPOINT_KEYWORDS),
            // The message of RAISE.
            _ if self.previous == "," => {
                is_any(self.before_previous, &["abort", "fail", "rollback"])
            }
            _ => {
                is_any(self.previous, &["default"])
                    && !is_any(self.before_previous, &["set"])
                    && !token.is_any(&[
                        "values",
                        "current_date",
                        "current_time",
                        "current_timestamp",
                    ])
            }
        }
    }

    /// Whether the grammar allows no string in place of the current token.
    fn is_in_place_of_name(&self) -> bool {
        let previous = self.previous;
        previous == "."
            || self.peek().is_some_and(|next| next.is_any(&[".", "("]))
            // An alias without AS.
            || previous == ")"
            || previous.starts_with('"')
            || is_any(previous, BEFORE_NAMES)
            || is_any(previous, &["from"]) && !is_any(self.before_previous, &["distinct"])
            || is_any(previous, &["with", "recursive"])
            || is_any(previous, &["(", ","]) && self.groups.last() == Some(&Group::Columns)
    }

    fn expects_operand(&self) -> bool {
        let is_operator = |c: char| "(,=<>+-*/%|&~".contains(c);
        self.previous.starts_with(is_operator) || is_any(self.previous, BEFORE_OPERANDS)
    }

    fn peek(&self) -> Option<Lexeme<'t>> {
        self.tokens.clone().next()
    }

    fn open(&mut self) {
        self.text.push('(');
        self.groups.push(match self.previous {
            _ if self.clause == Clause::TableName => Group::Columns,
            word if is_any(word, &["in"]) => Group::List(self.text.len()),
            word if is_any(word, &["values"]) => Group::Row,
            _ => Group::Other,
        });
    }

    fn close(&mut self) {
        let group = self.groups.pop();
        if let Some(Group::List(start)) = group
            && let Some(list) = self.text.get(start..)
            && list.bytes().all(|byte| b"?,() ".contains(&byte))
        {
            self.text.truncate(start);
            self.text.push_str("...");
        }
        self.text.push(')');
        if group == Some(Group::Row) && self.skip_row() {
            while self.skip_row() {}
            self.text.push_str(", ...");
        }
    }

    /// Skips a comma and a row of `VALUES`, if they follow.
    fn skip_row(&mut self) -> bool {
        let mut ahead = self.tokens.clone();
        if ![",", "("]
            .iter()
            .all(|text| ahead.next().is_some_and(|next| next.is(text)))
        {
            return false;
        }
        let mut depth = 1_usize;
        while depth > 0
            && let Some(token) = ahead.next()
        {
            depth = depth + usize::from(token.is("(")) - usize::from(token.is(")"));
        }
        self.tokens = ahead;
        true
    }
}

fn is_any(word: &str, words: &[&str]) -> bool {
    words.iter().any(|it| it.eq_ignore_ascii_case(word))
}

fn starts_with_digit(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit())
}

/// FNV-1a. A space counts only where it separates two words.
fn hash(text: &str) -> u64 {
    let add = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii();
    let (mut hash, mut last, mut is_separated) = (0xcbf2_9ce4_8422_2325, b' ', false);
    for byte in text.bytes() {
        if byte != b' ' {
            if is_separated && is_word(last) && is_word(byte) {
                hash = add(hash, b' ');
            }
            (hash, last) = (add(hash, byte.to_ascii_lowercase()), byte);
        }
        is_separated = byte == b' ';
    }
    hash
}

/// Removes the middle of a long text.
fn cut(text: String) -> String {
    if text.len() <= HEAD_BYTES + ELLIPSIS.len() + TAIL_BYTES {
        return text;
    }
    let (head, _) = text.split_at(text.floor_char_boundary(HEAD_BYTES));
    let (_, tail) = text.split_at(text.ceil_char_boundary(text.len() - TAIL_BYTES));
    [head, ELLIPSIS, tail].concat()
}

/// Replaces the characters of quoted names that would end a line, control a terminal or change the writing direction.
fn printable(text: String) -> String {
    let is_special = |c: char| {
        c.is_control()
            || matches!(c, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    if text.contains(is_special) {
        text.replace(is_special, " ")
    } else {
        text
    }
}

#[cfg(test)]
mod tests;
