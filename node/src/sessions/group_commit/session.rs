//! The shared engine session that runs group commits. The [`queue`](super::queue) schedules it.

use std::sync::Arc;

use ferrolite_sql::{Counters, Error, Exceeded, Session, Statement, Step, WriteLock};
use hashlink::LruCache;

use super::queue::Write;
use crate::databases::live::LiveDatabase;
use crate::metrics::statement_stats::Reads;
use crate::replica::handle::Handle;
use crate::scheduling::prepared_memory::{Holder, PreparedMemory, ProgramCharge};
use crate::sessions::failure::Failure;
use crate::sessions::meter;
use crate::sessions::params::Params;
use crate::sessions::statements::program_bytes;
use crate::sessions::values::value_ref;
use crate::thresholds::Thresholds;

/// After a heavy run, a statement is returned this many times before it is tried again.
const HEAVY_BACKOFF: u32 = 64;
/// The capacity of the statement cache.
const MAX_CACHED_STATEMENTS: usize = 128;

/// `None` if the write is returned: it had no effect, and its own session has to run it.
pub(crate) type Verdict = Option<Ran>;

/// The result of a write, and its client's counters after it.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(in crate::sessions) result: Result<Reads, Error>,
    pub(in crate::sessions) counters: Counters,
}

/// A cached statement of the shared session.
#[derive(Debug)]
struct SharedStatement {
    sql: Arc<str>,
    statement: Statement,
    charge: ProgramCharge,
    /// How many more times the statement is returned, because its last run was heavy.
    backoff: u32,
}

/// See the [module](self).
///
/// The database owns this session between writes, so the session must not refer to the database. With a cycle, the node
/// would leak the engine of every term in which it was the leader.
#[derive(Debug)]
pub(crate) struct GroupCommitSession {
    session: Session,
    begin: Statement,
    commit: Statement,
    statements: LruCache<Arc<str>, SharedStatement>,
    programs: Holder,
    thresholds: Thresholds,
}

impl GroupCommitSession {
    pub(in crate::sessions) fn new(
        database: &LiveDatabase,
        thresholds: Thresholds,
        memory: &Arc<PreparedMemory>,
    ) -> Result<Self, Failure> {
        let session = database.sql.connect()?;
        let control = |sql| {
            let statement = session.prepare(sql)?;
            statement.ok_or_else(|| Error::Refused(format!("{sql} is not a statement")))
        };
        Ok(Self {
            begin: control("BEGIN")?,
            commit: control("COMMIT")?,
            session,
            statements: LruCache::new(MAX_CACHED_STATEMENTS),
            programs: Holder::new(memory),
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
        self.session.take_write_lock(lock);
        let writes = dequeue(&|write| self.statements.contains_key(&write.request.sql));
        let verdicts = match writes.as_slice() {
            [] => Vec::new(),
            [write] => vec![self.run_one(write)],
            several => self.run_together(several).unwrap_or_else(|| {
                self.session.undo();
                several.iter().map(|_| None).collect()
            }),
        };
        (writes, verdicts)
    }

    /// Whether the transaction is too large to be submitted on a network thread.
    pub(in crate::sessions) fn is_large(&self) -> bool {
        self.session.database().view().staged_frames() > self.thresholds.inline_frames
    }

    /// Submits the transaction, and returns its number if there was one. The caller drives the replica. `user` is the
    /// user of the writes, if all have the same one. With `keeps_lock`, the write lock is returned instead of released.
    pub(in crate::sessions) fn settle(
        &mut self,
        handle: &Handle,
        database: &Arc<LiveDatabase>,
        user: Option<&Arc<str>>,
        receipts: Vec<u8>,
        keeps_lock: bool,
    ) -> (Option<u64>, Option<WriteLock>) {
        let (mut submitted, mut kept) = (None, None);
        self.session.settle_and_pass_lock(
            |transaction| {
                handle.submit(database, &transaction, user, receipts);
                submitted = Some(transaction.number);
            },
            |lock| kept = keeps_lock.then_some(lock),
        );
        (submitted, kept)
    }

    /// Takes the statement out of the cache, or prepares it for the current schema. The client may know only an older one.
    fn take(&mut self, sql: &Arc<str>) -> Option<SharedStatement> {
        let kept = self.statements.remove(sql);
        if let Some(kept) = kept.filter(|it| self.session.is_current(&it.statement)) {
            return Some(kept);
        }
        let mut statement = self.session.prepare(sql).ok()??;
        Some(SharedStatement {
            charge: self.programs.charge(program_bytes(&mut statement, sql)),
            sql: Arc::clone(sql),
            statement,
            backoff: 0,
        })
    }

    fn put_back(&mut self, kept: SharedStatement) {
        if kept.charge.may_be_kept() {
            self.statements.insert(Arc::clone(&kept.sql), kept);
        }
        while self.programs.has_excess() && self.statements.remove_lru().is_some() {}
    }

    fn run_one(&mut self, write: &Write) -> Verdict {
        let mut kept = self.take(&write.request.sql)?;
        let is_admitted = kept.backoff == 0
            && kept.statement.is_shareable()
            && !(write.request.refuses_actions && kept.statement.has_refusable_actions());
        kept.backoff = kept.backoff.saturating_sub(1);
        let verdict = is_admitted.then(|| self.change(&mut kept, write));
        self.put_back(kept);
        verdict?
    }

    fn change(&self, kept: &mut SharedStatement, write: &Write) -> Verdict {
        let Params::Small(values) = &*write.request.params else {
            return None;
        };
        self.session.set_counters(write.request.counters);
        self.session
            .set_allowance(Some(self.thresholds.inline_instructions));
        let before = kept.statement.instructions();
        let bound = kept.statement.bind(values.iter().map(value_ref));
        let result = bound.and_then(|()| self.session.step(&mut kept.statement));
        let reads = meter::reads(&mut kept.statement);
        let result = result.and(kept.statement.reset());
        kept.statement.clear_bindings();
        let took = kept.statement.instructions().saturating_sub(before);
        let took = took.max(self.session.last_instructions());
        // The write's own session can wait and retry.
        let is_returned = matches!(
            result,
            Err(Error::AllowanceExceeded | Error::Busy | Error::Limit(Exceeded::NodeMemory { .. }))
        );
        // Elapsed time is not used, because it also reflects preemption of the thread.
        if is_returned || took > self.thresholds.light_instructions {
            kept.backoff = HEAVY_BACKOFF;
        }
        if self.session.had_large_values()
            && let Ok(Some(renewed)) = self.session.prepare(&kept.sql)
        {
            kept.statement = renewed;
        }
        (!is_returned).then(|| Ran {
            result: result.map(|()| reads),
            counters: self.session.counters(),
        })
    }

    /// Runs writes in one transaction. Returns `None` if that has to be undone.
    fn run_together(&mut self, writes: &[Write]) -> Option<Vec<Verdict>> {
        control(&self.session, &mut self.begin).ok()?;
        let run = |write| {
            let verdict = self.run_one(write);
            let error = verdict.as_ref().and_then(|it| it.result.as_ref().err());
            let is_intact = self.session.in_transaction() && !self.session.is_aborted();
            (is_intact && error.is_none_or(Error::is_statement_error)).then_some(verdict)
        };
        let verdicts = writes.iter().map(run).collect::<Option<_>>()?;
        self.session.set_allowance(None);
        control(&self.session, &mut self.commit).ok()?;
        Some(verdicts)
    }
}

fn control(session: &Session, statement: &mut Statement) -> Result<(), Error> {
    while session.step(statement)? == Step::Row {}
    statement.reset()
}

#[cfg(test)]
mod tests;
