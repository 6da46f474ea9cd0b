//! Deleting the child row of a deferred key resolves a violation if the row had no parent.
//!
//! ```sql
//! CREATE TABLE child(g AS (1), p REFERENCES parent(id) DEFERRABLE INITIALLY DEFERRED);
//! BEGIN; INSERT INTO child VALUES ('x'); DELETE FROM child; COMMIT;
//! ```
//!
//! The engine's lookup of that parent has two faults. It fails with `datatype mismatch` if the parent key is a rowid and
//! the child's value is no integer. It also reads the key from the wrong field of the record if a generated column
//! precedes it, and may then discount the violation of another row.
//!
//! The lookup is corrected in the program. For a generated key it is skipped, so the count remains too high, and the
//! session counts the orphans at COMMIT.

use ferrolite_sql_bytecode::instructions::{at_mut, numbered, read_column, set_null, table_of};
use ferrolite_sql_bytecode::programs::{at, replace};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{InsertFlags, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

pub fn applies(program: &PreparedProgram) -> bool {
    lookups(program).next().is_some() || expected_lookups(program) > 0
}

/// The number of lookups in a program that only deletes rows. It resolves violations for no other reason.
fn expected_lookups(program: &PreparedProgram) -> usize {
    let mut count = 0;
    for (_, instruction) in numbered(program) {
        match instruction {
            Insn::FkCounter {
                deferred: true,
                increment_value: ..0,
                ..
            } => count += 1,
            Insn::Insert { flag, .. } if !flag.has(InsertFlags::EPHEMERAL_TABLE_INSERT) => {
                return 0;
            }
            _ => {}
        }
    }
    count
}

/// The addresses of the instructions that look for the parent of a deleted row. No other lookup has these shapes.
fn lookups(program: &PreparedProgram) -> impl Iterator<Item = usize> {
    numbered(program).filter_map(|(address, instruction)| {
        let decrements = |distance| {
            let next = |nth| at(program, address + distance + nth);
            matches!(
                (next(0), next(1)),
                (
                    Some(Insn::Close { .. }),
                    Some(Insn::FkIfZero { deferred: true, .. })
                )
            )
        };
        let is_lookup = match instruction {
            Insn::MustBeInt {
                target_pc: None, ..
            } => matches!(at(program, address + 1), Some(Insn::NotExists { .. })) && decrements(4),
            Insn::Found { .. } => decrements(1),
            _ => false,
        };
        is_lookup.then_some(address)
    })
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let lookups: Vec<usize> = lookups(program).collect();
    if lookups.len() < expected_lookups(program) {
        return Ok(Recognition::Failed);
    }
    for lookup in lookups {
        if let Some(&Insn::NotExists {
            target_pc: missing, ..
        }) = at(program, lookup + 1)
            && let Some(Insn::MustBeInt { target_pc, .. }) = at_mut(program, lookup)
        {
            *target_pc = Some(missing);
        }
        let Some(reads) = key_reads(program, lookup) else {
            return Ok(Recognition::Failed);
        };
        for read in reads {
            correct_read(program, read)?;
        }
    }
    Ok(Recognition::Complete)
}

/// The addresses at which the key is read for a lookup: once to test it for NULL, and again after the parent is opened.
fn key_reads(program: &PreparedProgram, lookup: usize) -> Option<Vec<usize>> {
    let before = || numbered(program).take(lookup).rev();
    let (opened, _) = before().find(|(_, it)| matches!(it, Insn::OpenRead { .. }))?;
    let tested = before().skip(lookup - opened);
    let tested = tested.take_while(|(address, it)| match (it, at(program, address + 1)) {
        (Insn::Column { dest, .. }, Some(Insn::IsNull { reg, .. })) => dest == reg,
        _ => matches!(it, Insn::IsNull { .. }),
    });
    let tested = tested.map(|(address, _)| address);
    Some(tested.chain(opened..lookup).collect())
}

/// Makes a `Column` that names a column by its position in the table read that column.
fn correct_read(program: &mut PreparedProgram, address: usize) -> Result {
    let Some(&Insn::Column {
        cursor_id,
        column,
        dest,
        ..
    }) = at(program, address)
    else {
        return Ok(());
    };
    let Some(table) = table_of(program, cursor_id) else {
        return Ok(());
    };
    let read = match table.columns().get(column) {
        Some(declared) if !declared.is_generated() => {
            read_column(cursor_id, table.logical_to_physical_column(column), dest)
        }
        _ => set_null(dest),
    };
    replace(program, address, read).map(drop)
}
