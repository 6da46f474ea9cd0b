//! Editing of compiled programs, including the triggers and foreign key actions that they call.
//!
//! Jumps have absolute targets, so no instruction may change its address. New instructions are [appended](append), and
//! reached through a jump that replaces an existing instruction. Each edit is [verified](super::verifier).

use std::fmt::Display;
use std::ops::Range;
use std::panic::Location;
use std::sync::{Arc, OnceLock, Weak};

use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::ProgramState;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::execute::op_vupdate;
use limbo_core::vdbe::insn::{Insn, Subprogram};
use limbo_core::{Connection, LimboError, PreparedProgram, Statement};

use super::verifier::Baseline;

type Result<T = ()> = std::result::Result<T, LimboError>;

/// An owned statement. A statement has about 2 KB, so a client's is boxed before it passes through the edits.
pub trait Handle: From<Statement> {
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
pub fn any(program: &PreparedProgram, test: &impl Fn(&PreparedProgram) -> bool) -> bool {
    test(program) || called(program).any(|it| any(it, test))
}

/// Returns the programs that a program calls, without the recursive calls.
pub(crate) fn called(program: &PreparedProgram) -> impl Iterator<Item = &PreparedProgram> {
    instructions(program).filter_map(|it| match it {
        Insn::Program {
            program: Subprogram::PreparedProgram(called),
            ..
        } => Some(&**called),
        _ => None,
    })
}

/// Returns a statement and the programs that it calls. Each has one caller that owns it.
pub fn all(statement: &PreparedProgram) -> impl Iterator<Item = &PreparedProgram> {
    let (mut first, mut open) = (Some(statement), Vec::new());
    std::iter::from_fn(move || {
        let program = first.take().or_else(|| open.pop())?;
        open.extend(called(program));
        Some(program)
    })
}

/// Returns the instructions of a program in the order of their addresses.
#[inline]
pub fn instructions(program: &PreparedProgram) -> impl Iterator<Item = &Insn> {
    program.insns.iter().map(|(instruction, _)| instruction)
}

/// Like [`instructions`], for changes that leave each instruction at its address.
#[inline]
pub fn instructions_mut(program: &mut PreparedProgram) -> impl Iterator<Item = &mut Insn> {
    program.insns.iter_mut().map(|(instruction, _)| instruction)
}

/// Returns the number of instructions, which is the address of the next one that is [appended](append).
#[inline]
pub fn len(program: &PreparedProgram) -> usize {
    program.insns.len()
}

/// Returns the number of registers.
#[inline]
pub fn registers(program: &PreparedProgram) -> usize {
    program.max_registers
}

/// Returns what each cursor is opened on, in the order of their numbers.
#[inline]
pub fn cursors(program: &PreparedProgram) -> impl ExactSizeIterator<Item = &CursorType> {
    program.cursor_ref.iter().map(|(_, kind)| kind)
}

/// Returns what a cursor is opened on.
#[inline]
pub fn cursor(program: &PreparedProgram, cursor: usize) -> Option<&CursorType> {
    program.cursor_ref.get(cursor).map(|(_, kind)| kind)
}

pub fn cursor_mut(program: &mut PreparedProgram, cursor: usize) -> Option<&mut CursorType> {
    program.cursor_ref.get_mut(cursor).map(|(_, kind)| kind)
}

/// Returns the instruction at an address.
#[inline]
pub fn at(program: &PreparedProgram, address: usize) -> Option<&Insn> {
    program.insns.get(address).map(|(it, _)| it)
}

/// Returns a statement that has not run yet, with the program that `edit` returns.
#[track_caller]
pub fn with_program<S: Handle>(
    statement: S,
    edit: impl FnOnce(Arc<PreparedProgram>) -> Result<Arc<PreparedProgram>>,
) -> Result<S> {
    let mode = statement.get().get_query_mode();
    let program = statement.get().get_program();
    let connection = Arc::clone(&program.connection);
    let prepared = Arc::clone(program.prepared());
    let pager = Arc::clone(statement.get().get_pager());
    let tail = statement.get().tail_offset();
    // The statement has the only other reference, so the program need not be copied.
    drop(statement);
    let baseline = Baseline::of(&prepared);
    let edited = edit(prepared)?;
    baseline.verify(&edited, Location::caller())?;
    Ok(Statement::new(edited.bind(connection), pager, mode, tail).into())
}

/// Runs a sequence of instructions that no statement compiles to. Fails with `SchemaUpdated` if one of them does.
pub fn run(connection: &Arc<Connection>, instructions: impl IntoIterator<Item = Insn>) -> Result {
    let mut statement = with_program(connection.prepare("VALUES (0)")?, |mut shared| {
        let program = Arc::make_mut(&mut shared);
        divert(program, 0)?;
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

/// Runs one `VUpdate` of a program outside any statement. All its registers but one are NULL.
pub fn run_update(
    program: &Arc<PreparedProgram>,
    connection: &Arc<Connection>,
    update: &Insn,
    (register, value): (usize, limbo_core::Value),
) -> Result {
    let mut state = ProgramState::new(registers(program), 0);
    state.set_register(register, limbo_core::Register::Value(value));
    let program = Arc::clone(program).bind(Arc::clone(connection));
    let ran = op_vupdate(&program, &mut state, update, &connection.get_pager());
    ran.map(drop).map_err(|error| *error)
}

/// Applies `edit` to a program and to each program that it calls.
#[track_caller]
pub fn edit_all(
    program: &mut Arc<PreparedProgram>,
    edit: &mut dyn FnMut(&mut PreparedProgram) -> Result,
) -> Result {
    edit_all_as(Location::caller(), program, edit)
}

/// Like [`edit_all`]. An error of the verifier names `editor` instead of the caller.
pub fn edit_all_as(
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
#[inline]
pub fn target(address: usize) -> BranchOffset {
    // No program that fits in memory has more instructions.
    BranchOffset::Offset(u32::try_from(address).unwrap_or(u32::MAX))
}

/// Returns the address that a jump leads to.
#[inline]
pub fn address(target: BranchOffset) -> Option<usize> {
    match target {
        BranchOffset::Offset(address) => usize::try_from(address).ok(),
        _ => None,
    }
}

/// Returns an unconditional jump.
#[inline]
pub fn goto(address: usize) -> Insn {
    Insn::Goto {
        target_pc: target(address),
    }
}

/// Allocates consecutive registers, and returns the first. They are NULL when the program starts.
pub fn allocate(program: &mut PreparedProgram, registers: usize) -> usize {
    program.max_registers += registers;
    program.max_registers - registers
}

/// Adds instructions at the end of a program.
pub fn append(program: &mut PreparedProgram, instructions: impl IntoIterator<Item = Insn>) {
    let addresses = program.insns.len()..;
    program
        .insns
        .extend(instructions.into_iter().zip(addresses));
}

/// Replaces the instruction at an address, and returns the old one.
pub fn replace(program: &mut PreparedProgram, address: usize, new: Insn) -> Result<Insn> {
    let missing = || LimboError::InternalError(format!("no instruction at address {address}"));
    let (instruction, _) = program.insns.get_mut(address).ok_or_else(missing)?;
    Ok(std::mem::replace(instruction, new))
}

/// Replaces the instruction at an address with a jump to the next one that is [appended](append), and returns the old one.
pub fn divert(program: &mut PreparedProgram, address: usize) -> Result<Insn> {
    replace(program, address, goto(program.insns.len()))
}

/// Runs instructions before the one at `address`, which is moved after them. They are [appended](append).
pub fn insert_before(
    program: &mut PreparedProgram,
    address: usize,
    instructions: impl IntoIterator<Item = Insn>,
) -> Result {
    let moved = divert(program, address)?;
    append(program, instructions);
    append(program, [moved, goto(address + 1)]);
    Ok(())
}

/// Returns the number of the table reference that a cursor reads. The cursors of one table and its indexes share it.
pub fn table_reference(program: &PreparedProgram, cursor: usize) -> Option<usize> {
    let (key, _) = program.cursor_ref.get(cursor)?;
    Some(key.as_ref()?.table_reference_id.into())
}

/// Gives a cursor another kind, and detaches it from its table reference.
pub fn reassign_cursor(program: &mut PreparedProgram, cursor: usize, kind: CursorType) {
    if let Some(cursor) = program.cursor_ref.get_mut(cursor) {
        *cursor = (None, kind);
    }
}

/// Returns the instructions at a range of addresses, for matching against a pattern.
pub fn range(program: &PreparedProgram, addresses: Range<usize>) -> Option<Vec<&Insn>> {
    let instructions = program.insns.get(addresses)?.iter();
    Some(instructions.map(|(it, _)| it).collect())
}

/// Returns the memory that the list of instructions takes, without their operands.
pub fn list_bytes(program: &PreparedProgram) -> usize {
    program.insns.capacity() * size_of::<(Insn, usize)>()
}
