//! Admission control: the preconditions for running a statement.
//!
//! A write needs the write lock, disk space, and a quorum that keeps up. A statement that may take long needs a worker
//! permit.
//!
//! A write keeps the lock until its transaction ends. Two kinds of transactions get special treatment, because they
//! also read:
//!
//! - A transaction that has already read can write only if no other has committed since. If one has, it fails without
//!   waiting. Otherwise it is queued ahead of transactions that have not read.
//! - A transaction that begins with a query and is [predicted](crate::databases::live::WritePredictor) to write gets
//!   the lock first. This is optional: if the lock is not available in time, it reads anyway.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ferrolite_sql::{Error, Exceeded, WriteLock};
use ferrolite_wire::ErrorCode;

use super::super::failure::Failure;
use super::super::statements::{CachedStatement, Cost};
use super::{ClientSession, ExecutionMode, Grants, MAX_BEHIND_BYTES, WRITES};
use crate::databases::live::Opening;
use crate::metrics::Client;
use crate::scheduling::permits::{Permit, Purpose};
use crate::scheduling::shortage::Job;
use crate::storage::disk_space::Short;

/// A database with at least this many free pages accepts writes on a nearly full disk.
const MIN_FREE_PAGES: u32 = 256;

/// Why a statement was not run, or has to be run again.
#[derive(Debug)]
pub(crate) enum Blocked {
    /// The statement has to wait for the write lock.
    NeedsWriteLock(LockRequest),
    /// The statement may take long and has to wait for a [permit](crate::scheduling::permits).
    NeedsPermit(Purpose),
    /// The statement has lacked memory or temporary space beside others. It had no effect, and keeps its write lock.
    NeedsRoom(Purpose),
    /// A transient conflict.
    Retry,
    /// The checkpointer has suspended the snapshots of concurrent transactions for a moment.
    Suspended,
    /// This many bytes are waiting for the quorum. No write starts until it has caught up.
    QuorumLag(u64),
    /// The disk is nearly full, but space may be freed soon.
    LowDiskSpace(Short),
    /// The statement is too expensive to run inline. It had no effect, and keeps any write lock that it was granted.
    ExceedsInlineBudget,
    /// Another transaction has committed since this one took its snapshot, so waiting cannot help.
    SnapshotPassed,
    /// The statement cannot be run.
    Refused(Failure),
}

impl From<Failure> for Blocked {
    fn from(failure: Failure) -> Self {
        Self::Refused(failure)
    }
}

/// Why a statement waits for the write lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockRequest {
    /// The statement writes.
    Writes,
    /// The statement writes in a transaction that has already read.
    Upgrades,
    /// The statement reads, but its transaction will probably write. The lock is optional.
    Predicted,
}

impl ClientSession {
    /// Acquires what a statement needs to run now. Returns its worker permit, if it needs one.
    pub(super) fn admit(
        &mut self,
        cached: &mut CachedStatement,
        Grants {
            lock,
            permit,
            observer,
            ..
        }: Grants,
        mode: ExecutionMode,
    ) -> Result<Option<Permit>, Blocked> {
        if mode == ExecutionMode::Inline && !cached.statement.is_ordinary() {
            cached.cost = Cost::Heavy;
            return Err(Blocked::ExceedsInlineBudget);
        }
        self.only_read = !cached.statement.needs_write_lock() && !self.sql.has_write_lock();
        if let Some(lock_request) = self.lock_request(cached)? {
            self.get_write_lock(lock_request, lock)?;
        }
        self.permit(cached, permit, observer, mode)
    }

    /// Returns the statement's worker permit, if it needs one.
    pub(super) fn permit(
        &mut self,
        cached: &CachedStatement,
        permit: Option<Permit>,
        observer: Option<Arc<Client>>,
        mode: ExecutionMode,
    ) -> Result<Option<Permit>, Blocked> {
        if let Some(observer) = observer {
            observer.runs_long(&cached.sql, self.sql.has_write_lock());
        }
        if permit.is_some()
            || mode == ExecutionMode::Inline
            || cached.statement.is_transaction_control()
        {
            return Ok(permit);
        }
        let purpose = self.purpose();
        let permit = self.handle.places.try_enter(purpose);
        permit.map(Some).ok_or(Blocked::NeedsPermit(purpose))
    }

    fn purpose(&self) -> Purpose {
        match self.sql.has_write_lock() {
            true => Purpose::Writing,
            false => Purpose::Reading,
        }
    }

    /// Lets a query fail in favor of another statement that waits for memory, if it can be restarted.
    pub(super) fn offer_to_give_way(&self, cached: &mut CachedStatement) {
        let statement = &mut cached.statement;
        let gives_way = !statement.needs_write_lock()
            && !statement.writes_temporary()
            && !self.sql.has_write_lock()
            && self.sql.may_restart(statement);
        self.working.with_job(|job| job.give_way(gives_way));
    }

    /// How to restart a statement that has failed with `error`, if other work may have caused that.
    pub(super) fn restart_after(&self, error: &Error, mode: ExecutionMode) -> Option<Blocked> {
        let Error::Limit(
            Exceeded::NodeMemory { .. } | Exceeded::Temporary { .. } | Exceeded::TemporaryDisk,
        ) = error
        else {
            return None;
        };
        match mode {
            // A worker can wait for memory.
            ExecutionMode::Inline => Some(Blocked::ExceedsInlineBudget),
            ExecutionMode::Blocking => self
                .working
                .with_job(Job::should_restart)?
                .then(|| Blocked::NeedsRoom(self.purpose())),
        }
    }

    pub(super) fn check_writable(&self, cached: &CachedStatement) -> Result<(), Failure> {
        match self.refuses_writes && cached.statement.needs_write_lock() {
            true => Err(Failure::new(
                ErrorCode::READONLY,
                "attempt to write a readonly database",
            )),
            false => Ok(()),
        }
    }

    /// Acquires the write lock for the replay of a concurrent transaction.
    pub(super) fn lock_for_replay(
        &mut self,
        uses_space: bool,
        lock: Option<WriteLock>,
    ) -> Result<(), Blocked> {
        if !self.sql.has_write_lock() {
            self.check_room(|| !uses_space)?;
            self.get_write_lock(LockRequest::Writes, lock)?;
        }
        Ok(())
    }

    /// Why the statement needs the write lock, or `None` if it does not need it or already holds it.
    fn lock_request(&mut self, cached: &CachedStatement) -> Result<Option<LockRequest>, Blocked> {
        let statement = &cached.statement;
        self.check_writable(cached)?;
        if statement.needs_write_lock()
            && let Some((_, wrote)) = &mut self.opening
        {
            *wrote = true;
        }
        if self.transaction.only_frees && self.sql.has_write_lock() && uses_space(cached) {
            // The transaction may use the disk reserve only to free space.
            return Err(Failure::from(self.handle.store.space.shortage()).into());
        }
        if !self.sql.lacks_write_lock(statement) {
            let is_predicted = self.begins_to_read(cached) && self.will_write(cached);
            return Ok(is_predicted.then_some(LockRequest::Predicted));
        }
        if self.attached.is_some() {
            let leader = self.handle.status().leader;
            return Err(Failure::only_reads(leader.map(|(_, address)| address)).into());
        }
        let upgrades = self.sql.has_snapshot();
        let state = self.database.observable();
        if upgrades && self.transaction.seen.is_some_and(|seen| seen != state) {
            return Err(Blocked::SnapshotPassed);
        }
        self.check_room(|| statement.frees_space() || statement.is_transaction_control())?;
        if statement.is_vacuum() && !self.sql.in_transaction() {
            self.check_vacuum_space()?;
        }
        Ok(Some(if upgrades {
            LockRequest::Upgrades
        } else {
            LockRequest::Writes
        }))
    }

    /// Checks that there is disk space for a write, and that the quorum keeps up.
    fn check_room(&self, needs_no_space: impl Fn() -> bool) -> Result<(), Blocked> {
        let space = &self.handle.store.space;
        match space.begin_write(|| needs_no_space() || self.has_free_pages()) {
            Err(short) if short.may_pass => return Err(Blocked::LowDiskSpace(short)),
            checked => checked.map_err(Failure::from)?,
        }
        let behind_bytes = self.handle.behind_bytes();
        match behind_bytes > MAX_BEHIND_BYTES {
            true => Err(Blocked::QuorumLag(behind_bytes)),
            false => Ok(()),
        }
    }

    /// Checks that the pages in use fit on the disk twice more. Until VACUUM commits, they are in both the spill file
    /// and the log.
    fn check_vacuum_space(&self) -> Result<(), Failure> {
        let needed_bytes = 2 * self.database.sql.used_bytes();
        let usable_bytes = self.handle.store.space.usable_bytes();
        if needed_bytes <= usable_bytes {
            return Ok(());
        }
        let message = format!(
            "database or disk is full: VACUUM needs {} MiB in the leader's data directory, but {} MiB are available; \
             free disk space, or delete rows first",
            needed_bytes.div_ceil(1 << 20),
            usable_bytes >> 20
        );
        Err(Failure::new(ErrorCode::FULL, message))
    }

    /// Takes the granted write lock, or the lock if it is free. A granted lock that is no longer needed goes to the
    /// next waiter.
    fn get_write_lock(
        &mut self,
        lock_request: LockRequest,
        lock: Option<WriteLock>,
    ) -> Result<(), Blocked> {
        if let Some(lock) = lock.or_else(|| self.database.sql.write_queue().try_take()) {
            self.sql.take_write_lock(lock);
            self.began.store(WRITES, Ordering::Release);
            self.transaction.only_frees =
                self.handle.store.space.is_short() && !self.has_free_pages();
            return Ok(());
        }
        let was_offered = std::mem::replace(&mut self.transaction.was_offered_lock, true);
        if lock_request == LockRequest::Predicted && was_offered {
            Ok(())
        } else {
            Err(Blocked::NeedsWriteLock(lock_request))
        }
    }

    /// Whether the database file has enough free pages from deleted rows.
    fn has_free_pages(&self) -> bool {
        self.database.sql.free_pages() >= MIN_FREE_PAGES
    }

    /// Whether an explicit transaction may take its snapshot with this query.
    fn begins_to_read(&self, cached: &CachedStatement) -> bool {
        self.sql.in_transaction()
            && !self.sql.has_write_lock()
            && !self.sql.has_snapshot()
            && self.attached.is_none()
            && !self.refuses_writes
            && !cached.statement.needs_write_lock()
            && !cached.statement.is_transaction_control()
    }

    /// Whether a transaction that begins with this query is expected to write later, and should therefore take the lock
    /// now.
    fn will_write(&mut self, cached: &CachedStatement) -> bool {
        let opening = Opening::of(&cached.sql);
        self.opening = Some((opening, false));
        let known = self.database.write_predictor.expect(opening);
        known.unwrap_or(self.wrote_after_reading)
    }

    /// Updates the transaction state after a statement. `before` is the number of transactions in the database when the
    /// statement began, if there was no snapshot yet.
    pub(super) fn note_transaction(&mut self, before: Option<u64>, succeeded: bool) {
        if !self.sql.in_transaction() {
            if let Some((opening, wrote)) = self.opening.take() {
                self.database.write_predictor.learn(opening, wrote);
                self.wrote_after_reading = wrote;
            }
        } else if !succeeded {
            // The engine may have started another transaction, or lost this one.
            self.transaction.seen = None;
            self.transaction.was_offered_lock = true;
        } else if before.is_some() && self.sql.has_snapshot() {
            // A commit during the statement may or may not be in its snapshot.
            self.transaction.seen = before.filter(|before| *before == self.database.observable());
        }
    }
}

/// Whether the statement may consume disk space.
fn uses_space(cached: &CachedStatement) -> bool {
    let statement = &cached.statement;
    statement.needs_write_lock() && !statement.frees_space() && !statement.is_transaction_control()
}
