//! Execution of PRAGMA statements, and the session state that they set.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ferrolite_sql_dialect as dialect;
use ferrolite_sql_dialect::pragma::{self, Change, Plan, Settings, catalog};
use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::guard::{self, Kind, Marks};
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::settings::ForeignKeyActions;

use super::{Session, Statement};

/// The counter of other sessions' commits, for `PRAGMA data_version`.
#[derive(Debug)]
pub(super) struct Versions {
    /// The initial value of `data_version`.
    first: i64,
    /// The number of commits before the session began, plus its own commits.
    not_others: u64,
    /// The total number of commits when the session received the write lock.
    at_lock: u64,
    /// The client has read the counter.
    pub(super) is_watched: AtomicBool,
}

impl Versions {
    pub(super) fn new(commits: u64) -> Self {
        Self {
            first: 1,
            not_others: commits,
            at_lock: commits,
            is_watched: AtomicBool::new(false),
        }
    }

    /// Records that the session receives the write lock. `commits` is the total number of commits.
    pub(super) fn take_write_lock(&mut self, commits: u64) {
        self.at_lock = commits;
    }

    /// Records that the session releases the write lock.
    pub(super) fn give_write_lock(&mut self, commits: u64) {
        self.not_others += commits.saturating_sub(self.at_lock);
    }
}

/// The additional state of a PRAGMA statement.
#[derive(Debug)]
pub(super) struct Pragma {
    /// The statement as it was written.
    sql: String,
    change: Option<Change>,
    /// Running the statement makes its session behave differently from a new one.
    pub(super) is_session_specific: bool,
}

impl Session {
    /// Returns the client's settings, which can be [applied](Self::apply_settings) to another session of the same
    /// client.
    #[must_use]
    pub fn settings(&self) -> Settings {
        let mut settings = self.client.settings().clone();
        settings.data_version = Some(self.data_version());
        settings
    }

    /// Turns foreign keys off, also inside a transaction, or back to the client's `PRAGMA foreign_keys`.
    pub fn enforce_foreign_keys(&self, is_on: bool) {
        let is_wanted = self.client.settings().get(settings::FOREIGN_KEYS) != 0;
        self.connection.set_foreign_keys_enabled(is_on && is_wanted);
    }

    /// Returns which foreign key actions statements may run.
    #[must_use]
    pub fn foreign_key_actions(&self) -> ForeignKeyActions {
        self.client.settings().foreign_key_actions()
    }

    /// Sets which foreign key actions statements may run, until the client sets `PRAGMA foreign_keys`.
    pub fn set_foreign_key_actions(&self, actions: ForeignKeyActions) {
        self.client.settings().set_foreign_key_actions(actions);
    }

    /// Returns `PRAGMA cache_size` in pages.
    #[must_use]
    pub fn max_cached_pages(&self) -> usize {
        self.cache.requested()
    }

    /// Returns the client's `PRAGMA busy_timeout`, if it has set one.
    #[must_use]
    pub fn busy_timeout(&self) -> Option<Duration> {
        self.client.settings().busy_timeout()
    }

    /// Applies the settings that the client has made in another session.
    pub fn apply_settings(&mut self, settings: &Settings) {
        for change in settings.changes() {
            self.change(change);
        }
        if let Some(told) = settings.data_version {
            // The database may have changed in between.
            self.versions.first = told + 1;
        }
    }

    pub(super) fn is_query_only(&self) -> bool {
        self.client.is_on(settings::QUERY_ONLY)
    }

    fn data_version(&self) -> i64 {
        let commits = self.database.view().commits();
        let others = commits.saturating_sub(self.versions.not_others);
        self.versions.first.saturating_add_unsigned(others)
    }

    /// Prepares a statement that begins with PRAGMA.
    pub(super) fn prepare_pragma(
        &self,
        sql: &str,
        marks: Marks,
    ) -> Result<Option<Statement>, Error> {
        let Some(mut pragma) = pragma::pragma(sql) else {
            return self.explain_pragma(sql, marks);
        };
        let attached = pragma.schema.and_then(|it| self.client.attached.named(it));
        if let Some(attached) = &attached {
            pragma::attached::check(&pragma, attached)?;
            pragma.schema = Some(&attached.alias);
        }
        let plan = {
            let settings = self.client.settings();
            Plan::new(sql, &pragma, &settings, || {
                self.versions.is_watched.store(true, Ordering::Relaxed);
                self.data_version()
            })?
        };
        if plan.is_session_specific {
            // The engine applies its own PRAGMAs when it compiles them.
            self.has_private_state.store(true, Ordering::Relaxed);
        }
        let kind = if plan.reports {
            Kind::Query
        } else {
            Kind::Pragma
        };
        let has_temporary = self.client.temporary.schema().is_some();
        let all_checks = pragma::integrity_check::select(
            &pragma,
            has_temporary || attached.is_some(),
            &self.connection,
        );
        let lists_attached =
            self.has_attachments() && pragma.name.eq_ignore_ascii_case("database_list");
        let text = match lists_attached {
            true => "SELECT * FROM pragma_database_list",
            false => all_checks.as_deref().unwrap_or(&plan.text),
        };
        let prepared = self.compile(text, kind, marks)?;
        Ok(prepared.map(|statement| Statement {
            tail: pragma.tail,
            pragma: Some(Pragma {
                sql: sql.get(..pragma.tail).unwrap_or(sql).to_owned(),
                change: plan.change,
                is_session_specific: plan.is_session_specific,
            }),
            ..statement
        }))
    }

    /// Prepares EXPLAIN of a PRAGMA, which shows a trivial program and changes no setting.
    fn explain_pragma(&self, sql: &str, marks: Marks) -> Result<Option<Statement>, Error> {
        let mut tokens = Scanner::new(sql);
        if !tokens.next().is_some_and(|token| token.is("explain")) {
            return Err(Error::statement(code::ERROR, "incomplete input"));
        }
        let tail = guard::statement_end(tokens);
        let text = format!("EXPLAIN {}", catalog::NOTHING);
        let explained = self.compile(&text, Kind::Query, marks)?;
        Ok(explained.map(|statement| Statement { tail, ..statement }))
    }

    /// Makes every later statement fail, because the session could not `act`, and might give wrong results.
    pub(super) fn distrust(&self, act: &str, error: &dyn std::fmt::Display) {
        self.unsound
            .get_or_init(|| format!("this connection could not {act}: {error}; open a new one"));
    }

    /// Prepares the session for a run of `statement`.
    pub(super) fn before(&self, statement: &mut Statement) -> Result<(), Error> {
        if let Some(reason) = self.unsound.get().filter(|_| !self.database.is_closed()) {
            return Err(Error::io(reason));
        }
        // A commit may publish the session's schema.
        let releases = || {
            statement.kind == Kind::Control && self.transaction.commits(statement.inner.get_sql())
        };
        if self.client.is_on(settings::DEFER_FOREIGN_KEYS)
            && (statement.kind == Kind::Commit || releases())
        {
            dialect::restore_foreign_keys(&self.client)?;
        }
        // The setting changes with each client of a pooled session, and most statements do not depend on it.
        if statement.has_refusable_actions()
            && statement.findings.foreign_key_actions != self.foreign_key_actions()
        {
            self.client.recompile_statements();
        }
        // A PRAGMA is evaluated at compile time, so it is compiled again for each run.
        if let Some(pragma) = &statement.pragma {
            if let Some(change) = pragma.change {
                self.change(change);
            }
            if let Some(renewed) = self.prepare_pragma(&pragma.sql, statement.marks)? {
                statement.inner = renewed.inner;
                statement.findings = renewed.findings;
            }
        }
        self.recompile_drop(statement)
    }

    /// Cleans up after a run of `statement` has ended.
    pub(super) fn after(&self, statement: &Statement) {
        self.client.replace_orphans.forget();
        let ended = self.connection.get_auto_commit();
        if ended {
            self.client.pending_keys.forget();
        }
        // A table that was not dropped gets its keys back.
        if statement.kind == Kind::Other
            && let Err(error) = dialect::show_foreign_keys(&self.client)
        {
            self.distrust("restore the foreign keys of a table", &error);
        }
        // Foreign keys are deferred for one transaction. A PRAGMA does not count as a transaction.
        if ended && statement.pragma.is_none() && self.client.is_on(settings::DEFER_FOREIGN_KEYS) {
            self.change(Change {
                name: settings::DEFER_FOREIGN_KEYS,
                value: 0,
            });
        }
    }

    pub(super) fn change(&self, change: Change) {
        let Change { name, value } = change;
        let is_on = value != 0;
        if name == settings::DEFER_FOREIGN_KEYS
            && let Err(error) = dialect::restore_foreign_keys(&self.client)
        {
            self.distrust("end the deferral of foreign keys", &error);
        }
        let is_new = self.client.settings().get(name) != value;
        match name {
            // As in SQLite, this has no effect in a transaction.
            settings::FOREIGN_KEYS if self.in_transaction() => return,
            settings::FOREIGN_KEYS => {
                // Many clients set the default, which must not make the engine compile everything again.
                if self.connection.foreign_keys_enabled() != is_on {
                    self.connection.set_foreign_keys_enabled(is_on);
                }
                self.set_foreign_key_actions(ForeignKeyActions::Run);
            }
            settings::IGNORE_CHECK_CONSTRAINTS if is_new => {
                self.connection.set_check_constraints_ignored(is_on);
            }
            // Prepared statements may have a different meaning now. The engine recompiles them when one of its settings
            // changes.
            settings::CASE_SENSITIVE_LIKE
            | settings::DEFER_FOREIGN_KEYS
            | settings::LEGACY_ALTER_TABLE
            | settings::OPTIMIZER
            | settings::RECURSIVE_TRIGGERS
                if is_new || name == settings::DEFER_FOREIGN_KEYS =>
            {
                self.client.recompile_statements()
            }
            _ => {}
        }
        self.client.set(change);
        if name == settings::CACHE_SIZE {
            self.has_chosen_cache.fetch_or(is_new, Ordering::Relaxed);
            self.size_cache();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::session::snapshot_schema::tests::{database, run};

    #[test]
    fn a_session_in_an_unknown_state_runs_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let mut session = database(&directory).connect().unwrap();
        session.distrust("load the schema", &"no memory");
        let error = run(&mut session, "SELECT 1").unwrap_err();
        assert!(
            error
                .to_string()
                .contains("could not load the schema: no memory"),
            "{error}"
        );
    }
}
