//! What a driver knows of its connection: the transaction, and the state that a new connection needs or lacks.

use std::collections::BTreeMap;

use ferrolite_sql_text::transaction::{Control, Savepoints};

use super::{Sql, is_failover};
use crate::{Error, Result};

const LOST_OBJECTS: &str = "its temporary objects and attached databases are gone";
const LOST_COUNTERS: &str = "last_insert_rowid() and changes() no longer know the last write";

/// A transaction that the caller has not ended yet.
#[derive(Debug, Default)]
pub(super) struct OpenTransaction {
    savepoints: Savepoints,
    /// The number of its statements that have reached the server.
    statements: u64,
    first: Option<Sql>,
    has_written: bool,
    /// A COMMIT of its writes has been sent, and its response has not been examined.
    pub(super) is_committing: bool,
    loss: Option<Loss>,
}

/// Why a transaction cannot continue. Unlike an [`Error`], it can be reported repeatedly.
#[derive(Debug)]
enum Loss {
    RolledBack { reason: String, is_failover: bool },
    CommitCancelled,
}

impl Loss {
    fn error(&self) -> Error {
        match self {
            Self::RolledBack {
                reason,
                is_failover,
            } => Error::TransactionLost {
                reason: reason.clone(),
                is_failover: *is_failover,
            },
            Self::CommitCancelled => Error::Misuse("the commit was cancelled").outcome_unknown(),
        }
    }
}

impl OpenTransaction {
    /// Records a statement that has succeeded, including the one that began the transaction.
    pub(super) fn record(&mut self, sql: &Sql) {
        if let Some(control) = sql.control() {
            self.savepoints.ran(control, self.statements > 0);
        }
        self.first.get_or_insert_with(|| sql.clone());
        self.record_failure(sql);
    }

    /// Records a statement that has failed. It may have shown data, or kept some of its changes.
    pub(super) fn record_failure(&mut self, sql: &Sql) {
        self.statements += 1;
        self.has_written |= sql.may_write();
    }

    /// The statement that began the transaction, if no other has run. It can then begin again on another connection.
    pub(super) fn begin(&self) -> Option<&Sql> {
        self.first.as_ref().filter(|_| self.statements == 1)
    }

    /// Whether the transaction should begin again on a new connection, in order to run `sql`.
    pub(super) fn can_move_for(&self, sql: &Sql) -> bool {
        self.begin().is_some() && !self.ends_with(sql)
    }

    pub(super) fn ends_with(&self, sql: &Sql) -> bool {
        sql.control() == Some(&Control::Rollback) || self.commits_with(sql)
    }

    fn commits_with(&self, sql: &Sql) -> bool {
        sql.control().is_some_and(|it| self.savepoints.commits(it))
    }

    pub(super) fn commits_write_with(&self, sql: &Sql) -> bool {
        self.has_written && self.commits_with(sql)
    }

    /// Records that the server no longer has the transaction, and returns the error for that.
    pub(super) fn lose(&mut self, cause: &Error) -> Error {
        let loss = match self.is_committing {
            true => Loss::CommitCancelled,
            false => Loss::RolledBack {
                reason: cause.to_string(),
                is_failover: is_failover(cause),
            },
        };
        self.loss.get_or_insert(loss).error()
    }

    pub(super) fn loss(&self) -> Option<Error> {
        self.loss.as_ref().map(Loss::error)
    }
}

/// The state of a connection outside its transaction.
#[derive(Debug, Default)]
pub(super) struct Carried {
    /// The latest assignment of each setting.
    settings: BTreeMap<&'static str, Sql>,
    has_objects: bool,
    /// The loss of temporary objects has not been reported yet.
    has_lost_objects: bool,
    has_written: bool,
    /// The last write ran on an earlier connection.
    lacks_counters: bool,
}

impl Carried {
    pub(super) fn settings(&self) -> impl Iterator<Item = &Sql> {
        self.settings.values()
    }

    pub(super) fn lacks_counters(&self) -> bool {
        self.lacks_counters
    }

    /// Records a statement that has succeeded.
    pub(super) fn record(&mut self, sql: &Sql, in_transaction: bool) {
        match sql.setting() {
            // The first ends with its transaction, and the second has no effect in one.
            Some("defer_foreign_keys") => {}
            Some("foreign_keys") if in_transaction => {}
            Some(name) => drop(self.settings.insert(name, sql.clone())),
            None => {}
        }
        self.has_objects |= sql.creates_state();
        self.has_written |= sql.may_write();
        self.lacks_counters &= !sql.may_write();
    }

    pub(super) fn disconnect(&mut self) {
        self.has_lost_objects |= std::mem::take(&mut self.has_objects);
        self.lacks_counters = self.has_written;
    }

    /// Fails if the statement could silently mean something else than on the earlier connection.
    pub(super) fn admit(&mut self, sql: &Sql) -> Result<()> {
        if std::mem::take(&mut self.has_lost_objects) {
            return Err(Error::StateLost(LOST_OBJECTS));
        }
        if self.lacks_counters && sql.reads_counters() {
            return Err(Error::StateLost(LOST_COUNTERS));
        }
        Ok(())
    }
}
