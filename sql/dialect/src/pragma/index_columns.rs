//! `index_info` and `index_xinfo` for WITHOUT ROWID tables, and the spelling of collations.
//!
//! In SQLite such a table is its primary key index: the table's name refers to that index, whose auxiliary columns are
//! all other stored columns. Every other index has the primary key in place of the rowid.

use std::sync::Arc;

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::context::temporary::database_of;
use ferrolite_sql_schema::stored_columns;
use ferrolite_sql_schema::without_rowid::{is_automatic, is_primary_key, primary_key_columns};
use ferrolite_sql_syntax::ast::tables::has_rowid;
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::schema::{BTreeTable, Index, IndexColumn, Schema};
use limbo_core::{Connection, Dialect, SqliteDialect, Value};
use turso_parser::ast::SortOrder;

use super::names::{schema_of, show_indexed};
use super::schema_functions::Arguments;
use super::stored::Stored;

/// The number of columns of `index_info`. `index_xinfo` has further ones.
const INFO_COLUMNS: usize = 3;
/// The position of the collation in a row of `index_xinfo`.
const COLLATION: usize = 4;

/// Adjusts the engine's rows of `index_info`, or of `index_xinfo` if `is_extended`.
pub(super) fn adjust(
    rows: &mut Vec<Vec<Value>>,
    is_extended: bool,
    requested: &Arguments,
    connection: &Arc<Connection>,
) -> Result {
    let name = requested.about.as_deref().unwrap_or_default();
    let asked = requested.schema.as_deref();
    let schemas = ["temp", "main"].map(|database| schema_of(database, connection));
    let mut found = None;
    for schema in &schemas {
        if found.is_none() && asked.is_none_or(|it| it.eq_ignore_ascii_case(database_of(schema))) {
            let stored = Stored::of(database_of(schema), connection)?;
            found = find(&stored, schema, name).map(|it| (stored, it));
        }
    }
    let Some((stored, (table, index))) = found else {
        return Ok(());
    };
    show_indexed(rows, &table);
    // The text of the index, if it has one, and that of the table.
    let texts @ [_, table_text] =
        [name, &table.name].map(|it| stored.get(it).map_or("", |it| &it.sql));
    if let Some(index) = index.as_deref().filter(|_| is_extended) {
        show_rowid_collation(rows, index, table_text);
    }
    if !has_rowid(&table) {
        let stored = stored_columns::positions(table_text);
        *rows = without_rowid(
            std::mem::take(rows),
            &table,
            &stored,
            index.as_deref(),
            is_extended,
        );
    }
    for collation in rows.iter_mut().filter_map(|row| row.get_mut(COLLATION)) {
        spell(collation, &texts);
    }
    Ok(())
}

/// Shows the declared collation of an INTEGER PRIMARY KEY, which [the engine's table](crate::stored_ast::rewritten_table) lacks.
fn show_rowid_collation(rows: &mut [Vec<Value>], index: &Index, table_text: &str) -> Option<()> {
    let declared = SqliteDialect.parse_table_sql(table_text, 0).ok()?;
    let (position, rowid) = declared.get_rowid_alias_column()?;
    let inherits =
        |it: &IndexColumn| it.pos_in_table == position && it.collation == CollationSeq::Binary;
    let row = rows.get_mut(index.columns.iter().position(inherits)?)?;
    *row.get_mut(COLLATION)? = Value::from_text(rowid.collation_opt()?.name().to_ascii_uppercase());
    Some(())
}

/// Returns the index of this name with its table, or else the WITHOUT ROWID table of this name.
fn find(
    stored: &Stored,
    schema: &Schema,
    name: &str,
) -> Option<(Arc<BTreeTable>, Option<Arc<Index>>)> {
    let index = stored.index(name, schema);
    let table = schema.get_btree_table(MAIN, index.map_or(name, |index| &index.table_name))?;
    (index.is_some() || !has_rowid(&table)).then(|| (table, index.cloned()))
}

/// Returns the rows for a WITHOUT ROWID table. `stored` are the positions of its STORED generated columns.
fn without_rowid(
    mut rows: Vec<Vec<Value>>,
    table: &BTreeTable,
    stored: &[usize],
    index: Option<&Index>,
    is_extended: bool,
) -> Vec<Vec<Value>> {
    let described = |it: &IndexColumn| (it.pos_in_table, it.collation);
    let mut key: Vec<IndexColumn> = Vec::new();
    for column in primary_key_columns(table) {
        if !key.iter().any(|it| described(it) == described(&column)) {
            key.push(column);
        }
    }
    let added: Vec<(IndexColumn, bool)> = match index.filter(|index| !is_primary_key(index, table))
    {
        Some(index) => {
            rows.truncate(index.columns.len());
            key.retain(|own| {
                !index
                    .columns
                    .iter()
                    .any(|it| described(it) == described(own))
            });
            // The index of a UNIQUE constraint has the key in ascending order.
            for column in key.iter_mut().filter(|_| is_automatic(index)) {
                column.order = SortOrder::Asc;
            }
            key.into_iter().map(|column| (column, false)).collect()
        }
        None => {
            rows.clear();
            let columns = table.columns().iter().enumerate();
            let others = columns.filter(|(position, column)| {
                (!column.is_generated() || stored.contains(position))
                    && key.iter().all(|it| it.pos_in_table != *position)
            });
            let others = others.map(|(position, column)| {
                let mut column = column.clone();
                column.set_collation(None);
                (IndexColumn::new("", position, column.collation()), false)
            });
            let key = key.iter().map(|column| (column.clone(), true));
            key.chain(others).collect()
        }
    };
    for (column, is_key) in added.iter().filter(|(_, is_key)| is_extended || *is_key) {
        let number = |number: usize| i64::try_from(number).map_or(Value::Null, Value::from_i64);
        let declared = table.columns().get(column.pos_in_table);
        let name = declared.and_then(|it| it.name.clone());
        let mut row = vec![
            number(rows.len()),
            number(column.pos_in_table),
            name.map_or(Value::Null, Value::from_text),
            number((column.order == SortOrder::Desc).into()),
            Value::from_text(column.collation.name().to_ascii_uppercase()),
            number((*is_key).into()),
        ];
        if !is_extended {
            row.truncate(INFO_COLUMNS);
        }
        rows.push(row);
    }
    rows
}

/// Gives a collation its first spelling in these definitions. BINARY is mostly implicit, and remains in upper case.
fn spell(collation: &mut Value, definitions: &[&str]) {
    let name = collation.to_string();
    let written = definitions.iter().find_map(|sql| {
        let mut pairs = Scanner::new(sql).zip(Scanner::new(sql).skip(1));
        let (_, written) = pairs
            .find(|(word, next)| word.is("collate") && next.value().eq_ignore_ascii_case(&name))?;
        Some(written.value().into_owned())
    });
    if let Some(written) = written.filter(|_| name != "BINARY") {
        *collation = Value::from_text(written);
    }
}
