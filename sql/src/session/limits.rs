//! Running statements under a [budget](ferrolite_sql_runtime::budget), and cleaning up after a stopped statement.

use std::sync::atomic::Ordering;

use ferrolite_sql_runtime::budget::{self, Limits, Stoppable};
use ferrolite_sql_runtime::context::functions;
use ferrolite_sql_runtime::context::settings::CACHE_SIZE;
use ferrolite_sql_runtime::engine::page_caches::{DEFAULT_CACHE_SIZE, Growth};
use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_text::lexer::Scanner;

use super::{Session, Statement};

/// The tokens of a statement of at least this size are counted before it is compiled.
const LARGE_TEXT_BYTES: usize = 64 << 10;
/// The memory that the ASTs and the program need for each token of a statement.
const BYTES_PER_TOKEN: u64 = 256;
/// How often they hold the statement's text, and in addition that of a name.
const TEXT_COPIES: u64 = 6;
const NAME_COPIES: u64 = 24;

impl Session {
    /// Sets the limits of all following statements.
    pub fn set_limits(&self, limits: Limits) {
        self.max_value_bytes
            .store(limits.max_value_bytes(), Ordering::Relaxed);
        self.budget.set_limits(limits);
        self.size_cache();
    }

    /// Applies `PRAGMA cache_size` within the limits.
    pub(super) fn size_cache(&self) {
        let limits = self.budget.limits();
        let chosen = self.client.settings().get(CACHE_SIZE);
        let is_default = chosen == i64::from(DEFAULT_CACHE_SIZE);
        let pages = match limits.cache_pages {
            Some(pages) if is_default => usize::try_from(pages).unwrap_or(usize::MAX),
            _ => self.cache.pages_of_setting(chosen),
        };
        let memory_bytes = (limits.resources).map_or(u64::MAX, |it| it.account().limit_bytes());
        let before = self.cache.requested();
        self.cache.request(&self.connection, pages, memory_bytes);
        if self.cache.requested() != before && !self.has_write_lock() {
            self.cache.refit(&self.connection);
        }
    }

    /// Sets how far the page cache may outgrow its default size.
    pub fn enlarge_cache(&self, growth: Growth) {
        (self.cache).enlarge(&self.connection, growth, self.has_write_lock());
    }

    /// Polls `interrupted` at least every few thousand instructions while a statement is compiled or run. Once it returns true, the
    /// statement ends with [`Error::Interrupted`]. During a long compilation, the callback may run on another thread.
    pub fn interrupt_when(&self, interrupted: impl Fn() -> bool + Send + Sync + 'static) {
        self.budget.set_callback(Box::new(interrupted));
    }

    /// Calls `notice` before a statement first allocates several megabytes at once. It must not block, or use the session.
    pub fn before_large_allocation(&self, notice: impl Fn() + Send + Sync + 'static) {
        self.budget.set_notice(Box::new(notice));
    }

    /// Limits each following statement to about this many instructions, or lifts the limit.
    ///
    /// A statement that needs more ends with [`Error::AllowanceExceeded`]. It has then had no effect, inside a transaction too, and
    /// can be run again with the same result. A statement that could not be undone in that way runs to its end. One that may
    /// call a function that is not [fast](crate::FunctionKind::Fast) ends with that error before it starts.
    pub fn set_allowance(&self, instructions: Option<u64>) {
        self.budget.set_allowance(instructions);
    }

    /// Returns the approximate number of instructions of the last statement, including its triggers and foreign key
    /// actions.
    #[must_use]
    pub fn last_instructions(&self) -> u64 {
        self.budget.instructions()
    }

    /// Returns whether the last statement has handled large values, which the engine retains until the statement is
    /// dropped. Requires [`Limits::resources`].
    #[must_use]
    pub fn had_large_values(&self) -> bool {
        self.budget.had_large_values()
    }

    /// Makes the session's budget, connection and functions current on this thread.
    pub(super) fn enter(&self) -> (budget::Scope, reader::Scope, functions::Scope) {
        let max_value_bytes = self.max_value_bytes.load(Ordering::Relaxed);
        (
            self.budget.enter(max_value_bytes),
            match self.has_attachments().then(|| self.readers.lock().clone()) {
                Some(Some(readers)) => reader::enter_all(readers),
                _ => reader::enter_session(&self.reads),
            },
            self.functions.enter(),
        )
    }

    /// Whether the session has an allowance, and the statement may call a function whose duration that cannot limit.
    pub(super) fn needs_blocking_thread(&self, statement: &mut Statement) -> bool {
        let functions = &self.functions;
        functions.iter().len() > 0 && statement.may_block(functions) && self.budget.has_allowance()
    }

    /// Returns whether `statement`, which a limit has stopped, can be run again as if it had never begun.
    #[must_use]
    pub fn may_restart(&self, statement: &mut Statement) -> bool {
        // A function may have had effects.
        !(self.is_aborted()
            || statement.is_transaction_control()
            || statement.may_block(&self.functions))
    }

    /// Checks that there is time and memory to compile the statement `sql`.
    pub(super) fn admit_text(&self, sql: &str, is_urgent: bool) -> Result<(), Error> {
        if sql.len() < LARGE_TEXT_BYTES {
            return Ok(());
        }
        if is_urgent {
            return Err(Error::AllowanceExceeded);
        }
        let tokens = Scanner::new(sql).map(|token| match token.text.len() as u64 {
            long @ 64.. if !token.text.ends_with('\'') => long * NAME_COPIES,
            _ => BYTES_PER_TOKEN,
        });
        let bytes = tokens.sum::<u64>() + sql.len() as u64 * TEXT_COPIES;
        budget::compilation::expect_memory(bytes).map_err(|error| self.explain_write(error))
    }

    /// Starts a run of `statement`. `in_transaction` is whether an explicit transaction is open.
    pub(super) fn begin_run(
        &self,
        statement: &mut Statement,
        in_transaction: bool,
    ) -> Result<(), Error> {
        if self.needs_blocking_thread(statement) {
            return Err(Error::AllowanceExceeded);
        }
        if statement.needs_write_lock() && !statement.is_transaction_control() {
            self.database.admit_write(|| statement.frees_space())?;
        }
        let (kind, may_recurse) = if statement.is_transaction_control() {
            (Stoppable::Never, false)
        } else if statement.writes() {
            (
                self.prepare_write(statement, in_transaction)?,
                statement.may_recurse(),
            )
        } else {
            (Stoppable::Anywhere, false)
        };
        let program = statement.inner.get_program().prepared();
        if let Some(instructions) =
            self.budget
                .begin_run(program, kind, may_recurse, self.cache.extra_bytes())
        {
            self.connection
                .set_progress_handler(instructions, Some(Box::new(budget::tick)));
        }
        if statement.is_transaction_control() {
            self.budget.seal();
        }
        if statement.may_change_schema() {
            let admitted = self.admit_schema_change(statement);
            admitted.map_err(|error| self.explain_write(error))?;
        }
        budget::admit_parameter(statement.largest_parameter_bytes, statement.writes())
            .map_err(|error| self.explain_write(error))
    }

    /// Prepares a write so that it can be undone, and returns where it may be stopped.
    fn prepare_write(
        &self,
        statement: &mut Statement,
        in_transaction: bool,
    ) -> Result<Stoppable, Error> {
        let kind = match in_transaction {
            _ if statement.is_ordinary() && !statement.repeats() => Stoppable::Never,
            false => Stoppable::WithTransaction,
            true => Stoppable::WithJournal,
        };
        let may_restart = kind != Stoppable::Never && self.budget.has_allowance();
        let is_temporary = statement.writes_temporary();
        // A deletion from a self-referencing table is recompiled without a statement
        // journal, and only an ordinary statement is given one below.
        let cannot_restart = statement.findings.tree.is_some()
            || in_transaction && (is_temporary || !statement.is_ordinary());
        if may_restart && cannot_restart {
            return Err(Error::AllowanceExceeded);
        }
        if statement.is_ordinary() {
            statement.keep_journal(may_restart);
        }
        if is_temporary {
            if self.lacks_temporary_journal() {
                statement.drop_journal();
            }
            self.bound_temporary_tables()?;
            let may_be_undone =
                in_transaction && statement.is_ordinary() && statement.has_journal();
            let program = statement.inner.get_program();
            (self.savepoints.private.writing(program, may_be_undone))
                .and_then(|()| self.temporary_wal.writing(program))
                .map_err(|error| self.database.explain(error))?;
        }
        statement.counters = self.counters();
        Ok(kind)
    }

    /// The engine writes temporary tables through an I/O of its own, so their limit is a page count.
    fn bound_temporary_tables(&self) -> Result<(), Error> {
        let limits = self.budget.limits();
        let Some(bytes) = budget::temp_files::table_bytes(&limits, self.database.bytes()) else {
            return Ok(());
        };
        let pages = (bytes / u64::from(self.database.view().page_size())).clamp(16, 1 << 30);
        let bound = || {
            self.bound_private_databases(pages)?;
            self.connection
                .execute(format!("PRAGMA temp.max_page_count = {pages}"))
        };
        budget::unstoppable(bound).map_err(|error| self.database.explain(error))
    }

    /// The reason for which the current statement was stopped, if it was.
    pub(super) fn stop(&self) -> Option<Error> {
        let stop = self.budget.stop()?;
        Some(if self.database.is_closed() {
            Error::Closed
        } else {
            stop
        })
    }

    /// The engine does not release the statement journal of the temporary database when it interrupts a write to it,
    /// and reports `Busy` to each later statement that needs that journal. Those statements run without one.
    fn lacks_temporary_journal(&self) -> bool {
        self.temporary_journal_lost.load(Ordering::Relaxed)
    }

    /// Undoes what remains of `statement`, which has failed and is reset. Where a statement journal has not undone its changes, the
    /// whole transaction is rolled back, as SQLite does after an interrupt.
    pub(super) fn undo_remains(&self, statement: &Statement, in_transaction: bool) {
        let is_temporary = in_transaction && statement.writes_temporary();
        if self.budget.stop().is_none() || !statement.writes() {
            if is_temporary && self.lacks_temporary_journal() {
                self.end_in_engine();
            }
            return;
        }
        if is_temporary && statement.has_journal() {
            self.temporary_journal_lost.store(true, Ordering::Relaxed);
        }
        let is_undone = statement.is_ordinary()
            && statement.has_journal()
            && !is_temporary
            && !self.budget.is_torn()
            && !self.budget.was_recompiled();
        if !in_transaction || !is_undone {
            self.end_in_engine();
        }
        self.set_counters(statement.counters);
    }
}
