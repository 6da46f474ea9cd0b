//! Multi-step ALTER TABLE, for changes that the engine refuses to make directly.
//!
//! - A column whose new name differs only in case gets an interim name first.
//! - A column's foreign key is removed before the column is dropped.
//! - Triggers are hidden where the engine's analysis of them would fail. Before a column is dropped, these are the
//!   triggers that query views, whose columns the engine does not know. Before a table is renamed under
//!   `legacy_alter_table`, they are all triggers. Triggers that the engine [cannot analyse](is_opaque) are hidden too,
//!   unless they name the column that changes.
//!
//! For a temporary table the dialect hides the same keys and triggers from the engine.

use std::sync::Arc;

use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::literal;
use limbo_core::schema::{ForeignKey, Schema, Trigger};
use limbo_core::{Connection, LimboError, SqliteDialect};
use turso_parser::ast::{
    AlterTable, AlterTableBody, Cmd, CreateTableBody, Name, QualifiedName, Stmt, TableConstraint,
    TriggerTime,
};

use super::{MAIN, with_savepoint};
use crate::context::{SessionContext, settings, temporary};
use crate::error::Error;
use crate::foreign_keys::parent_affinity;
use crate::parser::schema_text;
use crate::schema::schema_rows::{Row, rows, temporary_rows};
use crate::step::Step;

/// The interim name of a column.
pub(super) const INTERIM_NAME: &str = "ferrolite_renamed";

#[derive(Debug, Default)]
pub(crate) struct Steps {
    /// Why the change cannot be made.
    refusal: Option<String>,
    /// The table and the column whose foreign key is removed first.
    forgets: Option<(String, String)>,
    /// The triggers that are hidden.
    aside: Vec<Trigger>,
    /// The statements to run.
    sql: Vec<String>,
}

impl Steps {
    pub(super) fn of(
        alter: &AlterTable,
        sql: &str,
        client: &SessionContext,
        schema: &Schema,
    ) -> Option<Self> {
        let AlterTable { name, body } = alter;
        // If the rows cannot be read, the change itself reports the error.
        let temporary = temporary_rows(&client.connection, 0).ok()?;
        let is_temporary = temporary::database_of(schema) == "temp";
        let table = schema.get_btree_table(MAIN, name.name.as_str())?;
        let temporary = temporary.iter().filter(|row| row.kind == "trigger");
        let mut steps = Self {
            sql: vec![sql.to_owned()],
            aside: triggers(schema, |it| {
                !is_temporary && is_set_aside(client, body, it, schema)
            }),
            ..Self::default()
        };
        match body {
            AlterTableBody::RenameColumn { old, new } => {
                let (from, to) = (old.as_str(), new.as_str());
                if from != to && from.eq_ignore_ascii_case(to) {
                    return Some(Self::through_other_name(name, old, new));
                }
                let names_it = |trigger: &Trigger| schema_text::mentions(&trigger.sql, from);
                if schema_text::begins_with_quote(to)
                    && (!triggers(schema, names_it).is_empty()
                        || temporary.clone().any(|it| it.mentions(from)))
                {
                    steps.refusal = Some(quote_refusal(to));
                }
            }
            AlterTableBody::DropColumn(column) => {
                let column = column.as_str();
                let mut children = table.foreign_keys.iter().flat_map(|key| &key.child_columns);
                if !is_temporary && children.any(|child| child.eq_ignore_ascii_case(column)) {
                    steps.forgets = Some((table.name.clone(), column.to_owned()));
                }
            }
            AlterTableBody::RenameTo(new) => {
                let (from, to) = (name.name.as_str(), new.as_str());
                let mut names = temporary.flat_map(|it| {
                    let is_its = it.table.eq_ignore_ascii_case(from);
                    [it.name.as_str(), if is_its { to } else { &it.table }]
                });
                steps.refusal = names
                    .find(|it| schema_text::begins_with_quote(it))
                    .map(quote_refusal);
            }
            AlterTableBody::AddColumn(_) | AlterTableBody::AlterColumn { .. } => {}
        }
        let is_needed =
            steps.refusal.is_some() || steps.forgets.is_some() || !steps.aside.is_empty();
        is_needed.then_some(steps)
    }

    /// Renames a column to a name that differs only in case.
    fn through_other_name(table: &QualifiedName, old: &Name, new: &Name) -> Self {
        let rename =
            |from: &str, to: &str| format!("ALTER TABLE {table} RENAME COLUMN {from} TO {to}");
        let new = match new.quoted() {
            true => literal::identifier(new.as_str()),
            false => new.as_str().to_owned(),
        };
        Self {
            sql: vec![
                rename(&literal::identifier(old.as_str()), INTERIM_NAME),
                rename(INTERIM_NAME, &new),
            ],
            ..Self::default()
        }
    }

    pub(super) fn run(&self, client: &Arc<SessionContext>) -> std::result::Result<Step, Error> {
        if let Some(refusal) = &self.refusal {
            return Err(LimboError::ParseError(refusal.clone()).into());
        }
        let connection = &client.connection;
        let done = with_savepoint(connection, || match &self.forgets {
            Some((table, column)) => forget(connection, table, column, || self.run_all(client)),
            None => self.run_all(client),
        });
        done.map(|()| Step::Done)
    }

    fn run_all(&self, client: &Arc<SessionContext>) -> std::result::Result<(), Error> {
        let connection = &client.connection;
        connection.with_schema_mut(|schema| {
            let mut aside = self.aside.iter();
            aside.try_for_each(|trigger| schema.remove_trigger(MAIN, &trigger.name))
        })??;
        let done = self.sql.iter().try_for_each(|sql| run(client, sql));
        if done.is_err() {
            connection.with_schema_mut(|schema| {
                let mut aside = self.aside.iter();
                aside.try_for_each(|trigger| {
                    schema.add_trigger(MAIN, trigger.clone(), &trigger.table_name)
                })
            })??;
        }
        done
    }
}

/// Whether the engine must not see a trigger while it makes this change.
pub(crate) fn is_set_aside(
    client: &SessionContext,
    change: &AlterTableBody,
    trigger: &Trigger,
    schema: &Schema,
) -> bool {
    let names = |column: &Name| schema_text::mentions(&trigger.sql, column.as_str());
    match change {
        AlterTableBody::RenameColumn { old, new } => {
            !names(old)
                && (schema_text::begins_with_quote(new.as_str()) || is_opaque(trigger, schema))
        }
        AlterTableBody::DropColumn(column) => {
            queries_view(trigger, schema) || is_opaque(trigger, schema) && !names(column)
        }
        AlterTableBody::RenameTo(new) => {
            client.is_on(settings::LEGACY_ALTER_TABLE)
                || schema_text::begins_with_quote(new.as_str())
                || is_opaque(trigger, schema)
        }
        AlterTableBody::AddColumn(_) | AlterTableBody::AlterColumn { .. } => false,
    }
}

/// Returns the user's triggers that match the predicate.
fn triggers(schema: &Schema, is_such: impl Fn(&Trigger) -> bool) -> Vec<Trigger> {
    let triggers = schema.triggers(MAIN);
    let such =
        triggers.filter(|trigger| !parent_affinity::is_internal(trigger) && is_such(trigger));
    such.map(|trigger| Trigger::clone(trigger)).collect()
}

fn queries_view(trigger: &Trigger, schema: &Schema) -> bool {
    let mut words = Scanner::new(&trigger.sql);
    words.any(|word| schema.get_view(MAIN, &word.value()).is_some())
}

/// Whether the engine's ALTER TABLE fails or panics on a valid trigger: one on a view, one with WITH or a table-valued function, or
/// one with a name that begins with a quote character.
fn is_opaque(trigger: &Trigger, schema: &Schema) -> bool {
    let is_function = |name: &str| {
        schema
            .get_table(MAIN, name)
            .is_some_and(|it| it.btree().is_none())
    };
    trigger.time == TriggerTime::InsteadOf
        || schema_text::begins_with_quote(&trigger.name)
        || schema_text::begins_with_quote(&trigger.table_name)
        || Scanner::new(&trigger.sql).any(|word| word.is("with") || is_function(&word.value()))
}

fn quote_refusal(name: &str) -> String {
    format!(
        "cannot rename while a trigger is affected and the name {name} begins with a quote character; drop the trigger first"
    )
}

/// Runs a change as if the client had sent it.
fn run(client: &Arc<SessionContext>, sql: &str) -> std::result::Result<(), Error> {
    let parse = || client.connection.consume_stmt(sql);
    let (prepared, findings) = client.with_context(sql.as_ptr().addr(), parse);
    let Some((mut statement, _)) = prepared? else {
        return Ok(());
    };
    let definition = findings.and_then(|findings| findings.definition);
    let mut act = || {
        let text = statement.get_sql().as_ptr().addr();
        let (ran, _) = client.with_context(text, || statement.run_ignore_rows());
        Ok(ran.map(|()| Step::Done)?)
    };
    match definition {
        Some(definition) => definition.run(client, act).map(drop),
        None => act().map(drop),
    }
}

/// Hides the foreign key in a column's own definition while `drop` drops the column. Fails if a table constraint uses
/// the column in a foreign key.
fn forget(
    connection: &Arc<Connection>,
    table: &str,
    column: &str,
    drop: impl FnOnce() -> std::result::Result<(), Error>,
) -> std::result::Result<(), Error> {
    let is_it = |row: &Row| row.kind == "table" && row.name.eq_ignore_ascii_case(table);
    let text = rows(connection, 0)?.into_iter().find(is_it);
    let text = text.and_then(|row| row.sql);
    let is_column = |name: &Name| name.as_str().eq_ignore_ascii_case(column);
    if text.is_none_or(|text| table_refers(&text, is_column)) {
        let message = format!(
            "error in table {table} after drop column: unknown column \"{column}\" in foreign key definition"
        );
        return Err(LimboError::ParseError(message).into());
    }
    let change = |act: &mut dyn FnMut(&mut Vec<Arc<ForeignKey>>)| {
        connection.with_schema_mut(|schema| {
            let table = schema.table_mut(MAIN, table);
            if let Some(table) = table.and_then(|table| Arc::make_mut(table).btree_mut()) {
                act(&mut Arc::make_mut(table).foreign_keys);
            }
        })
    };
    let mut known = Vec::new();
    change(&mut |keys| {
        known.clone_from(keys);
        keys.retain(|key| {
            let mut columns = key.child_columns.iter();
            !columns.any(|child| child.eq_ignore_ascii_case(column))
        });
    })?;
    let dropped = drop();
    if dropped.is_err() {
        change(&mut |keys| keys.clone_from(&known))?;
    }
    dropped
}

/// Returns whether a table constraint, rather than a column constraint, uses the column in a foreign key.
fn table_refers(text: &str, is_column: impl Fn(&Name) -> bool) -> bool {
    let parsed = limbo_core::Dialect::parse(&SqliteDialect, text);
    let Ok((Some(Cmd::Stmt(Stmt::CreateTable { body, .. })), _)) = parsed else {
        return true;
    };
    let CreateTableBody::ColumnsAndConstraints { constraints, .. } = body else {
        return true;
    };
    constraints.iter().any(|own| match &own.constraint {
        TableConstraint::ForeignKey { columns, .. } => {
            columns.iter().any(|column| is_column(&column.col_name))
        }
        _ => false,
    })
}
