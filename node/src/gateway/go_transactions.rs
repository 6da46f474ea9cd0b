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
    /// The last statement was a COMMIT that failed, and the transaction was rolled back.
    RolledBack,
}

impl Connection {
    /// Examines a request before it is executed. Returns its database if it is the COMMIT of `database/sql`.
    pub(super) async fn track_go_transaction(
        &mut self,
        request: &Request,
    ) -> Result<Option<u64>, Failure> {
        let Some(state) = self.go_transaction else {
            return Ok(None);
        };
        let (db, sql) = match request {
            Request::ExecSql { db, sql, .. } => (*db, sql.as_str()),
            Request::Exec { .. } | Request::Query { .. } | Request::QuerySql { .. } => (0, ""),
            _ => return Ok(None),
        };
        let control = Control::of(sql).map(|(control, _)| control);
        self.go_transaction = Some(match control {
            Some(Control::Begin) if sql == "BEGIN" => GoTransaction::Begun,
            Some(Control::Begin | Control::Commit | Control::Rollback) => GoTransaction::None,
            _ => state,
        });
        if state == GoTransaction::RolledBack && control != Some(Control::Begin) {
            if control != Some(Control::Rollback) {
                let message = "the transaction was rolled back when its commit failed";
                return Err(Failure::new(ErrorCode::NOTFOUND, message).closing());
            }
            Box::pin(self.run_for_go(db, "BEGIN")).await?;
        }
        Ok((state == GoTransaction::Begun && sql == "COMMIT").then_some(db))
    }

    /// Rolls back the transaction if the failure of its COMMIT has left it open.
    pub(super) async fn end_go_transaction(
        &mut self,
        db: u64,
        failure: &Failure,
    ) -> Result<(), Failure> {
        if failure.code.is_constraint() && self.database(db)?.in_transaction() {
            self.run_for_go(db, "ROLLBACK").await?;
            self.go_transaction = Some(GoTransaction::RolledBack);
        }
        Ok(())
    }

    async fn run_for_go(&mut self, db: u64, sql: &str) -> Result<(), Failure> {
        let result = self.database(db)?.exec_text(sql, Vec::new()).await;
        result.map(drop).map_err(Failure::closing)
    }
}
