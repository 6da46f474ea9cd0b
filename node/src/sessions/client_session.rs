//! A client's engine session: runs statements and determines what their responses must wait for.
//!
//! Most statements are small, such as a lookup by key or a single insert. Moving them to another thread and back would
//! cost several times their work, so they run [inline](ExecutionMode::Inline) on the network thread that read the
//! request. A long statement must not, because it would delay other clients and nodes. An inline statement therefore
//! has an allowance of instructions and time. If it exceeds that, it is interrupted, undone, and restarted on a
//! [blocking thread](ExecutionMode::Blocking). The session remembers which statements are heavy.
//!
//! [Permits](crate::scheduling::permits) limit how many statements run on blocking threads at once.
//!
//! Inside a transaction, an inline write gets a statement journal, so that it can be undone alone.
//!
//! Every statement goes through [`with_statement`](ClientSession::with_statement), which admits it, runs it, records
//! its cost and concludes it.

mod admission;
pub(crate) mod attachments;
mod concurrent;
mod ending;
mod memory;
mod routing;
mod rows;
mod shared_reads;
mod sole_client;
mod transaction;
mod transcript;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ferrolite_sql::{Counters, Error, Functions, Session, Slice, WriteLock};
use ferrolite_wire::ErrorCode;
use tokio::time::Instant;

pub(super) use self::admission::{Blocked, LockRequest};
use self::attachments::Links;
use self::concurrent::Concurrency;
pub(super) use self::ending::Ending;
use self::memory::SessionMemory;
use self::shared_reads::SharedReads;
use self::sole_client::Streak;
use self::transaction::Transaction;
use super::failure::Failure;
use super::meter::{self, Meter};
use super::params::{self, Params};
use super::result_set::ResultHeader;
use super::route::{Route, Routes};
use super::snapshots::{HeldSnapshot, WRITES, is_too_old};
use super::statements::{CachedStatement, Cost, Statements};
use super::text::Text;
use crate::databases::follower_reads::Attached;
use crate::databases::live::{LiveDatabase, Opening};
use crate::replica::claims::Claim;
use crate::replica::handle::Handle;
use crate::scheduling::permits::Permit;
use crate::scheduling::working::Working;
use crate::thresholds::{LIGHT_TIME, MAX_INLINE_TIME, Thresholds};

/// New writes wait while more uncommitted bytes than this are in flight.
pub(super) const MAX_BEHIND_BYTES: u64 = 64 << 20;

/// A client's session on an open database.
pub(crate) struct ClientSession {
    pub(crate) database: Arc<LiveDatabase>,
    shared_reads: SharedReads,
    concurrency: Concurrency,
    /// Whether the running statement must stop.
    interrupted: Arc<dyn Fn() -> bool + Send + Sync>,
    streak: Streak,
    /// The engine's session.
    /// Boxed, because it changes places with that of a shared reader for each query that runs there.
    pub(crate) sql: Box<Session>,
    pub(super) statements: Statements,
    /// Tests assert that a statement has reached its route.
    pub(super) taken_routes: Routes,
    pub(super) meter: Meter,
    memory: SessionMemory,
    handle: Handle,
    pub(super) transaction: Transaction,
    /// The value of [`LiveDatabase::snapshots`] before the current transaction took its snapshot. Read by the engine's
    /// interrupt callback.
    began: Arc<AtomicU64>,
    /// The running statement has returned more rows than may be buffered until its commit.
    result_overflowed: Arc<AtomicBool>,
    pub(super) thresholds: Thresholds,
    /// Holds the worker permit of a long statement while it runs.
    pub(super) working: Arc<Working>,
    /// Set on a follower, where everything that is read is committed.
    pub(crate) attached: Option<Attached>,
    /// The databases of the cluster that the client has added with ATTACH.
    pub(super) links: Arc<Links>,
    /// The open transaction is that of an autocommit write, which waits for those databases.
    pub(super) is_commit_deferred: bool,
    /// Whether reads must be linearizable.
    pub(super) linearizable: bool,
    /// Statements cannot run in a shared session, which lacks the client's functions.
    has_own_functions: bool,
    /// The client has asked for [counted text](ferrolite_wire::COUNTED_TEXT_FLAGS) in rows.
    pub(crate) accepts_counted_text: bool,
    /// The client may not write.
    pub(super) refuses_writes: bool,
    /// The user name that the change feed reports.
    pub(super) user: Option<Arc<str>>,
    /// Set while a request with a ticket runs.
    pub(super) claim: Option<Arc<Claim>>,
    /// The last statement and its transaction were read-only.
    pub(super) only_read: bool,
    /// The first query of the latest transaction that began with one, and whether that transaction has tried to write.
    /// The write predictor learns from it when the transaction ends.
    opening: Option<(Opening, bool)>,
    /// The last transaction that began with a query has written.
    wrote_after_reading: bool,
}

/// The last rowid and the row count of a statement.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Effect {
    pub(crate) last_insert_id: i64,
    pub(crate) rows_affected: i64,
}

impl From<Counters> for Effect {
    fn from(counters: Counters) -> Self {
        Self {
            last_insert_id: counters.last_insert_rowid,
            rows_affected: counters.changes,
        }
    }
}

/// The kind of thread on which a statement runs. See the [module](self).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExecutionMode {
    /// On a network thread, which must not be occupied for long.
    Inline,
    /// On a thread that may block.
    Blocking,
}

/// The resources that a statement has waited for and acquired.
#[derive(Debug, Default)]
pub(crate) struct Grants {
    pub(super) lock: Option<WriteLock>,
    pub(super) permit: Option<Permit>,
    /// Is notified when a statement that may take long is admitted.
    pub(super) observer: Option<Arc<crate::metrics::Client>>,
    /// The point at which a merge of a full-text index continues.
    pub(super) slice: Option<Slice>,
    /// The statement has been restarted too often for lack of memory.
    pub(super) is_last_attempt: bool,
}

/// Why a statement was not compiled.
#[derive(Debug)]
pub(crate) enum Uncompiled {
    /// It would take too long for a network thread.
    ExceedsInlineBudget,
    Failed(Failure),
}

impl From<Failure> for Uncompiled {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<Error> for Uncompiled {
    fn from(error: Error) -> Self {
        match error {
            Error::AllowanceExceeded => Self::ExceedsInlineBudget,
            error => Self::Failed(error.into()),
        }
    }
}

/// The result of one attempt to run a statement.
pub(crate) type RunResult<T> = Result<Ended<T>, Blocked>;

/// A statement that has completed, successfully or with an error.
#[derive(Debug)]
pub(crate) struct Ended<T> {
    pub(super) result: Result<T, Error>,
    pub(super) ending: Ending,
    /// Set if only a slice has completed, so that the statement must run again.
    pub(super) next_slice: Option<Slice>,
}

impl ClientSession {
    pub(crate) fn new(
        handle: &Handle,
        name: &str,
        interrupted: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Result<Self, Failure> {
        Self::on(handle, handle.open_database(name)?, None, interrupted)
    }

    /// Starts a session on an open database. `attached` is set on a follower.
    pub(super) fn on(
        handle: &Handle,
        database: Arc<LiveDatabase>,
        attached: Option<Attached>,
        interrupted: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Result<Self, Failure> {
        let sql = database.sql.connect()?;
        let began = Arc::new(AtomicU64::new(WRITES));
        let result_overflowed = Arc::new(AtomicBool::new(false));
        let (live, mine) = (Arc::clone(&database), Arc::clone(&began));
        let overflows = Arc::clone(&result_overflowed);
        let working = Arc::new(Working::default());
        let at_work = Arc::clone(&working);
        let links = Arc::new(Links::default());
        let linked = Arc::clone(&links);
        let interrupted = Arc::new(move || {
            at_work.make_way();
            overflows.load(Ordering::Relaxed)
                || interrupted()
                || is_too_old(&live, &mine)
                || live.sql.is_closed()
                || linked.interrupts()
        });
        let stops = Arc::clone(&interrupted);
        sql.interrupt_when(move || stops());
        Ok(Self {
            shared_reads: SharedReads::default(),
            concurrency: Concurrency::default(),
            interrupted,
            streak: Streak::default(),
            database,
            sql: Box::new(sql),
            statements: Statements::new(&handle.store.memory.prepared),
            memory: SessionMemory::new(&handle.store.memory.account),
            taken_routes: Routes::NONE,
            meter: Meter::default(),
            handle: handle.clone(),
            transaction: Transaction::default(),
            began,
            result_overflowed,
            thresholds: handle.store.thresholds,
            working,
            attached,
            links,
            is_commit_deferred: false,
            linearizable: true,
            has_own_functions: false,
            accepts_counted_text: false,
            refuses_writes: true,
            user: None,
            claim: None,
            only_read: true,
            opening: None,
            wrote_after_reading: false,
        })
    }

    /// Gives the session functions that no other session has.
    pub(super) fn set_functions(&mut self, functions: &Functions) {
        self.sql.set_functions(functions);
        self.statements.release();
        self.has_own_functions = true;
    }

    /// The snapshot of the current transaction or statement.
    pub(super) fn held(&self) -> HeldSnapshot {
        HeldSnapshot::new(&self.database, &self.began).with(self.links.held())
    }

    /// Whether the open transaction may hold a snapshot that can be revoked.
    pub(super) fn may_hold_snapshot(&self) -> bool {
        let sql = &self.sql;
        sql.in_transaction()
            && !sql.is_aborted()
            && (sql.has_snapshot() && !sql.has_write_lock() || sql.has_attachments())
    }

    /// Whether the open transaction will take no further snapshot of this database.
    pub(super) fn needs_no_freshness(&self) -> bool {
        // The first condition implies that a statement of this transaction has met the bound.
        self.transaction.has_snapshot && self.sql.has_snapshot() || self.sql.is_aborted()
    }

    fn has_revoked_snapshot(&self) -> bool {
        is_too_old(&self.database, &self.began) || self.links.has_revoked_snapshot()
    }

    /// Counts a statement that has arrived.
    pub(super) fn count_statement(&mut self) {
        let threshold = self.thresholds.sole_client_statements;
        self.streak.note(&self.database.statements, threshold);
    }

    fn has_large_transaction(&self) -> bool {
        self.transaction.instructions > self.thresholds.light_instructions
            && self.sql.in_transaction()
    }

    /// The instruction allowance in this mode.
    pub(super) fn allowance(&self, mode: ExecutionMode) -> Option<u64> {
        (mode == ExecutionMode::Inline).then_some(self.thresholds.inline_instructions)
    }

    /// Takes the statement out of the cache, or prepares it.
    fn statement(
        &mut self,
        text: &Text,
        mode: ExecutionMode,
    ) -> Result<Result<Box<CachedStatement>, Error>, Failure> {
        let allowance = self.allowance(mode);
        let mut prepare = |sql: &str| self.concurrency.prepare(&self.sql, sql, allowance);
        if let Err(error) = self.statements.repair(text, &mut prepare) {
            return Ok(Err(error));
        }
        if let Some(cached) = self.statements.take(text)? {
            return Ok(Ok(cached));
        }
        let Text::Sql { sql, at } = text else {
            return Err(Failure::new(ErrorCode::INTERNAL, "no such statement"));
        };
        let rest = sql.get(*at..).unwrap_or_default();
        match prepare(rest) {
            Ok(Some((statement, is_borrowed))) => {
                let mut cached = self.statements.wrap(statement, sql, *at);
                cached.is_borrowed = is_borrowed;
                Ok(Ok(cached))
            }
            Ok(None) => Err(Failure::new(ErrorCode::ERROR, "empty statement")),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Like [`statement`](Self::statement), for the current schema. A cached statement would be compiled again only when it runs.
    pub(super) fn current_statement(
        &mut self,
        text: &Text,
        mode: ExecutionMode,
    ) -> Result<Box<CachedStatement>, Uncompiled> {
        let cached = self.statements.get(text);
        if matches!(text, Text::Sql { .. })
            && cached.is_some_and(|it| {
                !self.sql.is_current(&it.statement) || self.concurrency.is_outdated(&self.sql)
            })
        {
            self.statements.take(text)?;
        }
        Ok(self.statement(text, mode)??)
    }

    /// Returns the number of parameters of the first statement of `sql`.
    pub(super) fn parameter_count(
        &mut self,
        sql: &str,
        mode: ExecutionMode,
    ) -> Result<usize, Error> {
        let allowance = self.allowance(mode);
        let prepared = self.concurrency.prepare(&self.sql, sql, allowance)?;
        Ok(prepared.map_or(0, |(statement, _)| statement.parameter_count()))
    }

    /// Describes a statement without running it. Also returns the offset after it.
    pub(super) fn describe(
        &mut self,
        text: &Text,
        mode: ExecutionMode,
    ) -> Result<(ResultHeader, usize), Uncompiled> {
        let mut cached = self.current_statement(text, mode)?;
        let described = (
            ResultHeader::of(&mut cached.statement),
            text.after(&cached.statement),
        );
        self.statements.put_back(text, cached);
        Ok(described)
    }

    /// Runs `work` on a statement, which is taken out of the cache meanwhile and is reset afterwards.
    pub(super) fn with_statement<T>(
        &mut self,
        text: &Text,
        params: &Params,
        grants: Grants,
        route: Route,
        work: impl FnOnce(&mut Self, &mut CachedStatement) -> Result<T, Error>,
    ) -> RunResult<T> {
        let mode = match route {
            Route::Reader | Route::Inline => ExecutionMode::Inline,
            _ => ExecutionMode::Blocking,
        };
        self.begin();
        let mut cached = match self.statement(text, mode)? {
            Ok(cached) => cached,
            Err(Error::AllowanceExceeded) => return Err(Blocked::ExceedsInlineBudget),
            Err(error)
                if !grants.is_last_attempt
                    && let Some(restart) = self.restart_after(&error, mode) =>
            {
                return Err(restart);
            }
            Err(error) => return Ok(self.ended(Err(error), mode, false)),
        };
        let table = &self.handle.store.counters.statements;
        self.meter
            .begin(table, &self.sql, cached.stats(table, &self.database.name));
        let control = cached.statement.is_transaction_control();
        cached.statement.allow_slices(grants.slice);
        // A large write would fill a larger cache with changed pages, which its commit copies.
        let is_large_write = || {
            cached.statement.needs_write_lock()
                && (mode == ExecutionMode::Blocking || self.has_large_transaction())
        };
        self.sql
            .enlarge_cache(self.streak.is_sole() && !is_large_write());
        let effects = |sql: &Session| (sql.in_transaction(), sql.total_changes());
        let (may_restart, before) = (!grants.is_last_attempt, effects(&self.sql));
        if may_restart && mode == ExecutionMode::Blocking {
            self.offer_to_give_way(&mut cached);
        }
        let admitted = self.admit_any(&mut cached, params, grants, mode);
        let before_snapshot = self.before_snapshot();
        let mut dependency = None;
        let mut result = admitted.map(|permit| {
            let run = |session: &mut Self, cached: &mut CachedStatement| {
                let result = session.run(cached, params, permit, mode, work);
                result.inspect(|_| dependency = session.dependency_of(cached))
            };
            match self.concurrency.is_open() {
                true => self.run_privately(&mut cached, params.values().unwrap_or_default(), run),
                false => self.run_shared_or_own(&mut cached, route, run),
            }
        });
        if let Ok(Err(error)) = &result
            && may_restart
            && let Some(restart) = self.restart_after(error, mode)
            && !params.is_spent()
            && self.sql.may_restart(&mut cached.statement)
            && effects(&self.sql) == before
        {
            result = Err(restart);
        }
        let next_slice = cached.statement.next_slice();
        if matches!(result, Ok(Ok(_))) && next_slice.is_none() {
            self.record_success(&mut cached.statement, before.1);
        }
        let begins = matches!(result, Ok(Ok(_))) && cached.statement.begins_concurrent();
        let begins = begins.then(|| Arc::clone(&cached.sql));
        let sheds = next_slice.is_none() && self.should_shed(&cached, result.as_ref().err());
        match sheds {
            true => self.shed(text, cached),
            false => self.statements.put_back(text, cached),
        }
        let outcome = match result {
            Ok(result) => self
                .conclude(result, mode, control, before_snapshot)
                .map(|ended| Ended {
                    next_slice,
                    ending: ended.ending.at_most(dependency),
                    ..ended
                }),
            Err(Blocked::SnapshotPassed) => {
                Ok(self.ended(Err(Error::stale_snapshot()), mode, false))
            }
            Err(blocked) => Err(blocked),
        };
        self.note_concurrent(begins.as_deref());
        if sheds {
            self.sql.release_cache();
        }
        outcome
    }

    /// Starts the bookkeeping for a new transaction, unless one is open.
    pub(super) fn begin(&mut self) {
        if self.sql.in_transaction() && self.has_revoked_snapshot() && self.may_hold_snapshot() {
            self.sql.expire_snapshot(false);
            self.sql.settle(drop);
        }
        self.note_attached_snapshots(true);
        let is_open = self.sql.in_transaction();
        if !is_open || self.sql.is_aborted() {
            // The statement may begin the next transaction.
            self.transaction = Transaction {
                is_write: is_open && self.transaction.is_write,
                ..Transaction::default()
            };
        }
        if !is_open || !self.sql.has_snapshot() {
            // A statement that exceeded its inline allowance has kept the write lock.
            let began = if self.sql.has_write_lock() {
                WRITES
            } else {
                self.database.snapshots()
            };
            self.began.store(began, Ordering::Release);
        }
    }

    /// The number of transactions in the database, if the open transaction has no snapshot yet.
    fn before_snapshot(&self) -> Option<u64> {
        let has_none = self.sql.in_transaction() && !self.sql.has_snapshot();
        has_none.then(|| self.database.observable())
    }

    /// Runs `work` on a statement that was admitted.
    fn run<T>(
        &mut self,
        cached: &mut CachedStatement,
        params: &Params,
        permit: Option<Permit>,
        mode: ExecutionMode,
        work: impl FnOnce(&mut Self, &mut CachedStatement) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let at_work = permit.map(|permit| self.working.begin(permit));
        let writes = cached.statement.needs_write_lock();
        self.sql.set_allowance(self.allowance(mode));
        let before = cached.statement.instructions();
        let begun = Instant::now();
        let writes_much = params.is_large() && writes;
        let by_itself = writes_much && !self.sql.in_transaction();
        let may_defer = writes && self.may_defer_commit(&cached.statement);
        let (copies, mut ready) = match self.admit_memory(cached, params, writes_much) {
            Ok(copies) => (copies, Ok(())),
            Err(refusal) => (None, Err(refusal)),
        };
        if by_itself || may_defer {
            ready = ready.and_then(|()| params::control(&self.sql, "BEGIN IMMEDIATE"));
        }
        let mut result = ready
            .and_then(|()| params.bind(&self.sql, cached, writes_much))
            .and_then(|()| work(self, cached));
        self.meter
            .ran(Some(begun), meter::reads(&mut cached.statement));
        let reset = cached.statement.reset();
        result = result.and_then(|value| reset.map(|()| value));
        cached.statement.clear_bindings();
        drop((at_work, copies));
        // A statement that was stopped has not shown its full cost.
        let ended = !matches!(
            &result,
            Err(Error::Interrupted | Error::AllowanceExceeded | Error::Limit(_))
        );
        let took = cached.statement.instructions().saturating_sub(before);
        let took = took.max(self.sql.last_instructions());
        self.record_cost(
            cached,
            mode,
            took,
            ended && self.is_light(mode, took, begun),
        );
        if params.is_large()
            || std::mem::take(&mut cached.had_large_rows)
            || self.sql.had_large_values() && cached.statement.next_slice().is_none()
        {
            cached.renew(&self.sql);
        }
        if may_defer {
            result = self.commit_or_defer(result);
        } else if by_itself {
            result = params::end(&self.sql, result);
        }
        self.settle_memory(cached, result.is_ok());
        self.transaction.may_have_changed_schema |= !cached.statement.is_ordinary();
        let changes_schema = cached.statement.may_change_schema();
        if let Err(error) = &result
            && self.attached.is_none()
        {
            reopen_if_schema_inconsistent(&self.handle, &self.database, error, changes_schema);
        }
        result
    }

    /// Whether a statement that took this many instructions since `begun` may run on a network thread.
    fn is_light(&self, mode: ExecutionMode, instructions: u64, begun: Instant) -> bool {
        let limit = match mode {
            ExecutionMode::Inline => LIGHT_TIME,
            // The elapsed time may include waiting for the client.
            ExecutionMode::Blocking => MAX_INLINE_TIME,
        };
        instructions <= self.thresholds.light_instructions && begun.elapsed() <= limit
    }

    /// Records the cost of a statement.
    fn record_cost(
        &mut self,
        cached: &mut CachedStatement,
        mode: ExecutionMode,
        instructions: u64,
        light: bool,
    ) {
        let transaction = &mut self.transaction;
        transaction.instructions = transaction.instructions.saturating_add(instructions);
        if cached.cost == Cost::Unknown {
            self.handle
                .places
                .learn(!light, mode == ExecutionMode::Inline);
        }
        cached.cost = if light { Cost::Light } else { Cost::Heavy };
    }

    /// Updates the transaction state after a statement, and submits the transaction if it has ended. `before_snapshot`
    /// is the number of transactions in the database when the statement began, if there was no snapshot yet.
    fn conclude<T>(
        &mut self,
        mut result: Result<T, Error>,
        mode: ExecutionMode,
        control: bool,
        before_snapshot: Option<u64>,
    ) -> RunResult<T> {
        match &result {
            Err(Error::AllowanceExceeded) => return Err(Blocked::ExceedsInlineBudget),
            Err(Error::Interrupted) if self.has_revoked_snapshot() => {
                result = Err(Error::SnapshotTooOld);
                self.sql.expire_snapshot(true);
            }
            _ => {}
        }
        if matches!(&result, Err(Error::TransactionTooLarge { .. })) && !self.sql.in_transaction() {
            // Part of the transaction may have been spilled already, so all of it is rolled back.
            self.sql.roll_back();
        }
        let in_transaction = self.sql.in_transaction();
        let transaction = &mut self.transaction;
        transaction.is_write |= in_transaction && self.sql.has_write_lock();
        transaction.has_snapshot = in_transaction && (transaction.has_snapshot || !control);
        if in_transaction || self.opening.is_some() {
            self.note_transaction(before_snapshot, result.is_ok());
        }
        let ended = self.ended(result, mode, control);
        match &ended.result {
            Err(Error::Busy) => Err(Blocked::Retry),
            // New schemas were replicated faster than the statement could be compiled.
            Err(error) if error.is_schema() && self.attached.is_some() && !in_transaction => {
                Err(Blocked::Retry)
            }
            _ => Ok(ended),
        }
    }

    fn ended<T>(
        &mut self,
        result: Result<T, Error>,
        mode: ExecutionMode,
        control: bool,
    ) -> Ended<T> {
        self.note_attached_snapshots(false);
        Ended {
            result,
            ending: self.ending(mode, control),
            next_slice: None,
        }
    }
}

/// Reopens the database if a failed statement has left the engine's cached schema inconsistent. Otherwise the database
/// would be unusable until the leader changes.
pub(super) fn reopen_if_schema_inconsistent(
    handle: &Handle,
    database: &Arc<LiveDatabase>,
    error: &Error,
    changes_schema: bool,
) {
    // A schema change that fails on the I/O of its database leaves the session's cached schema partly updated.
    let half_changed = changes_schema && error.is_io() && !error.is_temporary_io();
    if database.sql.is_closed() {
        return;
    }
    if half_changed || (error.is_schema() && database.sql.has_stale_schema()) {
        handle.engine_failed(database, "its schema is inconsistent after a failed change");
    }
}
