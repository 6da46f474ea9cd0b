//! Failed commits of Go's `database/sql`.
//!
//! In SQLite, a COMMIT that violates a deferred constraint leaves its transaction open. `database/sql` considers the
//! transaction finished and returns the connection to its pool, where later writes would join the transaction, succeed and
//! be lost. Such a transaction is therefore rolled back at once.
//!
//! A program that has sent the same BEGIN and COMMIT itself may still believe that it is in the transaction. Unless its next
//! statement is ROLLBACK or BEGIN, the statement fails with the code for which go-dqlite discards the connection. The pool
//! then repeats the statement on another one, and a dedicated connection reports the error.

use ferrolite_sql_text::transaction::Control;
use ferrolite_wire::{ErrorCode, Request};

use super::Connection;
use crate::sessions::failure::Failure;

/// The VFS with which go-dqlite's driver opens a database.
pub(super) const VFS: &str = "volatile";

/// The state of a connection of go-dqlite's driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GoTransaction {
    None,
    /// The last transaction began with the statement of `BeginTx`.
    Begun,
    /// The COMMIT of such a transaction is running.
    Committing,
    /// The last statement was a COMMIT that failed, and the transaction was rolled back.
    RolledBack,
}

/// The database and SQL of a request that runs a statement. Only EXEC_SQL can control a transaction for `database/sql`.
fn statement_of(request: &Request) -> Option<(u64, &str)> {
    match request {
        Request::ExecSql { db, sql, .. } => Some((*db, sql)),
        Request::Exec { .. } | Request::Query { .. } | Request::QuerySql { .. } => Some((0, "")),
        _ => None,
    }
}

impl Connection {
    /// Refuses a statement that would continue a transaction that was rolled back, and gives a ROLLBACK one to end.
    pub(super) async fn resume_go_transaction(&mut self, request: &Request) -> Result<(), Failure> {
        let (Some(GoTransaction::RolledBack), Some((db, sql))) =
            (self.go_transaction, statement_of(request))
        else {
            return Ok(());
        };
        match Control::of(sql) {
            Some((Control::Begin, _)) => Ok(()),
            Some((Control::Rollback, _)) => Box::pin(self.run_for_go(db, "BEGIN")).await,
            _ => {
                let message = "the transaction was rolled back when its commit failed";
                Err(Failure::new(ErrorCode::NOTFOUND, message).closing())
            }
        }
    }

    /// Examines a request before it is executed.
    pub(super) fn track_go_transaction(&mut self, request: &Request) {
        let (Some(state), Some((_, sql))) = (&mut self.go_transaction, statement_of(request))
        else {
            return;
        };
        *state = match Control::of(sql).map(|(control, _)| control) {
            _ if sql == "BEGIN" => GoTransaction::Begun,
            _ if sql == "COMMIT" && *state == GoTransaction::Begun => GoTransaction::Committing,
            Some(Control::Begin | Control::Commit | Control::Rollback) => GoTransaction::None,
            _ => *state,
        };
    }

    /// Follows a request. Returns whether it was a COMMIT of `database/sql` whose failure has left the transaction open.
    pub(super) fn leave_go_commit(&mut self, db: u64, failure: Option<&Failure>) -> bool {
        if self.go_transaction != Some(GoTransaction::Committing) {
            return false;
        }
        self.go_transaction = Some(GoTransaction::None);
        failure.is_some_and(|it| it.code.is_constraint())
            && self.database(db).is_ok_and(|it| it.in_transaction())
    }

    pub(super) async fn roll_back_for_go(&mut self, db: u64) -> Result<(), Failure> {
        self.run_for_go(db, "ROLLBACK").await?;
        self.go_transaction = Some(GoTransaction::RolledBack);
        Ok(())
    }

    async fn run_for_go(&mut self, db: u64, sql: &str) -> Result<(), Failure> {
        let result = self.database(db)?.exec_text(sql, Vec::new()).await;
        result.map(drop).map_err(Failure::closing)
    }
}
