//! Proves that a write cannot keep a violation of an immediate foreign key.
//!
//! The engine counts such violations for each program, so a trigger has a count of its own. It tests the count at the
//! regular end of that program, and at `FkCheck`. Changes can escape that test in these ways:
//!
//! | Way | Protection |
//! |---|---|
//! | `RAISE(IGNORE)`, a returned row, or an error that the caller ignores | [`verify`] finds a test on each path, in all builds |
//! | FAIL, which ends all programs at once | The session looks for orphans if the statement [may keep a violation](may_keep_violation) |
//! | The session retries the statement without its checks | It looks for orphans in the [tables of that program](written_tables). If it must choose them before the compilation, they are [verified](verify_counted) in all builds |
//! | An edit removes a check | The edit must [waive] it. Tests and debug builds verify that |

use limbo_core::vdbe::insn::Insn;
use limbo_core::{LimboError, PreparedProgram};
use turso_parser::ast::ResolveType;

use super::effects::{Effect, Summary};
use crate::instructions::{is_action, is_called, numbered, table_of};
use crate::programs::{self, all, at, called, instructions};

type Result = std::result::Result<(), LimboError>;

/// SQLite's extended result code for a violated foreign key.
const VIOLATION: usize = 787;

/// Whether an instruction counts a violation of an immediate key.
fn counts(instruction: &Insn) -> bool {
    matches!(
        instruction,
        Insn::FkCounter {
            increment_value: 1..,
            deferred: false,
            ..
        }
    )
}

/// Whether a program itself counts violations of immediate keys.
pub fn has_count(program: &PreparedProgram) -> bool {
    instructions(program).any(counts)
}

/// Whether an instruction counts a violation of an immediate key, or fails for one. RESTRICT has the code of a trigger.
pub(super) fn is_check(instruction: &Insn) -> bool {
    counts(instruction)
        || matches!(instruction, Insn::Halt { description, on_error, .. }
            if description == "FOREIGN KEY constraint failed" && *on_error != Some(ResolveType::Fail))
}

/// Disables an instruction if it counts or reports a violation. The caller must enforce the key in another way.
pub fn waive(instruction: &mut Insn) {
    match instruction {
        Insn::Halt {
            err_code: VIOLATION,
            ..
        }
        | Insn::FkCounter {
            increment_value: 0..,
            deferred: false,
            ..
        } => {
            *instruction = Insn::FkCounter {
                constraint_info: None,
                increment_value: 0,
                deferred: false,
            };
        }
        Insn::FkCounter { .. } => *instruction = Insn::Noop,
        _ => {}
    }
}

/// Like [`waive`], and also disables RESTRICT.
pub fn waive_all(instruction: &mut Insn) {
    if is_check(instruction)
        && let Insn::Halt { err_code, .. } = instruction
    {
        *err_code = VIOLATION;
    }
    waive(instruction);
}

pub(super) fn is_waived(instruction: &Insn) -> bool {
    matches!(
        instruction,
        Insn::FkCounter {
            increment_value: 0,
            ..
        }
    )
}

/// Whether an instruction is `RAISE(IGNORE)`.
pub fn ignores(instruction: &Insn) -> bool {
    matches!(
        instruction,
        Insn::Halt {
            on_error: Some(ResolveType::Ignore),
            ..
        }
    )
}

/// Whether an instruction of a program names a resolution.
pub fn names(program: &PreparedProgram, resolution: ResolveType) -> bool {
    instructions(program).any(|it| {
        matches!(it, Insn::Halt { on_error, .. } | Insn::HaltIfNull { on_error, .. } if *on_error == Some(resolution))
    })
}

/// Whether an error may end a statement with FAIL or ROLLBACK.
pub fn may_end_with(statement: &PreparedProgram, resolution: ResolveType) -> bool {
    all(statement).any(|it| it.resolve_type == resolution || names(it, resolution))
}

/// Whether FAIL may end a statement, and keep its changes, while a key is violated.
pub fn may_keep_violation(statement: &PreparedProgram) -> bool {
    // Outside of a transaction, FAIL also commits without a test of the deferred keys.
    let counts_any = |it: &Insn| {
        matches!(
            it,
            Insn::FkCounter {
                increment_value: 1..,
                ..
            }
        )
    };
    let is_own = statement.resolve_type == ResolveType::Fail || names(statement, ResolveType::Fail);
    may_end_with(statement, ResolveType::Fail)
        && programs::any(statement, &|it| instructions(it).any(counts_any))
        || is_own && programs::any(statement, &|it| instructions(it).any(is_action))
}

/// Returns the tables that a statement, its triggers and its foreign key actions open for writing.
pub fn written_tables(statement: &PreparedProgram) -> Vec<String> {
    let mut tables = Vec::new();
    for program in all(statement) {
        tables.extend(instructions(program).filter_map(|it| match *it {
            Insn::OpenWrite { cursor_id, .. } => {
                // The stand-in of a virtual table has no pages, and no keys.
                let table = table_of(program, cursor_id).filter(|it| it.root_page > 0)?;
                Some(table.name.clone())
            }
            _ => None,
        }));
    }
    tables.sort_unstable();
    tables.dedup();
    tables
}

/// Fails if a statement that is compiled without its checks writes to another table than those whose orphans are `counted`.
pub fn verify_counted(statement: &PreparedProgram, counted: &[String]) -> Result {
    match written_tables(statement)
        .iter()
        .find(|it| !counted.contains(it))
    {
        Some(table) => Err(unchecked(&format!("a write to {table}"))),
        None => Ok(()),
    }
}

/// Fails if a counted violation can leave one of the programs of a statement without a test.
pub fn verify(statement: &PreparedProgram) -> Result {
    for program in all(statement) {
        if program.resolve_type == ResolveType::Ignore
            && called(program).any(|it| programs::any(it, &has_count))
        {
            return Err(unchecked("an ignored error"));
        }
        let is_exit =
            |it: &Insn| ignores(it) || matches!(it, Insn::ResultRow { .. }) && !is_called(program);
        if !has_count(program) || !instructions(program).any(is_exit) {
            continue;
        }
        let counters = numbered(program).filter(|(_, it)| counts(it));
        let is_test = |address| {
            matches!(
                at(program, address),
                Some(Insn::FkCheck { deferred: false })
            )
        };
        let reached = reached(
            &Summary::of(program),
            counters.map(|it| it.0).collect(),
            is_test,
        );
        if let Some(((address, _), _)) = numbered(program)
            .zip(reached)
            .find(|((_, it), is_reached)| *is_reached && is_exit(it))
        {
            return Err(unchecked(&format!("instruction {address}")));
        }
    }
    Ok(())
}

fn unchecked(cause: &str) -> LimboError {
    LimboError::InternalError(format!(
        "the compiled program could keep a foreign key violation after {cause}"
    ))
}

/// Returns whether each instruction may run after one of those in `open`, without an instruction in between that `stops`.
pub(super) fn reached(
    program: &Summary,
    mut open: Vec<usize>,
    stops: impl Fn(usize) -> bool,
) -> Vec<bool> {
    let mut links = std::collections::HashMap::<usize, Vec<usize>>::new();
    for effect in (0..program.len()).flat_map(|address| program.at(address)) {
        if let Effect::Link { register, target } = *effect {
            links.entry(register).or_default().push(target);
        }
    }
    let mut reached = vec![false; program.len()];
    while let Some(address) = open.pop() {
        if reached
            .get_mut(address)
            .is_none_or(|it| std::mem::replace(it, true))
            || stops(address)
        {
            continue;
        }
        for effect in program.at(address) {
            match effect {
                Effect::Jump(target) => open.push(*target),
                Effect::Indirect(register) => {
                    open.extend(links.remove(register).into_iter().flatten())
                }
                _ => {}
            }
        }
        if !program.at(address).contains(&Effect::Stop) {
            open.push(address + 1);
        }
    }
    reached
}
