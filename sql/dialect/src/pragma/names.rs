//! The original spelling of table, index and column names in PRAGMA results.
//!
//! The engine looks names up in lower case and reports them that way. Tools compare the results of a PRAGMA with the
//! names that they created.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary::database_of;
use ferrolite_sql_runtime::context::{Result, current};
use ferrolite_sql_schema::{schema_rows, table_syntax};
use ferrolite_sql_syntax::ast::tables::has_rowid;
use ferrolite_sql_syntax::parser::definition;
use limbo_core::schema::{BTreeTable, Schema};
use limbo_core::{Connection, Value};
use turso_parser::ast::{
    ColumnConstraint, CreateTableBody, ForeignKeyClause, Name, RefAct, RefArg, Stmt,
    TableConstraint,
};

use super::stored::Stored;

/// The database that holds a table: the one that `qualifier` names, or else the temporary one if it has such a table.
pub(super) fn database(qualifier: Option<&str>, table: &str) -> &'static str {
    let is_temporary = match qualifier {
        Some(qualifier) => qualifier.eq_ignore_ascii_case("temp"),
        None => current().is_some_and(|client| client.temporary.has(table)),
    };
    let is_there = || current().is_some_and(|client| client.temporary.schema().is_some());
    schema_rows::database(is_temporary && is_there())
}

pub(super) fn is_temporary_schema(table: &str) -> bool {
    let names = ["sqlite_temp_schema", "sqlite_temp_master"];
    names.iter().any(|it| it.eq_ignore_ascii_case(table))
}

pub(super) fn schema_of(database: &str, connection: &Connection) -> Arc<Schema> {
    let client = current().filter(|_| database == "temp");
    let temporary = client.and_then(|client| client.temporary.schema());
    temporary.unwrap_or_else(|| connection.current_schema())
}

/// Adjusts the rows of `table_list` to match SQLite's.
pub(super) fn show_tables(rows: &mut [Vec<Value>], connection: &Arc<Connection>) -> Result<()> {
    let temporary = current().and_then(|client| client.temporary.schema());
    for schema in [connection.current_schema()].into_iter().chain(temporary) {
        let stored = Stored::of(database_of(&schema), connection)?;
        for row in &mut *rows {
            let [database, name, _, _, without_rowid, _] = row.as_mut_slice() else {
                continue;
            };
            if database.to_string() != database_of(&schema) {
                continue;
            }
            if let Some(table) = schema.get_btree_table(MAIN, &name.to_string()) {
                *without_rowid = Value::from_i64((!has_rowid(&table)).into());
            }
            stored.spell(name);
        }
    }
    Ok(())
}

/// Gives the columns in the rows of `index_info` their names as written.
pub(super) fn show_indexed(rows: &mut [Vec<Value>], table: &BTreeTable) {
    for row in rows {
        let [_, _, name, ..] = row.as_mut_slice() else {
            continue;
        };
        if let Some((_, column)) = table.get_column(&name.to_string())
            && let Some(own) = &column.name
        {
            *name = Value::from_text(own.clone());
        }
    }
}

/// Returns the rows of `foreign_key_list` as the table's text declares them. The engine's keys may be corrected ones.
pub(super) fn keys(
    database: &str,
    child: &str,
    connection: &Arc<Connection>,
) -> Result<Vec<Vec<Value>>> {
    let references = References::of(database, child, connection)?;
    let table = schema_of(database, connection).get_table(MAIN, child);
    let text = |text: &str| Value::from_text(text.to_owned());
    let mut rows = Vec::new();
    for (key, id) in references.0.iter().rev().zip(0..) {
        let mut parents = key.columns.iter();
        for (from, seq) in key.child_columns.iter().zip(0..) {
            let column = table.as_ref().and_then(|it| it.get_column_by_name(from));
            rows.push(vec![
                Value::from_i64(id),
                Value::from_i64(seq),
                text(&key.table),
                text(column.and_then(|(_, it)| it.name.as_ref()).unwrap_or(from)),
                parents.next().map_or(Value::Null, |to| text(to)),
                text(&key.on_update.to_string()),
                text(&key.on_delete.to_string()),
                text("NONE"),
            ]);
        }
    }
    Ok(rows)
}

/// Restores NOT NULL in the rows of `table_xinfo` where a CHECK stands in for it.
pub(super) fn show_not_null(
    rows: &mut [Vec<Value>],
    database: &str,
    table: &str,
    connection: &Arc<Connection>,
) {
    let Some(table) = schema_of(database, connection).get_btree_table(MAIN, table) else {
        return;
    };
    for (row, column) in rows.iter_mut().zip(table.columns()) {
        if let [_, _, _, not_null, ..] = row.as_mut_slice()
            && column.explicit_notnull()
        {
            *not_null = Value::from_i64(1);
        }
    }
}

/// A REFERENCES clause.
pub(super) struct Reference {
    pub(super) table: String,
    columns: Vec<String>,
    child_columns: Vec<String>,
    on_update: RefAct,
    on_delete: RefAct,
}

/// The REFERENCES clauses of a table. SQLite numbers them from the last one.
pub(crate) struct References(Vec<Reference>);

impl References {
    pub(crate) fn of(database: &str, table: &str, connection: &Arc<Connection>) -> Result<Self> {
        let stored = Stored::of(database, connection)?;
        Ok(Self(match definition(stored.table_text(table)) {
            Some(Stmt::CreateTable { body, .. }) => read(&body),
            _ => Vec::new(),
        }))
    }

    pub(super) fn get(&self, number: usize) -> Option<&Reference> {
        self.0.iter().nth_back(number)
    }

    /// Returns the spelling of a parent table in the first clause that refers to it.
    pub(crate) fn parent(&self, table: &str) -> Option<&str> {
        let mut parents = self.0.iter().map(|reference| reference.table.as_str());
        parents.find(|parent| parent.eq_ignore_ascii_case(table))
    }
}

fn read(body: &CreateTableBody) -> Vec<Reference> {
    let (columns, constraints) = table_syntax::parts(body);
    let of_columns = columns.iter().flat_map(|column| {
        let constraints = column.constraints.iter();
        constraints.filter_map(|named| match &named.constraint {
            ColumnConstraint::ForeignKey { clause, .. } => {
                Some(reference(clause, [&column.col_name]))
            }
            _ => None,
        })
    });
    let of_table = constraints
        .iter()
        .filter_map(|named| match &named.constraint {
            TableConstraint::ForeignKey {
                columns, clause, ..
            } => Some(reference(clause, columns.iter().map(|it| &it.col_name))),
            _ => None,
        });
    of_columns.chain(of_table).collect()
}

fn reference<'n>(
    clause: &ForeignKeyClause,
    child_columns: impl IntoIterator<Item = &'n Name>,
) -> Reference {
    let owned = |name: &Name| name.as_str().to_owned();
    let mut reference = Reference {
        table: owned(&clause.tbl_name),
        columns: clause
            .columns
            .iter()
            .map(|it| owned(&it.col_name))
            .collect(),
        child_columns: child_columns.into_iter().map(owned).collect(),
        on_update: RefAct::NoAction,
        on_delete: RefAct::NoAction,
    };
    for argument in &clause.args {
        match *argument {
            RefArg::OnUpdate(action) => reference.on_update = action,
            RefArg::OnDelete(action) => reference.on_delete = action,
            _ => {}
        }
    }
    reference
}
