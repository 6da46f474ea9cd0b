//! INSERTs of a script that go to the server together.
//!
//! A dump has one for each row. Sent one by one they would spend nearly all of their time on the way, being compiled and, outside
//! of a transaction, being committed. So those that follow each other, and put nothing but literals into the same table, become
//! one INSERT of many rows, in a transaction of its own or behind a savepoint. When that fails it is taken back and they are run
//! one by one: then all before the one that is wrong are done, and the error names its line, as if each had gone alone. The last
//! one always does, so that `changes()` tells the next statement what it would have told it anyway. While more may follow, it waits
//! and goes with them.

use crate::sql::lexer::{TokenKind, tokens};
use crate::sql::{Statement, classify};

/// So many rows go together at most.
const MAX_STATEMENTS: usize = 4000;
/// With the statement that reaches this they are sent.
const MAX_BYTES: usize = 1 << 20;

/// What makes statements that are sent together one, whatever becomes of a part of them.
#[derive(Debug, Clone, Copy)]
pub(super) struct BatchTransaction {
    begin: &'static str,
    end: &'static str,
    /// Takes back what was sent.
    pub(super) undo: &'static str,
}

impl BatchTransaction {
    pub(super) fn new(in_transaction: bool) -> Self {
        match in_transaction {
            true => Self {
                begin: "SAVEPOINT ferrolite_shell;",
                end: "RELEASE ferrolite_shell;",
                undo: "ROLLBACK TO ferrolite_shell; RELEASE ferrolite_shell;",
            },
            false => Self {
                begin: "BEGIN IMMEDIATE;",
                end: "COMMIT;",
                undo: "ROLLBACK;",
            },
        }
    }

    /// All statements as one.
    pub(super) fn together(self, statements: &[Statement]) -> Option<String> {
        let head = head(&statements.first()?.text)?;
        let mut text = format!("{}\n{head}", self.begin);
        for (index, statement) in statements.iter().enumerate() {
            text.push_str(if index == 0 { "\n" } else { ",\n" });
            text.push_str(statement.text.strip_prefix(head)?.strip_suffix(';')?);
        }
        text.push_str(";\n");
        text.push_str(self.end);
        Some(text)
    }
}

/// What a dump has in its rows besides literals: these are the same whenever they are asked.
const CONSTANT: [&str; 7] = ["NULL", "TRUE", "FALSE", "X", "replace", "char", "unistr"];

/// Statements that wait to be sent.
#[derive(Debug, Default)]
pub(super) struct InsertBatch {
    statements: Vec<Statement>,
    bytes: usize,
}

impl InsertBatch {
    /// Keeps a statement if it can go with those that are here; else it is given back.
    pub(super) fn add(&mut self, statement: Statement) -> Option<Statement> {
        let Some(head) = head(&statement.text) else {
            return Some(statement);
        };
        let first = self.statements.first();
        if first.is_some_and(|first| !first.text.starts_with(head)) {
            return Some(statement);
        }
        self.bytes = self.bytes.saturating_add(statement.text.len());
        self.statements.push(statement);
        None
    }

    pub(super) fn is_full(&self) -> bool {
        self.statements.len() >= MAX_STATEMENTS || self.bytes >= MAX_BYTES
    }

    /// Hands out all but the last, which may have company yet.
    pub(super) fn take_full(&mut self) -> Vec<Statement> {
        let last = self.statements.pop();
        let all = self.take();
        self.bytes = last.as_ref().map_or(0, |last| last.text.len());
        self.statements.extend(last);
        all
    }

    /// Hands them out, and is empty.
    pub(super) fn take(&mut self) -> Vec<Statement> {
        self.bytes = 0;
        std::mem::take(&mut self.statements)
    }
}

/// What stands before the rows of a statement that only inserts constants: `INSERT INTO t VALUES`.
fn head(sql: &str) -> Option<&str> {
    let begins = sql.get(.."INSERT INTO".len())?;
    if !begins.eq_ignore_ascii_case("INSERT INTO") || classify(sql).returns_rows {
        return None;
    }
    let mut tokens = tokens(sql);
    let values = tokens.find(|token| token.is_keyword(sql, "VALUES"))?;
    let is_constant = tokens.all(|token| match token.kind {
        TokenKind::Word => {
            let word = token.text(sql);
            word.starts_with(|c: char| c.is_ascii_digit())
                || CONSTANT
                    .iter()
                    .any(|known| word.eq_ignore_ascii_case(known))
        }
        TokenKind::Quoted => token.text(sql).starts_with('\''),
        TokenKind::Semicolon => true,
        TokenKind::Punctuation(sign) => b"(),.+-/*".contains(&sign),
    });
    let has_end = sql.ends_with(';');
    (is_constant && has_end).then(|| sql.get(..values.range.end))?
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn statement(text: &str) -> Statement {
        Statement {
            text: text.to_owned(),
            line: 1,
        }
    }

    /// Protects: only what is the same together as alone goes together.
    #[test]
    fn constants_for_one_table_go_together() {
        let rows = [
            "INSERT INTO \"t\" VALUES(1,'a;b',NULL);",
            "INSERT INTO \"t\" VALUES(-2.5e-3,replace('a\\nb','\\n',char(10)),X'00');",
        ];
        let mut insert_batch = InsertBatch::default();
        for row in rows {
            assert_eq!(insert_batch.add(statement(row)), None);
        }
        for other in [
            "INSERT INTO \"t2\" VALUES(1,2,3);",
            "INSERT INTO \"t\" VALUES(1,2,3) RETURNING a;",
            "INSERT INTO \"t\" VALUES(last_insert_rowid(),2,3);",
            "INSERT INTO \"t\" VALUES((SELECT 1),2,3);",
            "INSERT INTO \"t\" VALUES(?,2,3);",
            "INSERT INTO \"t\" VALUES(1,2,3) ON CONFLICT DO NOTHING;",
            "INSERT INTO \"t\" SELECT 1,2,3;",
            "INSERT OR ROLLBACK INTO \"t\" VALUES(1,2,3);",
            "INSERT INTO \"t\" VALUES(1,2,3)",
            "SELECT 1;",
        ] {
            assert_eq!(insert_batch.add(statement(other)), Some(statement(other)));
        }
        assert_eq!(
            BatchTransaction::new(true)
                .together(&insert_batch.take())
                .unwrap(),
            "SAVEPOINT ferrolite_shell;\n\
             INSERT INTO \"t\" VALUES\n\
             (1,'a;b',NULL),\n\
             (-2.5e-3,replace('a\\nb','\\n',char(10)),X'00');\n\
             RELEASE ferrolite_shell;"
        );
        assert_eq!(insert_batch.take(), []);
    }
}
