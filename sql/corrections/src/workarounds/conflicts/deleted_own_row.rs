//! An UPDATE skips its row if the deletion of a conflicting row has deleted that row too.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, name UNIQUE, up REFERENCES tree ON DELETE CASCADE);
//! UPDATE OR REPLACE tree SET name = 'the name of its parent' WHERE id = 2;
//! ```
//!
//! After a deletion for a unique index, the engine seeks its own row again, and ignores the result. It then removes the
//! index entries of whichever row the cursor is on. As in SQLite, the edited program tests for the row after the last
//! deletion. The engine does so itself if the last deletion is for the rowid.

use std::collections::BTreeMap;

use ferrolite_sql_bytecode::instructions::{copy_at, numbered};
use ferrolite_sql_bytecode::programs::{address, at, insert_before, instructions};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{InsertFlags, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    last_seeks(program)
        .into_iter()
        .any(|seek| missing_test(program, &seek).is_some())
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let seeks = last_seeks(program).into_iter();
    let tests = seeks.filter_map(|seek| Some((seek.next, missing_test(program, &seek)?)));
    for (address, test) in tests.collect::<Vec<_>>() {
        insert_before(program, address, [test])?;
    }
    Ok(Recognition::Complete)
}

/// A seek whose result is ignored.
struct Seek {
    address: usize,
    /// Where the program continues in either case.
    next: usize,
    table: usize,
    rowid: usize,
}

/// Returns the last such seek of each cursor. A trigger has one cursor for each command.
fn last_seeks(program: &PreparedProgram) -> Vec<Seek> {
    let mut seeks = BTreeMap::new();
    for (here, instruction) in numbered(program) {
        if let Insn::SeekRowid { cursor_id: table, src_reg: rowid, target_pc } = *instruction
            && let Some(next) = address(target_pc)
            // Another edit may have moved the seek.
            && (next == here + 1 || matches!(at(program, here + 1), Some(Insn::Goto { target_pc: it }) if *it == target_pc))
        {
            seeks.insert(
                table,
                Seek {
                    address: here,
                    next,
                    table,
                    rowid,
                },
            );
        }
    }
    seeks.into_values().collect()
}

/// Returns the instruction that skips a missing row, if it must follow a seek.
fn missing_test(program: &PreparedProgram, seek: &Seek) -> Option<Insn> {
    let sought = |instruction: &Insn| match *instruction {
        Insn::NotExists {
            cursor, rowid_reg, ..
        } if cursor == seek.table => Some(rowid_reg),
        _ => None,
    };
    // Each row begins with this test.
    let (test, own) = instructions(program).find_map(|it| Some((it, sought(it)?)))?;
    let mut later = instructions(program).skip(seek.address).filter_map(sought);
    let is_insert = instructions(program).any(|it| {
        matches!(*it, Insn::Insert { cursor, flag, .. } if cursor == seek.table && !flag.has(InsertFlags::SKIP_LAST_ROWID))
    });
    let is_needed = (0..seek.address).any(|it| copy_at(program, it) == Some((own, seek.rowid)))
        && later.next() == Some(own)
        && !is_insert;
    is_needed.then(|| test.clone())
}
