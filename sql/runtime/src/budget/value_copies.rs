//! Bytecode analysis that counts how often a program copies one value.
//!
//! The engine copies values between registers, into records and into sorters without a callback, so `SELECT x, x, x, …`
//! multiplies a large value before the next tick. The budget reserves memory for these copies when the value first appears.
//! It does not know which register receives the value, so it assumes the one that is copied most often.

use std::collections::{HashMap, HashSet};

use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::instructions;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};

/// The engine ticks before it can make more copies than this.
const MAX_COPIES: usize = 128;
/// The further copies of a record that is stored: the cell of a table; the cell, the compared keys and the rereading of an
/// index; the arena, the two file buffers and the merge of a sorter.
const OF_TABLE: usize = 1;
const OF_INDEX: usize = 3;
const OF_SORTER: usize = 3;

/// A location that holds a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Location {
    Register(usize),
    /// A cursor on a table or an index of a database, and one of its columns.
    Column(usize, usize),
    /// A position in any record that the program builds.
    Field(usize),
    Parameter(usize),
}

/// Where the instructions of a program copy values.
#[derive(Default)]
struct Flow {
    targets: HashMap<Location, Vec<Location>>,
    /// For each register, the copies that the records built from it add.
    in_records: HashMap<usize, usize>,
}

/// The largest number of copies of one value that can exist at once. At least 1.
pub(super) fn count(program: &PreparedProgram) -> u64 {
    let flow = Flow::of(program);
    let reached = flow.targets.keys().map(|from| flow.reach(*from));
    reached.max().unwrap_or(1) as u64
}

impl Flow {
    #[rustfmt::skip]
    fn of(program: &PreparedProgram) -> Self {
        let (mut stored, mut when_stored) = (HashSet::new(), HashMap::new());
        for instruction in instructions(program) {
            let (record, copies) = match *instruction {
                Insn::OpenRead { cursor_id, .. } | Insn::OpenWrite { cursor_id, .. } => {
                    stored.insert(cursor_id);
                    continue;
                }
                Insn::Insert { record_reg, .. } => (record_reg, OF_TABLE),
                Insn::IdxInsert { record_reg, .. } => (record_reg, OF_INDEX),
                Insn::SorterInsert { record_reg, .. } => (record_reg, OF_SORTER),
                _ => continue,
            };
            when_stored.insert(record, copies);
        }
        let column = |cursor: usize, position: usize| match stored.contains(&cursor) {
            true => Location::Column(cursor, position),
            false => Location::Field(position),
        };
        let mut flow = Self::default();
        for instruction in instructions(program) {
            match *instruction {
                Insn::Copy { src_reg, dst_reg, extra_amount } => {
                    (0..=extra_amount).for_each(|nth| flow.add(Location::Register(src_reg + nth), dst_reg + nth));
                }
                Insn::Column { cursor_id, column: position, dest, .. } => flow.add(column(cursor_id, position), dest),
                Insn::ColumnRange { cursor_id, start_column, dest, ref defaults } => {
                    (0..defaults.len()).for_each(|nth| flow.add(column(cursor_id, start_column + nth), dest + nth));
                }
                Insn::Variable { index, dest } => flow.add(Location::Parameter(index.get()), dest),
                Insn::IdxDelete { start_reg, num_regs, .. } => {
                    (start_reg..start_reg + num_regs).for_each(|it| *flow.in_records.entry(it).or_default() += OF_INDEX);
                }
                Insn::MakeRecord { start_reg, count, dest_reg, .. } => {
                    let copies = 1 + when_stored.get(&(dest_reg as usize)).unwrap_or(&0);
                    for (nth, register) in (start_reg as usize..).take(count as usize).enumerate() {
                        *flow.in_records.entry(register).or_default() += copies;
                        flow.targets.entry(Location::Register(register)).or_default().push(Location::Field(nth));
                    }
                }
                _ => {}
            }
        }
        flow
    }

    fn add(&mut self, from: Location, register: usize) {
        let targets = self.targets.entry(from).or_default();
        targets.push(Location::Register(register));
    }

    /// How many copies the value of `from` can have.
    fn reach(&self, from: Location) -> usize {
        let (mut seen, mut open) = (HashSet::from([from]), vec![from]);
        while let Some(location) = open.pop()
            && seen.len() <= MAX_COPIES
        {
            let next = self.targets.get(&location).into_iter().flatten();
            open.extend(next.filter(|to| seen.insert(**to)).take(MAX_COPIES));
        }
        let copies = seen.iter().map(|location| match location {
            Location::Register(register) => 1 + self.in_records.get(register).unwrap_or(&0),
            _ => 0,
        });
        copies.sum::<usize>().clamp(1, MAX_COPIES)
    }
}

/// The engine reads a large record into a buffer that grows by doubling, and then copies it.
pub(super) const OF_RECORD: u64 = 3;

/// The instruction that finishes a [concatenation](concatenates) converts its result this often.
pub(super) const OF_AGGREGATE: u64 = 3;

/// Whether a program has an aggregate whose result grows with its rows.
pub(super) fn concatenates(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(|insn| {
        matches!(insn, Insn::AggFinal { func, .. } | Insn::AggValue { func, .. }
            if func.as_str().contains("group_") || func.as_str().ends_with("_agg"))
    })
}

/// Whether a program builds records or calls one that may, other than to drop a table or an index, or to insert given values.
pub(super) fn builds_records(program: &PreparedProgram) -> bool {
    // The free pages that an insert reuses still look like the record that they once held.
    let reads = |it: &Insn| {
        matches!(
            it,
            Insn::Column { .. }
                | Insn::ColumnRange { .. }
                | Insn::RowData { .. }
                | Insn::OpenRead { .. }
                | Insn::VOpen { .. }
                | Insn::IdxInsert { .. }
                | Insn::Program { .. }
        )
    };
    let only_inserts = instructions(program).any(|it| matches!(it, Insn::NewRowid { .. }))
        && !instructions(program).any(reads);
    !only_inserts
        && instructions(program).any(|it| {
            matches!(
                it,
                Insn::MakeRecord { .. } | Insn::IdxDelete { .. } | Insn::Program { .. }
            )
        })
        && !instructions(program).any(|it| matches!(it, Insn::Destroy { .. }))
}
