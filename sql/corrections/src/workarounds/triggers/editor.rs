//! Editing of a [compiled program](programs) by several rules at once.
//!
//! An edit may move an instruction to the end of the program. The rules therefore search the original for their
//! patterns, and the editor follows the moves.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use ferrolite_sql_bytecode::instructions::{at_mut, numbered};
use ferrolite_sql_bytecode::programs::{self, address, at, goto, target};
use ferrolite_sql_bytecode::{BranchOffset, Insn, PreparedProgram, Subprogram};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::LimboError;
use limbo_core::schema::Trigger;

/// A copy of a program that is being edited. Addresses always refer to the original.
pub(super) struct Editor<'a> {
    pub(super) original: &'a PreparedProgram,
    pub(super) program: PreparedProgram,
    /// The new addresses of the instructions that were moved.
    moved: HashMap<usize, usize>,
}

impl<'a> Editor<'a> {
    pub(super) fn new(original: &'a PreparedProgram) -> Self {
        Self {
            original,
            program: original.clone(),
            moved: HashMap::new(),
        }
    }

    pub(super) fn finish(self) -> PreparedProgram {
        self.program
    }

    /// Allocates a register, which is NULL when the program starts.
    pub(super) fn register(&mut self) -> usize {
        programs::allocate(&mut self.program, 1)
    }

    pub(super) fn get_mut(&mut self, address: usize) -> Option<&mut Insn> {
        let address = self.moved.get(&address).copied().unwrap_or(address);
        at_mut(&mut self.program, address)
    }

    pub(super) fn set(&mut self, address: usize, instruction: Insn) {
        if let Some(old) = self.get_mut(address) {
            *old = instruction;
        }
    }

    /// The address that the next block will have.
    pub(super) fn end(&self) -> usize {
        programs::len(&self.program)
    }

    /// Appends a block that is reached only by jumps, and returns its address.
    pub(super) fn append(&mut self, block: impl IntoIterator<Item = Insn>) -> BranchOffset {
        let start = self.end();
        programs::append(&mut self.program, block);
        target(start)
    }

    /// Runs a block before an instruction, after the blocks that were added earlier.
    pub(super) fn before(&mut self, address: usize, block: impl IntoIterator<Item = Insn>) {
        let target_pc = self.append(block);
        if let Some(place) = self.get_mut(address) {
            let moved = std::mem::replace(place, Insn::Goto { target_pc });
            self.moved.insert(address, self.end());
            self.append([moved, goto(address + 1)]);
        }
    }

    /// Runs a block at the beginning of a firing, before its WHEN condition.
    pub(super) fn before_firing(&mut self, firing: Firing, block: impl IntoIterator<Item = Insn>) {
        // `ResetOnce` resets each `Once` between itself and the end of the firing, so neither may be moved.
        let mut addresses = firing.start + 1..firing.end;
        let is_movable =
            |address: &usize| !matches!(at(self.original, *address), Some(Insn::Once { .. }));
        let address = addresses.find(is_movable).unwrap_or(firing.start);
        self.before(address, block);
    }

    /// Runs a block when the program starts, before the blocks that were added earlier.
    pub(super) fn at_start(&mut self, block: impl IntoIterator<Item = Insn>) {
        let start = target(self.end());
        if let Some(Insn::Init { target_pc }) = self.get_mut(0) {
            let target_pc = std::mem::replace(target_pc, start);
            self.append(block.into_iter().chain([Insn::Goto { target_pc }]));
        }
    }
}

/// The instructions that fire one trigger: its WHEN condition, and the call of its subprogram.
#[derive(Clone, Copy)]
pub(super) struct Firing {
    pub(super) start: usize,
    /// The address after its last instruction.
    pub(super) end: usize,
}

impl Firing {
    /// Returns the trigger, or `None` if the engine has omitted the call because it would be recursive.
    pub(super) fn trigger(self, program: &PreparedProgram) -> Option<&Trigger> {
        super::called_trigger(at(program, self.end - 1)?)
    }
}

pub(super) fn firings(program: &PreparedProgram) -> impl Iterator<Item = Firing> {
    numbered(program).filter_map(|(start, instruction)| match instruction {
        Insn::ResetOnce { region_end } => Some(Firing {
            start,
            end: address(*region_end)?,
        }),
        _ => None,
    })
}

/// Iterates over the calls of triggers and foreign key actions, with their addresses.
pub(super) fn calls(program: &PreparedProgram) -> impl Iterator<Item = (usize, &Subprogram)> {
    numbered(program).filter_map(|(address, instruction)| match instruction {
        Insn::Program { program, .. } => Some((address, program)),
        _ => None,
    })
}

pub(super) fn callee(called: &Subprogram) -> Result<Arc<PreparedProgram>> {
    match called {
        Subprogram::PreparedProgram(program) => Ok(Arc::clone(program)),
        Subprogram::Pending(link) => {
            let program = link.get().and_then(Weak::upgrade);
            program.ok_or_else(|| unexpected("a recursive foreign key action"))
        }
    }
}

/// The error for bytecode that does not have the known form.
pub(super) fn unexpected(construct: &str) -> LimboError {
    LimboError::InternalError(format!(
        "the SQL engine compiled {construct} to unexpected instructions"
    ))
}
