//! A client's database: what its statements do, and what must be true before their outcome may leave the node.
//!
//! Most statements are small: a row by its key, a row more. Sending those to another thread and back would cost several
//! times what they do, so they run where their request was read, [inline](ExecutionMode::Inline) on a network thread. What may take long
//! must not: it would keep other clients and other nodes waiting. So a statement is given an allowance of instructions there.
//! When that is used up, the statement is interrupted, which undoes what it did, and run once more from its beginning on a
//! [thread that may block](ExecutionMode::Blocking). The session remembers which of its statements are heavy.
//!
//! Only a few of those on blocking threads work at once ([`places`](crate::scheduling::permits)).
//!
//! Inside a transaction only statements run inline whose last run was light. A write there gets a statement journal, so that it
//! can be undone alone.
//!
//! [`with_statement`](ClientSession::with_statement) is the way of every statement: it is admitted, run, weighed and concluded.

mod admission;
mod ending;
mod rows;
mod transaction;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use ferrolite_sql::{Error, Session, WriteLock};
use ferrolite_wire::ErrorCode;
use tokio::time::Instant;

pub(super) use self::admission::{Blocked, LockRequest};
pub(super) use self::ending::Ending;
use self::transaction::Transaction;
use super::change_counters::SessionCounters;
use super::failure::Failure;
use super::group_commit::queue::GroupCommit;
use super::params::{self, Params};
use super::result_set::ResultHeader;
use super::snapshots::{HeldSnapshot, WRITES, is_too_old};
use super::statements::{CachedStatement, Cost, Statements};
use super::text::{Text, has_tail};
use crate::databases::follower_reads::Attached;
use crate::databases::live::{LiveDatabase, Opening};
use crate::replica::handle::Handle;
use crate::scheduling::permits::{Permit, Working};
use crate::thresholds::Thresholds;

/// A statement that takes more time on a network thread is heavy.
const LIGHT_TIME: Duration = Duration::from_millis(2);

/// New writes wait while more uncommitted bytes than this are in flight.
pub(super) const MAX_BEHIND_BYTES: u64 = 64 << 20;

/// A database that a client has open, while no work is under way.
pub(crate) struct ClientSession {
    pub(crate) database: Arc<LiveDatabase>,
    /// Writes that may share transactions.
    shared: Arc<GroupCommit>,
    /// The engine's session.
    pub(crate) sql: Session,
    pub(super) statements: Statements,
    pub(super) counters: SessionCounters,
    handle: Handle,
    pub(super) transaction: Transaction,
    /// What [`LiveDatabase::snapshots`] was before the present transaction took its snapshot. The engine's thread asks for it.
    began: Arc<AtomicU64>,
    /// The running statement has returned more rows than may wait for its commit.
    result_overflowed: Arc<AtomicBool>,
    pub(super) thresholds: Thresholds,
    /// The place in which a statement works that takes long.
    pub(super) working: Arc<Working>,
    /// The database as it is open on a node that follows; all that is read there is committed.
    pub(crate) attached: Option<Attached>,
    /// Whether what a read shows has to be the newest.
    pub(super) linearizable: bool,
    /// Its client may not write.
    pub(super) refuses_writes: bool,
    /// By which name others are told of its client.
    pub(super) user: Option<Arc<str>>,
    /// The last statement could only read, and so did its transaction.
    pub(super) only_read: bool,
    /// How the last transaction has begun that began with a query, and whether it has wanted to write since. It is learned from
    /// once that transaction is known to be over.
    opening: Option<(Opening, bool)>,
    /// The last transaction that began with a query has written.
    wrote_after_reading: bool,
}

/// What a statement that was run for its effect has to say.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Effect {
    pub(crate) last_insert_id: i64,
    pub(crate) rows_affected: i64,
}

/// On which thread a statement runs; see the [module](self).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExecutionMode {
    /// On one that others need, so not for long.
    Inline,
    /// On one that may block.
    Blocking,
}

/// What a statement has waited for.
#[derive(Debug, Default)]
pub(crate) struct Grants {
    pub(super) lock: Option<WriteLock>,
    pub(super) permit: Option<Permit>,
    /// Is notified when a statement that may take long is admitted.
    pub(super) observer: Option<Arc<crate::metrics::Client>>,
}

/// How an attempt to run a statement came out.
pub(crate) type RunResult<T> = Result<Ended<T>, Blocked>;

/// A statement that has ended, well or with an error.
#[derive(Debug)]
pub(crate) struct Ended<T> {
    pub(super) result: Result<T, Error>,
    /// Where the text goes on after it.
    pub(super) offset: usize,
    pub(super) ending: Ending,
}

impl ClientSession {
    pub(crate) fn new(
        handle: &Handle,
        name: &str,
        interrupted: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Result<Self, Failure> {
        Self::on(handle, handle.open_database(name)?, None, interrupted)
    }

    /// A session of a database that is open, on a node that leads or, `attached`, on one that follows.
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
        sql.interrupt_when(move || {
            at_work.make_way();
            overflows.load(Ordering::Relaxed)
                || interrupted()
                || is_too_old(&live, &mine)
                || live.sql.is_closed()
        });
        Ok(Self {
            shared: GroupCommit::of(&database)?,
            database,
            sql,
            statements: Statements::default(),
            counters: SessionCounters::default(),
            handle: handle.clone(),
            transaction: Transaction::default(),
            began,
            result_overflowed,
            thresholds: handle.store.thresholds,
            working,
            attached,
            linearizable: true,
            refuses_writes: true,
            user: None,
            only_read: true,
            opening: None,
            wrote_after_reading: false,
        })
    }

    /// The snapshot of the present transaction or statement.
    pub(super) fn held(&self) -> HeldSnapshot {
        HeldSnapshot::new(&self.database, &self.began)
    }

    /// At which pace a statement is to be tried first.
    pub(super) fn mode(&self, text: &Text, params: &Params) -> ExecutionMode {
        if params.is_large() {
            return ExecutionMode::Blocking;
        }
        let known = self.statements.get(text);
        let cost = known.map_or(Cost::Unknown, |cached| cached.cost);
        let inline = if self.sql.in_transaction() {
            // To commit much takes long, and cannot be interrupted.
            let much = self.transaction.instructions > self.thresholds.light_instructions;
            let ends = known.is_some_and(|cached| cached.statement.is_transaction_control());
            cost == Cost::Light && !(much && ends)
        } else {
            cost == Cost::Light || cost == Cost::Unknown && self.handle.places.may_try()
        };
        if inline {
            ExecutionMode::Inline
        } else {
            ExecutionMode::Blocking
        }
    }

    /// The text of a statement that another session may run for this one, and where the text goes on after it.
    pub(super) fn shareable(&self, text: &Text) -> Option<(Arc<str>, usize)> {
        if self.sql.is_bound()
            || !self.counters.shares()
            || self.attached.is_some()
            || self.refuses_writes
        {
            return None;
        }
        // Which writes may use what is left of a full disk is decided for each.
        if self.handle.store.space.is_short() {
            return None;
        }
        let cached = self.statements.get(text)?;
        let shareable = cached.cost != Cost::Heavy && cached.statement.is_shareable();
        shareable.then(|| (Arc::clone(&cached.sql), text.after(&cached.statement)))
    }

    /// The instructions that a statement may execute at this pace.
    fn allowance(&self, mode: ExecutionMode) -> Option<u64> {
        (mode == ExecutionMode::Inline).then_some(self.thresholds.inline_instructions)
    }

    /// Takes the statement out, and prepares it if it is not known.
    fn statement(
        &mut self,
        text: &Text,
        mode: ExecutionMode,
    ) -> Result<Result<Box<CachedStatement>, Error>, Failure> {
        if let Some(cached) = self.statements.take(text)? {
            return Ok(Ok(cached));
        }
        let Text::Sql { sql, at } = text else {
            return Err(Failure::new(ErrorCode::INTERNAL, "no such statement"));
        };
        let sql = sql.get(*at..).unwrap_or_default();
        match self.sql.prepare_within(sql, self.allowance(mode)) {
            Ok(Some(statement)) => Ok(Ok(CachedStatement::new(statement, sql))),
            Ok(None) => Err(Failure::new(ErrorCode::ERROR, "empty statement")),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Prepares a text that is to be one statement, and keeps it.
    pub(super) fn prepare_alone(&mut self, text: &Text) -> Result<(), Failure> {
        let cached = self.statement(text, ExecutionMode::Blocking)??;
        if let Text::Sql { sql, .. } = text
            && has_tail(sql, text.after(&cached.statement))
        {
            return Err(Failure::new(ErrorCode::ERROR, "nonempty statement tail"));
        }
        self.statements.put_back(text, cached);
        Ok(())
    }

    /// What a statement is, without running it, and where the text goes on after it.
    pub(super) fn describe(&mut self, text: &Text) -> Result<(ResultHeader, usize), Failure> {
        let mut cached = self.statement(text, ExecutionMode::Blocking)??;
        let described = (
            ResultHeader::of(&mut cached.statement),
            text.after(&cached.statement),
        );
        self.statements.put_back(text, cached);
        Ok(described)
    }

    /// Runs `work` on a statement, which is taken out of the session meanwhile and comes back reset.
    pub(super) fn with_statement<T>(
        &mut self,
        text: &Text,
        params: &Params,
        grants: Grants,
        mode: ExecutionMode,
        work: impl FnOnce(&mut Self, &mut CachedStatement) -> Result<T, Error>,
    ) -> RunResult<T> {
        self.begin();
        let mut cached = match self.statement(text, mode)? {
            Ok(cached) => cached,
            Err(Error::AllowanceExceeded) => return Err(Blocked::ExceedsInlineBudget),
            Err(error) => return Ok(self.ended(Err(error), text.start(), mode, true)),
        };
        let offset = text.after(&cached.statement);
        let control = cached.statement.is_transaction_control();
        let admitted = self.admit(&mut cached, grants, mode);
        let before_snapshot = self.before_snapshot();
        let result = admitted.map(|permit| self.run(&mut cached, params, permit, mode, work));
        self.statements.put_back(text, cached);
        match result {
            Ok(result) => self.conclude(result, offset, mode, control, before_snapshot),
            Err(Blocked::SnapshotPassed) => {
                Ok(self.ended(Err(Error::snapshot_passed()), offset, mode, false))
            }
            Err(blocked) => Err(blocked),
        }
    }

    /// Unless a transaction is open, a new one begins with the statement that comes.
    fn begin(&mut self) {
        if self.sql.in_transaction() && is_too_old(&self.database, &self.began) {
            self.sql.lose_snapshot(false);
        }
        if !self.sql.in_transaction() {
            self.transaction = Transaction::default();
            // One that took too long to run inline has kept the write lock.
            let began = if self.sql.has_write_lock() {
                WRITES
            } else {
                self.database.snapshots()
            };
            self.began.store(began, Ordering::Release);
        }
    }

    /// How many transactions the database has, if the open one has no snapshot yet.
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
        let mut ready = self.counters.before(&self.sql, &cached.statement);
        if by_itself {
            ready = ready.and_then(|()| params::control(&self.sql, "BEGIN IMMEDIATE"));
        }
        let mut result = ready
            .and_then(|()| params.bind(&mut cached.statement, writes_much))
            .and_then(|()| work(self, cached));
        let reset = cached.statement.reset();
        result = result.and_then(|value| reset.map(|()| value));
        drop(at_work);
        // One that was stopped has not shown how much it needs.
        let ended = !matches!(
            &result,
            Err(Error::Interrupted | Error::AllowanceExceeded | Error::Limit(_))
        );
        let took = cached.statement.instructions().saturating_sub(before);
        let took = took.max(self.sql.last_instructions());
        self.record_cost(cached, took, ended && self.is_light(mode, took, begun));
        if params.is_large()
            || std::mem::take(&mut cached.had_large_rows)
            || self.sql.had_large_values()
        {
            cached.renew(&self.sql);
        }
        if by_itself {
            result = params::end(&self.sql, result);
        }
        let changes_schema = cached.statement.may_change_schema();
        if changes_schema {
            self.shared.schema_changed();
        }
        if let Err(error) = &result
            && self.attached.is_none()
        {
            reopen_if_schema_inconsistent(&self.handle, &self.database, error, changes_schema);
        }
        result
    }

    /// Whether a statement that took this many instructions since `begun` may run on a network thread.
    fn is_light(&self, mode: ExecutionMode, instructions: u64, begun: Instant) -> bool {
        // On a blocking thread, time may have passed by waiting for the client.
        instructions <= self.thresholds.light_instructions
            && (mode == ExecutionMode::Blocking || begun.elapsed() <= LIGHT_TIME)
    }

    /// Remembers what a statement has cost.
    fn record_cost(&mut self, cached: &mut CachedStatement, instructions: u64, light: bool) {
        let transaction = &mut self.transaction;
        transaction.instructions = transaction.instructions.saturating_add(instructions);
        if cached.cost == Cost::Unknown {
            self.handle.places.learn(!light);
        }
        cached.cost = if light { Cost::Light } else { Cost::Heavy };
    }

    /// Takes account of what a statement has made of its transaction, and submits that if it is over. The database had
    /// `before_snapshot` transactions when the statement began, if there was no snapshot yet.
    fn conclude<T>(
        &mut self,
        mut result: Result<T, Error>,
        offset: usize,
        mode: ExecutionMode,
        control: bool,
        before_snapshot: Option<u64>,
    ) -> RunResult<T> {
        match &result {
            Err(Error::AllowanceExceeded) => return Err(Blocked::ExceedsInlineBudget),
            Err(Error::Interrupted) if is_too_old(&self.database, &self.began) => {
                result = Err(Error::SnapshotTooOld);
                self.sql.lose_snapshot(true);
            }
            _ => {}
        }
        if matches!(&result, Err(Error::TransactionTooLarge { .. })) && !self.sql.in_transaction() {
            // Part of it may have been spilled already; nothing of it can be kept.
            self.sql.roll_back();
        }
        let in_transaction = self.sql.in_transaction();
        let transaction = &mut self.transaction;
        transaction.is_write |= in_transaction && self.sql.has_write_lock();
        transaction.has_snapshot = in_transaction && (transaction.has_snapshot || !control);
        if in_transaction || self.opening.is_some() {
            self.note_transaction(before_snapshot, result.is_ok());
        }
        let ended = self.ended(result, offset, mode, control);
        match &ended.result {
            Err(Error::Busy) => Err(Blocked::Retry),
            // A new schema has come with the pages, and is not parsed yet.
            Err(error) if error.is_schema() && self.attached.is_some() => Err(Blocked::Retry),
            _ => Ok(ended),
        }
    }

    fn ended<T>(
        &mut self,
        result: Result<T, Error>,
        offset: usize,
        mode: ExecutionMode,
        control: bool,
    ) -> Ended<T> {
        Ended {
            result,
            offset,
            ending: self.ending(mode, control),
        }
    }
}

/// After an error of a statement: if the engine's idea of the schema has gone wrong, the database is reopened. Otherwise
/// nothing could be done with it until another node leads.
pub(super) fn reopen_if_schema_inconsistent(
    handle: &Handle,
    database: &Arc<LiveDatabase>,
    error: &Error,
    changes_schema: bool,
) {
    // A change of the schema that could not read a page leaves its session's idea of it half changed.
    let half_changed = changes_schema && error.is_io();
    if database.sql.is_closed() {
        return;
    }
    if half_changed || (error.is_schema() && database.sql.is_confused()) {
        handle.engine_failed(database, "its schema is inconsistent after a failed change");
    }
}
