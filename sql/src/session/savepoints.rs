//! The session's part in keeping [savepoints](ferrolite_sql_runtime::engine::savepoints) cheap.
//!
//! The engine takes the snapshot at SAVEPOINT, so a following write could not wait for other writers. Before the transaction has a
//! snapshot, savepoints therefore remain *pending*, and are opened by the first statement that could need them.

use ferrolite_sql_bytecode::{Insn, programs};
use ferrolite_sql_runtime::budget::{self, Exceeded};
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::guard::Kind;
use ferrolite_sql_runtime::transaction;
use ferrolite_sql_text::literal;
use ferrolite_sql_text::transaction::Control;

use super::{Session, Statement, Step};

/// A statement is assumed to change this many pages, and another for every [`INSTRUCTIONS_PER_PAGE`].
const PAGES_PER_STATEMENT: u64 = 4;
const INSTRUCTIONS_PER_PAGE: u64 = 8;
/// Opening pending savepoints cannot be interrupted.
const MAX_PENDING: usize = 64;

impl Session {
    /// Whether savepoints may remain pending during a statement.
    pub(super) fn defers_savepoints(&self, statement: &Statement) -> bool {
        let pending = self.pending_savepoints.lock();
        match statement.kind {
            Kind::Query => {
                !pending.is_empty()
                    && transaction::is_trivial(statement.inner.get_program().prepared())
            }
            Kind::Control => match Control::of(statement.inner.get_sql()) {
                Some((Control::Savepoint(_), _)) => {
                    !self.has_write_lock() && !self.has_snapshot() && pending.len() < MAX_PENDING
                }
                Some((control, _)) => {
                    remaining(&pending, &control).is_some()
                        && !self.connection.get_auto_commit()
                        && !self.savepoints().commits(&control)
                }
                None => false,
            },
            _ => false,
        }
    }

    pub(super) fn open_pending_savepoints(&self) -> Result<(), Error> {
        let names = std::mem::take(&mut *self.pending_savepoints.lock());
        if names.is_empty() || self.connection.get_auto_commit() {
            return Ok(());
        }
        let open = || {
            if self.savepoints().outermost().is_some() {
                // An empty transaction has taken its place.
                self.connection.execute("COMMIT")?;
            }
            self.connection.maybe_update_schema();
            names.iter().try_for_each(|it| {
                self.connection
                    .execute(format!("SAVEPOINT {}", literal::identifier(it)))
            })
        };
        budget::unstoppable(open).map_err(|error| {
            self.end_in_engine();
            self.transaction.lose(None);
            self.database.explain(error)
        })
    }

    /// Runs SAVEPOINT, RELEASE or ROLLBACK TO.
    pub(super) fn control_savepoint(&self, statement: &mut Statement) -> Result<Step, Error> {
        let sql = statement.inner.get_sql();
        if self.transaction.commits(sql) {
            // The engine forgets the savepoint before its own check, even if that fails.
            if self.connection.foreign_keys_enabled() {
                let check = [Insn::FkCheck { deferred: true }];
                budget::unstoppable(|| programs::run(&self.connection, check))
                    .map_err(|error| self.explain_write(error))?;
            }
            return self.advance(statement);
        }
        let control = Control::of(sql);
        if let Some((control, _)) = &control
            && let mut pending = self.pending_savepoints.lock()
            && let Some(count) = remaining(&pending, control)
        {
            pending.truncate(count);
            return Ok(Step::Done);
        }
        match control {
            Some((Control::Savepoint(name), _)) => {
                if let Some(resources) = self.budget.limits().resources {
                    let charged = self.savepoints.charge(resources.account());
                    charged.map_err(Exceeded::from)?;
                }
                if !self.defers_savepoints(statement) {
                    return self.advance(statement);
                }
                if self.connection.get_auto_commit() {
                    self.pending_savepoints.lock().clear();
                    self.connection.execute("BEGIN")?;
                }
                self.pending_savepoints.lock().push(name);
                Ok(Step::Done)
            }
            Some((Control::RollbackTo(_), _)) => {
                self.forget_gaps();
                (self.savepoints).rolling_back(&self.connection, || self.advance(statement))
            }
            _ => self.advance(statement),
        }
    }

    /// Runs after a statement has ended, and fails if its transaction cannot continue.
    pub(super) fn tidy_savepoints(&self, statement: &Statement) -> Result<(), Error> {
        if !self.savepoints.is_used() {
            return Ok(());
        }
        let pages = if !statement.writes() {
            0
        } else if !statement.is_ordinary() || self.budget.had_large_values() {
            u64::MAX
        } else {
            PAGES_PER_STATEMENT
                + self.budget.instructions() / INSTRUCTIONS_PER_PAGE
                + statement.largest_parameter_bytes as u64
                    / u64::from(self.database.view().page_size())
        };
        let pages = usize::try_from(pages).unwrap_or(usize::MAX);
        let has_journal = statement.has_journal();
        budget::unstoppable(|| {
            self.savepoints
                .reclaim(&self.connection, pages, has_journal)
        });
        let checked = self.savepoints.check();
        checked.map_err(|error| self.database.explain(error))
    }
}

/// The number of pending savepoints after RELEASE or ROLLBACK TO, if that names one of them.
fn remaining(pending: &[String], control: &Control) -> Option<usize> {
    let position = |name| pending.iter().rposition(|it| it.eq_ignore_ascii_case(name));
    match control {
        Control::Release(name) => position(name),
        Control::RollbackTo(name) => Some(position(name)? + 1),
        _ => None,
    }
}
