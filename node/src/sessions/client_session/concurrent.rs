//! Runs the statements of a [concurrent transaction](crate::sessions::concurrent) in its sandbox, and replays them.
//!
//! Meanwhile the client's engine has an empty deferred transaction, so the rest of the node sees an ordinary open one.
//!
//! ```text
//! Closed ── BEGIN CONCURRENT ──▶ Behind ◀─── a turn, or a suspension ───┐
//!   ▲                              │  └─ replay on a new snapshot ─▶ Current
//!   │                              ▼                                    │
//!   ├── replay under the lock ── Leaving ◀── COMMIT, or a statement ────┘
//!   │                              │         that cannot be replayed
//!   └── the next statement ──── Conflicted
//! ```

use std::sync::Arc;

use ferrolite_sql::{BorrowedThread, Error, Session, Statement};
use ferrolite_sql_text::transaction::BEGIN_CONCURRENT_OR_DEFERRED;

use super::attempt::Admitted;
use super::{Call, ClientSession, ExecutionMode};
use crate::scheduling::permits::Permit;
use crate::sessions::concurrent::{Mismatch, Transcript, Turn, TurnKey, Turns};
use crate::sessions::engines::{self, Engine, Program, Role, Wish};
use crate::sessions::params::Params;
use crate::sessions::plans::Plan;
use crate::sessions::route::Route;
use crate::sessions::waiting::{Blocked, Grants};

/// After this many successive conflicts, a client's next transaction takes the write lock.
const MAX_CONFLICTS: u8 = 3;
/// A transaction that has written takes the lock after this many instructions, about 50 ms. Its replay would hold the lock for as long.
const MAX_INSTRUCTIONS: u64 = 1_500_000;

/// A session's state for concurrent transactions.
#[derive(Debug, Default)]
pub(super) struct Concurrency {
    state: State,
    /// Kept until the commit is visible.
    turn: Option<Arc<Turn>>,
    conflicts: u8,
}

#[derive(Debug, Default)]
enum State {
    /// There is no transaction, or an ordinary one.
    #[default]
    Closed,
    Open(Box<Open>),
    /// The transaction has failed. Even if COMMIT has ended it, the client may still send ROLLBACK.
    Conflicted,
}

#[derive(Debug)]
struct Open {
    stage: Stage,
    transcript: Transcript,
    sandbox: Option<Box<Engine>>,
    /// The sandbox's program for the statement that has been admitted.
    program: Option<Box<Program>>,
    fallback: Fallback,
    /// The schema is known to have changed since the snapshot. The transaction can still read, but no replay can succeed.
    is_outdated: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The next statement needs a sandbox with a new snapshot, in which the transcript is replayed.
    Behind,
    /// The sandbox has run the transcript, and may keep its snapshot.
    Current,
    /// The next statement takes the write lock.
    Leaving,
}

/// What a transaction becomes if it leaves before it has run anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fallback {
    Deferred,
    Immediate,
}

impl Open {
    /// Updates and returns `is_outdated`. `own` is the client's session.
    fn check_schema(&mut self, own: &Session) -> bool {
        self.is_outdated = self.is_outdated
            || !self.transcript.entries().is_empty()
                && own.newest_schema_version() > self.transcript.schema_version;
        self.is_outdated
    }
}

impl Concurrency {
    pub(super) fn is_open(&self) -> bool {
        matches!(self.state, State::Open(_))
    }

    pub(super) fn has_snapshot(&self) -> bool {
        matches!(&self.state, State::Open(open) if open.stage == Stage::Current)
    }

    fn open(&mut self) -> Option<&mut Open> {
        match &mut self.state {
            State::Open(open) => Some(open),
            State::Closed | State::Conflicted => None,
        }
    }

    /// Takes an open transaction out, which leaves it closed.
    fn take_open(&mut self) -> Option<Box<Open>> {
        match std::mem::take(&mut self.state) {
            State::Open(open) => Some(open),
            other => {
                self.state = other;
                None
            }
        }
    }

    /// Returns whether the open transaction has an older schema than the client's `own` session.
    pub(super) fn is_outdated(&mut self, own: &Session) -> bool {
        self.open().is_some_and(|it| it.check_schema(own))
    }

    /// Compiles a statement for the schema that the client sees. Also returns whether that is the sandbox's, and not that of the client's
    /// `own` engine. The statement must then not be kept.
    pub(super) fn prepare(
        &mut self,
        own: &Engine,
        sql: &str,
        allowance: Option<u64>,
    ) -> Result<(Statement, bool), Error> {
        let mut prepared = own.prepare(sql, allowance);
        let needs_schema =
            !matches!(&prepared, Ok(it) if it.is_transaction_control() || !it.is_ordinary());
        let is_outdated = needs_schema && self.is_outdated(&own.sql);
        let sandbox = self.open().and_then(|it| it.sandbox.as_ref());
        let sandbox = sandbox.filter(|it| is_outdated && it.sql.resume_snapshot());
        if let Some(sandbox) = sandbox {
            prepared = sandbox.prepare(sql, allowance);
            sandbox.sql.pause_snapshot();
        }
        Ok((prepared?, sandbox.is_some()))
    }
}

impl ClientSession {
    /// Follows a statement that has ended. `begin` is its text, if it is a BEGIN CONCURRENT that has succeeded.
    pub(super) fn note_concurrent(&mut self, sql: &Session, begin: Option<&str>) {
        if let Some(begin) = begin.filter(|_| !self.refuses_writes && self.attached.is_none()) {
            let has_starved = self.concurrency.conflicts >= MAX_CONFLICTS;
            let must_lock = has_starved
                || sql.has_other_schemas()
                || self.thresholds.disabled_routes.has(Route::Concurrent);
            let may_defer = !has_starved && begin.starts_with(BEGIN_CONCURRENT_OR_DEFERRED);
            self.concurrency.state = State::Open(Box::new(Open {
                stage: if must_lock {
                    Stage::Leaving
                } else {
                    Stage::Behind
                },
                transcript: Transcript::new(sql, self.account()),
                sandbox: None,
                program: None,
                fallback: if may_defer {
                    Fallback::Deferred
                } else {
                    Fallback::Immediate
                },
                is_outdated: false,
            }));
        } else if (self.concurrency.is_open() || self.concurrency.turn.is_some())
            && (!sql.in_transaction() || sql.is_aborted())
        {
            self.close_concurrent();
            self.concurrency.turn = None;
        }
    }

    /// Ends a concurrent transaction whose COMMIT has not got the write lock. Drivers reuse the connection after any COMMIT.
    pub(in crate::sessions) fn abandon_concurrent(&mut self) {
        if self.close_concurrent().is_some() {
            self.in_engine(Session::roll_back);
            (self.concurrency.state, self.concurrency.turn) = (State::Conflicted, None);
        } else if self.in_transaction() && self.sql().is_some_and(Session::has_filled_gap) {
            // A deferred constraint has failed. Further statements could depend on the order of the rowids.
            self.in_engine(|sql| {
                sql.fail_transaction(Error::conflict());
                sql.settle(drop);
            });
        }
    }

    /// Returns the turn for which a statement should wait, if any.
    pub(in crate::sessions) fn wanted_turn(&self, call: &Call) -> Option<(Arc<Turns>, TurnKey)> {
        let State::Open(open) = &self.concurrency.state else {
            return None;
        };
        if open.stage == Stage::Leaving || self.concurrency.turn.is_some() {
            return None;
        }
        let (plan, turns) = (call.plan.as_ref()?, self.database.extension::<Turns>()?);
        let opening = open
            .transcript
            .entries()
            .first()
            .map_or(plan, |it| &it.plan);
        let key = turns.wanted(&opening.sql, &plan.sql, call.params.values()?)?;
        Some((turns, key))
    }

    /// Gives the transaction its turn. It then needs a snapshot with the commit of the previous holder.
    pub(in crate::sessions) fn take_turn(&mut self, turn: Arc<Turn>) {
        if let Some((open, own)) = self.concurrency.open().zip(self.engine.as_ref()) {
            if !open.check_schema(&own.sql) && open.stage == Stage::Current {
                open.stage = Stage::Behind;
            }
            self.concurrency.turn = Some(turn);
        }
    }

    /// Like [`admit`](Self::admit). If the transaction is still concurrent afterwards, its sandbox is ready for the statement.
    pub(super) fn admit_any(
        &mut self,
        own: &mut Engine,
        program: &mut Program,
        params: &Params,
        grants: &mut Grants,
        mode: ExecutionMode,
    ) -> Result<Option<Permit>, Blocked> {
        if let Some(open) = self.concurrency.open() {
            // A replay may need much stack, and so does any statement but a query.
            let is_plain = open.stage == Stage::Current && program.statement.is_shareable_query();
            if BorrowedThread::is_current() && !is_plain {
                return Err(Blocked::NeedsWorker);
            }
            // Entering the sandbox, or a replay, does not count as running.
            grants.now = None;
            let statement = &program.statement;
            if statement.rolls_back() || statement.commits() && !open.transcript.has_written {
                self.close_concurrent();
            } else {
                self.check_writable(statement)?;
                if self.stays_in_sandbox(&own.sql, program, params) {
                    let permit = self.permit(&own.sql, program, grants, mode)?;
                    self.enter_sandbox(own, &program.plan, mode)?;
                    if self.concurrency.is_open() {
                        return Ok(permit);
                    }
                } else {
                    self.replay(own, program, grants, mode)?;
                }
            }
        }
        if matches!(self.concurrency.state, State::Conflicted) && !program.statement.commits() {
            self.concurrency.state = State::Closed;
            if program.statement.rolls_back() && !own.sql.in_transaction() {
                let begun = own.sql.control("BEGIN");
                begun.map_err(|error| Blocked::Refused(error.into()))?;
            }
        }
        self.admit(own, program, grants, mode)
    }

    fn stays_in_sandbox(&mut self, own: &Session, program: &mut Program, params: &Params) -> bool {
        self.concurrency.open().is_some_and(|open| {
            let statement = &mut program.statement;
            let is_replayable = own.may_replay(statement)
                && (params.values())
                    .is_some_and(|it| open.transcript.admits(&program.plan.sql, it));
            let only_reads = || !statement.needs_write_lock() && !statement.has_session_state();
            if statement.commits()
                || open.transcript.has_written && self.transaction.instructions > MAX_INSTRUCTIONS
                || !(is_replayable || only_reads() && open.check_schema(own))
            {
                open.stage = Stage::Leaving;
            }
            open.stage != Stage::Leaving
        })
    }

    /// Gives the transaction a sandbox with a snapshot and the statement's program. A conflict closes the transaction instead.
    fn enter_sandbox(
        &mut self,
        own: &Engine,
        plan: &Arc<Plan>,
        mode: ExecutionMode,
    ) -> Result<(), Blocked> {
        let Some(mut open) = self.concurrency.take_open() else {
            return Ok(());
        };
        let entered = self.catch_up(&own.sql, &mut open, plan, mode);
        if let (Err(_), Some(sandbox)) = (&entered, &open.sandbox) {
            sandbox.sql.pause_snapshot();
        }
        let blocked = match &entered {
            Err(Mismatch::Failed(Error::Busy)) => Some(Blocked::Suspended),
            // Another attempt, which may block, does better or takes the lock.
            Err(Mismatch::Failed(_) | Mismatch::NoSandbox) => Some(match mode {
                ExecutionMode::Inline => Blocked::NeedsWorker,
                ExecutionMode::Blocking => {
                    open.stage = Stage::Leaving;
                    Blocked::NeedsReplay
                }
            }),
            Ok(()) | Err(Mismatch::Statement(_) | Mismatch::Schema) => None,
        };
        self.concurrency.state = State::Open(open);
        match (blocked, entered) {
            (Some(blocked), _) => return Err(blocked),
            (None, Err(conflict)) => self.fail_concurrent(&own.sql, conflict),
            (None, Ok(())) => {}
        }
        Ok(())
    }

    fn catch_up(
        &mut self,
        own: &Session,
        open: &mut Open,
        plan: &Arc<Plan>,
        mode: ExecutionMode,
    ) -> Result<(), Mismatch> {
        let allowance = self.allowance(mode);
        loop {
            if let Some(sandbox) = &mut open.sandbox
                && open.stage == Stage::Current
                && sandbox.sql.resume_snapshot()
            {
                open.program = Some(sandbox.program(plan, allowance)?);
                return Ok(());
            }
            open.stage = Stage::Behind;
            if BorrowedThread::is_current()
                || mode == ExecutionMode::Inline && self.has_worked_long()
            {
                return Err(Mismatch::NoSandbox);
            }
            let sandbox = match &mut open.sandbox {
                Some(sandbox) => sandbox,
                none => none.insert(self.borrow_sandbox(mode)?),
            };
            if !roll_back(sandbox) || !sandbox.sql.renew_snapshot()? {
                engines::close(Vec::from_iter(open.sandbox.take()));
                continue;
            }
            let transcript = &mut open.transcript;
            sandbox.sql.stand_in_for(own);
            sandbox.sql.set_counters(transcript.counters);
            let lock = sandbox.sql.database().write_queue().try_take();
            sandbox
                .sql
                .take_write_lock(lock.ok_or(Mismatch::NoSandbox)?);
            sandbox.sql.control("BEGIN")?;
            sandbox.sql.set_allowance(allowance);
            let schema_version = sandbox.sql.schema_version();
            transcript.rowids.begin_replay(false);
            transcript.check(schema_version, |entry| entry.replay(sandbox, allowance))?;
            (transcript.schema_version, open.stage) = (schema_version, Stage::Current);
        }
    }

    fn borrow_sandbox(&self, mode: ExecutionMode) -> Result<Box<Engine>, Mismatch> {
        let mut sandbox = self.engines.take(Wish::Sandbox);
        if sandbox.is_none() && mode == ExecutionMode::Blocking {
            let memory = &self.handle.store.memory.prepared;
            sandbox = (self.engines).connect(&self.database.sql, memory, Role::Sandbox)?;
        }
        let sandbox = sandbox.ok_or(Mismatch::NoSandbox)?;
        sandbox.supervise(Arc::clone(&self.monitor) as _);
        Ok(sandbox)
    }

    /// Ends the transaction in the sandbox, and offers that to the next one.
    fn release_sandbox(&self, open: &mut Open) {
        let Some(mut sandbox) = open.sandbox.take() else {
            return;
        };
        if !roll_back(&mut sandbox) {
            return engines::close(vec![sandbox]);
        }
        sandbox.sql.release_cache();
        self.engines.put_back(sandbox);
    }

    fn close_concurrent(&mut self) -> Option<Box<Open>> {
        let mut open = self.concurrency.take_open()?;
        self.release_sandbox(&mut open);
        Some(open)
    }

    /// Like [`run`](Self::run), with the sandbox's program instead of the `own` one. Adds the run to the transcript.
    pub(super) fn run_in_sandbox<T>(
        &mut self,
        own: &mut Engine,
        program: &mut Program,
        admitted: Admitted<'_>,
        work: impl FnOnce(&mut Self, &Session, &mut Program) -> Result<T, Error>,
    ) -> Result<(Result<T, Error>, Option<u64>), Blocked> {
        let mut open = self.concurrency.take_open().ok_or(Blocked::NeedsReplay)?;
        let ran = self.record(&mut open, own, program, admitted, work);
        open.sandbox.iter().for_each(|it| it.sql.pause_snapshot());
        self.concurrency.turn.iter().for_each(|it| it.touch());
        if ran.is_none() {
            open.stage = Stage::Leaving;
        }
        self.concurrency.state = State::Open(open);
        ran.ok_or(Blocked::NeedsReplay)
    }

    /// Returns `None` if the statement has to run under the write lock instead. The client has then seen nothing of this run.
    fn record<T>(
        &mut self,
        open: &mut Open,
        own: &mut Engine,
        program: &mut Program,
        admitted: Admitted<'_>,
        work: impl FnOnce(&mut Self, &Session, &mut Program) -> Result<T, Error>,
    ) -> Option<(Result<T, Error>, Option<u64>)> {
        let sandbox = open.sandbox.as_mut()?;
        let mut copy = open.program.take()?;
        let (sql, parameters) = (
            &mut sandbox.sql,
            admitted.params.values().unwrap_or_default(),
        );
        let writes =
            program.statement.needs_write_lock() || program.statement.is_transaction_control();
        sql.record(&mut copy.statement, &open.transcript.rowids);
        let ran = self.run(sql, &mut copy, admitted, work);
        let recording = sql.take_recording(&mut copy.statement);
        sql.settle(drop);
        if copy.statement.columns() != program.statement.columns() {
            program.renew(&own.sql);
        }
        sandbox.programs.put(copy);
        let is_intact = sql.in_transaction() && !sql.is_aborted();
        let is_repeatable = ran.0.is_ok() || recording.as_ref().is_some_and(|it| it.has_failed());
        if matches!(ran.0, Err(Error::AllowanceExceeded)) {
            open.stage = if is_intact {
                Stage::Current
            } else {
                Stage::Behind
            };
            return Some(ran);
        }
        if writes && (!is_repeatable || sql.is_aborted()) {
            // The write may have been too large for the sandbox.
            engines::close(Vec::from_iter(open.sandbox.take()));
            return None;
        }
        self.took(Route::Concurrent);
        self.only_read = false;
        own.sql.set_counters(sql.counters());
        if let Some(recording) =
            recording.filter(|it| !it.is_empty() && (writes || !open.is_outdated))
        {
            open.transcript.push(program, parameters, recording);
        }
        if sql.is_aborted() {
            own.sql.abort_transaction();
        } else if !is_intact {
            // The statement has OR ROLLBACK.
            own.sql.roll_back();
        }
        Some(ran)
    }

    /// Takes the write lock, and replays the transcript in the client's engine. That then has an ordinary transaction, or a failed one.
    fn replay(
        &mut self,
        own: &mut Engine,
        next: &Program,
        grants: &mut Grants,
        mode: ExecutionMode,
    ) -> Result<(), Blocked> {
        if self.concurrency.is_outdated(&own.sql) {
            self.fail_concurrent(&own.sql, Mismatch::Schema);
        }
        let Some(open) = self.close_concurrent() else {
            return Ok(());
        };
        if open.fallback == Fallback::Deferred && open.transcript.entries().is_empty() {
            return Ok(());
        }
        let locked = match mode == ExecutionMode::Inline && self.has_worked_long() {
            true => Err(Blocked::NeedsWorker),
            false => self.lock_for_replay(own, &next.plan, open.transcript.uses_space, grants),
        };
        if let Err(blocked) = locked {
            self.concurrency.state = State::Open(open);
            return Err(blocked);
        }
        let is_early = !next.statement.commits();
        open.transcript.rowids.begin_replay(is_early);
        let Err(mismatch) = replay_locked(own, &open.transcript, self.allowance(mode)) else {
            self.concurrency.conflicts = 0;
            return Ok(());
        };
        self.concurrency.state = State::Open(open);
        if matches!(mismatch, Mismatch::Failed(Error::AllowanceExceeded))
            && restart_locked(&mut own.sql).is_ok()
        {
            return Err(Blocked::NeedsWorker);
        }
        self.fail_concurrent(&own.sql, mismatch);
        Ok(())
    }

    /// Aborts the transaction, so that the current statement fails and all that follow it.
    fn fail_concurrent(&mut self, own: &Session, mismatch: Mismatch) {
        let Some(open) = self.close_concurrent() else {
            return;
        };
        let entries = open.transcript.entries();
        if let Mismatch::Statement(position) = mismatch
            && let Some((opening, entry)) = entries.first().zip(entries.get(position))
        {
            entry.count_conflict();
            let turns = self.database.extension::<Turns>();
            turns.inspect(|it| it.note_conflict(&opening.plan.sql, &entry.plan.sql));
        }
        own.fail_transaction(match mismatch {
            Mismatch::Failed(error) => error,
            Mismatch::Statement(_) | Mismatch::Schema | Mismatch::NoSandbox => {
                self.concurrency.conflicts = self.concurrency.conflicts.saturating_add(1);
                Error::conflict()
            }
        });
        self.concurrency.state = State::Conflicted;
        own.set_counters(open.transcript.counters);
    }
}

fn restart_locked(own: &mut Session) -> Result<(), Error> {
    own.undo();
    own.control("BEGIN")
}

fn replay_locked(
    own: &mut Engine,
    transcript: &Transcript,
    allowance: Option<u64>,
) -> Result<(), Mismatch> {
    if own.sql.has_snapshot() {
        restart_locked(&mut own.sql)?;
    }
    own.sql.set_counters(transcript.counters);
    own.sql.set_allowance(allowance);
    let is_alone = transcript.rowids.is_alone(own.sql.database());
    transcript.check(own.sql.newest_schema_version(), |entry| {
        // Its result is valid, even if another run would have another, such as rows in another order.
        Ok(is_alone && entry.is_query || entry.replay(own, allowance)?)
    })
}

/// Ends the transaction and the snapshot of a sandbox. Returns whether it can be used again.
fn roll_back(sandbox: &mut Engine) -> bool {
    let sql = &mut sandbox.sql;
    if sql.resume_snapshot() && sql.in_transaction() {
        // This needs no compilation. What it leaves undone follows.
        let _ = sql.control("ROLLBACK");
    }
    sql.roll_back();
    sql.release_snapshot();
    !sql.in_transaction()
}
