//! DO UPDATE applies affinities around generated columns, as UPDATE does.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY, price REAL, half AS (price / 2) UNIQUE, label TEXT AS (id + 1));
//! CREATE INDEX labels ON t(label);
//! INSERT INTO t VALUES (1, 0) ON CONFLICT DO UPDATE SET price = 7;
//! ```
//!
//! The engine computes the generated columns before it converts the assigned values. For an index that CREATE INDEX has
//! made, it also omits the affinity of the generated column itself. Either fault corrupts the index. The missing
//! conversions are added to the program.

use std::collections::BTreeMap;
use std::num::NonZero;

use ferrolite_sql_bytecode::instructions::{index_of, numbered};
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::insert_before;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::Index;

use super::{RowWrite, row_writes};

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    row_writes(program).any(|write| follows_insert(program, &write))
}

/// Whether an INSERT writes through the same cursor earlier, so that this write belongs to its DO UPDATE.
fn follows_insert(program: &PreparedProgram, write: &RowWrite) -> bool {
    let mut before = numbered(program).take(write.address).map(|(_, it)| it);
    before.any(|it| matches!(it, Insn::Insert { cursor, .. } if *cursor == write.cursor))
        && write.is_of_insert(program)
}

/// Returns where the old row is copied as a whole, and the first register of the copy.
fn update_start(program: &PreparedProgram, write: &RowWrite) -> Option<(usize, usize)> {
    let row = write.first_register(program)?;
    let mut before = numbered(program).take(write.address);
    let (address, _) = before.find(|(_, instruction)| {
        matches!(instruction, Insn::Copy { dst_reg, extra_amount: 1.., .. } if *dst_reg == row)
    })?;
    Some((address, row))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    // An update that may change the rowid has two writes.
    let mut conversions = BTreeMap::new();
    for write in row_writes(program).filter(|write| follows_insert(program, write)) {
        let Some((start, row)) = update_start(program, &write) else {
            return Ok(Recognition::Failed);
        };
        let affinity = |position: usize| {
            let column = write.table.columns().get(position)?;
            Some(column.affinity().aff_mask())
        };
        let of_entry = |index: &Index, first: usize| -> Vec<Insn> {
            let columns = index.columns.iter().zip(first..);
            let computed = columns.filter(|(column, _)| column.expr.is_some());
            let typed = computed.filter_map(|(it, nth)| Some((nth, affinity(it.pos_in_table)?)));
            typed.map(conversion).collect()
        };
        let stored = write.table.columns().iter().filter(|it| !it.is_generated());
        let stored: Vec<char> = stored.map(|it| it.affinity().aff_mask()).collect();
        // A STRICT table converts its values in time.
        let mut is_converted = write.table.is_strict;
        for (address, instruction) in numbered(program).take(write.address).skip(start + 1) {
            let added = match instruction {
                Insn::Affinity { start_reg, .. } => {
                    is_converted |= *start_reg == row;
                    continue;
                }
                Insn::Copy { src_reg, .. } if !is_converted => {
                    let affinity = src_reg.checked_sub(row).and_then(|nth| stored.get(nth));
                    affinity.map(|it| vec![conversion((*src_reg, *it))])
                }
                Insn::IdxDelete {
                    start_reg,
                    cursor_id,
                    ..
                } => index_of(program, *cursor_id).map(|index| of_entry(index, *start_reg)),
                Insn::MakeRecord {
                    start_reg,
                    index_name: Some(name),
                    ..
                } => (0..programs::cursors(program).len())
                    .filter_map(|cursor| index_of(program, cursor))
                    .find(|index| index.name == *name && !index.ephemeral)
                    .map(|index| of_entry(index, *start_reg as usize)),
                _ => None,
            };
            conversions.extend(added.filter(|it| !it.is_empty()).map(|it| (address, it)));
        }
    }
    for (address, added) in conversions {
        insert_before(program, address, added)?;
    }
    Ok(Recognition::Complete)
}

/// Builds the instruction that applies an affinity to a register.
pub(crate) fn conversion((register, affinity): (usize, char)) -> Insn {
    Insn::Affinity {
        start_reg: register,
        count: NonZero::<usize>::MIN,
        affinities: affinity.to_string(),
    }
}
