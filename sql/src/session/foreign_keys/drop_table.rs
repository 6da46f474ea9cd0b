//! DROP TABLE with the implicit DELETE that foreign keys require.
//!
//! In SQLite, dropping a table applies the same foreign key actions and checks as deleting its rows. The engine handles
//! the children itself, but finds [only some of them](ferrolite_sql_dialect) and does not defer the check of deferred keys.
//! Where that matters, the rows are really deleted first, without firing the table's triggers. The same is done if a
//! foreign key refers to columns of the table that are not a key, because the engine would then refuse to drop the
//! table. Otherwise the rows that SQLite would delete are only counted, for `changes()`.

use std::sync::Arc;

use ferrolite_sql_bytecode::{Insn, programs};
use ferrolite_sql_dialect as dialect;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::guard::Kind;
use ferrolite_sql_schema::foreign_keys::refused_actions;
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::literal;
use ferrolite_sql_text::settings::ForeignKeyActions;
use limbo_core::{Connection, LimboError};

use crate::session::{Session, Statement, Step};

/// The rows that SQLite deletes before it drops a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ImplicitDelete {
    /// There is no DELETE, so `changes()` keeps its value.
    Absent,
    /// The table is only a child, and no deferred violation is pending.
    Skipped,
    AllRows,
}

impl Session {
    /// Returns the table whose rows must be deleted before the statement drops it, and whether that table is temporary.
    pub(in crate::session) fn to_be_emptied(
        &self,
        statement: &Statement,
    ) -> Option<(String, bool)> {
        let (table, is_temporary) = self.to_be_counted(statement)?;
        let schema = match is_temporary {
            true => self.client.temporary.schema()?,
            false => self.connection.current_schema(),
        };
        let known = schema.get_btree_table(MAIN, &table)?;
        let mut keys = known.foreign_keys.iter();
        let is_tree = keys.any(|key| key.parent_table.eq_ignore_ascii_case(&table));
        let is_deferred = (self.in_transaction() || dialect::has_deferred_actions(&schema))
            && (self.client.is_on(settings::DEFER_FOREIGN_KEYS)
                || dialect::has_deferred_children(&schema, &table));
        let is_concerned = is_deferred
            || is_tree
            || dialect::may_miss_children(&schema, &table)
            || dialect::has_mismatch(&self.client, &schema, &table);
        is_concerned.then_some((table, is_temporary))
    }

    /// Returns the table that the statement drops while foreign keys are enforced, and whether it is temporary.
    pub(in crate::session) fn to_be_counted(
        &self,
        statement: &Statement,
    ) -> Option<(String, bool)> {
        if statement.kind != Kind::Other || !self.connection.foreign_keys_enabled() {
            return None;
        }
        dropped(statement.inner.get_sql(), &self.client)
    }

    fn implicit_delete(&self, table: &str, is_temporary: bool) -> Result<ImplicitDelete, Error> {
        let schema = match is_temporary {
            true => self.client.temporary.schema(),
            false => Some(self.connection.current_schema()),
        };
        let known = schema
            .as_ref()
            .and_then(|it| it.get_btree_table(MAIN, table));
        let Some((schema, known)) = schema.zip(known) else {
            return Ok(ImplicitDelete::Absent);
        };
        let mut tables = schema.tables(MAIN).filter_map(|it| it.btree());
        let is_parent = tables.any(|child| {
            let mut keys = child.foreign_keys.iter();
            keys.any(|key| key.parent_table.eq_ignore_ascii_case(table))
        });
        let defers_all = self.client.is_on(settings::DEFER_FOREIGN_KEYS);
        let mut keys = known.foreign_keys.iter();
        Ok(if is_parent {
            ImplicitDelete::AllRows
        } else if !keys.any(|key| key.deferred || defers_all) {
            ImplicitDelete::Absent
        } else if self.has_pending_violations()? {
            ImplicitDelete::AllRows
        } else {
            ImplicitDelete::Skipped
        })
    }

    /// Whether the open transaction has violated a deferred foreign key.
    fn has_pending_violations(&self) -> Result<bool, Error> {
        if self.connection.get_auto_commit() {
            return Ok(false);
        }
        // Both records may overstate the violations, but they spare most transactions a scan of all children.
        let is_possible = || -> Result<bool, LimboError> {
            Ok(counts_violations(&self.connection)?
                || self.client.pending_keys.has_orphans(&self.connection)? != Some(false))
        };
        Ok(is_possible().map_err(|error| self.explain_write(error))? && self.has_new_orphans()?)
    }

    /// Runs the statement that drops a table, and counts the rows that SQLite would delete.
    pub(in crate::session) fn count_and_drop(
        &self,
        table: &str,
        is_temporary: bool,
        statement: &mut Statement,
    ) -> Result<Step, Error> {
        let database = if is_temporary { "temp" } else { "main" };
        let count = match self.implicit_delete(table, is_temporary)? {
            ImplicitDelete::Absent => return self.uncounted(|| self.run(statement)),
            ImplicitDelete::Skipped => "SELECT 0".to_owned(),
            ImplicitDelete::AllRows => {
                format!(
                    "SELECT count(*) FROM {database}.{}",
                    literal::identifier(table)
                )
            }
        };
        let count = self.connection.prepare(count);
        let rows = count.and_then(|mut count| count.run_collect_rows());
        let rows = rows.map_err(|error| self.explain_write(error))?;
        let rows = rows
            .first()
            .and_then(|row| row.first()?.as_int())
            .unwrap_or(0);
        // The engine's total includes the rows that foreign key actions change.
        let (step, total) = self.uncounted(|| (self.run(statement), self.total_changes()));
        step.inspect(|_| self.set_changes(rows, total + rows))
    }

    /// Deletes the rows of a table, and runs the statement that drops it.
    pub(in crate::session) fn empty_and_drop(
        &self,
        table: &str,
        is_temporary: bool,
        statement: &mut Statement,
    ) -> Result<Step, Error> {
        let is_autocommit = self.connection.get_auto_commit();
        let deletes = self.implicit_delete(table, is_temporary)?;
        let (changes, total) = (self.changes(), self.total_changes());
        self.execute_own("SAVEPOINT ferrolite_drop")?;
        let mut drop = || {
            let database = if is_temporary {
                dialect::before_emptying_temporary(&self.client, table)?;
                "temp"
            } else {
                self.before_emptying(table)?;
                "main"
            };
            let delete = format!("DELETE FROM {database}.{}", literal::identifier(table));
            let delete = dialect::prepare_own_write(&self.client, &delete);
            let delete = match self.foreign_key_actions() {
                ForeignKeyActions::Run => delete,
                _ => delete.and_then(|it| refused_actions::edit(it, ForeignKeyActions::Refuse)),
            };
            let deleted = delete.and_then(|mut it| it.run_ignore_rows());
            deleted.map_err(|error| self.explain_write(error))?;
            // The engine's count of violations is then wrong, and this DELETE may not have recorded its orphans.
            let schema = self.client.temporary.schema().filter(|_| is_temporary);
            let schema = schema.unwrap_or_else(|| self.connection.current_schema());
            let counts_wrong = dialect::has_deferred_actions(&schema);
            drop(schema);
            if deletes == ImplicitDelete::AllRows && counts_wrong {
                self.client.pending_keys.mark_incomplete();
                if is_autocommit {
                    self.check_pending_keys()?;
                }
            }
            match statement.findings.definition {
                Some(_) => self.uncounted(|| self.run(statement)),
                None => self.advance(statement),
            }
        };
        let dropped: Result<Step, Error> = drop();
        let dropped = match dialect::show_foreign_keys(&self.client) {
            Ok(()) => dropped,
            Err(error) => dropped.and(Err(error.into())),
        };
        if dropped.is_err() && !self.connection.get_auto_commit() {
            self.roll_back_to("ferrolite_drop")?;
        }
        if !self.connection.get_auto_commit() {
            // The release fails if it would commit the transaction, and orphans of deferred keys remain.
            self.release_own("RELEASE ferrolite_drop", is_autocommit)?;
        }
        dropped.inspect(|_| match deletes {
            ImplicitDelete::Absent => self.set_changes(changes, total),
            ImplicitDelete::Skipped => self.set_changes(0, total),
            ImplicitDelete::AllRows => {}
        })
    }

    /// Removes the triggers of a permanent table, and the foreign keys that would interfere, from the session's schema.
    fn before_emptying(&self, table: &str) -> Result<(), Error> {
        dialect::correct_tables(&self.client)?;
        dialect::drop_own_foreign_keys(&self.client, table)?;
        dialect::hide_foreign_keys(&self.client, table)?;
        Ok(self.connection.with_schema_mut(|schema| {
            let triggers = schema.get_triggers_for_table(MAIN, table);
            let others = triggers.filter(|trigger| !dialect::is_internal(trigger));
            let others: Vec<String> = others.map(|trigger| trigger.name.clone()).collect();
            let mut others = others.iter();
            others.try_for_each(|name| schema.remove_trigger(MAIN, name))
        })??)
    }
}

/// Whether the engine's count of deferred violations is not zero. Only an instruction can read it.
fn counts_violations(connection: &Arc<Connection>) -> Result<bool, LimboError> {
    let query = programs::with_program(connection.prepare("SELECT 1")?, |mut shared| {
        let program = Arc::make_mut(&mut shared);
        let row =
            programs::instructions(program).position(|it| matches!(it, Insn::ResultRow { .. }));
        let row =
            row.ok_or_else(|| LimboError::InternalError("a query has no result".to_owned()))?;
        let skip = Insn::FkIfZero {
            deferred: true,
            target_pc: programs::target(row + 1),
        };
        programs::insert_before(program, row, [skip])?;
        Ok(shared)
    });
    Ok(!query?.run_collect_rows()?.is_empty())
}

/// If the statement is a DROP TABLE, returns the table and whether it is temporary.
pub(in crate::session) fn dropped(
    sql: &str,
    client: &dialect::SessionContext,
) -> Option<(String, bool)> {
    let mut tokens = Scanner::new(sql);
    if !tokens.next()?.is("drop") || !tokens.next()?.is("table") {
        return None;
    }
    let mut name = tokens.next()?;
    if name.is("if") {
        name = tokens.nth(1)?;
    }
    let name = name.value();
    if !tokens.next().is_some_and(|token| token.is(".")) {
        let is_temporary = client.temporary.has(&name);
        return Some((name.into_owned(), is_temporary));
    }
    let table = tokens.next()?.value().into_owned();
    Some((table, name.eq_ignore_ascii_case("temp")))
}
