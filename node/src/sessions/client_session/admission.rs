//! What a statement has to have before it runs: the write lock if it writes, room on the disk, a quorum that keeps up, and a
//! place to work in if it may take long.
//!
//! A statement that writes keeps the write lock until its transaction ends. Two kinds of transactions need more than a place in
//! the queue, because they have read, or will:
//!
//! - One that has read already can only write if nobody has written since. If somebody has, it is told so without waiting;
//!   if not, it goes ahead of those that have read nothing.
//! - One that begins to read, and by [experience](crate::databases::live::WritePredictor) will write, is given the lock first. It can do
//!   without: if the lock does not come in time, it reads all the same.

use std::sync::atomic::Ordering;

use ferrolite_sql::WriteLock;
use ferrolite_wire::ErrorCode;

use super::super::failure::Failure;
use super::super::statements::{CachedStatement, Cost};
use super::{ClientSession, ExecutionMode, Grants, MAX_BEHIND_BYTES, WRITES};
use crate::databases::live::Opening;
use crate::scheduling::permits::{Permit, Purpose};
use crate::storage::disk_space::Short;

/// With at least this many free pages a database takes writes on a disk that is nearly full.
const MIN_FREE_PAGES: u32 = 256;

/// Why a statement was not run, or has to be run once more.
#[derive(Debug)]
pub(crate) enum Blocked {
    /// It has to wait for the write lock first.
    NeedsWriteLock(LockRequest),
    /// It takes long, and has to wait for a [place](crate::scheduling::permits) first.
    NeedsPermit(Purpose),
    /// Something was in the way for a moment.
    Retry,
    /// A quorum is slow: this many bytes wait for it, and no write begins before it has caught up.
    QuorumLag(u64),
    /// The disk is nearly full, and may not be in a moment.
    LowDiskSpace(Short),
    /// It takes too long to run inline. Nothing of it was done, and a write lock that it was given is kept.
    ExceedsInlineBudget,
    /// Others have written since its transaction has read: there is nothing to wait for.
    SnapshotPassed,
    /// It cannot be run.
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
    /// It writes.
    Writes,
    /// It writes, in a transaction that has read already.
    Upgrades,
    /// It reads, and later ones of its transaction will probably write. It can do without.
    Predicted,
}

impl ClientSession {
    /// Sees to it that a statement has what it needs to run now. Returns the place that it is to work in, if it needs one.
    pub(super) fn admit(
        &mut self,
        cached: &mut CachedStatement,
        Grants {
            lock,
            permit,
            observer,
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
        if let Some(observer) = observer {
            observer.runs_long(&cached.sql, self.sql.has_write_lock());
        }
        if permit.is_some()
            || mode == ExecutionMode::Inline
            || cached.statement.is_transaction_control()
        {
            return Ok(permit);
        }
        let purpose = if self.sql.has_write_lock() {
            Purpose::Writing
        } else {
            Purpose::Reading
        };
        let permit = self.handle.places.try_enter(purpose);
        permit.map(Some).ok_or(Blocked::NeedsPermit(purpose))
    }

    /// Why the statement is to have the write lock, if it is and does not have it.
    fn lock_request(&mut self, cached: &CachedStatement) -> Result<Option<LockRequest>, Blocked> {
        let statement = &cached.statement;
        if self.refuses_writes && statement.needs_write_lock() {
            let message = "attempt to write a readonly database";
            return Err(Failure::new(ErrorCode::READONLY, message).into());
        }
        if statement.needs_write_lock()
            && let Some((_, wrote)) = &mut self.opening
        {
            *wrote = true;
        }
        if self.transaction.only_frees && self.sql.has_write_lock() && uses_space(cached) {
            // The reserve was opened for what makes room.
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
        self.check_disk_space(cached)?;
        let behind_bytes = self.handle.behind_bytes();
        if behind_bytes > MAX_BEHIND_BYTES {
            return Err(Blocked::QuorumLag(behind_bytes));
        }
        Ok(Some(if upgrades {
            LockRequest::Upgrades
        } else {
            LockRequest::Writes
        }))
    }

    /// Whether a write may begin, as far as the disk is concerned.
    fn check_disk_space(&self, cached: &CachedStatement) -> Result<(), Blocked> {
        let frees_space = || {
            cached.statement.frees_room()
                || cached.statement.is_transaction_control()
                || self.has_free_pages()
        };
        let checked = self.handle.store.space.begin_write(frees_space);
        checked.map_err(|short| {
            if short.may_pass {
                Blocked::LowDiskSpace(short)
            } else {
                Failure::from(short).into()
            }
        })
    }

    /// Takes the write lock that was granted, or that is free. One that is granted and not needed any more passes on.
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

    /// Whether the database has room within its file: its rows were deleted.
    fn has_free_pages(&self) -> bool {
        self.database.sql.free_pages() >= MIN_FREE_PAGES
    }

    /// Whether an explicit transaction takes its snapshot with this query, or may.
    fn begins_to_read(&self, cached: &CachedStatement) -> bool {
        self.sql.in_transaction()
            && !self.sql.has_write_lock()
            && !self.sql.has_snapshot()
            && self.attached.is_none()
            && !self.refuses_writes
            && !cached.statement.needs_write_lock()
            && !cached.statement.is_transaction_control()
    }

    /// Whether a transaction that begins with this query is expected to write later, so that it had better have the lock now.
    fn will_write(&mut self, cached: &CachedStatement) -> bool {
        let opening = Opening::of(&cached.sql);
        self.opening = Some((opening, false));
        let known = self.database.write_predictor.expect(opening);
        known.unwrap_or(self.wrote_after_reading)
    }

    /// Takes account of what a statement has made of the transaction. The database had `before` transactions when the statement
    /// began, if there was no snapshot yet.
    pub(super) fn note_transaction(&mut self, before: Option<u64>, succeeded: bool) {
        if !self.sql.in_transaction() {
            if let Some((opening, wrote)) = self.opening.take() {
                self.database.write_predictor.learn(opening, wrote);
                self.wrote_after_reading = wrote;
            }
        } else if !succeeded {
            // The engine may have begun another, or the transaction be lost.
            self.transaction.seen = None;
            self.transaction.was_offered_lock = true;
        } else if before.is_some() && self.sql.has_snapshot() {
            // What was committed while it read may be in its snapshot or not.
            self.transaction.seen = before.filter(|before| *before == self.database.observable());
        }
    }
}

/// Whether there may be less room on the disk after the statement.
fn uses_space(cached: &CachedStatement) -> bool {
    let statement = &cached.statement;
    statement.needs_write_lock() && !statement.frees_room() && !statement.is_transaction_control()
}
