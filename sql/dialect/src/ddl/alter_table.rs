//! ALTER TABLE: edits the stored definitions and reloads the schema, as SQLite does.
//!
//! ```sql
//! CREATE TRIGGER g AFTER INSERT ON t BEGIN WITH w AS (SELECT a FROM t) SELECT * FROM w; END
//! ALTER TABLE t RENAME a TO b
//! CREATE TRIGGER g AFTER INSERT ON t BEGIN WITH w AS (SELECT b FROM t) SELECT * FROM w; END
//! ```
//!
//! The engine's own ALTER TABLE regenerates texts in its own format, and fails or panics on many valid triggers and
//! views. It is used only to [rewrite rows](table_rows). A change that fails is rolled back to a savepoint, which also
//! restores the engine's schema, so the client's transaction continues.

mod columns;
mod constraints;
mod dependents;
mod editor;
mod references;
mod rename;
pub(crate) mod syntax;
mod table_rows;

use std::sync::Arc;

use ferrolite_sql_corrections::checks::boolean_columns;
use ferrolite_sql_functions::refuse;
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::context::{SessionContext, temporary};
use ferrolite_sql_runtime::virtual_tables::{self, Hosted};
use ferrolite_sql_schema::schema_rows::all_rows;
use ferrolite_sql_syntax::ast::patterns::is_boolean_word;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::expansion;
use ferrolite_sql_syntax::parser::{definition, schema_text};
use limbo_core::LimboError;
use limbo_core::schema::{Schema, Table, is_system_table};
use turso_parser::ast::{AlterTableBody, ColumnDefinition, Name, QualifiedName, Stmt};

use super::{Result, end_savepoint};
use editor::Editor;

/// An ALTER TABLE statement. It refers to no schema, so it stays valid while other sessions change theirs.
#[derive(Debug)]
pub struct Alteration {
    table: QualifiedName,
    change: Change,
}

#[derive(Debug)]
enum Change {
    RenameTable(Name),
    RenameColumn {
        old: Name,
        new: Name,
    },
    AddColumn {
        column: ColumnDefinition,
        text: String,
    },
    DropColumn(Name),
    /// libSQL's `ALTER COLUMN old TO new …`. `text` is the new definition, including the name.
    RedefineColumn {
        old: String,
        new: String,
        text: String,
    },
    /// SET NOT NULL with the text of its clause, or DROP NOT NULL.
    NotNull {
        column: String,
        text: Option<String>,
    },
    AddCheck {
        name: Option<String>,
        text: String,
    },
    DropConstraint {
        name: String,
    },
}

impl Alteration {
    /// Returns the change that an ALTER TABLE makes, and `None` for other statements. `sql` is the statement's text.
    pub(crate) fn of(stmt: &Stmt, sql: &str, visible: &Schema) -> Result<Option<Self>> {
        let Stmt::AlterTable(alter) = stmt else {
            return Ok(None);
        };
        let change = match (syntax::change(sql), alter.body.clone()) {
            (Some(change), _) => change,
            (None, AlterTableBody::RenameTo(new)) => Change::RenameTable(new),
            (None, AlterTableBody::RenameColumn { old, new }) => Change::RenameColumn { old, new },
            (None, AlterTableBody::DropColumn(column)) => Change::DropColumn(column),
            (None, AlterTableBody::AddColumn(column)) => Change::AddColumn {
                column,
                text: schema_text::added_column(sql)
                    .ok_or_else(incomplete)?
                    .to_owned(),
            },
            // Every valid statement of this form is recognized by its text.
            (None, AlterTableBody::AlterColumn { .. }) => return Err(incomplete()),
        };
        let table = alter.name.clone();
        let alteration = Self { table, change };
        alteration.find_table(visible)?;
        // The later rules see only a placeholder.
        expansion::check(stmt, visible)?;
        Ok(Some(alteration))
    }

    /// Returns the table, or SQLite's reason why it cannot be altered.
    fn find_table(&self, visible: &Schema) -> Result<Arc<Table>> {
        let name = self.table.name.as_str();
        let table = temporary::table(visible, &self.table, false);
        if table.is_none() && temporary::view(visible, &self.table, false).is_some() {
            return refuse(match self.change {
                Change::RenameTable(_) => format!("view {name} may not be altered"),
                Change::AddColumn { .. } => "Cannot add a column to a view".to_owned(),
                Change::DropColumn(_) => format!("cannot drop column from view \"{name}\""),
                Change::RenameColumn { .. } | Change::RedefineColumn { .. } => {
                    format!("cannot rename columns of view \"{name}\"")
                }
                _ => format!("cannot edit constraints of view \"{name}\""),
            });
        }
        match (table, &self.table.namespace) {
            (Some(table), _) if let Some(hosted) = virtual_tables::of(&table) => {
                self.check_virtual(&hosted).map(|()| table)
            }
            (Some(table), _) if table.btree().is_some() && !is_system_table(name) => Ok(table),
            (Some(table), _) => refuse(format!("table {} may not be altered", table.get_name())),
            (None, Some(database)) => {
                refuse(format!("no such table: {}.{name}", database.as_str()))
            }
            (None, None) => refuse(format!("no such table: {name}")),
        }
    }

    /// A virtual table can only be renamed.
    fn check_virtual(&self, table: &Hosted) -> Result {
        let action = match self.change {
            Change::RenameTable(_) => return table.error().map_or(Ok(()), refuse),
            Change::AddColumn { .. } => return refuse("virtual tables may not be altered"),
            Change::DropColumn(_) => "drop column from",
            Change::RenameColumn { .. } | Change::RedefineColumn { .. } => "rename columns of",
            _ => "edit constraints of",
        };
        let name = &table.definition.name;
        refuse(format!("cannot {action} virtual table \"{name}\""))
    }

    /// Makes the change in the open transaction.
    pub(super) fn run(&self, client: &Arc<SessionContext>) -> Result {
        let connection = &client.connection;
        let changes = connection.changes();
        let done = Editor::open(client, self).and_then(|editor| {
            connection.execute("SAVEPOINT ferrolite_alter")?;
            let done = self
                .apply(&editor)
                .and_then(|()| self.check_indexes(&editor));
            budget::unstoppable(|| end_savepoint(connection, "ferrolite_alter", done.is_err()))?;
            done
        });
        connection.set_changes(changes);
        done
    }

    /// Fails if the table has gained a column TRUE or FALSE, and one of its indexes has that word without quotes.
    fn check_indexes(&self, editor: &Editor<'_>) -> Result {
        let name = match &self.change {
            Change::RenameColumn { new, .. } => new,
            Change::AddColumn { column, .. } => &column.col_name,
            _ => return Ok(()),
        };
        if !is_boolean_word(name.as_str()) {
            return Ok(());
        }
        let schemas = editor::Schemas::of(editor.client)?;
        for row in all_rows(editor.connection())? {
            if row.kind == "index"
                && row.is_temporary == editor.target.is_temporary
                && row.table.eq_ignore_ascii_case(&editor.target.name)
                && let Some(mut index) = row.sql.as_deref().and_then(definition)
            {
                boolean_columns::check_index(&mut index, &Scope::of(schemas.for_row(&row)))?;
            }
        }
        Ok(())
    }

    fn apply(&self, editor: &Editor<'_>) -> Result {
        match &self.change {
            Change::RenameTable(new) => rename::table(editor, new),
            Change::RenameColumn { old, new } => rename::column(editor, old.as_str(), new),
            Change::AddColumn { column, text } => columns::add(editor, column, text),
            Change::DropColumn(column) => columns::remove(editor, column.as_str()),
            Change::RedefineColumn { old, new, text } => columns::redefine(editor, old, new, text),
            Change::NotNull { column, text } => {
                constraints::set_not_null(editor, column, text.as_deref())
            }
            Change::AddCheck { name, text } => {
                constraints::add_check(editor, name.as_deref(), text)
            }
            Change::DropConstraint { name } => constraints::remove(editor, name),
        }
    }
}

fn incomplete() -> LimboError {
    LimboError::ParseError("incomplete input".to_owned())
}
