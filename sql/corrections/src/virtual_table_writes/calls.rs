//! The functions that an edited program calls for the rows of a [stand-in](ferrolite_sql_runtime::virtual_tables::stand_in).

use std::sync::Arc;

use ferrolite_search::{Change, Error, OnConflict, Slicing, ValueRef, Written};
use ferrolite_sql_bytecode::Insn;
use ferrolite_sql_bytecode::native::{self};
use ferrolite_sql_runtime::context::{self, Result};
use ferrolite_sql_runtime::engine::inputs;
use ferrolite_sql_runtime::virtual_tables::store::{SessionStore, borrowed, engine_error};
use ferrolite_sql_runtime::virtual_tables::{Hosted, State};
use limbo_core::{Connection, LimboError, Register, Value};
use turso_parser::ast::ResolveType;

/// Builds a call of `run` with its first argument register and their number.
pub(super) fn instruction(
    connection: &Arc<Connection>,
    arguments: (usize, usize),
    result: usize,
    run: impl Fn(&Arc<Connection>, &[Register]) -> Result<Value> + Send + Sync + 'static,
) -> Result<Insn> {
    native::call(connection, "ferrolite_write", arguments, result, run)
}

/// Applies the change that a row describes. Returns the rowid after an INSERT, and otherwise NULL.
pub(super) fn write(
    connection: &Arc<Connection>,
    table: &Arc<Hosted>,
    resolution: ResolveType,
    row: &[Register],
) -> Result<Value> {
    let (state, store) = (State::of(connection)?, SessionStore::new(connection)?);
    let row: Vec<_> = row.iter().map(|it| borrowed(it.get_value())).collect();
    let on_conflict = match resolution {
        ResolveType::Replace => OnConflict::Replace,
        _ => OnConflict::Fail,
    };
    let mut run = *state.run.lock();
    let mut assigned = Vec::new();
    let slicing = run.slicing.unwrap_or(Slicing::Whole);
    let change = decode(&row, &mut assigned, on_conflict, slicing).map_err(engine_error)?;
    let mut inserted = Value::Null;
    match (state.writers.apply(&store, table, &change), resolution) {
        (Ok(Written::Done(rowid)), _) => {
            run.rows += 1;
            if let Change::Insert { .. } = change {
                inputs::stored(None, rowid, || format!("{row:?}"));
                inserted = Value::from_i64(rowid);
            }
        }
        (Ok(Written::Unfinished(next)), _) => run.next_slice = Some(next),
        (Err(Error::Constraint(_)), ResolveType::Ignore) => {}
        (Err(Error::Constraint(message)), ResolveType::Fail | ResolveType::Rollback) => {
            return Err(LimboError::Raise(resolution, message));
        }
        (Err(error), _) => return Err(engine_error(error)),
    }
    *state.run.lock() = run;
    if run.flushes_each_row {
        state.writers.close(&store).map_err(engine_error)?;
    }
    Ok(inserted)
}

fn decode<'a>(
    row: &'a [ValueRef<'a>],
    assigned: &'a mut Vec<Option<ValueRef<'a>>>,
    on_conflict: OnConflict,
    slicing: Slicing,
) -> ferrolite_search::Result<Change<'a>> {
    match row {
        [values @ .., rowid, ValueRef::Null, ValueRef::Null] => Ok(Change::Insert {
            rowid: given_rowid(*rowid)?.map_or(ValueRef::Null, ValueRef::Integer),
            values,
            on_conflict,
            slicing,
        }),
        [.., ValueRef::Integer(rowid), ValueRef::Null] => Ok(Change::Delete { rowid: *rowid }),
        [
            values @ ..,
            ValueRef::Integer(old_rowid),
            ValueRef::Text(flags),
        ] if flags.len() == values.len() => {
            let values = values.iter().zip(flags.bytes());
            assigned.extend(values.map(|(value, flag)| (flag == b'1').then_some(*value)));
            Ok(Change::Update {
                old_rowid: *old_rowid,
                rowid: assigned.pop().flatten(),
                values: assigned,
                on_conflict,
            })
        }
        _ => Err(Error::Mismatch),
    }
}

/// The column has integer affinity.
fn given_rowid(value: ValueRef<'_>) -> ferrolite_search::Result<Option<i64>> {
    match value {
        ValueRef::Null => Ok(None),
        ValueRef::Integer(rowid) => Ok(Some(rowid)),
        _ => Err(Error::Mismatch),
    }
}

/// Returns the rowid for RETURNING. SQLite evaluates that clause before the table has chosen one.
pub(super) fn returned_rowid(given: &[Register]) -> Value {
    let given = given.first().and_then(|it| it.get_value().as_int());
    Value::from_i64(given.unwrap_or(-1))
}

/// Updates `changes()` and `total_changes()` after a command of a trigger.
pub(super) fn count_rows(connection: &Arc<Connection>, _: &[Register]) -> Result<Value> {
    let rows = std::mem::take(&mut State::of(connection)?.run.lock().rows);
    connection.set_changes(rows);
    if let Some(client) = context::current() {
        let total = &client.total_changes;
        total.set(connection, total.get(connection) + rows);
    }
    Ok(Value::Null)
}
