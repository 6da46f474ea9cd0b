//! Conflicts are resolved by the clauses as they were written, where the compiled program has lost one.
//!
//! ```sql
//! CREATE TRIGGER g AFTER INSERT ON a BEGIN INSERT OR IGNORE INTO b VALUES (1, 1) ON CONFLICT (k) DO UPDATE SET n = 2; END;
//! INSERT OR FAIL INTO a VALUES (1);    -- fails if another key of b conflicts
//! ```
//!
//! | Lost clause | Edit |
//! |---|---|
//! | An outer one, over an OR IGNORE that has [become DO NOTHING](super::upsert_resolution) | The jumps to DO NOTHING become the key's error. REPLACE is [not supported](super::unresolved_conflicts) there |
//! | That OR IGNORE, for the other conflicts in triggers | The error names the remedy |
//! | That of NOT NULL, which the engine omits after a BEFORE UPDATE trigger | IGNORE, FAIL and ROLLBACK are restored |

use std::sync::atomic::Ordering;

use ferrolite_sql_bytecode::instructions::{halt, numbered, table_of};
use ferrolite_sql_bytecode::programs::{self, at};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::verifier::stages::{self, Stage};
use ferrolite_sql_bytecode::{BranchOffset, Insn, PreparedProgram};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_runtime::{MAIN, context};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{patterns, upserts};
use ferrolite_sql_syntax::parser::definition;
use limbo_core::schema::Schema;
use turso_parser::ast::{ResolveType, Stmt, TriggerCmd, TriggerEvent, UpsertDo};

use super::insert_program;
use crate::workarounds::triggers;

/// The instructions to replace in one program.
type Edits = Vec<(usize, Insn)>;

/// Whether a program may have lost a clause, other than the statement's OR IGNORE.
pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    let has_upsert = |it: &TriggerCmd| {
        matches!(
            it,
            TriggerCmd::Insert {
                upsert: Some(_),
                ..
            }
        )
    };
    null_clauses(program).next().is_some()
        || program.trigger.as_ref().is_some_and(|trigger| {
            let mut words = trigger.sql.as_bytes().windows("ignore".len());
            trigger.commands.iter().any(has_upsert)
                && (trigger.sql.is_empty()
                    || trigger.temporary
                    || words.any(|it| it.eq_ignore_ascii_case(b"ignore")))
        })
}

/// Returns the clauses of NOT NULL in the tables of a program, each with the description of its error.
fn null_clauses(program: &PreparedProgram) -> impl Iterator<Item = (String, ResolveType)> {
    let tables = (0..programs::cursors(program).len()).filter_map(|it| table_of(program, it));
    tables.flat_map(|table| {
        table.columns().iter().filter_map(|column| {
            let clause = column.notnull_conflict_clause?;
            Some((
                format!("{}.{}", table.name, column.name.as_deref()?),
                clause,
            ))
        })
    })
}

/// Returns the edits of a statement's programs, in the order in which they are made: each follows those that it calls.
pub(crate) fn edits(statement: &PreparedProgram, schema: &Schema) -> Vec<Edits> {
    // The program does not tell OR ABORT from no clause.
    let clause = match statement.resolve_type {
        ResolveType::Abort => definition(&statement.sql).and_then(|it| patterns::or_conflict(&it)),
        other => Some(other),
    };
    let mut all = Vec::new();
    collect(statement, schema, clause, &mut all);
    all
}

pub(crate) fn edit(program: &mut PreparedProgram, edits: Option<Edits>) -> Result<Recognition> {
    let Some(edits) = edits else {
        return Ok(Recognition::Failed);
    };
    for (address, instruction) in edits {
        programs::replace(program, address, instruction)?;
    }
    let journal = &program.needs_stmt_subtransactions;
    journal.fetch_or(!program.is_subprogram, Ordering::Relaxed);
    Ok(Recognition::Complete)
}

/// `outer` is the clause that overrides those of the program's commands.
fn collect(
    program: &PreparedProgram,
    schema: &Schema,
    outer: Option<ResolveType>,
    all: &mut Vec<Edits>,
) {
    let commands = commands(program, schema);
    let stages = stages::of(program, |it| matches!(it, Insn::ResetCount));
    let is_insert = !program.is_subprogram && insert_program::write(program).is_some();
    // The stage whose INSERT has written its row, and where the latest trigger skips a row to.
    let (mut written, mut next_row) = (None, None);
    let mut own = Vec::new();
    for (address, instruction) in numbered(program) {
        let stage = stages.get(address);
        let command = match stage {
            Some(Stage::After(position)) => commands.get(*position),
            _ => None,
        };
        let inserts = command.map_or(is_insert, |it| it.inserts);
        let clause = outer.or(command.and_then(|it| it.clause));
        if let Insn::Program {
            ignore_jump_target, ..
        } = *instruction
        {
            next_row = Some((stage, ignore_jump_target));
        }
        if insert_program::inserts(program, instruction).is_some() {
            written = stage;
        } else if let Some(called) = triggers::called(instruction) {
            let inherited = match called.trigger.as_ref().map(|it| &it.event) {
                None | Some(TriggerEvent::Delete) => None,
                // DO UPDATE has fired it.
                Some(TriggerEvent::Update | TriggerEvent::UpdateOf(_)) if inserts => {
                    Some(ResolveType::Abort)
                }
                Some(_) => clause,
            };
            collect(called, schema, inherited, all);
        } else if let Some(outer) = outer.filter(|it| *it != ResolveType::Ignore)
            && command.is_some_and(|it| it.has_added_clause)
        {
            own.extend(skip(program, address, outer));
        } else if clause == Some(ResolveType::Ignore) && command.is_some() && written != stage {
            own.extend(not_ignored(instruction).map(|it| (address, it)));
        } else if clause.is_none()
            && !inserts
            && (command.is_some() || !program.is_subprogram)
            && let Some((_, next_row)) = next_row.filter(|it| it.0 == stage)
        {
            own.extend(null_check(program, instruction, next_row).map(|it| (address, it)));
        }
    }
    all.push(own);
}

/// Returns the replacement for the error of a constraint whose row OR IGNORE should have skipped.
fn not_ignored(instruction: &Insn) -> Option<Insn> {
    let mut error = instruction.clone();
    let (Insn::Halt {
        err_code,
        description,
        on_error,
        constraint_info,
        ..
    }
    | Insn::HaltIfNull {
        err_code,
        description,
        on_error,
        constraint_info,
        ..
    }) = &mut error
    else {
        return None;
    };
    if !insert_program::is_conflict(*err_code) {
        return None;
    }
    *description = format!(
        "OR IGNORE is not supported for the constraint {description} in a trigger, because that INSERT has or fires \
         DO UPDATE; skip the row in the trigger, with ON CONFLICT DO NOTHING or a WHERE"
    );
    (*err_code, *on_error, *constraint_info) = (code::ERROR as usize, None, None);
    Some(error)
}

/// Returns a check of NOT NULL with the clause of its column, if it lacks that.
fn null_check(
    program: &PreparedProgram,
    instruction: &Insn,
    next_row: BranchOffset,
) -> Option<Insn> {
    let mut check = instruction.clone();
    let Insn::HaltIfNull {
        target_reg,
        description,
        on_error,
        ..
    } = &mut check
    else {
        return None;
    };
    match null_clauses(program)
        .find(|it| it.0.eq_ignore_ascii_case(description))?
        .1
    {
        ResolveType::Ignore => Some(Insn::IsNull {
            reg: *target_reg,
            target_pc: next_row,
        }),
        ResolveType::Abort | ResolveType::Replace => None,
        clause => (on_error.replace(clause) != Some(clause)).then_some(check),
    }
}

/// A command of a trigger that writes.
struct Command {
    inserts: bool,
    /// Its OR clause as it was written.
    clause: Option<ResolveType>,
    /// Its only DO NOTHING stands for OR IGNORE.
    has_added_clause: bool,
}

fn commands(program: &PreparedProgram, schema: &Schema) -> Vec<Command> {
    let Some(trigger) = &program.trigger else {
        return Vec::new();
    };
    let writes = |it: &&TriggerCmd| !matches!(it, TriggerCmd::Select(_));
    let compiled = trigger.commands.iter().filter(writes);
    // The engine has only the rewritten text of a temporary trigger, and none for the copy of a trigger on a view.
    let temporary = context::current().and_then(|it| it.temporary.schema());
    let declared = temporary
        .as_deref()
        .filter(|_| trigger.temporary)
        .unwrap_or(schema);
    let of_view = trigger
        .name
        .strip_suffix(&format!(" of {}", trigger.table_name));
    let name = of_view.unwrap_or(&trigger.name);
    let original = declared
        .triggers(MAIN)
        .find(|it| it.name.eq_ignore_ascii_case(name));
    let original = original.filter(|_| trigger.temporary || trigger.sql.is_empty());
    let parsed = definition(original.map_or(&trigger.sql, |it| &it.sql));
    let written = match &parsed {
        Some(Stmt::CreateTrigger { commands, .. })
            if commands.iter().filter(writes).count() == compiled.clone().count() =>
        {
            commands
        }
        _ => &trigger.commands,
    };
    let pairs = written.iter().filter(writes).zip(compiled);
    let commands = pairs.map(|(written, compiled)| {
        let clause = match written {
            TriggerCmd::Insert { or_conflict, .. } | TriggerCmd::Update { or_conflict, .. } => {
                *or_conflict
            }
            TriggerCmd::Delete { .. } | TriggerCmd::Select(_) => None,
        };
        Command {
            inserts: matches!(compiled, TriggerCmd::Insert { .. }),
            clause,
            has_added_clause: clause == Some(ResolveType::Ignore)
                && skipping_clauses(written) == 0
                && skipping_clauses(compiled) == 1,
        }
    });
    commands.collect()
}

/// Counts the DO NOTHING clauses of a command.
fn skipping_clauses(command: &TriggerCmd) -> usize {
    let TriggerCmd::Insert { upsert, .. } = command else {
        return 0;
    };
    let clauses = upserts::clauses(upsert.as_deref());
    clauses
        .filter(|it| it.do_clause == UpsertDo::Nothing)
        .count()
}

/// If the check of a key begins at an address and leads to DO NOTHING, returns the address of that jump and its error.
fn skip(program: &PreparedProgram, check: usize, outer: ResolveType) -> Option<(usize, Insn)> {
    let at_offset = |offset: usize| at(program, check + offset);
    let (jump, mut error) = match (at_offset(0)?, at_offset(1)?, at_offset(2)?) {
        (Insn::NoConflict { .. }, Insn::Goto { .. }, error @ Insn::Halt { .. }) => {
            (check + 1, error.clone())
        }
        (
            &Insn::NotExists {
                cursor, rowid_reg, ..
            },
            &Insn::Copy { src_reg, .. },
            &Insn::Goto { target_pc },
        ) if src_reg == rowid_reg
            && matches!(
                at(program, programs::address(target_pc)?)?,
                Insn::Goto { .. }
            ) =>
        {
            let table = table_of(program, cursor)?;
            let alias = table.get_rowid_alias_column();
            let column = alias.and_then(|(_, it)| it.name.as_deref());
            let description = format!("{}.{}", table.name, column.unwrap_or("rowid"));
            (check + 2, halt(code::CONSTRAINT_PRIMARYKEY, description))
        }
        _ => return None,
    };
    if let Insn::Halt {
        description,
        on_error,
        ..
    } = &mut error
    {
        if outer == ResolveType::Replace {
            let message = format!(
                "REPLACE cannot override the OR IGNORE of a trigger for the conflict on {description}, because that INSERT \
                 has or fires DO UPDATE; write ON CONFLICT DO NOTHING in the trigger instead of OR IGNORE"
            );
            return Some((jump, halt(code::ERROR, message)));
        }
        *on_error = Some(outer);
    }
    Some((jump, error))
}
