//! One attempt to run a statement, from borrowing an engine to returning it.

use ferrolite_sql::{BorrowedThread, Error, Session, Slice, Statement};
use ferrolite_wire::outcome::Step;
use tokio::time::Instant;

use super::{Call, ClientSession, Ended, ExecutionMode, RunResult, Uncompiled};
use crate::scheduling::permits::Permit;
use crate::sessions::engines::{Engine, Program, Role, reopen_if_schema_inconsistent};
use crate::sessions::meter;
use crate::sessions::params::{self, Params};
use crate::sessions::plans::{Cost, may_change_rows};
use crate::sessions::route::Route;
use crate::sessions::text::begins_with;
use crate::sessions::waiting::{Blocked, Grants};
use crate::thresholds::MAX_INLINE_TIME;

/// A statement that has been admitted.
pub(super) struct Admitted<'a> {
    pub(super) params: &'a Params,
    permit: Option<Permit>,
    mode: ExecutionMode,
    began: Instant,
}

/// A statement that has ended, before its transaction is settled.
struct Ran<T> {
    result: Result<T, Error>,
    is_control: bool,
    /// See [`ClientSession::dependency_of`].
    dependency: Option<u64>,
    next_slice: Option<Slice>,
    /// The engine's page cache is to be freed.
    sheds: bool,
}

impl<T> Ran<T> {
    fn failed(error: Error) -> Self {
        Self {
            result: Err(error),
            is_control: false,
            dependency: None,
            next_slice: None,
            sheds: false,
        }
    }
}

impl ClientSession {
    /// Admits a statement, lets `work` step through it, and concludes it. Returns what it has to wait for instead, if anything.
    pub(in crate::sessions) fn attempt<T>(
        &mut self,
        call: &mut Call,
        mut grants: Grants,
        route: Route,
        work: impl FnOnce(&mut Self, &Session, &mut Program) -> Result<T, Error>,
    ) -> RunResult<T> {
        let mode = match route {
            Route::Inline => ExecutionMode::Inline,
            _ => ExecutionMode::Blocking,
        };
        let mut engine = self.borrow_engine(mode, grants.lock.is_some())?;
        let skips_foreign_keys = self.skips_foreign_keys;
        if skips_foreign_keys {
            engine.sql.enforce_foreign_keys(false);
        }
        let ran = self.attempt_in(&mut engine, call, &mut grants, route, mode, work);
        // A lock that was granted but not needed goes to the next waiter.
        drop(grants);
        if skips_foreign_keys {
            engine.sql.enforce_foreign_keys(true);
        }
        match ran {
            Ok(ran) => self.conclude(engine, ran, mode),
            Err(blocked) => {
                // Only this engine has the program of a new statement.
                let stays = matches!(blocked, Blocked::NeedsWriteLock(_))
                    && engine.role() == Role::Spare
                    && call
                        .plan
                        .as_ref()
                        .is_some_and(|it| !it.is_repeated() && engine.programs.contains(it));
                match stays {
                    true => self.engine = Some(engine),
                    false => self.set_aside(engine),
                }
                Err(blocked)
            }
        }
    }

    fn attempt_in<T>(
        &mut self,
        engine: &mut Box<Engine>,
        call: &mut Call,
        grants: &mut Grants,
        route: Route,
        mode: ExecutionMode,
        work: impl FnOnce(&mut Self, &Session, &mut Program) -> Result<T, Error>,
    ) -> Result<Ran<T>, Blocked> {
        self.begin(engine);
        let effects = |sql: &Session| (sql.in_transaction(), sql.total_changes());
        let before = effects(&engine.sql);
        let (mut program, permit) = match self.find_and_admit(engine, call, grants, mode) {
            Err(Blocked::Failed(error)) => return Ok(Ran::failed(error)),
            admitted => admitted?,
        };
        let before_snapshot = self.before_snapshot(&engine.sql);
        let admitted = Admitted {
            params: &call.params,
            permit,
            mode,
            began: grants.now.unwrap_or_else(Instant::now),
        };
        let mut ran = match self.concurrency.is_open() {
            true => self.run_in_sandbox(engine, &mut program, admitted, work),
            false => {
                self.took(route);
                Ok(self.run(&engine.sql, &mut program, admitted, work))
            }
        };
        let restart = match &ran {
            Ok((Err(Error::AllowanceExceeded), _)) => Some(Blocked::NeedsWorker),
            Ok((Err(error), _)) if !grants.is_last_attempt => {
                self.restart_after(&engine.sql, error, mode).filter(|_| {
                    !call.params.is_spent()
                        && engine.sql.may_restart(&mut program.statement)
                        && effects(&engine.sql) == before
                })
            }
            _ => None,
        };
        if let Some(restart) = restart {
            ran = Err(restart);
        }
        let (mut result, dependency) = match ran {
            Ok(ran) => ran,
            Err(blocked) => {
                self.put_back_blocked(engine, program, &blocked);
                return Err(blocked);
            }
        };
        let statement = &mut program.statement;
        let (is_control, next_slice) = (statement.is_transaction_control(), statement.next_slice());
        if result.is_ok() && next_slice.is_none() {
            self.record_success(&engine.sql, statement, before.1);
        }
        self.note_outcome(engine, &mut result, is_control, before_snapshot);
        let has_begun = result.is_ok() && statement.begins_concurrent();
        self.note_concurrent(&engine.sql, has_begun.then_some(&program.plan.sql));
        let sheds = next_slice.is_none() && self.should_shed(&program, None);
        Self::put_back(engine, program, sheds);
        Ok(Ran {
            result,
            is_control,
            dependency,
            next_slice,
            sheds,
        })
    }

    /// Returns the statement's program and its worker permit.
    fn find_and_admit(
        &mut self,
        engine: &mut Box<Engine>,
        call: &mut Call,
        grants: &mut Grants,
        mode: ExecutionMode,
    ) -> Result<(Box<Program>, Option<Permit>), Blocked> {
        loop {
            if !call
                .plan
                .as_ref()
                .is_some_and(|it| engine.programs.contains(it))
            {
                // Compiling does not count as running.
                grants.now = None;
            }
            let mut program = match self.program(engine, &call.text, &mut call.plan, mode) {
                Ok(program) => program,
                Err(Uncompiled::NeedsWorker) => return Err(Blocked::NeedsWorker),
                Err(Uncompiled::Refused(failure)) => return Err(failure.into()),
                Err(Uncompiled::Failed(error)) => {
                    let restart = self.restart_after(&engine.sql, &error, mode);
                    return Err(restart
                        .filter(|_| !grants.is_last_attempt)
                        .unwrap_or(Blocked::Failed(error)));
                }
            };
            self.set_up(engine, &mut program, grants, mode);
            let admitted = self.admit_any(engine, &mut program, &call.params, grants, mode);
            let blocked = match admitted {
                Ok(permit) if self.fits_thread(&engine.sql, &mut program) => {
                    return Ok((program, permit));
                }
                Ok(_) => Blocked::NeedsWorker,
                Err(blocked) => blocked,
            };
            self.put_back_blocked(engine, program, &blocked);
            match blocked {
                Blocked::NeedsWriter => self.move_to_writer(engine),
                blocked => return Err(blocked),
            }
        }
    }

    /// Readies the statistics, the program and the engine for a run.
    fn set_up(
        &mut self,
        engine: &mut Engine,
        program: &mut Program,
        grants: &Grants,
        mode: ExecutionMode,
    ) {
        let (table, statement) = (
            &self.handle.store.counters.statements,
            &mut program.statement,
        );
        self.meter
            .begin(table, Some(&engine.sql), program.plan.stats());
        statement.allow_slices(grants.slice);
        let is_blocking = mode == ExecutionMode::Blocking;
        engine.size_cache(
            is_blocking || self.has_worked_long(),
            statement.needs_write_lock(),
        );
        if is_blocking && !grants.is_last_attempt {
            self.offer_to_give_way(&engine.sql, statement);
        }
    }

    /// Whether the stack of the current thread suffices. The engine refuses to compile a query again on a borrowed thread, but a write
    /// that it stops at that point would lose its transaction.
    fn fits_thread(&self, sql: &Session, program: &mut Program) -> bool {
        if !BorrowedThread::is_current() || program.statement.is_shareable_query() {
            return true;
        }
        if !sql.is_current(&program.statement) {
            // The engine would never compile BEGIN or COMMIT again.
            program.discard_after_run();
            return false;
        }
        program.statement.is_shallow() && !self.transaction.is_deep && !self.concurrency.is_open()
    }

    fn put_back_blocked(&self, engine: &mut Engine, program: Box<Program>, blocked: &Blocked) {
        let sheds = self.should_shed(&program, Some(blocked));
        Self::put_back(engine, program, sheds);
        if sheds {
            engine.sql.release_cache();
        }
    }

    /// The number of transactions in the database, if the open transaction has no snapshot yet and may have to upgrade one.
    fn before_snapshot(&self, sql: &Session) -> Option<u64> {
        let has_none = !sql.has_write_lock() && sql.in_transaction() && !sql.has_snapshot();
        has_none.then(|| self.database.observable())
    }

    /// Runs `work` on a statement that was admitted. Also returns its [dependency](Self::dependency_of).
    pub(super) fn run<T>(
        &mut self,
        sql: &Session,
        program: &mut Program,
        admitted: Admitted<'_>,
        work: impl FnOnce(&mut Self, &Session, &mut Program) -> Result<T, Error>,
    ) -> (Result<T, Error>, Option<u64>) {
        let Admitted {
            params,
            permit,
            mode,
            began,
        } = admitted;
        let at_work = permit.map(|permit| self.monitor.working.begin(permit));
        let writes = program.statement.needs_write_lock();
        sql.set_allowance(self.allowance(mode));
        let before = program.statement.instructions();
        let writes_much = params.is_large() && writes;
        let by_itself = writes_much && !sql.in_transaction();
        let may_defer = writes && self.may_defer_commit(sql, &program.statement);
        let (copies, mut ready) = match self.admit_memory(program, params, writes_much) {
            Ok(copies) => (copies, Ok(())),
            Err(refusal) => (None, Err(refusal)),
        };
        if by_itself || may_defer {
            ready = ready.and_then(|()| sql.control("BEGIN IMMEDIATE"));
        }
        let mut result = ready
            .and_then(|()| params.bind(sql, program, writes_much))
            .and_then(|()| work(self, sql, program));
        let statement = &mut program.statement;
        self.meter.ran(Some(began), meter::reads(statement));
        let reset = statement.reset();
        result = result.and_then(|value| reset.map(|()| value));
        statement.clear_bindings();
        drop((at_work, copies));
        // A statement that was stopped has not shown its full cost.
        let has_ended = !matches!(
            &result,
            Err(Error::Interrupted | Error::AllowanceExceeded | Error::Limit(_))
        );
        let took = statement.instructions().saturating_sub(before);
        let took = took.max(sql.last_instructions());
        let is_light = has_ended && self.is_light(mode, took, began);
        self.record_cost(program, mode, took, is_light);
        if params.is_large()
            || std::mem::take(&mut program.had_large_rows)
            || sql.had_large_values() && program.statement.next_slice().is_none()
        {
            program.renew(sql);
        }
        if may_defer {
            result = self.commit_or_defer(sql, result);
        } else if by_itself {
            result = params::end(sql, result);
        }
        self.settle_memory(sql, program, result.is_ok());
        let (statement, transaction) = (&mut program.statement, &mut self.transaction);
        transaction.is_deep |= writes && !statement.is_shallow();
        if !statement.is_ordinary() {
            transaction.may_have_changed_schema = true;
            transaction.has_analyzed |= begins_with(&program.plan.sql, &["analyze"]);
        }
        match &result {
            Ok(_) if !writes => return (result, self.dependency_of(sql, statement)),
            Err(error) if self.attached.is_none() => {
                let changes_schema = statement.may_change_schema();
                reopen_if_schema_inconsistent(&self.handle, &self.database, error, changes_schema);
            }
            _ => {}
        }
        (result, None)
    }

    /// Whether a statement that took this many instructions since `began` may run on a network thread.
    fn is_light(&self, mode: ExecutionMode, instructions: u64, began: Instant) -> bool {
        let limit = match mode {
            ExecutionMode::Inline => self.thresholds.light_time,
            // The elapsed time may include waiting for the client.
            ExecutionMode::Blocking => MAX_INLINE_TIME,
        };
        instructions <= self.thresholds.light_instructions && began.elapsed() <= limit
    }

    fn record_cost(
        &mut self,
        program: &Program,
        mode: ExecutionMode,
        instructions: u64,
        is_light: bool,
    ) {
        let transaction = &mut self.transaction;
        transaction.instructions = transaction.instructions.saturating_add(instructions);
        let cost = if is_light { Cost::Light } else { Cost::Heavy };
        if program.plan.ran(cost) == Cost::Unknown {
            let was_inline = mode == ExecutionMode::Inline;
            self.handle.places.learn(!is_light, was_inline);
        }
    }

    /// Records a statement for the receipt of its request. `total_changes` is the count before it.
    fn record_success(&self, sql: &Session, statement: &mut Statement, total_changes: i64) {
        let Some(tracked) = &self.tracked else {
            return;
        };
        tracked.end_statement(|| {
            let (counters, all) = (sql.counters(), statement.columns());
            let columns = all.names.iter().zip(&all.declared).zip(&all.tables);
            Step {
                columns: columns
                    .map(|((name, declared), table)| {
                        (name.clone(), declared.clone(), table.clone())
                    })
                    .collect(),
                last_insert_id: counters.last_insert_rowid,
                changes: counters.changes.unsigned_abs(),
                has_changed_rows: may_change_rows(statement)
                    && sql.total_changes() != total_changes,
                only_reads: !statement.needs_write_lock(),
                in_transaction: sql.in_transaction() && !self.transaction.is_commit_deferred,
                ..Step::default()
            }
        });
    }

    /// Updates the transaction after a statement has run.
    fn note_outcome<T>(
        &mut self,
        engine: &mut Engine,
        result: &mut Result<T, Error>,
        is_control: bool,
        before_snapshot: Option<u64>,
    ) {
        let sql = &mut engine.sql;
        match result {
            Err(Error::Interrupted) if self.monitor.has_revoked_snapshot() => {
                *result = Err(Error::SnapshotTooOld);
                sql.expire_snapshot(true);
            }
            // Part of the transaction may have been spilled already, so all of it is rolled back.
            Err(Error::TransactionTooLarge { .. }) if !sql.in_transaction() => sql.roll_back(),
            _ => {}
        }
        let in_transaction = sql.in_transaction();
        let transaction = &mut self.transaction;
        transaction.is_write |= in_transaction && sql.has_write_lock();
        transaction.has_snapshot = in_transaction && (transaction.has_snapshot || !is_control);
        self.note_transaction(sql, before_snapshot, result.is_ok());
    }

    /// Submits the transaction if it has ended, and gives up the engine.
    fn conclude<T>(
        &mut self,
        engine: Box<Engine>,
        ran: Ran<T>,
        mode: ExecutionMode,
    ) -> RunResult<T> {
        self.note_attached_snapshots(&engine.sql, false);
        let in_transaction = engine.sql.in_transaction();
        let ending = self.ending(engine, mode, ran.is_control, ran.sheds);
        match ran.result {
            Err(Error::Busy) => Err(Blocked::Retry),
            // New schemas were replicated faster than the statement could be compiled.
            Err(error) if error.is_schema() && self.attached.is_some() && !in_transaction => {
                Err(Blocked::Retry)
            }
            result => Ok(Ended {
                result,
                ending: ending.at_most(ran.dependency),
                next_slice: ran.next_slice,
            }),
        }
    }
}
