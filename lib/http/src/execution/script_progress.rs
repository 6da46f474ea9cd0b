//! Tracks which statements of a script have taken effect, so that a later error does not read as "no effect".

use ferrolite_sql_text::lexer::{TokenKind, tokens};
use ferrolite_wire::Value;

use super::read_only::Effect;
use crate::failure::Failure;
use crate::node::{ResultHeader, Rows};

/// See the [module](self).
pub(crate) struct ScriptProgress {
    /// The number of statements that have succeeded.
    executed: usize,
    /// The number of statements up to the last commit of a write.
    committed: usize,
    /// The open transaction began before the script.
    is_enclosed: bool,
    /// A statement of the script has written in the open transaction.
    has_pending_write: bool,
}

impl ScriptProgress {
    pub(crate) fn new(in_transaction: bool) -> Self {
        Self {
            executed: 0,
            committed: 0,
            is_enclosed: in_transaction,
            has_pending_write: false,
        }
    }

    /// The first statement in `sql` has succeeded. `writes` is what an [`Observer`] has recorded for it.
    pub(crate) fn record(&mut self, sql: &str, writes: bool, in_transaction: bool) {
        let first = tokens(sql).find(|token| token.kind != TokenKind::Semicolon);
        let is = |keyword| first.as_ref().is_some_and(|it| it.is_keyword(sql, keyword));
        self.executed += 1;
        self.has_pending_write |= match Effect::of_first(sql) {
            // Most PRAGMAs only change the session.
            Effect::Writes => writes || !is("pragma"),
            Effect::Reads => writes && (is("select") || is("values") || is("with")),
            Effect::Commits => false,
        };
        if !in_transaction {
            if (self.has_pending_write || self.is_enclosed) && !is("rollback") {
                self.committed = self.executed;
            }
            (self.has_pending_write, self.is_enclosed) = (false, false);
        }
    }

    /// The text to append to the error of the next statement, if earlier ones have had an effect.
    pub(crate) fn note(&self, in_transaction: bool) -> Option<String> {
        let (count, state) = if self.committed > 0 {
            (self.committed, "committed")
        } else if self.is_enclosed && self.has_pending_write && in_transaction {
            (self.executed, "executed")
        } else {
            return None;
        };
        let statements = match count {
            1 => "statement was".to_owned(),
            _ => format!("{count} statements were"),
        };
        Some(format!(
            "; the script was partly applied: its first {statements} {state}"
        ))
    }
}

/// Forwards rows and records whether their statement writes.
pub(crate) struct Observer<'a, R> {
    rows: &'a mut R,
    pub(crate) writes: bool,
}

impl<'a, R> Observer<'a, R> {
    pub(crate) fn new(rows: &'a mut R) -> Self {
        Self {
            rows,
            writes: false,
        }
    }
}

impl<R: Rows> Rows for Observer<'_, R> {
    fn begin(&mut self, head: &ResultHeader) {
        self.writes |= !head.is_readonly && !head.is_explain;
        self.rows.begin(head);
    }

    fn take(&mut self, values: Vec<Value>) -> impl Future<Output = Result<(), Failure>> + Send {
        self.rows.take(values)
    }

    fn accepts_infinity(&self) -> bool {
        self.rows.accepts_infinity()
    }
}
