//! Editing of compiled programs, including the triggers and foreign key actions that they call.
//!
//! Jumps have absolute targets, so no instruction may change its address. New instructions are [appended](append), and
//! reached through a jump that replaces an existing instruction. Each edit is [verified](super::verifier).

use std::fmt::Display;
use std::panic::Location;
use std::sync::{Arc, OnceLock, Weak};

use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::insn::{Insn, Subprogram};
use limbo_core::{Connection, LimboError, PreparedProgram, Statement};

use super::verifier::Baseline;

type Result<T = ()> = std::result::Result<T, LimboError>;

/// An owned statement. A statement has about 2 KB, so a client's is boxed before it passes through the edits.
pub(crate) trait Handle: From<Statement> {
    fn get(&self) -> &Statement;
}

impl Handle for Statement {
    fn get(&self) -> &Statement {
        self
    }
}

impl Handle for Box<Statement> {
    fn get(&self) -> &Statement {
        self
    }
}

/// Whether `test` holds for a program or for one that it calls.
pub(crate) fn any(program: &PreparedProgram, test: &impl Fn(&PreparedProgram) -> bool) -> bool {
    test(program)
        || instructions(program).any(|instruction| match instruction {
            Insn::Program {
                program: Subprogram::PreparedProgram(called),
                ..
            } => any(called, test),
            _ => false,
        })
}

/// Returns the instructions of a program in the order of their addresses.
pub(crate) fn instructions(program: &PreparedProgram) -> impl Iterator<Item = &Insn> {
    program.insns.iter().map(|(instruction, _)| instruction)
}

/// Returns the instruction at an address.
pub(crate) fn at(program: &PreparedProgram, address: usize) -> Option<&Insn> {
    program.insns.get(address).map(|(it, _)| it)
}

/// Returns a statement that has not run yet, with the program that `edit` returns.
#[track_caller]
pub(crate) fn with_program<S: Handle>(
    statement: S,
    edit: impl FnOnce(Arc<PreparedProgram>) -> Result<Arc<PreparedProgram>>,
) -> Result<S> {
    let mode = statement.get().get_query_mode();
    let program = statement.get().get_program();
    let (connection, prepared) = (
        Arc::clone(&program.connection),
        Arc::clone(program.prepared()),
    );
    let (pager, tail) = (
        Arc::clone(statement.get().get_pager()),
        statement.get().tail_offset(),
    );
    // The statement has the only other reference, so the program need not be copied.
    drop(statement);
    let baseline = Baseline::of(&prepared);
    let edited = edit(prepared)?;
    baseline.verify(&edited, Location::caller())?;
    Ok(Statement::new(edited.bind(connection), pager, mode, tail).into())
}

/// Runs a sequence of instructions that no statement compiles to. Fails with `SchemaUpdated` if one of them does.
pub(crate) fn run(
    connection: &Arc<Connection>,
    instructions: impl IntoIterator<Item = Insn>,
) -> Result {
    let mut statement = with_program(connection.prepare("VALUES (0)")?, |mut shared| {
        let program = Arc::make_mut(&mut shared);
        replace(program, 0, goto(program.insns.len()))?;
        let halt = super::instructions::halt(0, String::new());
        append(program, instructions.into_iter().chain([halt]));
        Ok(shared)
    })?;
    // After that error, the engine compiles the text again and runs it instead.
    match statement.run_collect_rows()?.is_empty() {
        true => Ok(()),
        false => Err(LimboError::SchemaUpdated),
    }
}

/// Applies `edit` to a program and to each program that it calls.
#[track_caller]
pub(crate) fn edit_all(
    program: &mut Arc<PreparedProgram>,
    edit: &mut dyn FnMut(&mut PreparedProgram) -> Result,
) -> Result {
    edit_all_as(Location::caller(), program, edit)
}

/// Like [`edit_all`]. An error of the verifier names `editor` instead of the caller.
pub(crate) fn edit_all_as(
    editor: &dyn Display,
    program: &mut Arc<PreparedProgram>,
    edit: &mut dyn FnMut(&mut PreparedProgram) -> Result,
) -> Result {
    edit_called(program, &mut Vec::new(), &mut |program| {
        let baseline = Baseline::of(program);
        edit(program)?;
        baseline.verify(program, editor)
    })
}

/// How a recursive foreign key action refers to the program that contains it.
type Backlink = Arc<OnceLock<Weak<PreparedProgram>>>;

/// `callers` are the programs that are being edited, outermost first: the address of the original, and the link to its
/// replacement.
fn edit_called(
    shared: &mut Arc<PreparedProgram>,
    callers: &mut Vec<(*const PreparedProgram, Backlink)>,
    edit: &mut dyn FnMut(&mut PreparedProgram) -> Result,
) -> Result {
    let own_link = Backlink::default();
    callers.push((Arc::as_ptr(shared), Arc::clone(&own_link)));
    let program = Arc::make_mut(shared);
    for (instruction, _) in &mut program.insns {
        let Insn::Program {
            program: called, ..
        } = instruction
        else {
            continue;
        };
        match called {
            Subprogram::PreparedProgram(called) => edit_called(called, callers, edit)?,
            Subprogram::Pending(link) => {
                let original = link.get().map(Weak::as_ptr);
                let mut callers = callers.iter().rev();
                if let Some((_, new)) = callers.find(|(address, _)| Some(*address) == original) {
                    *link = Arc::clone(new);
                }
            }
        }
    }
    edit(program)?;
    callers.pop();
    own_link.get_or_init(|| Arc::downgrade(shared));
    Ok(())
}

/// Returns an address as the target of a jump.
pub(crate) fn target(address: usize) -> BranchOffset {
    // No program that fits in memory has more instructions.
    BranchOffset::Offset(u32::try_from(address).unwrap_or(u32::MAX))
}

/// Returns the address that a jump leads to.
pub(crate) fn address(target: BranchOffset) -> Option<usize> {
    match target {
        BranchOffset::Offset(address) => usize::try_from(address).ok(),
        _ => None,
    }
}

/// Returns an unconditional jump.
pub(crate) fn goto(address: usize) -> Insn {
    Insn::Goto {
        target_pc: target(address),
    }
}

/// Allocates consecutive registers, and returns the first. They are NULL when the program starts.
pub(crate) fn allocate(program: &mut PreparedProgram, registers: usize) -> usize {
    program.max_registers += registers;
    program.max_registers - registers
}

/// Adds instructions at the end of a program.
pub(crate) fn append(program: &mut PreparedProgram, instructions: impl IntoIterator<Item = Insn>) {
    let addresses = program.insns.len()..;
    program
        .insns
        .extend(instructions.into_iter().zip(addresses));
}

/// Replaces the instruction at an address, and returns the old one.
pub(crate) fn replace(program: &mut PreparedProgram, address: usize, new: Insn) -> Result<Insn> {
    let missing = || LimboError::InternalError(format!("no instruction at address {address}"));
    let (instruction, _) = program.insns.get_mut(address).ok_or_else(missing)?;
    Ok(std::mem::replace(instruction, new))
}

/// Runs instructions before the one at `address`, which is moved after them. They are [appended](append).
pub(crate) fn insert_before(
    program: &mut PreparedProgram,
    address: usize,
    instructions: impl IntoIterator<Item = Insn>,
) -> Result {
    let moved = replace(program, address, goto(program.insns.len()))?;
    append(program, instructions);
    append(program, [moved, goto(address + 1)]);
    Ok(())
}
