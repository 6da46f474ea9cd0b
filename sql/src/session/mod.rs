//! Sessions: a client's statements, its transaction, and the write lock for that transaction.
//!
//! The session enforces one rule: *every write holds the write lock*. A statement reports whether it
//! [needs the lock](Statement::needs_write_lock), and [`Session::step`] refuses to run it without. The session keeps
//! the lock while its transaction is open. When the transaction has ended, [`Session::settle`] hands out what it
//! committed and only then releases the lock, so transactions reach the log in the order in which the engine committed
//! them.

mod attach;
mod cascades;
mod change_counts;
mod drop_table;
mod limits;
pub(crate) mod migrate_without_rowid;
mod registration;
mod reuse;
mod rule_trace;
mod savepoints;
mod schema_change;
mod schema_memory;
mod self_referencing;
mod settings;
mod snapshot_schema;
mod snapshot_upgrade;
mod statement;
mod statement_fk_check;
mod statement_rollback;
mod statement_size;
mod statistics;
mod transaction_end;
mod vacuum;
mod virtual_tables;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize};

use ferrolite_sql_dialect as dialect;
use ferrolite_sql_dialect::error_messages::unique;
use ferrolite_sql_dialect::{SessionContext, ViewTriggers};
use ferrolite_sql_functions::application::Functions;
use ferrolite_sql_functions::invalid_text;
use ferrolite_sql_runtime::budget::{self, Budget};
use ferrolite_sql_runtime::context::functions::FunctionSet;
use ferrolite_sql_runtime::engine::page_caches::Share;
use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_runtime::engine::savepoints::Savepoints;
use ferrolite_sql_runtime::engine::write_lock::WriteLock;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::guard::{self, Inspected, Kind, Marks};
use ferrolite_sql_runtime::transaction::{self, Admitted, Nested, Transaction};
use limbo_core::{Connection, LimboError, StepResult};
use parking_lot::Mutex;

use crate::database::Database;
use crate::parameters;
use settings::Versions;

pub use attach::AttachedDatabase;
pub use ferrolite_sql_runtime::step::Step;
pub use reuse::parse_decimal;
pub(crate) use schema_memory::Footprint;
pub use statement::{Columns, Statement};
pub use virtual_tables::Slice;

/// A client's session with a database. Dropping it rolls back its transaction and releases its write lock.
pub struct Session {
    database: Arc<Database>,
    connection: Arc<Connection>,
    client: Arc<SessionContext>,
    /// The application-defined functions of the database, and those of this session.
    functions: FunctionSet,
    cache: Share,
    savepoints: Arc<Savepoints>,
    budget: Arc<Budget>,
    /// The budget's limit for values, which each step needs.
    max_value_bytes: AtomicUsize,
    temporary_journal_lost: AtomicBool,
    /// The schema version after the session's last CREATE or DROP.
    last_schema_change: AtomicU32,
    lock: Option<WriteLock>,
    transaction: Box<Transaction>,
    versions: Versions,
    readers: Mutex<Option<reader::Readers>>,
    sources: Box<Mutex<attach::Sources>>,
    /// The session rewrites what an earlier release has stored.
    is_migrating: bool,
    /// The engine must not be called again.
    abandoned: bool,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("write_lock", &self.lock)
            .finish_non_exhaustive()
    }
}

impl Session {
    pub(crate) fn new(
        database: Arc<Database>,
        client: Arc<SessionContext>,
        savepoints: Arc<Savepoints>,
    ) -> Self {
        let session = Self {
            cache: database.share(),
            savepoints,
            budget: Arc::default(),
            max_value_bytes: AtomicUsize::new(0),
            temporary_journal_lost: AtomicBool::new(false),
            last_schema_change: AtomicU32::new(0),
            versions: Versions::new(database.view().commits()),
            connection: Arc::clone(&client.connection),
            functions: client.functions.clone(),
            client,
            database,
            lock: None,
            transaction: Box::default(),
            readers: Mutex::default(),
            sources: Box::default(),
            is_migrating: false,
            abandoned: false,
        };
        session.set_limits(session.database.limits());
        session
    }

    /// Replaces the session's functions with those that [`Functions::with`] has returned. Statements that are already
    /// compiled must not run again.
    pub fn set_functions(&mut self, functions: &Functions) {
        self.functions = functions.set();
    }

    /// Returns the database.
    #[must_use]
    pub fn database(&self) -> &Arc<Database> {
        &self.database
    }

    /// Prepares the first statement of `sql`. Returns `None` if `sql` has only whitespace and comments.
    ///
    /// # Errors
    /// Returns an error if the statement does not parse, names an object that does not exist, or is refused, and
    /// [`Error::Closed`] if the database is closed.
    pub fn prepare(&self, sql: &str) -> Result<Option<Statement>, Error> {
        self.prepare_within(sql, None)
    }

    /// Like [`prepare`](Self::prepare), limited to about the time that `allowance` instructions take.
    ///
    /// # Errors
    /// Returns the errors of [`prepare`](Self::prepare), and [`Error::AllowanceExceeded`] if compilation would take
    /// longer.
    pub fn prepare_within(
        &self,
        sql: &str,
        allowance: Option<u64>,
    ) -> Result<Option<Statement>, Error> {
        if self.database.is_closed() {
            return Err(Error::Closed);
        }
        let _current = self.enter();
        self.budget.begin_compilation(allowance);
        let prepared = self.prepare_first(sql, allowance.is_some());
        // A rewrite may have recovered from the stop.
        let stop = self.stop();
        self.budget.end_run(!self.connection.get_auto_commit());
        stop.map_or(prepared, Err)
    }

    fn prepare_first(&self, sql: &str, is_urgent: bool) -> Result<Option<Statement>, Error> {
        let Inspected { kind, marks, place } = guard::inspect(sql)?;
        let start = place.start;
        let sql = sql.get(place).unwrap_or_default();
        if self.transaction.is_lost() && !kind.is_transaction_control() {
            // The statement would be compiled for a newer schema than that of the transaction.
            self.transaction.admit(sql)?;
        }
        self.admit_text(sql, is_urgent)?;
        self.match_schema_to_snapshot(kind, || is_urgent)?;
        let edited = dialect::edit_input(&self.client, sql)?;
        let sql = edited.as_ref().map_or(sql, |edited| &edited.text);
        let compile = || {
            if kind == Kind::Pragma {
                self.prepare_pragma(sql, marks)
            } else if let Some(definition) = self.registered_definition(sql) {
                self.prepare_registration(&definition, sql)
            } else {
                self.compile(sql, kind, marks)
            }
        };
        let prepared = match self.has_attachments() {
            true => self.compile_attached(kind, compile),
            false => compile(),
        };
        Ok(prepared?.map(|statement| {
            let tail = edited.map_or(statement.tail, |edited| edited.origin(statement.tail));
            Statement {
                tail: start + tail,
                ..statement
            }
        }))
    }

    fn compile(&self, sql: &str, kind: Kind, marks: Marks) -> Result<Option<Statement>, Error> {
        dialect::with_stable_schema(&self.client, || self.compile_once(sql, kind, marks))
    }

    fn compile_once(
        &self,
        sql: &str,
        kind: Kind,
        marks: Marks,
    ) -> Result<Option<Statement>, Error> {
        let compile = || match self.connection.consume_stmt(sql) {
            Ok(Some((inner, tail))) => Ok(Some((Box::new(inner), tail))),
            Ok(None) => Ok(None),
            Err(error) => Err(error),
        };
        let parse = || budget::compilation::interruptible(compile);
        let (prepared, findings) =
            ferrolite_sql_dialect::with_context(&self.client, sql.as_ptr().addr(), parse);
        // The dialect recognizes the statement by the address of its text. A copy would silently skip every rule.
        debug_assert!(
            findings.is_some() || !matches!(prepared, Ok(Some(_))),
            "the rule pipeline did not run for {sql}"
        );
        if kind == Kind::Other {
            dialect::show_foreign_keys(&self.client)?;
        }
        let findings = findings.unwrap_or_default();
        match prepared {
            Ok(Some((inner, tail))) => Ok(Some(Statement {
                parameter_count: parameters::count(
                    sql.get(..tail).unwrap_or(sql),
                    inner.parameters_count(),
                ),
                inner: dialect::finish(&self.client, inner, &findings)
                    .map_err(|error| self.explain_attached(error.into()))?,
                kind,
                marks,
                tail,
                pragma: None,
                findings,
                shape: None,
                counters: limits::Counters::default(),
                largest_parameter_bytes: 0,
                retained: None,
                columns: None,
                slicing: None,
                next_slice: None,
            })),
            Ok(None) => Ok(None),
            Err(error) => Err(self.refine_error(sql, self.database.explain(error))),
        }
    }

    /// Returns the error of a statement as SQLite reports it.
    fn refine_error(&self, sql: &str, error: Error) -> Error {
        let error = self.explain_attached(error);
        let error = unique::refine(&self.connection, error);
        ferrolite_sql_dialect::error_messages::refine::refine(&self.connection, sql, error)
    }

    /// Gives the session the write lock for its next transaction.
    pub fn take_write_lock(&mut self, lock: WriteLock) {
        self.lock = Some(lock);
        let pager = self.connection.get_pager();
        self.database.writer().set(&self.savepoints, &pager);
        self.versions
            .take_write_lock(self.database.view().commits());
        self.cache.fit(&self.connection, true);
    }

    /// Takes the write lock from the session, whose transaction has ended.
    pub(crate) fn hand_over_write_lock(&mut self) -> Option<WriteLock> {
        self.lock.take()
    }

    pub(crate) fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }

    /// Returns whether the session holds the write lock.
    #[must_use]
    pub fn has_write_lock(&self) -> bool {
        self.lock.is_some()
    }

    /// Returns whether the client has begun an explicit transaction and not ended it. If an error has rolled the
    /// transaction back, it still counts as open and accepts only ROLLBACK.
    #[must_use]
    pub fn in_transaction(&self) -> bool {
        self.transaction.is_lost() || !self.connection.get_auto_commit()
    }

    /// Returns whether the session must be given the write lock before it can run the statement.
    #[must_use]
    pub fn lacks_write_lock(&self, statement: &Statement) -> bool {
        let begins_again = || statement.kind == Kind::BeginWrite && self.transaction.is_expired();
        let refused = self.transaction.is_lost() && !begins_again() || self.is_query_only();
        self.lock.is_none() && !refused && statement.needs_write_lock()
    }

    /// Returns whether the client must end a transaction before it can run statements in autocommit mode.
    #[must_use]
    pub fn is_bound(&self) -> bool {
        self.in_transaction()
    }

    /// Returns whether the open transaction has read, and therefore has a snapshot.
    #[must_use]
    pub fn has_snapshot(&self) -> bool {
        self.connection.get_pager().holds_read_lock()
    }

    /// Runs `statement` to its next row or its end.
    ///
    /// # Errors
    /// Returns [`Error::Busy`], without running anything, if the statement needs the write lock and the session does
    /// not hold it. Otherwise returns [`Error::Interrupted`], [`Error::Closed`] or the statement's own error. After an
    /// error the statement is reset and has changed nothing. Its transaction is either unchanged or
    /// [aborted](Self::abort_transaction).
    pub fn step(&self, statement: &mut Statement) -> Result<Step, Error> {
        let needs_lock = statement.needs_write_lock();
        if self.transaction.is_lost()
            && self.transaction.admit(statement.inner.get_sql())? == Admitted::Done
        {
            return Ok(Step::Done);
        }
        if needs_lock && self.is_query_only() {
            return Err(Error::statement(
                code::READONLY,
                "attempt to write a readonly database",
            ));
        }
        if needs_lock && self.lacks_write_lock(statement) {
            return Err(Error::Busy);
        }
        self.cache.wake(&self.connection);
        self.savepoints.set_cache_pages(self.cache.pages());
        let _current = self.enter();
        let _text =
            invalid_text::Scope::enter(statement.computes_stored_values() && !self.is_migrating);
        let is_first = statement.inner.row().is_none();
        if !self.connection.get_auto_commit() {
            // Only the write lock preserves the snapshot from which the earlier rows were read.
            self.transaction.allow_restart(match is_first {
                true => self.is_restartable(),
                false => needs_lock && self.transaction.may_restart(),
            });
        }
        let advance = |statement: &mut Statement| match is_first && self.has_attachments() {
            true => self.start_attached(statement, needs_lock),
            false => self.step_admitted(statement, needs_lock),
        };
        let stepped = match advance(statement) {
            Err(error) if is_first && needs_lock => self.retry_after_checkpoint(statement, error),
            // The statement has taken the snapshot, and was compiled for another schema.
            Err(_) if is_first && self.stop().is_none() && self.lacks_schema_of_snapshot() => {
                advance(statement)
            }
            stepped => stepped,
        };
        if !matches!(stepped, Ok(Step::Row)) {
            statement.retained = self.budget.end_run(!self.connection.get_auto_commit());
        }
        stepped
    }

    fn step_admitted(&self, statement: &mut Statement, needs_lock: bool) -> Result<Step, Error> {
        let is_first = statement.inner.row().is_none();
        let was_open = self.in_transaction();
        if is_first {
            self.match_schema_to_snapshot(statement.kind, || self.budget.has_allowance())?;
            budget::unstoppable(|| {
                self.before(statement)?;
                self.keep_last_rowid(statement)
            })?;
            self.begin_run(statement, was_open)?;
        }
        let is_query =
            statement.kind == Kind::Query && !needs_lock && !statement.writes_temporary();
        if is_first && let Err(error) = self.begin_table_writes(statement, is_query, was_open) {
            return Err(budget::unstoppable(|| {
                self.fail(statement, error, was_open)
            }));
        }
        if let Some(triggers) = &statement.findings.triggers {
            return self.uncounted(|| self.run_view_trigger_ddl(triggers, statement.kind));
        }
        let keeps_rowid =
            statement.findings.corrections.keeps_rowid || statement.may_change_schema();
        let last_rowid = keeps_rowid.then(|| self.last_insert_rowid());
        let result = if is_query {
            let _nested = was_open.then(|| Nested::query(&self.connection));
            self.advance(statement)
        } else if statement.kind == Kind::Attach {
            self.attach_or_detach(statement)
        } else if let Some(id) = statement.findings.attached.home
            && statement.may_change_schema()
        {
            self.uncounted(|| self.change_private_schema(id, statement))
        } else if statement.is_vacuum() {
            self.vacuum()
        } else if let Some((table, is_temporary)) = self.to_be_emptied(statement) {
            self.empty_and_drop(&table, is_temporary, statement)
        } else if let Some((table, is_temporary)) = self.to_be_counted(statement) {
            self.count_and_drop(&table, is_temporary, statement)
        } else if statement.may_change_schema() {
            self.uncounted(|| self.run(statement))
        } else {
            self.run(statement)
        };
        let result = result.and_then(|step| self.confirm(statement, step, is_first));
        if let Some(last_rowid) = last_rowid {
            self.client.last_rowid.hide(&self.connection, last_rowid);
        } else if statement.kind == Kind::Insert && self.connection.changes() > 0 {
            self.client.last_rowid.show();
        }
        if !matches!(result, Ok(Step::Row)) {
            budget::unstoppable(|| self.after(statement));
        }
        match result {
            Ok(step) => {
                let began = !was_open && !is_query && self.in_transaction();
                self.transaction.ran(statement.kind, began);
                if statement.is_transaction_control() {
                    let sql = statement.inner.get_sql();
                    self.transaction.controlled(statement.kind, sql, was_open);
                }
                if statement.kind == Kind::Rollback {
                    self.discard_table_writes();
                }
                Ok(step)
            }
            Err(error) => Err(budget::unstoppable(|| {
                self.fail(statement, error, was_open)
            })),
        }
    }

    /// Fails a step that the engine has completed although it was stopped, or has lost a savepoint.
    fn confirm(&self, statement: &Statement, step: Step, is_first: bool) -> Result<Step, Error> {
        if (is_first || step == Step::Done) && self.budget.is_torn() {
            return Err(self.explain_write(LimboError::Interrupt));
        }
        if step == Step::Done {
            self.tidy_savepoints(statement)?;
        }
        Ok(step)
    }

    /// Cleans up after `statement` has failed, and returns the error for its client.
    fn fail(&self, statement: &mut Statement, error: Error, was_open: bool) -> Error {
        statement.inner.reset_best_effort();
        self.discard_unloaded_schema();
        self.database.counters.note();
        self.undo_remains(statement, was_open);
        let error = match self.savepoints.check() {
            Err(lost) if !self.connection.get_auto_commit() => {
                self.end_in_engine();
                self.database.explain(lost)
            }
            _ => error,
        };
        self.recover_table_writes();
        self.count_failed(statement, &error);
        let error = self.stop().unwrap_or(error);
        let program = statement.inner.get_program().prepared();
        if self.connection.get_auto_commit()
            && (was_open || statement.may_change_schema() || transaction::counts_children(program))
        {
            self.complete_rollback();
        }
        if was_open {
            self.keep_transaction(&error, statement.kind);
        }
        self.refine_error(statement.inner.get_sql(), error)
    }

    /// When the engine rolls back after an error, it keeps the count of deferred foreign key violations and the changes to the
    /// temporary schema. Only an explicit ROLLBACK resets them.
    fn complete_rollback(&self) {
        let begun = self.connection.execute("BEGIN");
        if let Err(error) = begun.and_then(|()| self.connection.execute("ROLLBACK")) {
            log::warn!(error:%; "a session could not be reset after a failed transaction");
        }
    }

    /// Only the engine's last rowid shows whether an upsert has inserted, so that value must be correct beforehand.
    fn keep_last_rowid(&self, statement: &Statement) -> Result<(), Error> {
        let last_rowid = &self.client.last_rowid;
        let may_update = statement.kind == Kind::Insert && statement.marks.conflict;
        if !may_update || statement.findings.corrections.keeps_rowid || !last_rowid.is_hidden() {
            return Ok(());
        }
        let rowid = self.last_insert_rowid();
        self.restore_counters(rowid, self.changes(), self.total_changes())
    }

    fn run_view_trigger_ddl(&self, triggers: &ViewTriggers, kind: Kind) -> Result<Step, Error> {
        let was_open = self.in_transaction();
        let run_view_trigger_ddl = || {
            if !was_open {
                transaction::begin(&self.connection, "BEGIN IMMEDIATE")?;
            }
            ferrolite_sql_dialect::ddl::instead_of::run(triggers, &self.client)?;
            if !was_open {
                self.connection.execute("COMMIT")?;
            }
            Ok(())
        };
        match run_view_trigger_ddl() {
            Ok(()) => {
                self.transaction.ran(kind, false);
                Ok(Step::Done)
            }
            Err(error) => {
                let error = self.explain_write(error);
                if was_open {
                    self.keep_transaction(&error, kind);
                } else {
                    self.end_in_engine();
                }
                Err(error)
            }
        }
    }

    fn run(&self, statement: &mut Statement) -> Result<Step, Error> {
        if statement.kind == Kind::Commit {
            // All sessions receive the committed schema.
            dialect::after_change(&self.client)?;
            return self.commit(statement);
        }
        if statement.kind == Kind::Control && self.transaction.commits(statement.inner.get_sql()) {
            self.check_pending_keys()?;
        }
        if let Some(step) = self.continue_schema_changes(statement)? {
            return Ok(step);
        }
        if statement.findings.definition.is_some() {
            return self.change_schema(statement);
        }
        let has_returned_rows = statement.inner.row().is_some();
        let step = match self.run_self_referencing(statement)? {
            Some(step) => step,
            None => match self.advance_client(statement) {
                Err(error) if !has_returned_rows => self.retry_failed(statement, error)?,
                stepped => stepped?,
            },
        };
        if step == Step::Done {
            // The statement may be committed already.
            budget::unstoppable(|| self.update_sequences(statement))?;
        } else if !has_returned_rows && self.connection.get_auto_commit() {
            self.prepare_reset()?;
        }
        // With deferred actions, all orphans are recorded. Otherwise the recorded keys may now be incomplete.
        if statement.findings.has_deferred_actions
            && (statement.writes_temporary()
                || !dialect::has_deferred_actions(&self.connection.current_schema()))
        {
            self.client.pending_keys.mark_incomplete();
        }
        Ok(step)
    }

    fn advance_client(&self, statement: &mut Statement) -> Result<Step, Error> {
        match statement.kind {
            Kind::Control => self.control_savepoint(statement),
            _ => self.advance_atomically(statement),
        }
    }

    fn update_sequences(&self, statement: &mut Statement) -> Result<(), Error> {
        let changes = &self.database.counters;
        let undoes = matches!(statement.kind, Kind::Rollback | Kind::Control);
        if undoes || statement.findings.corrections.changes_counters {
            changes.note();
        }
        match &mut statement.findings.corrections.counter {
            Some(counter) => self.uncounted(|| counter.name(&self.connection, changes)),
            None => Ok(()),
        }
    }

    fn advance(&self, statement: &mut Statement) -> Result<Step, Error> {
        match statement.findings.changed {
            Some(_) => self.advance_recording(statement),
            None => self.advance_engine(statement),
        }
    }

    fn advance_engine(&self, statement: &mut Statement) -> Result<Step, Error> {
        let error = loop {
            match self.step_engine(statement) {
                Ok(StepResult::Row) => return Ok(Step::Row),
                Ok(StepResult::Done) => {
                    self.count_table_writes(statement);
                    return Ok(Step::Done);
                }
                Ok(StepResult::Interrupt) => break LimboError::Interrupt,
                Ok(StepResult::Busy) => break LimboError::Busy,
                Ok(StepResult::Yield) if self.needs_blocking_thread(statement) => {
                    return Err(Error::AllowanceExceeded);
                }
                // Ferrolite's I/O is synchronous, so these results are only the engine's own pauses.
                Ok(StepResult::IO | StepResult::Yield | StepResult::Sleep { .. }) => {
                    if let Err(error) = statement.inner._io().step() {
                        break error;
                    }
                }
                Err(error) => break error,
            }
        };
        let followed = self.fail_table_writes(statement, &error);
        Err(self.explain_write(followed.err().unwrap_or(error)))
    }

    fn step_engine(&self, statement: &mut Statement) -> Result<StepResult, LimboError> {
        if statement.inner.row().is_some() && !statement.marks.observes {
            return statement.inner.step();
        }
        // The engine recompiles a statement at its start if the schema has changed.
        dialect::step_guarded(&self.client, &mut statement.inner, &mut statement.findings)
    }

    /// The real cause of an engine error. The engine reports a stop in several ways, and a write that the view refused for its size
    /// as a bare I/O error.
    fn explain_write(&self, error: LimboError) -> Error {
        use limbo_core::CompletionError::IOError;
        if let Some(stop) = self.stop() {
            return stop;
        }
        if let LimboError::CompletionError(IOError(std::io::ErrorKind::FileTooLarge, _)) = error {
            return Error::TransactionTooLarge {
                limit_bytes: self.database.view().limit_bytes(),
            };
        }
        self.database.explain(error)
    }

    /// Reads a page of the session's snapshot. Returns `false` if there is no such page.
    pub(crate) fn read_page(&self, page_no: u32, page: &mut [u8]) -> Result<bool, Error> {
        let _reader = reader::enter(&self.connection);
        self.connection
            .try_wal_watermark_read_page(page_no, page, None)
            .map_err(|error| self.database.explain(error))
    }

    /// Sets the values of `last_insert_rowid()`, `changes()` and `total_changes()`, after other sessions have run
    /// statements on this session's behalf. `rowid` is the last inserted rowid, `changes` the count of the last
    /// statement, and `total` the count since the client connected.
    ///
    /// # Errors
    /// Returns the engine's error if the rowid cannot be set.
    pub fn restore_counters(&self, rowid: i64, changes: i64, total: i64) -> Result<(), Error> {
        let _reader = reader::enter(&self.connection);
        // Inserting a row is the only way to set the engine's last rowid.
        for sql in [
            "CREATE TEMP TABLE IF NOT EXISTS ferrolite_taken_over(rowid INTEGER PRIMARY KEY)",
            &format!("INSERT OR REPLACE INTO temp.ferrolite_taken_over VALUES ({rowid})"),
            "DROP TABLE temp.ferrolite_taken_over",
        ] {
            self.connection
                .execute(sql)
                .map_err(|error| self.database.explain(error))?;
        }
        self.client.last_rowid.show();
        self.set_counters(changes, total);
        Ok(())
    }

    /// Like [`restore_counters`](Self::restore_counters), for `changes()` alone, which is much quicker.
    pub fn restore_changes(&self, changes: i64) {
        self.connection.set_changes(changes);
    }

    fn set_counters(&self, changes: i64, total: i64) {
        self.connection.set_changes(changes);
        self.client.total_changes.set(&self.connection, total);
    }

    /// Returns the rowid of the session's last successful insert.
    #[must_use]
    pub fn last_insert_rowid(&self) -> i64 {
        self.client.last_rowid.get(&self.connection)
    }

    /// Returns the number of rows that all INSERT, UPDATE and DELETE statements of the session have changed.
    #[must_use]
    pub fn total_changes(&self) -> i64 {
        self.client.total_changes.get(&self.connection)
    }

    /// Returns the number of rows that the last INSERT, UPDATE or DELETE changed.
    #[must_use]
    pub fn changes(&self) -> i64 {
        self.connection.changes()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if self.abandoned || std::thread::panicking() {
            // The engine failed in the middle of an operation and must not be called again.
            self.lock = None;
            return;
        }
        self.roll_back();
    }
}
