//! Lets the inserts of a concurrent transaction use [reserved](ferrolite_sql_runtime::engine::rowids) rowids.
//!
//! ```text
//! NewRowid → key                 or, with AUTOINCREMENT, the AddImm that follows it
//! other = other_rowid(key)
//! key = other                    unless that is NULL, or a row has it
//! …
//! stored(key, record)
//! Insert
//! ```
//!
//! The client is not told the rowids of the rows that a trigger inserts, so those are not reserved.

use std::sync::Arc;

use ferrolite_sql_bytecode::assembler::assemble;
use ferrolite_sql_bytecode::instructions::{copy, copy_at, if_null, is_called, numbered, table_of};
use ferrolite_sql_bytecode::programs::{self, Handle, at, target};
use ferrolite_sql_bytecode::{Insn, PreparedProgram, native};
use ferrolite_sql_functions::edit_programs;
use ferrolite_sql_runtime::engine::inputs;
use ferrolite_sql_runtime::engine::rowids::TableKey;
use ferrolite_sql_runtime::transaction::INFALLIBLE_FUNCTION;
use ferrolite_sql_runtime::value;
use limbo_core::{Connection, MAIN_DB_ID, Register, Value};

use super::Result;

/// The distance from `NewRowid` to the `AddImm` of AUTOINCREMENT.
const INCREMENT_OFFSET: usize = 7;

/// The instruction that computes the rowid of a new row.
struct Site {
    address: usize,
    cursor: usize,
    key: usize,
    table: TableKey,
    /// With AUTOINCREMENT, the register of the statement's largest rowid. The next instruction sets it.
    largest: Option<usize>,
}

pub(crate) fn add<S: Handle>(statement: S) -> Result<S> {
    let is_needed = |program: &PreparedProgram, _: &Connection| sites(program).next().is_some();
    edit_programs(statement, is_needed, |program, connection| {
        let sites: Vec<_> = sites(program).collect();
        sites.iter().try_for_each(|it| it.edit(program, connection))
    })
}

fn sites(program: &PreparedProgram) -> impl Iterator<Item = Site> {
    numbered(program).filter_map(|(address, instruction)| {
        let &Insn::NewRowid { cursor, rowid_reg, prev_largest_reg } = instruction else {
            return None;
        };
        let opens = |it: &Insn| matches!(*it, Insn::OpenWrite { cursor_id, db: MAIN_DB_ID, .. } if cursor_id == cursor);
        let table = table_of(program, cursor).filter(|it| !it.name.starts_with("sqlite_"))?;
        programs::instructions(program).any(opens).then_some(())?;
        let table = TableKey::of(&table.name);
        if prev_largest_reg == 0 {
            return Some(Site { address, cursor, key: rowid_reg, table, largest: None });
        }
        let address = address + INCREMENT_OFFSET;
        let (key, largest) = copy_at(program, address + 1)?;
        let increments = matches!(*at(program, address)?, Insn::AddImm { register, value: 1 } if register == key);
        increments.then_some(Site { address, cursor, key, table, largest: Some(largest) })
    })
}

impl Site {
    fn edit(&self, program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result<()> {
        let (address, cursor, key, table) = (self.address, self.cursor, self.key, self.table);
        let (other, is_trigger) = (programs::allocate(program, 1), is_called(program));
        let choose = native::call(
            connection,
            INFALLIBLE_FUNCTION,
            (key, 1),
            other,
            move |_, arguments| {
                let natural = arguments.first().and_then(|it| it.get_value().as_int());
                let other = natural.and_then(|it| {
                    if is_trigger {
                        inputs::appended(table, it);
                        return None;
                    }
                    inputs::other_rowid(table, it)
                });
                Ok(other.map_or(Value::Null, Value::from_i64))
            },
        )?;
        if is_trigger {
            // The next instruction stays in place, because the rule for REPLACE recognizes it.
            let moved = programs::divert(program, address)?;
            programs::append(program, [moved, choose, programs::goto(address + 1)]);
            return Ok(());
        }
        let (original, next) = (at(program, address).cloned(), target(address + 1));
        let is_free = target(programs::len(program) + 5);
        assemble::<()>(program, |code| {
            code.divert(address);
            code.push(original.clone().unwrap_or(Insn::Noop));
            code.push(choose.clone());
            code.push(if_null(other, next));
            code.push(Insn::NotExists {
                cursor,
                rowid_reg: other,
                target_pc: is_free,
            });
            code.goto(next);
            code.push(copy(other, key, 1));
            code.goto(next);
            if let Some(dest_reg) = self.largest {
                // A reserved rowid can be below an earlier one of the statement.
                code.replace(
                    address + 1,
                    Insn::MemMax {
                        dest_reg,
                        src_reg: key,
                    },
                );
            }
        })?;
        let mut inserts = Vec::new();
        for (address, instruction) in programs::instructions_mut(program).enumerate() {
            if let Insn::Insert {
                cursor: of,
                key_reg,
                record_reg,
                flag,
                ..
            } = instruction
                && *of == cursor
            {
                // The cursor may be on the row that has the reserved rowid.
                *flag = flag.require_seek();
                inserts.push((address, *key_reg, *record_reg));
            }
        }
        for (address, key, record) in inserts {
            let (first, unused) = (key.min(record), programs::allocate(program, 1));
            let span = (first, key.abs_diff(record) + 1);
            let report = native::call(
                connection,
                INFALLIBLE_FUNCTION,
                span,
                unused,
                move |_, span| {
                    let value =
                        |register: usize| span.get(register - first).map(Register::get_value);
                    if let Some(rowid) = value(key).and_then(Value::as_int) {
                        inputs::stored(Some(table), rowid, || value(record).map(value::bytes));
                    }
                    Ok(Value::Null)
                },
            )?;
            programs::insert_before(program, address, [report])?;
        }
        Ok(())
    }
}
