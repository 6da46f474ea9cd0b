//! Batching of a script's INSERT statements.
//!
//! A dump has one INSERT per row. Sent individually, they spend nearly all their time on round trips, compilation and,
//! outside a transaction, commits. Consecutive INSERTs of literals into the same table are therefore merged into one
//! multi-row INSERT, wrapped in a transaction or savepoint.
//!
//! If a batch fails, it is rolled back and its statements run one by one. All statements before the failing one are
//! then applied, and the error has the correct line, as without batching. The last statement of a run is always sent
//! alone, so that `changes()` returns the same value as without batching. While more statements may follow, it is held
//! back for the next batch.

use crate::sql::lexer::{TokenKind, tokens};
use crate::sql::{Statement, classify};

/// The maximum number of statements in a batch.
const MAX_STATEMENTS: usize = 4000;
/// A batch is sent when it reaches this size.
const MAX_BYTES: usize = 1 << 20;

/// Rolls back a batch within a transaction.
pub(crate) const UNDO: &str = "ROLLBACK TO ferrolite_shell; RELEASE ferrolite_shell;";

/// The statements that make a batch atomic.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchTransaction {
    pub(crate) begin: &'static str,
    pub(crate) end: &'static str,
}

impl BatchTransaction {
    pub(crate) fn new(in_transaction: bool) -> Self {
        match in_transaction {
            true => Self {
                begin: "SAVEPOINT ferrolite_shell;",
                end: "RELEASE ferrolite_shell;",
            },
            false => Self {
                begin: "BEGIN IMMEDIATE;",
                end: "COMMIT;",
            },
        }
    }

    /// Merges the statements into one atomic script.
    pub(crate) fn together(self, statements: &[Statement]) -> Option<String> {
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

/// The non-literal words that a dump uses in rows. All of them are deterministic.
const CONSTANT: [&str; 7] = ["NULL", "TRUE", "FALSE", "X", "replace", "char", "unistr"];

/// Statements that are waiting to be sent.
#[derive(Debug, Default)]
pub(crate) struct InsertBatch {
    statements: Vec<Statement>,
    bytes: usize,
}

impl InsertBatch {
    /// Adds a statement if it is compatible with the batch, and otherwise returns it.
    pub(crate) fn add(&mut self, statement: Statement) -> Option<Statement> {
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

    pub(crate) fn is_full(&self) -> bool {
        self.statements.len() >= MAX_STATEMENTS || self.bytes >= MAX_BYTES
    }

    /// Takes all statements except the last, which starts the next batch.
    pub(crate) fn take_full(&mut self) -> Vec<Statement> {
        let last = self.statements.pop();
        let all = self.take();
        self.bytes = last.as_ref().map_or(0, |last| last.text.len());
        self.statements.extend(last);
        all
    }

    /// Takes all statements and leaves the batch empty.
    pub(crate) fn take(&mut self) -> Vec<Statement> {
        self.bytes = 0;
        std::mem::take(&mut self.statements)
    }
}

/// Returns the `INSERT INTO t VALUES` prefix of a statement that inserts only constants.
pub(crate) fn head(sql: &str) -> Option<&str> {
    let begins = sql.get(.."INSERT INTO".len())?;
    if !begins.eq_ignore_ascii_case("INSERT INTO") {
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
    let head = sql.get(..values.range.end)?;
    (is_constant && sql.ends_with(';') && !classify(head).returns_rows).then_some(head)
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

    /// Statements are batched only if that does not change their effect.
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
