//! Appends instructions that jump to labels to a compiled [program](super::programs).

use std::collections::HashMap;
use std::hash::Hash;

use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{LimboError, PreparedProgram};

use super::instructions::{if_false, if_true, integer};
use super::programs::{self, target};

/// The changes to a program, with labels of type `L`.
pub struct Assembler<L> {
    start: usize,
    labels: HashMap<L, usize>,
    appended: Vec<Insn>,
    replaced: Vec<(usize, Insn)>,
}

/// Applies the changes that `generate` describes. It runs twice, because the first pass finds the labels' addresses.
pub fn assemble<L: Eq + Hash>(
    program: &mut PreparedProgram,
    generate: impl Fn(&mut Assembler<L>),
) -> Result<(), LimboError> {
    let mut code = Assembler {
        start: program.insns.len(),
        labels: HashMap::new(),
        appended: Vec::new(),
        replaced: Vec::new(),
    };
    generate(&mut code);
    code.appended.clear();
    code.replaced.clear();
    generate(&mut code);
    programs::append(program, code.appended);
    for (address, instruction) in code.replaced {
        programs::replace(program, address, instruction)?;
    }
    Ok(())
}

impl<L: Eq + Hash> Assembler<L> {
    /// Returns the address of the next instruction.
    pub fn next_address(&self) -> usize {
        self.start + self.appended.len()
    }

    /// Labels the next instruction.
    pub fn label(&mut self, label: L) {
        self.labels.insert(label, self.next_address());
    }

    /// Returns the address of a label. One that is not defined lies outside of the program.
    pub fn address(&self, label: L) -> usize {
        self.labels.get(&label).copied().unwrap_or(usize::MAX)
    }

    /// Returns a label as the target of a jump.
    pub fn to(&self, label: L) -> BranchOffset {
        target(self.address(label))
    }

    /// Appends an instruction.
    pub fn push(&mut self, instruction: Insn) {
        self.appended.push(instruction);
    }

    /// Appends several instructions.
    pub fn extend(&mut self, instructions: impl IntoIterator<Item = Insn>) {
        self.appended.extend(instructions);
    }

    /// Replaces an instruction of the program.
    pub fn replace(&mut self, address: usize, instruction: Insn) {
        self.replaced.push((address, instruction));
    }

    /// Replaces an instruction of the program with a jump to the next appended one.
    pub fn divert(&mut self, address: usize) {
        self.replace(address, programs::goto(self.next_address()));
    }

    /// Appends an unconditional jump.
    pub fn goto(&mut self, target_pc: BranchOffset) {
        self.push(Insn::Goto { target_pc });
    }

    /// Appends the instruction that sets or clears a flag.
    pub(crate) fn set(&mut self, flag: usize, value: bool) {
        self.push(integer(value.into(), flag));
    }

    /// Appends a jump that is taken if a flag is set.
    pub fn jump_if(&mut self, flag: usize, target_pc: BranchOffset) {
        self.push(if_true(flag, target_pc));
    }

    /// Appends a jump that is taken unless a flag is set.
    pub(crate) fn jump_unless(&mut self, flag: usize, target_pc: BranchOffset) {
        self.push(if_false(flag, target_pc));
    }
}
