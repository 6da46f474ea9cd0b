//! Reaches the pagers of the temporary database and of attached ones, which the engine shows only in cursors.

use std::sync::Arc;

use limbo_core::types::Cursor;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::execute::op_open_read;
use limbo_core::vdbe::insn::Insn;
use limbo_core::vdbe::{Program, ProgramState};
use limbo_core::{LimboError, Pager, Result};

/// Returns the pager of a database, or `None` if the program has no cursor on a table. No page is read.
pub fn pager_of(program: &Program, db: usize) -> Result<Option<Arc<Pager>>> {
    let is_table = |(_, kind): &(_, CursorType)| matches!(kind, CursorType::BTreeTable(_));
    let cursors = &program.prepared().cursor_ref;
    let Some(cursor_id) = cursors.iter().position(is_table) else {
        return Ok(None);
    };
    let mut state = ProgramState::new(0, cursors.len());
    let open = Insn::OpenRead {
        cursor_id,
        root_page: 1,
        db,
    };
    op_open_read(program, &mut state, &open, &program.connection.get_pager())
        .map_err(|error| *error)?;
    match state.get_cursor(cursor_id) {
        Cursor::BTree(cursor, _) => Ok(Some(Arc::clone(&cursor.pager))),
        _ => Err(LimboError::InternalError(
            "a table has no b-tree cursor".to_owned(),
        )),
    }
}
