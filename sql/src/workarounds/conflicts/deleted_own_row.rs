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

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use super::insert_program;
use crate::ast::visit::Result;
use crate::engine::instructions::{copy_at, numbered};
use crate::engine::programs::{insert_before, instructions, target};

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    find(program).is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    match find(program) {
        Some((address, test)) => insert_before(program, address, [test]),
        None => Ok(()),
    }
}

/// Returns the address after the last deletion, and the instruction that skips a missing row.
fn find(program: &PreparedProgram) -> Option<(usize, Insn)> {
    let (seek, table, copied) = numbered(program).rev().find_map(|(seek, it)| match *it {
        Insn::SeekRowid {
            cursor_id,
            src_reg,
            target_pc,
        } if target_pc == target(seek + 1) => Some((seek, cursor_id, src_reg)),
        _ => None,
    })?;
    let sought = |instruction: &Insn| match *instruction {
        Insn::NotExists {
            cursor, rowid_reg, ..
        } if cursor == table => Some(rowid_reg),
        _ => None,
    };
    // Each row begins with this test.
    let (test, own) = instructions(program).find_map(|it| Some((it, sought(it)?)))?;
    let mut later = instructions(program).skip(seek).filter_map(sought);
    let is_needed = (0..seek).any(|it| copy_at(program, it) == Some((own, copied)))
        && later.next() == Some(own)
        && insert_program::write(program).is_none();
    is_needed.then(|| (seek + 1, test.clone()))
}
