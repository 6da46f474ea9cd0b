//! An indexed expression has its value on the build side of a hash join.
//!
//! ```sql
//! CREATE INDEX i ON a(k, length(s));
//! SELECT length(s) FROM a LEFT JOIN b ON b.k = a.k
//! ```
//!
//! The engine first chooses the index to scan `a`, and then a hash join, which scans the table instead. It still reads
//! the expression from the index, whose cursor is on no row. An index cannot be searched by rowid, so the program is
//! edited to copy its entries into an ephemeral table, and to position that table on each row of the build side.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use ferrolite_sql_bytecode::instructions::{add_cursor, index_of, narrow, numbered, read_column};
use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{CursorType, InsertFlags, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::LimboError;
use limbo_core::schema::EXPR_INDEX_SENTINEL;

use crate::workarounds::queries::right_join_cursors::positioned;

/// The build side of a hash join whose index is read but never positioned.
struct Side {
    index: usize,
    /// The cursor from which the hash table is built.
    table: usize,
    hash_table: usize,
}

pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    !sides(program).is_empty()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let mut calls = HashMap::new();
    for side in sides(program) {
        let fill = match calls.entry(side.index) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(copy_index(program, &side)?),
        };
        if position_copy(program, &side, fill)? == Recognition::Failed {
            return Ok(Recognition::Failed);
        }
    }
    Ok(Recognition::Complete)
}

fn sides(program: &PreparedProgram) -> Vec<Side> {
    let reference = |cursor: usize| programs::table_reference(program, cursor);
    let mut sides = Vec::new();
    for instruction in programs::instructions(program) {
        if let Insn::HashBuild { data } = instruction
            && let Some(built) = reference(data.cursor_id)
        {
            let cursors = (0..programs::cursors(program).len())
                .filter(|&it| reference(it) == Some(built) && is_misread(program, it));
            sides.extend(cursors.map(|index| Side {
                index,
                table: data.cursor_id,
                hash_table: data.hash_table_id,
            }));
        }
    }
    sides
}

/// Whether an expression is read from an index cursor that nothing positions.
fn is_misread(program: &PreparedProgram, cursor: usize) -> bool {
    let Some(index) = index_of(program, cursor) else {
        return false;
    };
    let is_expression = |position: usize| {
        let column = index.columns.get(position);
        column.is_some_and(|it| it.pos_in_table == EXPR_INDEX_SENTINEL)
    };
    let mut is_read = false;
    for instruction in programs::instructions(program) {
        match *instruction {
            Insn::Column {
                cursor_id, column, ..
            } if cursor_id == cursor => is_read |= is_expression(column),
            Insn::ColumnRange {
                cursor_id,
                start_column,
                ref defaults,
                ..
            } if cursor_id == cursor => {
                is_read |= (start_column..).take(defaults.len()).any(is_expression);
            }
            _ if positioned(instruction) == Some(cursor) => return false,
            _ => {}
        }
    }
    is_read
}

/// Seeks the copy wherever the join moves to another row of the build side.
fn position_copy(program: &mut PreparedProgram, side: &Side, fill: &Insn) -> Result<Recognition> {
    let (mut loops, mut matches) = (Vec::new(), Vec::new());
    for (address, instruction) in numbered(program) {
        match *instruction {
            Insn::Next {
                cursor_id,
                pc_if_next,
                ..
            } if cursor_id == side.table => loops.extend(programs::address(pc_if_next)),
            Insn::HashProbe {
                hash_table_id,
                dest_reg,
                ..
            } if hash_table_id as usize == side.hash_table => {
                matches.push((address, dest_reg as usize));
            }
            Insn::HashNext {
                hash_table_id,
                dest_reg,
                ..
            }
            | Insn::HashScanUnmatched {
                hash_table_id,
                dest_reg,
                ..
            }
            | Insn::HashNextUnmatched {
                hash_table_id,
                dest_reg,
                ..
            } if hash_table_id == side.hash_table => matches.push((address, dest_reg)),
            _ => {}
        }
    }
    if loops.is_empty() || matches.is_empty() {
        return Ok(Recognition::Failed);
    }
    // Both outcomes continue alike: a row that a partial index lacks fails the query's condition.
    let seek = |rowid: usize, next: usize| Insn::SeekRowid {
        cursor_id: side.index,
        src_reg: rowid,
        target_pc: target(next),
    };
    for address in loops {
        let dest = programs::allocate(program, 1);
        let cursor_id = side.table;
        let block = [
            fill.clone(),
            Insn::RowId { cursor_id, dest },
            seek(dest, programs::len(program) + 3),
        ];
        programs::insert_before(program, address, block)?;
    }
    for (address, rowid) in matches {
        let moved = programs::replace(program, address, goto(programs::len(program)))?;
        let block = [
            moved,
            fill.clone(),
            seek(rowid, address + 1),
            goto(address + 1),
        ];
        programs::append(program, block);
    }
    Ok(Recognition::Complete)
}

/// Turns the index cursor into a cursor on the copy, and returns the call of a subroutine that fills it once.
fn copy_index(program: &mut PreparedProgram, side: &Side) -> Result<Insn> {
    let kind = |cursor: usize| programs::cursor(program, cursor).cloned();
    let (Some(CursorType::BTreeIndex(index)), Some(table)) = (kind(side.index), kind(side.table))
    else {
        return Err(unexpected());
    };
    let columns = index.columns.len();
    let source = add_cursor(program, CursorType::BTreeIndex(index));
    programs::reassign_cursor(program, side.index, table);
    let opens = numbered(program).filter_map(|(address, instruction)| match *instruction {
        Insn::OpenRead {
            cursor_id,
            root_page,
            db,
        } if cursor_id == side.index => Some((address, root_page, db)),
        _ => None,
    });
    let opens: Vec<_> = opens.collect();
    let Some(&(_, root_page, db)) = opens.first() else {
        return Err(unexpected());
    };
    let values = programs::allocate(program, columns + 3);
    let [rowid, record, return_reg] = [0, 1, 2].map(|nth| values + columns + nth);
    let done = target(programs::len(program));
    let start = programs::len(program) + 1;
    let mut block = vec![
        Insn::Once {
            target_pc_when_reentered: done,
        },
        Insn::OpenEphemeral {
            cursor_id: side.index,
            is_table: true,
        },
        Insn::OpenRead {
            cursor_id: source,
            root_page,
            db,
        },
        Insn::Rewind {
            cursor_id: source,
            pc_if_empty: done,
        },
    ];
    let entry = target(start + block.len());
    block.extend((0..columns).map(|column| read_column(source, column, values + column)));
    block.extend([
        Insn::IdxRowId {
            cursor_id: source,
            dest: rowid,
        },
        Insn::MakeRecord {
            start_reg: narrow(values),
            count: narrow(columns),
            dest_reg: narrow(record),
            index_name: None,
            affinity_str: None,
        },
        Insn::Insert {
            cursor: side.index,
            key_reg: rowid,
            record_reg: record,
            flag: InsertFlags::new()
                .require_seek()
                .is_ephemeral_table_insert()
                .skip_last_rowid()
                .skip_all_change_counts(),
            table_name: String::new(),
        },
        Insn::Next {
            cursor_id: source,
            pc_if_next: entry,
            fullscan: false,
            is_index: true,
        },
        Insn::Goto { target_pc: done },
    ]);
    let back = Insn::Return {
        return_reg,
        can_fallthrough: false,
    };
    programs::append(program, std::iter::once(back).chain(block));
    let call = Insn::Gosub {
        target_pc: target(start),
        return_reg,
    };
    for (address, ..) in opens {
        programs::replace(program, address, call.clone())?;
    }
    Ok(call)
}

fn unexpected() -> LimboError {
    LimboError::InternalError("unexpected program for a hash join".to_owned())
}
