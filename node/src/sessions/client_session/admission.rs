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

use std::sync::atomic::Ordering;

use ferrolite_sql::{Error, Exceeded, Session, Statement};
use ferrolite_wire::ErrorCode;

use super::{ClientSession, ExecutionMode};
use crate::databases::live::Opening;
use crate::scheduling::permits::{Permit, Purpose};
use crate::scheduling::shortage::Job;
use crate::sessions::engines::{Engine, Program, Role};
use crate::sessions::failure::{Failure, WRITE_DENIED};
use crate::sessions::plans::{Cost, Plan};
use crate::sessions::snapshots::WRITES;
use crate::sessions::waiting::{Blocked, Grants, LockRequest, MAX_BEHIND_BYTES};

/// A database with at least this many free pages accepts writes on a nearly full disk.
const MIN_FREE_PAGES: u32 = 256;

impl ClientSession {
    /// Acquires what a statement needs to run now. Returns its worker permit, if it needs one.
    pub(super) fn admit(
        &mut self,
        engine: &mut Engine,
        program: &Program,
        grants: &mut Grants,
        mode: ExecutionMode,
    ) -> Result<Option<Permit>, Blocked> {
        let statement = &program.statement;
        if mode == ExecutionMode::Inline && !statement.is_ordinary() {
            program.plan.ran(Cost::Heavy);
            return Err(Blocked::NeedsWorker);
        }
        self.only_read = !statement.needs_write_lock() && !engine.sql.has_write_lock();
        if let Some(lock_request) = self.lock_request(&engine.sql, program)? {
            self.get_write_lock(engine, &program.plan, lock_request, grants)?;
        }
        // The writer has the pages of the commits in flight. Each query would wait for those while it holds the lock.
        // An engine with temporary tables may have copied from them.
        let may_query = engine.sql.in_transaction() || statement.is_transaction_control();
        if may_query && engine.role() != Role::Own {
            (engine.sql).forget_commits_after(self.database.commits.reached());
        }
        self.permit(&engine.sql, program, grants, mode)
    }

    /// Returns the statement's worker permit, if it needs one.
    pub(super) fn permit(
        &self,
        sql: &Session,
        program: &Program,
        grants: &mut Grants,
        mode: ExecutionMode,
    ) -> Result<Option<Permit>, Blocked> {
        if let Some(observer) = &grants.observer {
            observer.runs_long(&program.plan.sql, sql.has_write_lock());
        }
        if grants.permit.is_some()
            || mode == ExecutionMode::Inline
            || program.statement.is_transaction_control()
        {
            return Ok(grants.permit.take());
        }
        let permit = self.handle.places.try_enter(purpose(sql));
        permit.map(Some).ok_or(Blocked::NeedsPermit(purpose(sql)))
    }

    /// Lets a query fail in favor of another statement that waits for memory, if it can be restarted.
    pub(super) fn offer_to_give_way(&self, sql: &Session, statement: &mut Statement) {
        let gives_way = !statement.needs_write_lock()
            && !statement.writes_temporary()
            && !sql.has_write_lock()
            && sql.may_restart(statement);
        self.monitor.working.with_job(|job| job.give_way(gives_way));
    }

    /// How to restart a statement that has failed with `error`, if other work may have caused that.
    pub(super) fn restart_after(
        &self,
        sql: &Session,
        error: &Error,
        mode: ExecutionMode,
    ) -> Option<Blocked> {
        let Error::Limit(
            Exceeded::NodeMemory { .. } | Exceeded::Temporary { .. } | Exceeded::TemporaryDisk,
        ) = error
        else {
            return None;
        };
        match mode {
            // A worker can wait for memory.
            ExecutionMode::Inline => Some(Blocked::NeedsWorker),
            ExecutionMode::Blocking => {
                let restart = |job: &Job| {
                    job.should_restart()
                        .then(|| Blocked::NeedsRoom(purpose(sql), job.gave_way()))
                };
                self.monitor.working.with_job(restart)?
            }
        }
    }

    pub(super) fn check_writable(&self, statement: &Statement) -> Result<(), Failure> {
        match self.refuses_writes && statement.needs_write_lock() {
            true => Err(Failure::new(ErrorCode::READONLY, WRITE_DENIED)),
            false => Ok(()),
        }
    }

    /// Acquires the write lock for the replay of a concurrent transaction.
    pub(super) fn lock_for_replay(
        &mut self,
        engine: &mut Engine,
        plan: &Plan,
        uses_space: bool,
        grants: &mut Grants,
    ) -> Result<(), Blocked> {
        if !engine.sql.has_write_lock() {
            self.check_room(|| !uses_space)?;
            self.get_write_lock(engine, plan, LockRequest::Writes, grants)?;
        }
        Ok(())
    }

    /// Why the statement needs the write lock, or `None` if it does not need it or already holds it.
    fn lock_request(
        &mut self,
        sql: &Session,
        program: &Program,
    ) -> Result<Option<LockRequest>, Blocked> {
        let statement = &program.statement;
        self.check_writable(statement)?;
        if statement.needs_write_lock()
            && let Some((_, wrote)) = &mut self.prediction.opening
        {
            *wrote = true;
        }
        if self.transaction.only_frees && sql.has_write_lock() && uses_space(statement) {
            // The transaction may use the disk reserve only to free space.
            return Err(Failure::from(self.handle.store.space.shortage()).into());
        }
        if !sql.lacks_write_lock(statement) {
            let is_predicted =
                self.begins_to_read(sql, statement) && self.will_write(&program.plan);
            return Ok(is_predicted.then_some(LockRequest::Predicted));
        }
        if self.attached.is_some() {
            let leader = self.handle.status().leader;
            return Err(Failure::only_reads(leader.map(|(_, address)| address)).into());
        }
        let upgrades = sql.has_snapshot();
        let state = self.database.observable();
        if upgrades && self.transaction.seen.is_some_and(|seen| seen != state) {
            return Err(Blocked::Failed(Error::stale_snapshot()));
        }
        self.check_room(|| statement.frees_space() || statement.is_transaction_control())?;
        if statement.is_vacuum() && !sql.in_transaction() {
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

    /// Takes the granted write lock, or the lock if it is free.
    fn get_write_lock(
        &mut self,
        engine: &mut Engine,
        plan: &Plan,
        lock_request: LockRequest,
        grants: &mut Grants,
    ) -> Result<(), Blocked> {
        let queue = self.database.sql.write_queue();
        if let Some(lock) = grants.lock.take().or_else(|| queue.try_take()) {
            engine.sql.take_write_lock(lock);
            self.monitor.began.store(WRITES, Ordering::Release);
            self.transaction.only_frees =
                self.handle.store.space.is_short() && !self.has_free_pages();
            return match self.prefers_writer(engine, plan) {
                true => Err(Blocked::NeedsWriter),
                false => Ok(()),
            };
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
    fn begins_to_read(&self, sql: &Session, statement: &Statement) -> bool {
        sql.in_transaction()
            && !sql.has_write_lock()
            && !sql.has_snapshot()
            && self.attached.is_none()
            && !self.refuses_writes
            && !statement.needs_write_lock()
            && !statement.is_transaction_control()
    }

    /// Whether a transaction that begins with this query is expected to write later, and should therefore take the lock
    /// now.
    fn will_write(&mut self, plan: &Plan) -> bool {
        let opening = Opening::of(&plan.sql);
        self.prediction.opening = Some((opening, false));
        let known = self.database.write_predictor.expect(opening);
        known.unwrap_or(self.prediction.wrote_after_reading)
    }

    /// Updates the transaction state after a statement. `before` is the number of transactions in the database when the
    /// statement began, if there was no snapshot yet.
    pub(super) fn note_transaction(&mut self, sql: &Session, before: Option<u64>, succeeded: bool) {
        if !sql.in_transaction() {
            if let Some((opening, wrote)) = self.prediction.opening.take() {
                self.database.write_predictor.learn(opening, wrote);
                self.prediction.wrote_after_reading = wrote;
            }
        } else if !succeeded {
            // The engine may have started another transaction, or lost this one.
            self.transaction.seen = None;
            self.transaction.was_offered_lock = true;
        } else if before.is_some() && sql.has_snapshot() {
            // A commit during the statement may or may not be in its snapshot.
            self.transaction.seen = before.filter(|before| *before == self.database.observable());
        }
    }
}

fn purpose(sql: &Session) -> Purpose {
    match sql.has_write_lock() {
        true => Purpose::Writing,
        false => Purpose::Reading,
    }
}

/// Whether the statement may consume disk space.
fn uses_space(statement: &Statement) -> bool {
    statement.needs_write_lock() && !statement.frees_space() && !statement.is_transaction_control()
}
