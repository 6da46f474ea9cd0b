//! The shared engine session that runs group commits. The [`queue`](super::queue) schedules it.

use std::collections::VecDeque;
use std::sync::Arc;

use ferrolite_sql::{Error, Session, Statement, Step, ValueRef, WriteLock};

use super::queue::{Changed, Write};
use crate::databases::live::LiveDatabase;
use crate::replica::handle::Handle;
use crate::scheduling::prepared_memory::{Holder, PreparedMemory, ProgramCharge};
use crate::sessions::failure::Failure;
use crate::sessions::meter;
use crate::sessions::statements::program_bytes;
use crate::sessions::values::value_ref;
use crate::thresholds::Thresholds;

/// After a heavy run, a statement is returned this many times before it is tried again.
const HEAVY_BACKOFF: u32 = 64;
/// The capacity of the statement cache.
const MAX_CACHED_STATEMENTS: usize = 128;

/// The result of running one write.
#[derive(Debug)]
pub(crate) enum Verdict {
    /// The write ran.
    Done(Result<Changed, Error>),
    /// The write had no effect, and its own session has to run it.
    Returned,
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

/// The properties of the schema that determine whether writes may be grouped.
#[derive(Debug, Default)]
struct Schema {
    /// The schema version that was inspected.
    version: Option<u64>,
    /// A trigger or view reads the session's change counters, or may end the transaction.
    is_personal: bool,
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
    /// In least recently used order.
    statements: VecDeque<SharedStatement>,
    programs: Holder,
    schema: Schema,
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
            statements: VecDeque::new(),
            programs: Holder::new(memory),
            schema: Schema::default(),
            thresholds,
        })
    }

    /// Runs a batch of writes in order, on a schema of this [version](super::queue::GroupCommit::schema). `dequeue`
    /// returns the batch, given a test of whether a write may be in a batch with others.
    ///
    /// The engine commits at most once, so that each snapshot is a state that the log has. [`settle`](Self::settle) submits
    /// that transaction.
    pub(in crate::sessions) fn run(
        &mut self,
        schema: u64,
        lock: WriteLock,
        dequeue: impl FnOnce(&dyn Fn(&Write) -> bool) -> Vec<Write>,
    ) -> (Vec<Write>, Vec<Verdict>) {
        self.session.take_write_lock(lock);
        if let Err(error) = self.read_schema(schema) {
            let writes = dequeue(&|_| true);
            let failed = writes.iter().map(|_| Verdict::Done(Err(error.clone())));
            let verdicts = failed.collect();
            return (writes, verdicts);
        }
        let is_known = |write: &Write| self.position_of(&write.request.sql).is_some();
        let writes = dequeue(&|write| self.schema.is_personal || is_known(write));
        let admissions: Vec<bool> = writes.iter().map(|write| self.admit(write)).collect();
        let admitted = writes.iter().zip(&admissions);
        let admitted: Vec<&Write> = admitted
            .filter_map(|(write, is_admitted)| is_admitted.then_some(write))
            .collect();
        let mut ran = match admitted.as_slice() {
            [] => Vec::new(),
            [write] => vec![self.run_alone(write)],
            several => self.run_together(several),
        }
        .into_iter();
        let verdict = |is_admitted: bool| is_admitted.then(|| ran.next()).flatten();
        let verdicts = admissions.into_iter().map(verdict);
        let verdicts = verdicts.map(|verdict| verdict.unwrap_or(Verdict::Returned));
        (writes, verdicts.collect())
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
        keeps_lock: bool,
    ) -> (Option<u64>, Option<WriteLock>) {
        let (mut submitted, mut kept) = (None, None);
        self.session.settle_and_pass_lock(
            |transaction| {
                handle.submit(database, &transaction, user);
                submitted = Some(transaction.number);
            },
            |lock| kept = keeps_lock.then_some(lock),
        );
        (submitted, kept)
    }

    /// Inspects the schema again if its `version` has changed.
    fn read_schema(&mut self, version: u64) -> Result<(), Error> {
        if self.schema.version == Some(version) {
            return Ok(());
        }
        let mut schema = Schema {
            version: Some(version),
            ..Schema::default()
        };
        let select = "SELECT lower(sql) FROM sqlite_schema WHERE type IN ('trigger', 'view')";
        let statement = self.session.prepare(select)?;
        let mut statement =
            statement.ok_or_else(|| Error::Refused("cannot read the schema".to_owned()))?;
        self.session.set_allowance(None);
        while self.session.step(&mut statement)? == Step::Row {
            let Some(ValueRef::Text(sql)) = statement.row().next() else {
                continue;
            };
            let words = ["last_insert_rowid", "changes", "raise"];
            schema.is_personal |= words.iter().any(|word| sql.contains(word));
        }
        self.statements.clear();
        self.schema = schema;
        Ok(())
    }

    fn position_of(&self, sql: &str) -> Option<usize> {
        self.statements.iter().rposition(|kept| *kept.sql == *sql)
    }

    /// Decides whether this session runs a write. A refusal counts towards the backoff of its statement.
    fn admit(&mut self, write: &Write) -> bool {
        let known = self.position_of(&write.request.sql);
        match known.and_then(|place| self.statements.get_mut(place)) {
            Some(kept) if kept.backoff > 0 => {
                kept.backoff -= 1;
                false
            }
            _ => !self.schema.is_personal,
        }
    }

    /// Takes the statement out of the cache, or prepares it.
    fn take(&mut self, sql: &Arc<str>) -> Result<SharedStatement, Error> {
        if let Some(kept) = self
            .position_of(sql)
            .and_then(|place| self.statements.remove(place))
        {
            return Ok(kept);
        }
        let statement = self.session.prepare(sql)?;
        let mut statement =
            statement.ok_or_else(|| Error::Refused("empty statement".to_owned()))?;
        Ok(SharedStatement {
            charge: self.programs.charge(program_bytes(&mut statement, sql)),
            sql: Arc::clone(sql),
            statement,
            backoff: 0,
        })
    }

    fn put_back(&mut self, kept: SharedStatement) {
        if self.statements.len() >= MAX_CACHED_STATEMENTS {
            self.statements.pop_front();
        }
        if kept.charge.may_be_kept() {
            self.statements.push_back(kept);
        }
        while self.programs.has_excess() && self.statements.pop_front().is_some() {}
    }

    fn change(&mut self, kept: &mut SharedStatement, write: &Write) -> Result<Changed, Error> {
        self.session
            .set_allowance(Some(self.thresholds.inline_instructions));
        let before = kept.statement.instructions();
        let total = self.session.total_changes();
        let mut result = kept
            .statement
            .bind(write.request.params.iter().map(value_ref));
        while result.is_ok() {
            match self.session.step(&mut kept.statement) {
                Ok(Step::Row) => {}
                Ok(Step::Done) => break,
                Err(error) => result = Err(error),
            }
        }
        let reads = meter::reads(&mut kept.statement);
        if let Err(error) = kept.statement.reset()
            && result.is_ok()
        {
            result = Err(error);
        }
        kept.statement.clear_bindings();
        let took = kept.statement.instructions().saturating_sub(before);
        let took = took.max(self.session.last_instructions());
        // Elapsed time is not used, because it also reflects preemption of the thread.
        kept.backoff = if took > self.thresholds.light_instructions
            || result == Err(Error::AllowanceExceeded)
        {
            HEAVY_BACKOFF
        } else {
            0
        };
        if self.session.had_large_values()
            && let Ok(Some(renewed)) = self.session.prepare(&kept.sql)
        {
            kept.statement = renewed;
        }
        result?;
        let rows = self.session.changes();
        let inserted = kept.statement.inserts() && rows > 0;
        Ok(Changed {
            rows,
            rowid: inserted.then(|| self.session.last_insert_rowid()),
            total: self.session.total_changes() - total,
            reads,
        })
    }

    /// Runs a write in a transaction by itself.
    fn run_alone(&mut self, write: &Write) -> Verdict {
        let mut kept = match self.take(&write.request.sql) {
            Ok(kept) => kept,
            Err(error) => return Verdict::Done(Err(error)),
        };
        let changed = self.change(&mut kept, write);
        let verdict = match changed {
            // The allowance or the memory is exhausted, or there was a transient conflict. The write's own session waits and retries.
            Err(
                Error::AllowanceExceeded
                | Error::Busy
                | Error::Limit(ferrolite_sql::Exceeded::NodeMemory { .. }),
            ) => {
                kept.backoff = HEAVY_BACKOFF;
                Verdict::Returned
            }
            other => Verdict::Done(other),
        };
        self.put_back(kept);
        verdict
    }

    /// Runs writes in one transaction.
    fn run_together(&mut self, writes: &[&Write]) -> Vec<Verdict> {
        match self.try_together(writes) {
            Ok(verdicts) => verdicts,
            Err(error) => {
                if self.session.in_transaction() {
                    self.session.undo();
                }
                let verdict = || match &error {
                    Error::Closed => Verdict::Done(Err(Error::Closed)),
                    _ => Verdict::Returned,
                };
                writes.iter().map(|_| verdict()).collect()
            }
        }
    }

    fn try_together(&mut self, writes: &[&Write]) -> Result<Vec<Verdict>, Error> {
        control(&self.session, &mut self.begin)?;
        let mut verdicts = Vec::with_capacity(writes.len());
        for write in writes {
            let mut kept = self.take(&write.request.sql)?;
            let changed = self.change(&mut kept, write);
            self.put_back(kept);
            match changed {
                Err(Error::AllowanceExceeded) => verdicts.push(Verdict::Returned),
                Err(error) if !self.session.in_transaction() || !error.is_statement_error() => {
                    return Err(error);
                }
                changed => verdicts.push(Verdict::Done(changed)),
            }
        }
        self.session.set_allowance(None);
        control(&self.session, &mut self.commit)?;
        Ok(verdicts)
    }
}

fn control(session: &Session, statement: &mut Statement) -> Result<(), Error> {
    while session.step(statement)? == Step::Row {}
    statement.reset()
}

#[cfg(test)]
mod tests;
