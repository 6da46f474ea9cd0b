//! Runs the batches of a group commit in the database's writer. The [`queue`](super::queue) schedules them.

use std::sync::Arc;

use ferrolite_sql::{ClientState, Counters, Error, Exceeded, WriteLock};

use super::queue::Write;
use crate::databases::live::LiveDatabase;
use crate::metrics::statement_stats::Reads;
use crate::replica::handle::Handle;
use crate::scheduling::prepared_memory::PreparedMemory;
use crate::sessions::engines::{Engine, Engines, Program, Wish};
use crate::sessions::meter;
use crate::sessions::values::value_ref;
use crate::thresholds::Thresholds;

/// After a heavy run, a statement is returned this many times before it is tried again.
const HEAVY_BACKOFF: u32 = 64;

/// `None` if the write is returned: it had no effect, and its own session has to run it.
pub(crate) type Verdict = Option<Ran>;

/// The result of a write, and its client's counters after it.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(in crate::sessions) result: Result<Reads, Error>,
    pub(in crate::sessions) counters: Counters,
}

/// The writer, while it is lent to one transaction of a group commit.
#[derive(Debug)]
pub(crate) struct GroupCommitSession {
    engine: Box<Engine>,
    engines: Arc<Engines>,
    thresholds: Thresholds,
}

impl GroupCommitSession {
    /// The caller holds the write lock.
    pub(in crate::sessions) fn new(
        database: &LiveDatabase,
        engines: Arc<Engines>,
        thresholds: Thresholds,
        memory: &Arc<PreparedMemory>,
    ) -> Result<Self, Error> {
        let mut engine = match engines.take(Wish::Any) {
            Some(engine) => engine,
            None => engines.connect_spare(&database.sql, memory)?,
        };
        if !engines.is_writer(&engine) {
            engines.promote(&mut engine);
        }
        // Each write brings its own counters, and depends on no setting.
        let mut state = ClientState::default();
        state.counters = engine.sql.counters();
        engine.sql.resume(&state);
        engine.size_cache(false, true);
        Ok(Self {
            engine,
            engines,
            thresholds,
        })
    }

    /// Runs a batch of writes in order. `dequeue` returns the batch, given a test of whether a write may be in a batch with others.
    ///
    /// The engine commits at most once, so that each snapshot is a state that the log has. [`settle`](Self::settle) submits
    /// that transaction.
    pub(in crate::sessions) fn run(
        &mut self,
        lock: WriteLock,
        dequeue: impl FnOnce(&dyn Fn(&Write) -> bool) -> Vec<Write>,
    ) -> (Vec<Write>, Vec<Verdict>) {
        self.engine.sql.take_write_lock(lock);
        let writes = dequeue(&|write| self.engine.programs.contains(&write.request.plan));
        let verdicts = match writes.as_slice() {
            [] => Vec::new(),
            [write] => vec![self.run_one(write)],
            several => self.run_together(several).unwrap_or_else(|| {
                self.engine.sql.undo();
                several.iter().map(|_| None).collect()
            }),
        };
        (writes, verdicts)
    }

    /// Whether the transaction is too large to be submitted on a network thread.
    pub(in crate::sessions) fn is_large(&self) -> bool {
        self.engine.sql.database().view().staged_frames() > self.thresholds.inline_frames
    }

    /// Submits the transaction, and returns the writer to the database. Returns the number of the transaction if there was one, and
    /// the write lock. The caller drives the replica. `user` is the user of the writes, if all have the same one.
    pub(in crate::sessions) fn settle(
        mut self,
        handle: &Handle,
        database: &Arc<LiveDatabase>,
        user: Option<&Arc<str>>,
        receipts: Vec<u8>,
    ) -> (Option<u64>, Option<WriteLock>) {
        let (mut submitted, mut kept) = (None, None);
        self.engine.sql.settle_and_pass_lock(
            |transaction| {
                handle.submit(database, &transaction, user, receipts);
                submitted = Some(transaction.number);
            },
            |lock| kept = Some(lock),
        );
        if self.engine.sql.is_reusable() && !self.engine.sql.in_transaction() {
            self.engines.put_back(self.engine);
        }
        (submitted, kept)
    }

    fn run_one(&mut self, write: &Write) -> Verdict {
        let (engine, plan) = (&mut self.engine, &write.request.plan);
        // The plan may be that of an older schema.
        let kept = engine.programs.take(plan);
        let mut program = match kept.filter(|it| engine.sql.is_current(&it.statement)) {
            Some(program) => program,
            None => engine.compile(plan, None).ok()?,
        };
        let is_admitted = program.backoff == 0
            && program.statement.is_shareable()
            && !(write.request.refuses_actions && program.statement.has_refusable_actions());
        program.backoff = program.backoff.saturating_sub(1);
        let verdict = is_admitted.then(|| self.change(&mut program, write));
        self.engine.programs.put(program);
        verdict?
    }

    fn change(&self, program: &mut Program, write: &Write) -> Verdict {
        let (session, statement) = (&self.engine.sql, &mut program.statement);
        let values = write.request.params.values()?;
        session.set_counters(write.request.counters);
        session.set_allowance(Some(self.thresholds.inline_instructions));
        let before = statement.instructions();
        let bound = statement.bind(values.iter().map(value_ref));
        let result = bound.and_then(|()| session.step(statement));
        let reads = meter::reads(statement);
        let result = result.and(statement.reset());
        statement.clear_bindings();
        let took = statement.instructions().saturating_sub(before);
        let took = took.max(session.last_instructions());
        // The write's own session can wait and retry.
        let is_returned = matches!(
            result,
            Err(Error::AllowanceExceeded | Error::Busy | Error::Limit(Exceeded::NodeMemory { .. }))
        );
        // Elapsed time is not used, because it also reflects preemption of the thread.
        if is_returned || took > self.thresholds.light_instructions {
            program.backoff = HEAVY_BACKOFF;
        }
        if session.had_large_values() {
            program.renew(session);
        }
        (!is_returned).then(|| Ran {
            result: result.map(|_| reads),
            counters: session.counters(),
        })
    }

    /// Runs writes in one transaction. Returns `None` if that has to be undone.
    fn run_together(&mut self, writes: &[Write]) -> Option<Vec<Verdict>> {
        self.engine.sql.control("BEGIN").ok()?;
        let run = |write| {
            let verdict = self.run_one(write);
            let error = verdict.as_ref().and_then(|it| it.result.as_ref().err());
            let is_intact = self.engine.sql.in_transaction() && !self.engine.sql.is_aborted();
            (is_intact && error.is_none_or(Error::is_statement_error)).then_some(verdict)
        };
        let verdicts = writes.iter().map(run).collect::<Option<_>>()?;
        self.engine.sql.set_allowance(None);
        self.engine.sql.control("COMMIT").ok()?;
        Some(verdicts)
    }
}

#[cfg(test)]
mod tests;
