//! Loads a new table, index, view or trigger into the session's schema without copying that schema.
//!
//! ```sql
//! CREATE TABLE t1000(a, b)
//! ```
//!
//! The engine's `ParseSchema` scans `sqlite_schema` for the new rows, and always adds them to a copy of the whole
//! schema. The instruction is therefore removed, and the rows are loaded when the statement is done. The schema is then
//! copied only while other sessions share it, which is once in a transaction.
//!
//! `CREATE TABLE … AS SELECT` needs its table before it is done, and keeps the instruction.

use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::virtual_tables::module;
use ferrolite_sql_schema::schema_rows::{self, Row};
use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError, MAIN_DB_ID, SymbolTable, Value};

use super::{Definition, Result};
use crate::{Dialect, StatementInfo};

/// Returns the address of the `ParseSchema` that ends the program of a CREATE in the main schema.
pub(crate) fn final_load(program: &PreparedProgram, info: &StatementInfo) -> Option<usize> {
    let Definition::Create { .. } = info.definition.as_deref()? else {
        return None;
    };
    let mut rest = numbered(program).skip_while(|(_, it)| !matches!(it, Insn::ParseSchema { .. }));
    let (address, load) = rest.next()?;
    let (_, following) =
        rest.find(|(_, it)| !matches!(it, Insn::Close { .. } | Insn::SetCookie { .. }))?;
    let is_plain = matches!(
        load,
        Insn::ParseSchema {
            db: MAIN_DB_ID,
            trigger_target_database_id: None,
            ..
        }
    );
    (is_plain && matches!(following, Insn::Halt { .. })).then_some(address)
}

/// Removes the [final load](final_load).
pub(crate) fn edit(program: &mut PreparedProgram, info: &StatementInfo) -> Result {
    match final_load(program, info) {
        Some(address) => programs::replace(program, address, Insn::Noop).map(drop),
        None => Ok(()),
    }
}

/// The outcome of [`load`].
pub(super) enum Loaded {
    /// The new rows.
    Rows(Vec<Row>),
    /// The engine cannot determine the columns of the new view. Its row is deleted, so the transaction can continue.
    Rejected(LimboError),
}

/// Loads the rows that a CREATE has added to the main schema after the rowid `last`, unless its program has done so.
pub(super) fn load(connection: &Arc<Connection>, last: i64) -> Result<Loaded> {
    let new = schema_rows::rows(connection, last)?;
    match (load_rows(connection, &new), new.as_slice()) {
        (Err(error @ LimboError::ParseError(_)), [view]) if view.kind == "view" => {
            schema_rows::remove(connection, "view", &view.name, false)?;
            Ok(Loaded::Rejected(error))
        }
        (loaded, _) => loaded.map(|()| Loaded::Rows(new)),
    }
}

fn load_rows(connection: &Arc<Connection>, new: &[Row]) -> Result {
    let first = new.first();
    let Some(first) = first.filter(|row| is_missing(&connection.current_schema(), row)) else {
        return Ok(());
    };
    let query = format!(
        "SELECT type, name, tbl_name, rootpage, sql FROM main.sqlite_schema WHERE rowid >= {}",
        first.rowid
    );
    let rows = connection.prepare(query)?.run_collect_rows()?;
    connection.with_schema_mut(|schema| add_rows(schema, &rows, |_, _, error| Err(error)))?
}

fn is_missing(schema: &Schema, row: &Row) -> bool {
    let is_it = |name: &str| name.eq_ignore_ascii_case(&row.name);
    match row.kind.as_str() {
        "table" => schema.get_table(MAIN, &row.name).is_none(),
        "view" => schema.get_view(MAIN, &row.name).is_none(),
        "index" => !schema
            .get_indices(MAIN, &row.table)
            .any(|it| is_it(&it.name)),
        "trigger" => {
            let mut triggers = schema.get_triggers_for_table(MAIN, &row.table);
            !triggers.any(|it| is_it(&it.name))
        }
        _ => false,
    }
}

/// Adds the objects of rows of a schema table to `schema`, as the engine does. `recover` receives each error with its
/// row. The indexes are built last and together, so their error has an empty row.
pub(crate) fn add_rows(
    schema: &mut Schema,
    rows: &[Vec<Value>],
    recover: impl Fn(&mut Schema, &[Value], LimboError) -> Result,
) -> Result {
    let symbols = SymbolTable::new();
    let (mut indexes, mut automatic) = Default::default();
    let (mut roots, mut index_roots, mut materialized) = Default::default();
    for row in rows {
        let [kind, name, table, root, sql] = row.as_slice() else {
            continue;
        };
        let [kind, name, table] = [kind, name, table].map(|it| it.to_text().unwrap_or_default());
        if let ("table", Some(0), Some(sql)) = (kind, root.as_int(), sql.to_text()) {
            module::add_to_copy(schema, name, sql).or_else(|error| recover(schema, row, error))?;
            continue;
        }
        let loaded = schema.handle_schema_row(
            kind,
            name,
            table,
            root.as_int().unwrap_or_default(),
            sql.to_text(),
            &symbols,
            &mut indexes,
            &mut automatic,
            &mut roots,
            &mut index_roots,
            &mut materialized,
            &|_| None,
            &Dialect,
        );
        loaded.or_else(|error| recover(schema, row, error))?;
    }
    let built = schema.populate_indices(&symbols, indexes, automatic, false);
    built.or_else(|error| recover(schema, &[], error))
}
