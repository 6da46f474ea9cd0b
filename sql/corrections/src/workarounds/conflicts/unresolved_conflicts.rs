//! A conflict that an upsert [cannot resolve](super::upsert_resolution) is not reported as a duplicate.
//!
//! ```sql
//! INSERT OR REPLACE INTO parent VALUES (1, 'taken') ON CONFLICT (id) DO NOTHING
//! ```
//!
//! SQLite replaces the other row. The engine fails with `UNIQUE constraint failed`, which an application would take for
//! the answer to its statement. The error instead says what is not supported.

use std::sync::atomic::Ordering;

use ferrolite_sql_bytecode::instructions::{halt, index_of, numbered, table_of};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{InsertFlags, Insn, PreparedProgram, programs};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{ResolveType, TriggerCmd};

use super::upsert_resolution::Plan;

pub(crate) fn is_in_trigger(program: &PreparedProgram) -> bool {
    let mut commands = program.trigger.iter().flat_map(|it| &it.commands);
    commands.any(|it| {
        matches!(
            it,
            TriggerCmd::Insert {
                upsert: Some(_),
                ..
            }
        )
    })
}

/// Edits a client's statement with its `plan`, or one of its triggers. With `replaces`, the statement has OR REPLACE.
pub(crate) fn edit(
    program: &mut PreparedProgram,
    plan: Option<&Plan>,
    replaces: bool,
) -> Result<Recognition> {
    let mut failures = Vec::new();
    for (address, instruction) in numbered(program) {
        let Insn::Halt {
            err_code,
            description,
            constraint_info,
            ..
        } = instruction
        else {
            continue;
        };
        let index = constraint_info
            .as_ref()
            .and_then(|it| it.index_name.clone());
        if !matches!(
            u32::try_from(*err_code),
            Ok(code::CONSTRAINT_UNIQUE | code::CONSTRAINT_PRIMARYKEY)
        ) || belongs_to_update(program, address)
        {
            continue;
        }
        let is_unresolved = match (&program.trigger, constraint_info) {
            (Some(_), Some(info)) => {
                is_resolved_by_sqlite(program, &info.table_name, index.as_deref(), replaces)
            }
            _ => !program.is_subprogram && plan.is_some_and(|it| it.unresolved.contains(&index)),
        };
        if is_unresolved {
            let message = format!(
                "an upsert cannot apply REPLACE or IGNORE to the conflict on {description} in a trigger, on a parent table or \
                 under recursive_triggers; add an ON CONFLICT clause for that constraint"
            );
            failures.push((address, halt(code::ERROR, message)));
        }
    }
    for (address, failure) in failures {
        programs::replace(program, address, failure)?;
        program
            .needs_stmt_subtransactions
            .fetch_or(!program.is_subprogram, Ordering::Relaxed);
    }
    Ok(Recognition::Complete)
}

/// Whether the next write after an address is that of an UPDATE or a DO UPDATE.
fn belongs_to_update(program: &PreparedProgram, address: usize) -> bool {
    let mut later = programs::instructions(program).skip(address);
    matches!(later.find(|it| matches!(it, Insn::Insert { .. })), Some(Insn::Insert { flag, .. }) if flag.has(InsertFlags::SKIP_LAST_ROWID))
}

/// Whether REPLACE or IGNORE applies to a key in each INSERT of a trigger into its table, and those are upserts.
fn is_resolved_by_sqlite(
    program: &PreparedProgram,
    table: &str,
    index: Option<&str>,
    replaces: bool,
) -> bool {
    let declared = (0..programs::cursors(program).len()).find_map(|cursor| match index {
        Some(name) => {
            index_of(program, cursor)
                .filter(|it| it.name == name)?
                .on_conflict
        }
        None => {
            table_of(program, cursor)
                .filter(|it| it.name == table && it.get_rowid_alias_column().is_some())?
                .rowid_alias_conflict_clause
        }
    });
    let mut commands = program.trigger.iter().flat_map(|it| &it.commands);
    is_in_trigger(program)
        && commands.all(|command| match command {
            TriggerCmd::Insert {
                tbl_name,
                or_conflict,
                upsert,
                ..
            } if tbl_name.as_str().eq_ignore_ascii_case(table) => {
                upsert.is_some()
                    && (replaces
                        || matches!(
                            or_conflict.or(declared),
                            Some(ResolveType::Replace | ResolveType::Ignore)
                        ))
            }
            _ => true,
        })
}
