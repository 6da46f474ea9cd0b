//! How a session's transaction ends: by its client, by an error, or because it cannot go on; and what then becomes of what it
//! committed and of the write lock.

use ferrolite_wal::view::TakenTransaction;
use limbo_core::LimboError;

use super::Session;
use crate::error::Error;
use crate::guard::Kind;
use crate::transaction::ErrorEffect;

impl Session {
    /// After an error in a transaction: has it open, or [loses](Self::lose) it.
    pub(super) fn keep_transaction(&self, error: &Error, kind: Kind) {
        let is_open = !self.connection.get_auto_commit();
        let error_effect = match self.transaction.error_effect(kind, error, is_open) {
            ErrorEffect::Open if kind == Kind::Other && self.has_lost_schema() => ErrorEffect::Lost,
            error_effect => error_effect,
        };
        let is_lost = match error_effect {
            ErrorEffect::Open => false,
            ErrorEffect::Over => {
                self.end_in_engine();
                false
            }
            ErrorEffect::Restart => self.connection.execute("BEGIN").is_err(),
            ErrorEffect::Lost => true,
        };
        if is_lost {
            self.end_in_engine();
            self.transaction.lose();
        }
    }

    /// A change of the schema that fails in the middle can leave the engine with a wrong idea of it. Going back to the beginning
    /// of the transaction puts that right.
    fn has_lost_schema(&self) -> bool {
        let look = || {
            let mut look = self.connection.prepare("SELECT 1 FROM sqlite_schema")?;
            look.run_ignore_rows()
        };
        look().is_err_and(|error: LimboError| Error::from(error).is_schema())
    }

    /// Rolls an open transaction back that cannot go on. To the client it stays open: nothing is taken for it but ROLLBACK, and
    /// COMMIT, which fails. The write lock is given up with the next [`settle`](Self::settle).
    pub fn abort_transaction(&self) {
        if !self.connection.get_auto_commit() {
            self.end_in_engine();
            self.transaction.lose();
        }
    }

    /// Rolls an open transaction back that has only read, because its snapshot is given up. It is over; the next statement says
    /// so, unless the client [is told](Error::SnapshotTooOld) already. Before it writes, the client has to begin again.
    pub fn expire_snapshot(&self, is_notified: bool) {
        if !self.connection.get_auto_commit() {
            self.end_in_engine();
            self.transaction.outdate(is_notified);
        }
    }

    pub(super) fn end_in_engine(&self) {
        self.database.counters.note();
        if !self.connection.get_auto_commit()
            && let Err(error) = self.connection.execute("ROLLBACK")
            && !self.database.is_closed()
        {
            log::warn!(
                error:%;
                "rolling back a session's transaction failed; its connection is dropped"
            );
        }
    }

    /// To be called whenever a statement has ended, well or badly. When no transaction is open any
    /// more, `submit` gets what the last one committed, if it changed anything, and the write lock goes on.
    pub fn settle(&mut self, submit: impl FnOnce(TakenTransaction)) {
        self.budget.end_run();
        if self.transaction.is_lost() {
            // Nothing is left of it that another writer could disturb.
            self.lock = None;
        }
        if self.in_transaction() {
            self.cache.fit(&self.connection, self.has_write_lock());
            return;
        }
        if let Some(lock) = self.lock.take() {
            if let Some(transaction) = self.database.view().take() {
                submit(transaction);
            }
            self.versions
                .give_write_lock(self.database.view().commits());
            drop(lock);
        }
        self.cache.fit(&self.connection, false);
    }

    /// Gives back what the session remembers of the database, which it reads again when it needs it. To be called when nobody has
    /// asked it for anything for a while; it does nothing in a transaction.
    pub fn release_cache(&mut self) {
        if !self.in_transaction() && self.lock.is_none() {
            self.cache.release(&self.connection);
        }
    }

    /// Rolls an open transaction back, and gives up the write lock.
    pub fn roll_back(&mut self) {
        self.end_in_engine();
        self.transaction.end();
        // Whatever the engine staged for a transaction that did not commit is overwritten by the next.
        self.lock = None;
    }

    /// Rolls an open transaction back, and keeps the write lock.
    pub fn undo(&mut self) {
        let lock = self.lock.take();
        self.roll_back();
        self.lock = lock;
    }

    /// Drops a session whose engine has panicked, without asking it to roll back.
    pub fn abandon(mut self) {
        self.abandoned = true;
    }
}
