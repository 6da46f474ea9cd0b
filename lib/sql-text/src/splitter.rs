//! Statement splitter for a stream of SQL text.
//!
//! A statement ends at a semicolon outside quotes and comments. The exception is the body of a trigger: there `;` only
//! separates the body's statements, and the trigger ends at `; END ;`. This is the state machine of SQLite's
//! `sqlite3_complete()`, extended to report where a statement begins and ends. A `CASE … END` in a trigger needs no
//! special handling, because its `END` never follows a semicolon.
//!
//! The splitter guarantees that every token appears in exactly one statement and in order, that comments and blank
//! lines between statements are omitted, and that it runs in linear time.

use super::lexer::{Lexer, Token, TokenKind, skip_empty_statements, tokens};

/// One statement of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    /// The text from the first token to the semicolon, inclusive.
    pub text: String,
    /// The line of the script on which the statement begins, counted from 1.
    pub line: u64,
}

/// The states of the machine that recognizes triggers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// No token has been read yet.
    Start,
    /// After `EXPLAIN`; `QUERY PLAN` may follow.
    Explain,
    /// After `CREATE`, and `TEMP` or `TEMPORARY`.
    Create,
    /// Not a trigger: the first semicolon ends the statement.
    Plain,
    /// Inside a trigger, where a semicolon does not end the statement.
    Trigger,
    /// Inside a trigger, directly after a semicolon.
    TriggerSemicolon,
    /// Inside a trigger, after `; END`.
    TriggerEnd,
}

impl Shape {
    /// Advances the state machine. Returns whether `token` ends the statement.
    fn advance(&mut self, token: &Token, text: &str) -> bool {
        let is = |keyword: &str| token.is_keyword(text, keyword);
        let semicolon = token.kind == TokenKind::Semicolon;
        let next = match *self {
            Self::Start if is("EXPLAIN") => Self::Explain,
            Self::Explain if is("QUERY") || is("PLAN") => Self::Explain,
            Self::Start | Self::Explain if is("CREATE") => Self::Create,
            Self::Create if is("TEMP") || is("TEMPORARY") => Self::Create,
            Self::Create if is("TRIGGER") => Self::Trigger,
            Self::Start | Self::Explain | Self::Create | Self::Plain => {
                *self = Self::Plain;
                return semicolon;
            }
            Self::TriggerEnd if semicolon => return true,
            Self::Trigger | Self::TriggerSemicolon | Self::TriggerEnd if semicolon => {
                Self::TriggerSemicolon
            }
            Self::TriggerSemicolon if is("END") => Self::TriggerEnd,
            Self::Trigger | Self::TriggerSemicolon | Self::TriggerEnd => Self::Trigger,
        };
        *self = next;
        false
    }
}

/// Returns the statements of a complete input without copying them. Empty statements are skipped, and a statement may
/// include comments around it.
pub fn statements(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        rest = skip_empty_statements(rest);
        // Most inputs are a single statement and need no lexing.
        let is_last = !rest.trim_end().trim_end_matches(';').contains(';');
        let mut shape = Shape::Start;
        let end = (!is_last).then(|| tokens(rest).find(|token| shape.advance(token, rest)));
        let end = end.flatten().map_or(rest.len(), |last| last.range.end);
        let (statement, after) = rest.split_at_checked(end)?;
        rest = after;
        (!statement.is_empty()).then_some(statement)
    })
}

/// Splits streamed text into statements. See the [module documentation](self).
#[derive(Debug, Clone)]
pub struct Splitter {
    /// The buffered input. Its first `done` bytes have been consumed.
    text: String,
    done: usize,
    lexer: Lexer,
    /// The start of the current statement, once its first token has been read.
    start: Option<usize>,
    shape: Shape,
    /// Lines are counted up to this byte of `text`, which lies on line `line`.
    counted: usize,
    line: u64,
}

impl Default for Splitter {
    fn default() -> Self {
        Self::new()
    }
}

impl Splitter {
    /// Creates an empty splitter at line 1.
    pub fn new() -> Self {
        Self {
            text: String::new(),
            done: 0,
            lexer: Lexer::new(),
            start: None,
            shape: Shape::Start,
            counted: 0,
            line: 1,
        }
    }

    /// Appends input: one or more whole lines, or all the remaining text.
    pub fn push(&mut self, text: &str) {
        if self.done > 0 {
            self.text.drain(..self.done);
            self.lexer.rebase(self.done);
            self.start = self.start.map(|start| start.saturating_sub(self.done));
            self.counted = self.counted.saturating_sub(self.done);
            self.done = 0;
        }
        self.text.push_str(text);
    }

    /// Returns the next complete statement, if there is one.
    pub fn next_statement(&mut self) -> Option<Statement> {
        while let Some(token) = self.lexer.next_token(&self.text) {
            if self.start.is_none() {
                if token.kind == TokenKind::Semicolon {
                    // An empty statement.
                    self.discard_to(token.range.end);
                    continue;
                }
                self.discard_to(token.range.start);
                self.start = Some(token.range.start);
            }
            if self.shape.advance(&token, &self.text) {
                return self.take(token.range.end);
            }
        }
        if self.start.is_none() && !self.lexer.is_open() {
            // Only whitespace and comments remain, and no later line needs them.
            self.discard_to(self.text.len());
        }
        None
    }

    /// Returns whether a statement is incomplete, in which case a shell shows its continuation prompt. The result is
    /// meaningful once [`next_statement`](Self::next_statement) has returned `None`.
    pub fn is_pending(&self) -> bool {
        self.start.is_some() || self.lexer.is_open()
    }

    /// Returns the number of buffered bytes that belong to no returned statement yet.
    pub fn pending_bytes(&self) -> usize {
        self.text.len().saturating_sub(self.done)
    }

    /// Returns what remains at the end of the input: a last statement without its semicolon. The splitter is empty
    /// afterwards.
    pub fn finish(&mut self) -> Option<Statement> {
        if let Some(statement) = self.next_statement() {
            return Some(statement);
        }
        let end = self.text.len();
        let rest = match (self.start, self.lexer.is_open()) {
            (Some(_), _) => self.take(end),
            // The input starts with an unclosed quote or comment. A comment is dropped. A quote is passed on, so that
            // the server reports the error.
            (None, true) => {
                let rest = self.text.get(self.done..end).unwrap_or("").trim();
                let is_comment =
                    rest.is_empty() || rest.starts_with("/*") || rest.starts_with("--");
                (!is_comment).then(|| Statement {
                    text: rest.to_owned(),
                    line: self.line,
                })
            }
            (None, false) => None,
        };
        let mut fresh = Self::new();
        fresh.line = self.line;
        *self = fresh;
        rest
    }

    /// Returns the current statement, which ends at the byte `end`.
    fn take(&mut self, end: usize) -> Option<Statement> {
        let start = self.start.take()?;
        let line = self.line;
        let text = self.text.get(start..end)?.trim_end().to_owned();
        self.discard_to(end);
        self.shape = Shape::Start;
        Some(Statement { text, line })
    }

    /// Counts the lines up to the byte `end` and marks the input before it as consumed.
    fn discard_to(&mut self, end: usize) {
        let passed = self.text.as_bytes().get(self.counted..end).unwrap_or(&[]);
        let newlines = passed.iter().filter(|byte| **byte == b'\n').count();
        self.line = self
            .line
            .saturating_add(u64::try_from(newlines).unwrap_or(u64::MAX));
        self.counted = self.counted.max(end);
        self.done = self.done.max(end);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;
    use proptest::prelude::*;

    fn split(text: &str) -> Vec<(u64, String)> {
        let mut splitter = Splitter::new();
        let mut found = Vec::new();
        for line in text.split_inclusive('\n') {
            splitter.push(line);
            while let Some(statement) = splitter.next_statement() {
                found.push((statement.line, statement.text));
            }
        }
        found.extend(splitter.finish().map(|s| (s.line, s.text)));
        found
    }

    /// Line numbers for error messages are correct across comments, blank lines and several statements on one line.
    #[test]
    fn statements_know_their_line() {
        let script = "-- a; comment\n\nSELECT 1; SELECT\n 2;\n;;\n/* x;\n y */ INSERT INTO t VALUES('a;\nb');\nlast";
        let expected = [
            (3, "SELECT 1;"),
            (3, "SELECT\n 2;"),
            (7, "INSERT INTO t VALUES('a;\nb');"),
            (9, "last"),
        ];
        assert_eq!(split(script), expected.map(|(l, t)| (l, t.to_owned())));
    }

    /// A trigger's body stays in one statement, and the next statement is separate.
    #[test]
    fn a_trigger_is_one_statement() {
        for head in [
            "CREATE TRIGGER",
            "create temp trigger",
            "EXPLAIN CREATE TEMPORARY TRIGGER",
        ] {
            let trigger = format!(
                "{head} tr AFTER INSERT ON t BEGIN\n UPDATE t SET a = CASE WHEN 1 THEN 2 END;\n DELETE FROM u; -- END;\nEND;"
            );
            let script = format!("{trigger}\nSELECT 1;");
            assert_eq!(split(&script), [(1, trigger), (5, "SELECT 1;".to_owned())]);
        }
    }

    /// BEGIN and END of a transaction are separate statements, and a table name that starts with a keyword does not
    /// start a trigger.
    #[test]
    fn begin_and_end_of_a_transaction_split() {
        let found =
            split("BEGIN; INSERT INTO t VALUES(1); END; CREATE TABLE trigger_log(a); SELECT 2;");
        assert_eq!(found.len(), 5);
    }

    /// An unclosed string at the end of the input is returned once; an unclosed comment is dropped.
    #[test]
    fn an_open_end_is_reported_once() {
        assert_eq!(split("SELECT 'abc\n"), [(1, "SELECT 'abc".to_owned())]);
        assert_eq!(split("SELECT 1; /* open\n"), [(1, "SELECT 1;".to_owned())]);
        assert_eq!(split("'open"), [(1, "'open".to_owned())]);
        assert_eq!(split("  \n-- nothing\n"), []);
    }

    /// `is_pending` selects the shell's continuation prompt.
    #[test]
    fn pending_follows_the_statement() {
        let mut splitter = Splitter::new();
        for (line, pending) in [
            ("-- c\n", false),
            ("SELECT\n", true),
            ("1;\n", false),
            ("/* \n", true),
        ] {
            splitter.push(line);
            while splitter.next_statement().is_some() {}
            assert_eq!(splitter.is_pending(), pending, "after {line:?}");
        }
    }

    proptest! {
        /// No token is lost, duplicated or reordered, for any input and any division into lines.
        #[test]
        fn every_token_comes_out_once(text in "(CREATE |TRIGGER |BEGIN |END|;|'|\"|--|/\\*|\\*/|\n| |x){0,40}") {
            let normal = |sql: &str| super::super::lexer::tokens(sql)
                .map(|token| token.text(sql).to_owned())
                .filter(|token| token != ";")
                .collect::<Vec<_>>();
            let out: Vec<String> = split(&text).iter().flat_map(|(_, s)| normal(s)).collect();
            prop_assert_eq!(out, normal(&text));
            let by_statement = |all: Vec<&str>| all.into_iter().map(normal).filter(|tokens| !tokens.is_empty()).collect::<Vec<_>>();
            let streamed = split(&text);
            prop_assert_eq!(
                by_statement(statements(&text).collect()),
                by_statement(streamed.iter().map(|(_, s)| s.as_str()).collect())
            );
        }
    }
}
