//! The engine's rows about an ordinary table or index, read from the schema directly.
//!
//! A join calls a PRAGMA function for every table. The engine would compile a statement each time, and search all indexes for a name.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::virtual_tables::State;
use ferrolite_sql_schema::without_rowid::is_automatic;
use limbo_core::schema::{BTreeTable, Column, EXPR_INDEX_SENTINEL, Index};
use limbo_core::{Connection, LimboError, Value};
use turso_parser::ast::SortOrder;

use super::stored::Stored;

type Rows = Vec<Vec<Value>>;

/// Returns the rows of a PRAGMA about an object of the main database, or `None` if the engine has to be asked.
pub(super) fn rows(
    pragma: &str,
    about: &str,
    qualifier: Option<&str>,
    connection: &Arc<Connection>,
) -> Result<Option<Rows>, LimboError> {
    let is_main = match qualifier {
        Some(qualifier) => qualifier.eq_ignore_ascii_case("main"),
        None => State::of(connection)?.temporary.lock().is_none(),
    };
    if !is_main || about.is_empty() {
        return Ok(None);
    }
    let (stored, schema) = (Stored::of("main", connection)?, connection.current_schema());
    let index = stored.index(about, &schema);
    let table = schema.get_btree_table(MAIN, index.map_or(about, |it| &it.table_name));
    let Some(table) = table.filter(|it| it.has_rowid && stored.get(about).is_some()) else {
        return Ok(None);
    };
    Ok(match (pragma, index) {
        ("index_info", Some(index)) => Some(index_columns(index, false)),
        ("index_xinfo", Some(index)) => Some(index_columns(index, true)),
        ("table_info", None) => Some(columns(&table, false)),
        ("table_xinfo", None) => Some(columns(&table, true)),
        ("index_list", None) => {
            let indexes = schema.get_indices(MAIN, about).enumerate();
            Some(
                indexes
                    .map(|(nth, it)| index_entry(nth, it, &table))
                    .collect(),
            )
        }
        // The caller replaces these rows.
        ("foreign_key_list", None) => Some(vec![Vec::new(); table.foreign_keys.len()]),
        _ => None,
    })
}

fn number(number: impl TryInto<i64>) -> Value {
    number.try_into().map_or(Value::Null, Value::from_i64)
}

fn columns(table: &BTreeTable, is_extended: bool) -> Rows {
    let hidden = |column: &Column| match column.hidden() {
        true => 1,
        false => 2 * u8::from(column.is_virtual_generated()),
    };
    let shown = table.columns().iter();
    let shown = shown.filter(|column| is_extended || hidden(column) == 0);
    let row = |(position, column): (usize, &Column)| {
        let name = column.name.clone().unwrap_or_default();
        let mut key = table.primary_key_columns.iter();
        let key = key.position(|(own, _)| own.eq_ignore_ascii_case(&name));
        let default = column.default.as_ref().map(ToString::to_string);
        let mut row = vec![
            number(position),
            Value::from_text(name),
            Value::from_text(column.ty_str.clone()),
            number(column.notnull() && (!column.is_rowid_alias() || column.explicit_notnull())),
            default.map_or(Value::Null, Value::from_text),
            number(key.map_or(column.primary_key().into(), |nth| nth + 1)),
        ];
        row.extend(is_extended.then(|| number(hidden(column))));
        row
    };
    shown.enumerate().map(row).collect()
}

fn index_entry(position: usize, index: &Index, table: &BTreeTable) -> Vec<Value> {
    let key = &table.primary_key_columns;
    let is_key = key.len() == index.columns.len()
        && (key.iter().zip(&index.columns))
            .all(|((own, _), it)| own.eq_ignore_ascii_case(&it.name));
    let origin = match is_automatic(index) {
        true if is_key => "pk",
        true => "u",
        false => "c",
    };
    vec![
        number(position),
        Value::from_text(index.name.clone()),
        number(index.unique),
        Value::from_text(origin),
        number(index.where_clause.is_some()),
    ]
}

fn index_columns(index: &Index, is_extended: bool) -> Rows {
    let mut rows = Rows::new();
    for column in &index.columns {
        let mut row = vec![number(rows.len())];
        row.extend(match column.pos_in_table {
            EXPR_INDEX_SENTINEL => [number(-2), Value::Null],
            position => [number(position), Value::from_text(column.name.clone())],
        });
        if is_extended {
            let collation = Value::from_text(column.collation.to_string().to_uppercase());
            row.extend([
                number(column.order == SortOrder::Desc),
                collation,
                number(1),
            ]);
        }
        rows.push(row);
    }
    if is_extended && index.has_rowid {
        let (position, binary) = (number(rows.len()), Value::from_text("BINARY"));
        rows.push(vec![
            position,
            number(-1),
            Value::Null,
            number(0),
            binary,
            number(0),
        ]);
    }
    rows
}
