//! Indexes of a program's jumps and register uses, so that the analysis of each sort reads only its own instructions.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::operands::{expression_output, jump_targets};
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};

/// Pairs of a key and the address of an instruction.
#[derive(Default)]
pub(super) struct Addresses(BTreeSet<(usize, usize)>);

impl Addresses {
    /// Returns the addresses for some keys. Those of each key are in ascending order.
    pub(super) fn of(&self, keys: RangeInclusive<usize>) -> impl DoubleEndedIterator<Item = usize> {
        let range = (*keys.start(), 0)..=(*keys.end(), usize::MAX);
        let pairs = (!keys.is_empty()).then(|| self.0.range(range));
        pairs.into_iter().flatten().map(|(_, address)| *address)
    }

    fn add(&mut self, keys: impl IntoIterator<Item = usize>, address: usize) {
        self.0.extend(keys.into_iter().map(|key| (key, address)));
    }
}

pub(super) struct Flow<'a> {
    pub(super) program: &'a PreparedProgram,
    /// Jumps by their targets.
    pub(super) jumps: Addresses,
    /// Instructions of expressions by the registers that they write.
    pub(super) writes: Addresses,
    /// Copies and tests by the registers that they read.
    pub(super) reads: Addresses,
    /// Instructions that open, position or fill a cursor, by cursor.
    cursors: Addresses,
    /// Whether the program has a `ResetOnce`.
    pub(super) resets_once: bool,
}

impl<'a> Flow<'a> {
    pub(super) fn of(program: &'a PreparedProgram) -> Self {
        let [mut jumps, mut writes, mut reads, mut cursors]: [Addresses; 4] = Default::default();
        let mut resets_once = false;
        for (address, instruction) in numbered(program) {
            jumps.add(jump_targets(instruction), address);
            writes.add(expression_output(instruction).unwrap_or(0..0), address);
            match *instruction {
                Insn::Copy {
                    src_reg,
                    extra_amount,
                    ..
                } => reads.add(src_reg..=src_reg + extra_amount, address),
                Insn::If { reg, .. } | Insn::IfNot { reg, .. } => reads.add([reg], address),
                Insn::SorterOpen { ref data } => cursors.add([data.cursor_id], address),
                Insn::DeferredSeek {
                    table_cursor_id: cursor_id,
                    ..
                }
                | Insn::Next { cursor_id, .. }
                | Insn::NullRow { cursor_id }
                | Insn::OpenRead { cursor_id, .. }
                | Insn::Prev { cursor_id, .. }
                | Insn::SeekRowid { cursor_id, .. }
                | Insn::SorterInsert { cursor_id, .. } => cursors.add([cursor_id], address),
                Insn::ResetOnce { .. } => resets_once = true,
                _ => {}
            }
        }
        Self {
            program,
            jumps,
            writes,
            reads,
            cursors,
            resets_once,
        }
    }

    pub(super) fn at(&self, address: usize) -> Option<&'a Insn> {
        programs::at(self.program, address)
    }

    /// Returns the instructions that open, position or fill a cursor, in the order of their addresses.
    pub(super) fn uses(&self, cursor: usize) -> impl DoubleEndedIterator<Item = (usize, &'a Insn)> {
        let addresses = self.cursors.of(cursor..=cursor);
        addresses.filter_map(|address| Some((address, self.at(address)?)))
    }

    /// Whether control can reach the instructions after `first`, up to `last`, only through `first`.
    pub(super) fn has_single_entry(&self, first: usize, last: usize) -> bool {
        let mut sources = self.jumps.of(first + 1..=last);
        sources.all(|source| (first..last).contains(&source))
    }
}
