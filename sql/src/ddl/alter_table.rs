//! ALTER TABLE: the engine makes the change, and the stored text receives the minimal matching edit.
//!
//! With `legacy_alter_table`, views and trigger bodies keep the old name of a table, and so do foreign keys unless they
//! are enforced.

use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_sql_text::literal;
use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError};
use turso_parser::ast::{
    AlterTable, AlterTableBody, ColumnConstraint, Expr, Literal, QualifiedName,
};

use super::qualifiers::{self, is_named};
use super::{Result, automatic_name, dependents, multi_step, stored_text, with_savepoint};
use crate::context::{SessionContext, settings};
use crate::dialect::{self, RenamedColumn};
use crate::error::Error;
use crate::parser::schema_text;
use crate::schema::schema_rows::{
    Row, all_rows, has_counters, nested, put, reload_schema, rows, text_value,
};
use crate::schema::temporary_tables;
use crate::step::Step;

#[derive(Debug)]
pub(crate) struct Alteration {
    sql: String,
    name: QualifiedName,
    change: AlterTableBody,
}

/// The schema before the change.
struct Before<'a> {
    rows: &'a [Row],
    /// The row of the altered table.
    target: &'a Row,
    schema: &'a Schema,
    /// The schema in which temporary objects resolve their names.
    visible: &'a Schema,
}

impl Before<'_> {
    /// Whether a row is the altered table, or one of its indexes or triggers.
    fn belongs_to_target(&self, row: &Row) -> bool {
        let is_named = |it: &Row| it.table.eq_ignore_ascii_case(&self.target.name);
        // A temporary trigger is on a permanent table unless a temporary table of that name predates it.
        let mut older = self
            .rows
            .iter()
            .filter(|it| it.is_temporary && it.rowid <= row.rowid);
        let is_on_temporary =
            row.is_temporary && older.any(|it| it.kind == "table" && is_named(it));
        row.kind != "view" && is_named(row) && is_on_temporary == self.target.is_temporary
    }
}

impl Alteration {
    pub(super) fn new(alter: &AlterTable, sql: &str) -> Self {
        Self {
            sql: sql.to_owned(),
            name: alter.name.clone(),
            change: alter.body.clone(),
        }
    }

    fn table(&self) -> &str {
        self.name.name.as_str()
    }

    /// SQLite's name for the change in error messages.
    fn description(&self) -> &'static str {
        match self.change {
            AlterTableBody::RenameTo(_) | AlterTableBody::RenameColumn { .. } => "rename",
            AlterTableBody::AddColumn(_) => "add column",
            AlterTableBody::DropColumn(_) => "drop column",
            AlterTableBody::AlterColumn { .. } => "alter column",
        }
    }

    fn is_legacy_rename(&self, client: &SessionContext) -> bool {
        matches!(self.change, AlterTableBody::RenameTo(_))
            && client.is_on(settings::LEGACY_ALTER_TABLE)
    }

    /// Makes the change in the open transaction. `act` runs the engine's statement.
    pub(super) fn run(
        &self,
        client: &Arc<SessionContext>,
        act: impl FnOnce() -> std::result::Result<Step, Error>,
    ) -> std::result::Result<Step, Error> {
        let connection = &client.connection;
        let rows = all_rows(connection)?;
        let database = self.name.namespace.as_ref();
        let Some(target) = temporary_tables::find_table(&rows, database, &self.name.name) else {
            // The table has been dropped since the statement was prepared, which the engine reports.
            return act();
        };
        self.check(connection, target)?;
        self.check_temporary_triggers(&rows)?;
        let spares_views = self.is_legacy_rename(client)
            || match &self.change {
                AlterTableBody::RenameColumn { new, .. } => {
                    new.as_str() == multi_step::INTERIM_NAME
                }
                other => matches!(other, AlterTableBody::AddColumn(_)),
            };
        let views = match spares_views {
            true => Vec::new(),
            false => dependents::valid_views(client, &rows, self.table()),
        };
        let schema = connection.current_schema();
        let visible = client.temporary.visible(Arc::clone(&schema))?;
        let before = Before {
            rows: &rows,
            target,
            schema: &schema,
            visible: &visible,
        };
        with_savepoint(connection, || {
            dialect::before_change(client)?;
            let done = act()?;
            self.put(client, &before)?;
            dependents::check_views(client, &views, self.description())?;
            Ok(done)
        })
    }

    /// The engine does not notice that a temporary trigger on a permanent table reads a dropped column.
    fn check_temporary_triggers(&self, rows: &[Row]) -> Result {
        let AlterTableBody::DropColumn(column) = &self.change else {
            return Ok(());
        };
        let temporary = rows
            .iter()
            .filter(|row| row.is_temporary && row.kind == "trigger");
        for trigger in temporary.filter(|row| row.table.eq_ignore_ascii_case(self.table())) {
            let paths = qualifiers::paths(trigger.sql.as_deref().unwrap_or_default());
            if let Some(path) = paths.iter().find(|it| it.is_of_row(column.as_str())) {
                let reason = format!("no such column: {}.{}", path.table.text, path.column.text);
                let error = LimboError::ParseError(reason);
                return Err(dependents::broken(trigger, self.description(), error));
            }
        }
        Ok(())
    }

    /// Refuses, as SQLite does, a new REFERENCES column with a default if the table has rows: their parent might not
    /// exist.
    fn check(&self, connection: &Arc<Connection>, target: &Row) -> Result {
        let AlterTableBody::AddColumn(column) = &self.change else {
            return Ok(());
        };
        let mut own = column.constraints.iter().map(|own| &own.constraint);
        let has_parent = own.any(|own| matches!(own, ColumnConstraint::ForeignKey { .. }));
        let mut own = column.constraints.iter().map(|own| &own.constraint);
        let has_value = own.any(|own| match own {
            ColumnConstraint::Default(value) => **value != Expr::Literal(Literal::Null),
            _ => false,
        });
        if !has_parent || !has_value || !connection.foreign_keys_enabled() {
            return Ok(());
        }
        let table = literal::identifier(&target.name);
        let look = format!("SELECT 1 FROM {}.{table} LIMIT 1", target.database());
        if connection.prepare(look)?.run_collect_rows()?.is_empty() {
            return Ok(());
        }
        Err(LimboError::ParseError(
            "Cannot add a REFERENCES column with non-NULL default value".to_owned(),
        ))
    }

    /// Restores the names and texts in both schema tables after the engine has changed them.
    fn put(
        &self,
        client: &Arc<SessionContext>,
        before: &Before<'_>,
    ) -> std::result::Result<(), Error> {
        let connection = &client.connection;
        let now = all_rows(connection)?;
        let now: HashMap<_, _> = now
            .iter()
            .map(|it| ((it.is_temporary, it.rowid), it))
            .collect();
        let mut edited_views = Vec::new();
        // Permanent objects cannot refer to a temporary table.
        let rows = before.rows.iter();
        for row in rows.filter(|row| row.is_temporary || !before.target.is_temporary) {
            let Some(now) = now.get(&(row.is_temporary, row.rowid)) else {
                continue;
            };
            let mut wanted = self.wanted(client, row, now, before);
            wanted.sql = self.completed(client, row, &wanted, before);
            if row.is_temporary && row.kind == "view" && (now.sql != row.sql || wanted != *row) {
                edited_views.push(row.name.clone());
            }
            match &self.change {
                AlterTableBody::DropColumn(column) if row == before.target => {
                    dependents::check_dropped(row, &wanted, column.as_str())?;
                }
                _ => dependents::check_text(row, &wanted, self.description())?,
            }
            put(connection, now, &wanted)?;
        }
        self.rename_counter(client, before.target)?;
        if !before.target.is_temporary {
            reload(connection)?;
        }
        if before.rows.iter().any(|row| row.is_temporary) {
            dialect::reload_temporary(client, &edited_views)?;
        }
        Ok(())
    }

    /// Returns the text of `wanted` with the references renamed that the engine has missed. `row` is the row before the
    /// change.
    fn completed(
        &self,
        client: &SessionContext,
        row: &Row,
        wanted: &Row,
        before: &Before<'_>,
    ) -> Option<String> {
        let mut sql = wanted.sql.clone()?;
        let (table, database) = (self.table(), before.target.database());
        let is_its_index = row.kind == "index"
            && row.is_temporary == before.target.is_temporary
            && row.table.eq_ignore_ascii_case(table);
        if self.is_legacy_rename(client) && !is_its_index {
            return Some(sql);
        }
        if let AlterTableBody::RenameTo(new) = &self.change
            && row.is_temporary
            && !before.target.is_temporary
            && row.kind == "view"
            && row.mentions(table)
        {
            let is_hidden = before.rows.iter().any(|it| {
                it.is_temporary
                    && matches!(it.kind.as_str(), "table" | "view")
                    && it.name.eq_ignore_ascii_case(table)
            });
            sql = stored_text::of_view(&sql, table, new, is_hidden).unwrap_or(sql);
        }
        if let AlterTableBody::RenameColumn { old, new } = &self.change
            && row.is_temporary
            && row.kind == "trigger"
            && row.mentions(old.as_str())
        {
            let renamed = RenamedColumn {
                schema: before.visible,
                table: &self.name,
                old: old.as_str(),
                new,
            };
            sql = stored_text::of_trigger(&sql, &renamed, before.belongs_to_target(row))
                .unwrap_or(sql);
        }
        let paths = qualifiers::paths(&sql).into_iter().filter(|path| {
            let is_in_database = path.database.is_some_and(|it| is_named(&it, database));
            is_named(&path.table, table) && (is_its_index || is_in_database)
        });
        Some(match &self.change {
            AlterTableBody::RenameTo(new) => {
                qualifiers::replaced(&sql, paths.map(|path| path.table), new, true)
            }
            AlterTableBody::RenameColumn { old, new } => {
                let mut columns: Vec<_> = paths.map(|path| path.column).collect();
                if is_its_index || row == before.target {
                    columns.extend(qualifiers::key_strings(&sql, is_its_index));
                    columns.sort_by_key(|column| column.start);
                }
                let columns = columns.into_iter();
                let columns = columns.filter(|column| is_named(column, old.as_str()));
                qualifiers::replaced(&sql, columns, new, false)
            }
            _ => sql.clone(),
        })
    }

    fn rename_counter(&self, client: &SessionContext, target: &Row) -> Result {
        let connection = &client.connection;
        if let AlterTableBody::RenameTo(name) = &self.change
            && has_counters(connection, target.is_temporary)?
        {
            let rename = format!(
                "UPDATE {}.sqlite_sequence SET name = ?1 \
                 WHERE name = ?1 COLLATE NOCASE OR name = ?2 COLLATE NOCASE",
                target.database()
            );
            let name = target.spelled(client, name.as_str());
            let names = [text_value(&name), text_value(self.table())];
            nested(connection, &rename, &names)?;
        }
        Ok(())
    }

    /// Returns the intended new content of `row`. `now` is the engine's version of it.
    fn wanted(&self, client: &SessionContext, row: &Row, now: &Row, before: &Before<'_>) -> Row {
        let mut wanted = row.clone();
        let is_its = before.belongs_to_target(row);
        let schema = match row.is_temporary {
            true => before.visible,
            false => before.schema,
        };
        if let AlterTableBody::RenameTo(new) = &self.change
            && is_its
        {
            wanted.table = row.spelled(client, new.as_str());
            wanted.name = match row.kind.as_str() {
                "table" => wanted.table.clone(),
                _ => automatic_name(&row.name, &wanted.table),
            };
        }
        let is_of_column = matches!(
            self.change,
            AlterTableBody::DropColumn(_) | AlterTableBody::RenameColumn { .. }
        );
        if is_of_column && let Some(text) = &row.sql {
            wanted.sql = stored_text::with_string_literals(text, schema).or(wanted.sql);
        }
        if let AlterTableBody::RenameTo(new) = &self.change
            && client.is_on(settings::LEGACY_ALTER_TABLE)
            && !(row.kind == "table" && client.connection.foreign_keys_enabled())
        {
            if is_its && let Some(text) = &row.sql {
                wanted.sql = schema_text::with_table(text, new.as_str());
            }
            return wanted;
        }
        if now.sql != row.sql
            && let (Some(written), Some(engine_text)) = (&wanted.sql, &now.sql)
        {
            wanted.sql = Some(stored_text::altered(
                written,
                engine_text,
                &self.sql,
                &self.change,
            ));
        }
        wanted
    }
}

/// Makes the engine reload the main schema, because it caches the changed definitions in its own formatting.
fn reload(connection: &Arc<Connection>) -> Result {
    reload_schema(connection)?;
    let views = rows(connection, 0)?.into_iter();
    let views = views.filter(|row| row.kind == "view");
    let texts = views.filter_map(|row| Some((row.name, row.sql?)));
    dialect::remember_views(connection, texts)
}
