//! Triggers during REPLACE: DELETE triggers for the replaced rows, and a second check of the new row's keys.
//!
//! With [recursive triggers](super::recursion), the rows that REPLACE deletes fire DELETE triggers, whose commands
//! inherit REPLACE. The engine fires none. The subprogram of a DELETE for one row is therefore taken from a
//! [carrier](super::carriers) and called in two [parts](Part). Between them the statement itself counts foreign key
//! violations, which its new row may resolve, and removes the index entries.
//!
//! Those triggers, and the triggers of foreign key actions, may insert a row with the very key that was freed. SQLite
//! then checks the keys again, and the statement fails. The engine checks once, and inserts each index entry right after
//! its check, so that a later trigger would also find an entry without a row. In an INSERT, the entries are therefore
//! delayed until just before the row, and each key is checked again. An UPDATE has also read its own row
//! already, so it fails on a conflict if the triggers may write to its table.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{
    halt, if_false, index_of, integer, numbered, set_null, table_of,
};
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::{address, at, goto, target};
use ferrolite_sql_bytecode::verifier::keys;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, Subprogram};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::ResolveType;

use super::editor::{Editor, callee, calls, firings, unexpected};
use super::{Call, Linker, recursion};

/// A part of the subprogram that deletes one row.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Part {
    /// The BEFORE triggers.
    Before,
    /// The removal from the table, the foreign key actions and the AFTER triggers.
    Rest,
}

/// The instructions that delete the row which conflicts with one key.
struct Deletion<'a> {
    table: &'a str,
    cursor: usize,
    /// The cursor of the key's index, or `None` for the rowid.
    index: Option<usize>,
    /// The register of the row's rowid.
    rowid: usize,
    /// The addresses of the seek for the row, of its removal, and of the first instruction after the deletion.
    seek: usize,
    delete: usize,
    end: usize,
    /// Whether the new row comes from an INSERT.
    inserts: bool,
}

fn deletions(program: &PreparedProgram) -> Result<Vec<Deletion<'_>>> {
    let found = numbered(program).filter_map(|(delete, instruction)| match instruction {
        // An UPDATE that changes the rowid also deletes its own row, just before it inserts it. The placeholder clause
        // of an upsert returns instead.
        Insn::Delete {
            cursor_id,
            table_name,
            is_part_of_update: true,
        } if !matches!(
            at(program, delete + 1),
            Some(Insn::Insert { .. } | Insn::Return { .. })
        ) =>
        {
            Some(deletion(program, delete, *cursor_id, table_name))
        }
        _ => None,
    });
    found
        .map(|deletion| deletion.ok_or_else(|| unexpected("REPLACE")))
        .collect()
}

fn deletion<'a>(
    program: &PreparedProgram,
    delete: usize,
    cursor: usize,
    table: &'a str,
) -> Option<Deletion<'a>> {
    let (seek, rowid, missing) = last_seek(program, cursor, delete)?;
    let earlier = |distance: usize| at(program, seek.checked_sub(distance)?);
    let (index, end, inserts) = match (at(program, seek)?, earlier(2)?) {
        (Insn::NotExists { .. }, _) => (None, missing, false),
        (_, Insn::NotExists { target_pc, .. }) => (None, address(*target_pc)?, true),
        (
            _,
            Insn::NoConflict {
                cursor_id,
                target_pc,
                ..
            },
        ) => (Some(*cursor_id), address(*target_pc)?, true),
        _ => match earlier(4)? {
            Insn::NoConflict { cursor_id, .. } => (Some(*cursor_id), missing, false),
            _ => return None,
        },
    };
    Some(Deletion {
        table,
        cursor,
        index,
        rowid,
        seek,
        delete,
        end,
        inserts,
    })
}

/// Finds the last seek of a cursor before an address. Returns its address, its rowid register, and where it jumps if
/// the row is missing.
fn last_seek(
    program: &PreparedProgram,
    wanted: usize,
    before: usize,
) -> Option<(usize, usize, usize)> {
    let mut earlier = numbered(program).take(before).rev();
    earlier.find_map(|(seek, instruction)| match *instruction {
        Insn::SeekRowid {
            cursor_id: cursor,
            src_reg: rowid_reg,
            target_pc,
        }
        | Insn::NotExists {
            cursor,
            rowid_reg,
            target_pc,
        } if cursor == wanted => Some((seek, rowid_reg, address(target_pc)?)),
        _ => None,
    })
}

/// Returns the address at which a cursor is opened, and its database.
fn opening(program: &PreparedProgram, cursor: usize) -> Result<(usize, usize)> {
    let found = numbered(program).find_map(|(address, instruction)| match *instruction {
        Insn::OpenWrite { cursor_id, db, .. } if cursor_id == cursor => Some((address, db)),
        _ => None,
    });
    found.ok_or_else(|| unexpected("REPLACE"))
}

impl Part {
    /// Reduces the subprogram of a DELETE to this part.
    pub(super) fn extract(self, editor: &mut Editor<'_>) -> Result {
        let program = editor.original;
        let found = numbered(program).find_map(|(delete, instruction)| match instruction {
            // The row is sought again after the BEFORE triggers.
            Insn::Delete { cursor_id, .. } => {
                Some((delete, last_seek(program, *cursor_id, delete)?))
            }
            _ => None,
        });
        let (delete, (seek, _, row_done)) = found.ok_or_else(|| unexpected("DELETE"))?;
        for (call, _) in calls(program) {
            if (call < seek) != (self == Self::Before) {
                editor.set(call, Insn::Noop);
            }
        }
        match self {
            Self::Before => {
                editor.set(seek, goto(row_done));
                programs::instructions_mut(&mut editor.program).for_each(keys::waive_all);
                pass_on_ignore(editor);
            }
            Self::Rest => {
                if let Some(first) = firings(program).find(|it| it.start < seek) {
                    editor.set(first.start, goto(seek));
                }
                omit_callers_work(editor, delete);
                skip_index(editor);
            }
        }
        Ok(())
    }
}

/// Makes a DELETE take the rowid that it would look up in an index on the rowid's alias. The entry is already removed.
fn skip_index(editor: &mut Editor<'_>) {
    let mut lookup = None;
    for (address, instruction) in numbered(editor.original) {
        match *instruction {
            Insn::SeekGE {
                start_reg,
                target_pc,
                ..
            }
            | Insn::SeekLE {
                start_reg,
                target_pc,
                ..
            } => lookup = Some((address, start_reg, target_pc)),
            Insn::RowSetAdd { rowset_reg, .. } => {
                if let Some((seek, value_reg, target_pc)) = lookup {
                    let target_pc = editor.append([
                        Insn::RowSetAdd {
                            rowset_reg,
                            value_reg,
                        },
                        Insn::Goto { target_pc },
                    ]);
                    editor.set(seek, Insn::Goto { target_pc });
                }
                return;
            }
            _ => {}
        }
    }
}

/// Makes `RAISE(IGNORE)` in a trigger end the program in the same way.
fn pass_on_ignore(editor: &mut Editor<'_>) {
    let mut ignore = halt(0, String::new());
    if let Insn::Halt { on_error, .. } = &mut ignore {
        *on_error = Some(ResolveType::Ignore);
    }
    let ignore = editor.append([ignore]);
    for instruction in programs::instructions_mut(&mut editor.program) {
        if let Insn::Program {
            ignore_jump_target, ..
        } = instruction
        {
            *ignore_jump_target = ignore;
        }
    }
}

/// Omits the foreign key checks and the index updates before the `Delete` at this address, and does not count the row.
fn omit_callers_work(editor: &mut Editor<'_>, delete: usize) {
    for instruction in programs::instructions_mut(&mut editor.program).take(delete + 1) {
        keys::waive(instruction);
        match instruction {
            Insn::IdxDelete { .. } => *instruction = Insn::Noop,
            Insn::Delete {
                is_part_of_update, ..
            } => *is_part_of_update = true,
            _ => {}
        }
    }
}

/// Edits the deletions of a program. If triggers are recursive, `levels` is the register of the remaining depth.
pub(super) fn edit(
    linker: &mut Linker<'_>,
    editor: &mut Editor<'_>,
    call: &Call,
    levels: Option<usize>,
) -> Result {
    let mut rechecked = None;
    let deletions = deletions(editor.original)?;
    for last in deletions
        .iter()
        .filter(|it| !it.inserts && it.index.is_none())
    {
        if recursion::clause_at(call, last.seek)? == Some(ResolveType::Replace) {
            delete_first(editor, last, &deletions);
        }
    }
    for deletion in deletions {
        let is_written_back = linker
            .written_back
            .contains(&deletion.table.to_ascii_lowercase());
        if is_written_back && !deletion.inserts {
            let message = format!(
                "REPLACE is not allowed for rows of {} in an UPDATE: deleting them runs foreign key actions or triggers \
                 that affect the same table, which could leave duplicate keys; delete the conflicting rows first",
                deletion.table
            );
            editor.before(deletion.seek + 1, [halt(code::ERROR, message)]);
            continue;
        }
        let fires = match levels {
            Some(levels) => fire_triggers(linker, editor, &deletion, levels)?,
            None => false,
        };
        // The deletions for one row are adjacent.
        if (fires || is_written_back) && deletion.inserts && rechecked != Some(deletion.cursor) {
            recheck_keys(editor, &deletion)?;
            rechecked = Some(deletion.cursor);
        }
    }
    Ok(())
}

/// Runs the deletion for the rowid before each deletion for another key of the same UPDATE. Under OR REPLACE, that is the
/// order in which SQLite fires their triggers.
fn delete_first(editor: &mut Editor<'_>, rowid: &Deletion<'_>, all: &[Deletion<'_>]) {
    let return_reg = editor.register();
    let leave = Insn::Return {
        return_reg,
        can_fallthrough: true,
    };
    editor.before(rowid.end, [leave]);
    editor.at_start([set_null(return_reg)]);
    for other in all
        .iter()
        .filter(|it| it.cursor == rowid.cursor && it.index.is_some())
    {
        // The instruction before the seek tests whether the rowid changes.
        let enter = Insn::Gosub {
            target_pc: target(rowid.seek - 1),
            return_reg,
        };
        let forget = set_null(return_reg);
        editor.before(other.seek, [enter, forget]);
    }
}

/// Makes a deletion fire the DELETE triggers of its table, and returns whether there are any.
fn fire_triggers(
    linker: &mut Linker<'_>,
    editor: &mut Editor<'_>,
    deletion: &Deletion<'_>,
    levels: usize,
) -> Result<bool> {
    let original = editor.original;
    let (_, database) = opening(original, deletion.cursor)?;
    let Some(program) = linker.carriers.deletion(database, deletion.table)? else {
        return Ok(false);
    };
    // If a BEFORE trigger keeps the row, the conflict remains.
    let kept = editor.append([violation(original, deletion.cursor, deletion.index)]);
    let mut call = |part| -> Result<Insn> {
        let program = linker.link(&Call {
            program: Arc::clone(&program),
            on_conflict: None,
            parameters: 1,
            part: Some(part),
            stages: OnceCell::new(),
        })?;
        if !deletion.inserts {
            linker.updating.push(Updating {
                part: program.clone(),
                database,
                table: deletion.table.to_ascii_lowercase(),
            });
        }
        Ok(Insn::Program {
            param_registers: vec![deletion.rowid, levels],
            program,
            ignore_jump_target: kept,
        })
    };
    editor.before(deletion.seek, [call(Part::Before)?]);
    // A BEFORE trigger may have deleted the row.
    let seek = Insn::NotExists {
        cursor: deletion.cursor,
        rowid_reg: deletion.rowid,
        target_pc: target(deletion.end),
    };
    editor.set(deletion.seek, seek);
    let target_pc = editor.append([call(Part::Rest)?, goto(deletion.end)]);
    editor.set(deletion.delete, Insn::Goto { target_pc });
    Ok(true)
}

/// A part of a deletion that runs while an UPDATE holds another row of the table.
pub(super) struct Updating {
    part: Subprogram,
    database: usize,
    table: String,
}

impl Updating {
    /// Returns the table if the part may write to it. All programs must be linked.
    pub(super) fn written_table(self) -> Result<Option<String>> {
        let (mut open, mut seen) = (vec![callee(&self.part)?], HashSet::new());
        while let Some(caller) = open.pop() {
            for (_, called) in calls(&caller) {
                let program = callee(called)?;
                if numbered(&program).any(|(_, it)| self.is_opened_by(it, &program)) {
                    return Ok(Some(self.table));
                }
                if seen.insert(Arc::as_ptr(&program)) {
                    open.push(program);
                }
            }
        }
        Ok(None)
    }

    fn is_opened_by(&self, instruction: &Insn, program: &PreparedProgram) -> bool {
        matches!(instruction, Insn::OpenWrite { cursor_id, db, .. } if *db == self.database
            && table_of(program, *cursor_id).is_some_and(|it| it.name.eq_ignore_ascii_case(&self.table)))
    }
}

/// Makes the INSERT of a deletion delay its index entries, and check its keys again.
fn recheck_keys(editor: &mut Editor<'_>, deletion: &Deletion<'_>) -> Result {
    let program = editor.original;
    let mut later = numbered(program).skip(deletion.end);
    let found = later.find_map(|(address, instruction)| match *instruction {
        Insn::Insert {
            cursor, key_reg, ..
        } if cursor == deletion.cursor => Some((address, key_reg)),
        _ => None,
    });
    let (insert, rowid_reg) = found.ok_or_else(|| unexpected("REPLACE"))?;
    let is_free = Insn::NotExists {
        cursor: deletion.cursor,
        rowid_reg,
        target_pc: target(editor.end() + 2),
    };
    editor.before(insert, [is_free, violation(program, deletion.cursor, None)]);

    let (opened, _) = opening(program, deletion.cursor)?;
    for (address, entry) in numbered(program).take(insert).skip(opened) {
        let Insn::IdxInsert {
            cursor_id,
            unpacked_start: Some(key),
            ..
        } = *entry
        else {
            continue;
        };
        let Some(index) = index_of(program, cursor_id).filter(|index| !index.ephemeral) else {
            continue;
        };
        // The row may have no entry in a partial index.
        let has_entry = editor.register();
        let flag = |value| integer(value, has_entry);
        editor.at_start([flag(0)]);
        editor.set(address, flag(1));
        let mut block = vec![flag(0)];
        if index.unique {
            block.push(Insn::NoConflict {
                cursor_id,
                target_pc: target(editor.end() + 4),
                record_reg: key,
                num_regs: index.columns.len(),
            });
            block.push(violation(program, deletion.cursor, Some(cursor_id)));
        }
        block.push(entry.clone());
        let skip = if_false(has_entry, target(editor.end() + 1 + block.len()));
        editor.before(insert, [skip].into_iter().chain(block));
    }
    Ok(())
}

/// Builds the instruction that reports a duplicate in the index with this cursor, or else a duplicate rowid.
fn violation(program: &PreparedProgram, table: usize, index: Option<usize>) -> Insn {
    if let Some(index) = index.and_then(|cursor| index_of(program, cursor)) {
        let columns = index.columns.iter();
        let columns: Vec<String> = columns
            .map(|column| format!("{}.{}", index.table_name, column.name))
            .collect();
        return halt(code::CONSTRAINT_UNIQUE, columns.join(", "));
    }
    let description = match table_of(program, table) {
        Some(table) => {
            let alias = table.get_rowid_alias_column();
            let name = alias.and_then(|(_, column)| column.name.as_deref());
            format!("{}.{}", table.name, name.unwrap_or("rowid"))
        }
        None => "rowid".to_owned(),
    };
    halt(code::CONSTRAINT_PRIMARYKEY, description)
}
