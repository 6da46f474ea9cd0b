//! Checks the type and the dimensions of the values that a vector index covers.
//!
//! ```sql
//! INSERT INTO t(e) VALUES (vector('[1]')) -- vector index(insert): dimensions are different: 1 != 2
//! ```
//!
//! A program has a cursor on the index exactly if it may change the column or the index's condition. Such a program
//! gets a check after each write to the table, which covers triggers, upserts and foreign key actions. Old values are
//! not checked, so an invalid row that another program has written can be repaired. CREATE INDEX checks all rows.

use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{index_of, numbered, table_of};
use ferrolite_sql_bytecode::native;
use ferrolite_sql_bytecode::programs::{self, goto};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram};
use ferrolite_sql_runtime::context::Result;
use limbo_core::schema::Index;
use limbo_core::{Connection, Register, TEMP_DB_ID, Value, ValueRef};

use super::{VectorIndex, marker};

pub fn applies(program: &PreparedProgram) -> bool {
    programs::cursors(program)
        .any(|cursor| matches!(cursor, CursorType::BTreeIndex(index) if marker(index).is_some()))
}

/// Adds the checks.
pub fn edit(program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result<Recognition> {
    let mut indexes: Vec<(Arc<Index>, usize)> = Vec::new();
    for (cursor, database) in opened(program) {
        if let Some(index) = index_of(program, cursor).filter(|it| marker(it).is_some())
            && !indexes
                .iter()
                .any(|it| it.0.name == index.name && it.1 == database)
        {
            indexes.push((Arc::clone(index), database));
        }
    }
    for (index, database) in indexes {
        let tables = opened(program).filter(|it| it.1 == database);
        let tables = tables.filter_map(|(cursor, _)| Some((cursor, table_of(program, cursor)?)));
        let (cursors, tables): (Vec<_>, Vec<_>) = tables
            .filter(|it| it.1.name.eq_ignore_ascii_case(&index.table_name))
            .unzip();
        let sites = numbered(program).filter_map(|(address, instruction)| match *instruction {
            Insn::CreateBtree { .. } => Some((address, None)),
            Insn::Insert {
                cursor,
                key_reg,
                record_reg,
                ..
            } if cursors.contains(&cursor) => Some((address, Some((key_reg, record_reg)))),
            _ => None,
        });
        let Some(table) = tables.first().copied().cloned() else {
            let is_filled = programs::instructions(program).any(|it| {
                matches!(it, Insn::IdxInsert { cursor_id, .. } if index_of(program, *cursor_id).is_some_and(|it| Arc::ptr_eq(it, &index)))
            });
            if is_filled {
                return Ok(Recognition::Failed);
            }
            continue;
        };
        for (address, registers) in Vec::from_iter(sites) {
            if database > TEMP_DB_ID {
                return Err(super::invalid("not supported in an attached database"));
            }
            if let Some(index) = VectorIndex::of(&index, &table, database == TEMP_DB_ID)? {
                add_check(program, connection, address, index, registers)?;
            }
        }
    }
    Ok(Recognition::Complete)
}

/// Returns the cursors on stored tables and indexes, with their databases.
fn opened(program: &PreparedProgram) -> impl Iterator<Item = (usize, usize)> {
    programs::instructions(program).filter_map(|instruction| match *instruction {
        Insn::OpenWrite { cursor_id, db, .. } | Insn::OpenRead { cursor_id, db, .. } => {
            Some((cursor_id, db))
        }
        _ => None,
    })
}

/// Makes a check follow the instruction at `address`. `written` are the registers with the rowid and the record of the
/// written row, or `None` to check all rows.
fn add_check(
    program: &mut PreparedProgram,
    connection: &Arc<Connection>,
    address: usize,
    index: VectorIndex,
    written: Option<(usize, usize)>,
) -> Result {
    let query = index.query(written.is_some())?;
    let check = move |connection: &Arc<Connection>, registers: &[Register]| {
        if !is_valid(&index, written.and_then(|it| registers.get(it.1))) {
            let rowid = written.and_then(|it| Some(registers.get(it.0)?.get_value()));
            query.run(connection, rowid, &mut |_, it| index.column_type.check(it))?;
        }
        Ok(Value::Null)
    };
    // The arguments are the program's registers from the first on.
    let count = written.map_or(0, |(rowid, record)| rowid.max(record) + 1);
    let (name, unused) = ("ferrolite_check_vector", programs::allocate(program, 1));
    let call = native::call(connection, name, (0, count), unused, check)?;
    let moved = programs::replace(program, address, goto(programs::len(program)))?;
    programs::append(program, [moved, call, goto(address + 1)]);
    Ok(())
}

/// Returns whether the record alone shows that a row is valid. Otherwise the query decides, which evaluates generated
/// columns and the index's condition.
fn is_valid(index: &VectorIndex, record: Option<&Register>) -> bool {
    let (Some(Register::Record(record)), Some(field)) = (record, index.field) else {
        return false;
    };
    match record.get_value_opt(field) {
        Some(ValueRef::Null) => true,
        Some(ValueRef::Blob(blob)) => index
            .column_type
            .check(ferrolite_search::ValueRef::Blob(blob))
            .is_ok(),
        _ => false,
    }
}
