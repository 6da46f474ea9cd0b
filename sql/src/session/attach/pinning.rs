//! Pins the schema of an attached database for a read transaction.
//!
//! The engine compiles for the newest schema of an attached database, which no longer matches a transaction's snapshot
//! once another session has changed it. The exception is a connection that has changed that schema itself, and
//! therefore has its own copy. A read transaction obtains such a copy with a change that has no effect, directly after
//! it has taken the snapshot.
//!
//! The engine can neither load an older schema nor release only this snapshot. If the schema changes between those two
//! instructions, or twice around them, the transaction is therefore restarted. One that has read anything else cannot
//! be, and is aborted. To prevent that during a migration, it keeps further writers out for that moment.

use std::sync::mpsc::{Receiver, channel};

use ferrolite_sql_bytecode::{Insn, programs};
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::context::attached::{Attachment, Ids};
use ferrolite_sql_runtime::engine::write_lock::{Waiter, WriteLock};
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::guard::Kind;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_text::literal;
use limbo_core::LimboError;

use super::Source;
use super::snapshots::MAX_ATTEMPTS;
use crate::session::{Session, Statement};

impl Session {
    /// Pins the databases that a statement is about to read.
    pub(super) fn pin_before(&self, statement: &Statement) -> Result<(), Error> {
        if statement.kind == Kind::Control
            && let Some(pinned) = &mut self.sources.lock().pinned
        {
            // ROLLBACK TO discards the copies that were made after its savepoint.
            *pinned = Ids::default();
        }
        let (used, mut attempts) = (statement.attached_usage().databases, 0);
        let mut barriers = Vec::new();
        while let Some((id, attachment)) = self.next_unpinned(statement, |id| used.contains(id)) {
            barriers.extend(self.bar_writers(id, &attachment));
            // The statement reports a schema that has changed since an earlier read.
            let was_read = self.client.attached.has_read(id);
            let pinned = budget::unstoppable(|| self.pin(id, &attachment));
            attempts += usize::from(!matches!(pinned, Ok(true)));
            match pinned {
                Ok(is_current) if is_current || was_read => self.note_pinned(id),
                // The companion's snapshot may have been older than the engine's.
                Err(LimboError::SchemaUpdated) if attempts == 1 && !was_read => {}
                Ok(_) | Err(LimboError::SchemaUpdated) => {
                    if !self.transaction.may_restart() || attempts >= MAX_ATTEMPTS {
                        self.abort_with(Some(attachment.changed()));
                        return Err(attachment.changed());
                    }
                    self.end_in_engine();
                    self.restart()?;
                }
                Err(error) => return Err(self.explain_attached(self.database.explain(error))),
            }
            self.release_attached();
            self.refresh_attached(statement.kind)?;
        }
        Ok(())
    }

    /// Pins the databases that a statement has read although its program did not show that, as a PRAGMA does.
    pub(super) fn pin_after(&self, statement: &Statement) {
        let is_read = |id| self.client.attached.has_read(id);
        while let Some((id, attachment)) = self.next_unpinned(statement, is_read) {
            // After a failure, the next statement that reads the database tries again and reports it.
            if !matches!(budget::unstoppable(|| self.pin(id, &attachment)), Ok(true)) {
                return;
            }
            self.note_pinned(id);
        }
    }

    /// Discards the copies after their transaction has ended. The engine does that only in a rollback.
    pub(super) fn unpin(&self) {
        let pinned = self.sources.lock().pinned.take();
        if pinned.is_some() && !self.database.is_closed() {
            budget::unstoppable(|| self.complete_rollback());
        }
    }

    /// Returns a database of the cluster that `is_used` by a statement of a read transaction, and is not pinned yet.
    fn next_unpinned(
        &self,
        statement: &Statement,
        is_used: impl Fn(usize) -> bool,
    ) -> Option<(usize, Attachment)> {
        if self.connection.get_auto_commit()
            || statement.is_transaction_control()
            || self.connection.get_pager().holds_write_lock()
        {
            return None;
        }
        let sources = self.sources.lock();
        let pinned = sources.pinned.unwrap_or_default();
        let (id, _) = sources.open.iter().find(|(id, source)| {
            matches!(source, Source::Shared { .. }) && is_used(*id) && !pinned.contains(*id)
        })?;
        Some((*id, self.client.attached.with_id(*id)?))
    }

    /// Takes the write lock of a database whose schema has just changed, or queues for it without waiting. Until the
    /// result is dropped, only the current writer can commit.
    fn bar_writers(
        &self,
        id: usize,
        attachment: &Attachment,
    ) -> Option<(Waiter, Receiver<WriteLock>)> {
        let version = Some(attachment.schema.schema_version);
        let open = &mut self.sources.lock().open;
        let Some((
            _,
            Source::Shared {
                companion,
                last_pinned,
                ..
            },
        )) = open.iter_mut().find(|it| it.0 == id)
        else {
            return None;
        };
        if std::mem::replace(last_pinned, version) == version || self.transaction.may_restart() {
            return None;
        }
        let (granted, lock) = channel();
        // If the barrier is gone, the lock is dropped with the error and goes to the next waiter.
        let grant = move |lock| drop(granted.send(lock));
        Some((companion.database.write_queue().join_ahead(grant), lock))
    }

    /// Takes the snapshot and the copy. Fails with `SchemaUpdated` if the snapshot has another schema than the
    /// companion, and returns false if the copy has.
    fn pin(&self, id: usize, attachment: &Attachment) -> Result<bool, LimboError> {
        let version = attachment.schema.schema_version;
        let alias = literal::identifier(&attachment.alias);
        // The instruction with which a new statement takes the snapshot, and checks its schema version.
        let opening = || {
            let sql = format!("SELECT 1 FROM {alias}.sqlite_schema");
            let query = self.connection.prepare(sql)?;
            let opens = |it: &&Insn| matches!(it, Insn::Transaction { db, .. } if *db == id);
            let found = programs::instructions(query.get_program().prepared()).find(opens);
            let missing = || LimboError::InternalError(format!("a query does not open {alias}"));
            found.cloned().ok_or_else(missing)
        };
        let mut open = opening()?;
        if let Insn::Transaction { schema_cookie, .. } = &mut open {
            *schema_cookie = version;
        }
        let copy = Insn::DropType {
            db: id,
            type_name: String::new(),
        };
        self.sources.lock().pinned.get_or_insert_default();
        let _nested = Nested::part(&self.connection);
        programs::run(&self.connection, [open, copy])?;
        Ok(
            matches!(opening()?, Insn::Transaction { schema_cookie, .. } if schema_cookie == version),
        )
    }

    fn note_pinned(&self, id: usize) {
        let mut ids = Ids::default();
        ids.insert(id);
        self.client.attached.note_reads(ids);
        self.sources
            .lock()
            .pinned
            .get_or_insert_default()
            .insert(id);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::session::snapshot_schema::tests::{database, run};
    use ferrolite_sql_runtime::error::code;

    /// The schema changes after the companion has taken its snapshot, and again after the engine has taken its own.
    #[test]
    fn schema_changes_while_pinning() {
        const QUERY: &str = "SELECT a FROM aux.t";
        for (begin, twice, survives) in [
            ("SAVEPOINT s", false, true),
            ("BEGIN", true, true),
            ("SAVEPOINT s", true, false),
        ] {
            let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let [mut reader, mut owner] = directories
                .each_ref()
                .map(|it| database(it).connect().unwrap());
            run(&mut owner, "CREATE TABLE t AS SELECT 1 AS a").unwrap();
            reader
                .set_attachment("aux", "other", Ok(owner.database()))
                .unwrap();
            run(&mut reader, begin).unwrap();
            let query = reader.prepare(QUERY).unwrap().unwrap();
            reader.open_pending_savepoints().unwrap();
            reader.transaction.allow_restart(reader.is_restartable());
            reader.refresh_attached(Kind::Query).unwrap();
            run(&mut owner, "CREATE TABLE u(a)").unwrap();
            if twice {
                let aux = reader.client.attached.named("aux").unwrap();
                reader.pin(aux.id().unwrap(), &aux).unwrap_err();
                run(&mut owner, "CREATE TABLE v(a)").unwrap();
            }
            assert_eq!(reader.pin_before(&query).is_ok(), survives, "{begin}");
            run(&mut owner, "DROP TABLE t").unwrap();
            let expected = if survives {
                Ok(1)
            } else {
                Err(code::BUSY_SNAPSHOT)
            };
            assert_eq!(run(&mut reader, QUERY).map_err(|it| it.code()), expected);
            run(&mut reader, "ROLLBACK").unwrap();
            assert_eq!(run(&mut reader, "SELECT a FROM aux.u"), Ok(0));
        }
    }
}
