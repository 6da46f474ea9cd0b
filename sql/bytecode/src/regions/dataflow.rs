//! What each region takes from the rest of its program, what it gives, and what may happen until that is read.
//!
//! Registers and cursors are numbered together as slots. Copies of one subquery may share them.

use std::collections::BTreeSet;
use std::ops::Range;

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use super::Region;
use super::graph::{Graph, completion};
use crate::instructions::numbered;
use crate::programs::at;
use crate::verifier::effects::{Access, Summary};
use crate::verifier::flow::accesses;

/// An instruction that needs a slot.
#[derive(Debug, Clone, Copy)]
pub(super) struct Read {
    pub(super) address: usize,
    slot: usize,
}

/// The paths to a read, from where its slot was last provided.
#[derive(Debug, Default)]
pub(super) struct Paths {
    pub(super) from_region: bool,
    pub(super) from_other: bool,
    /// The slot may not have been provided at all.
    pub(super) from_start: bool,
    /// A row that the region refers to may be replaced by another on the way.
    pub(super) moves_input: bool,
    /// A table may be written on the way, or a cursor positioned for that.
    pub(super) writes: bool,
}

#[derive(Clone, Default)]
struct Slot {
    providers: Vec<usize>,
    users: Vec<usize>,
    is_write_cursor: bool,
}

pub(super) struct Dataflow<'a> {
    program: &'a PreparedProgram,
    regions: &'a [Region],
    summary: Summary,
    pub(super) graph: Graph,
    slots: Vec<Slot>,
    /// The addresses of each region and of those inside it. Edits have moved some to the end of the program.
    members: Vec<Vec<usize>>,
    /// For each node, the last search that has visited it.
    visits: Vec<usize>,
    searches: usize,
}

impl<'a> Dataflow<'a> {
    pub(super) fn of(program: &'a PreparedProgram, regions: &'a [Region]) -> Option<Self> {
        let (summary, graph) = (Summary::of(program), Graph::of(program, regions)?);
        let mut slots = vec![Slot::default(); summary.registers + summary.cursors];
        let mut members = vec![Vec::new(); regions.len()];
        for (address, instruction) in numbered(program) {
            let Some(mut place) = graph.place(address) else {
                continue;
            };
            while let Some(region) = place.region {
                members.get_mut(region)?.push(address);
                place = graph.place(completion(program, region))?;
            }
            for (access, range) in accesses(&summary, address) {
                for slot in slots.get_mut(range).unwrap_or_default() {
                    slot.is_write_cursor |= matches!(instruction, Insn::OpenWrite { .. });
                    match access {
                        Access::Provide => slot.providers.push(address),
                        Access::Withdraw => {}
                        _ => slot.users.push(address),
                    }
                }
            }
        }
        Some(Self {
            visits: vec![0; graph.nodes.len()],
            searches: 0,
            program,
            regions,
            summary,
            graph,
            slots,
            members,
        })
    }

    pub(super) fn members(&self, region: usize) -> &[usize] {
        self.members.get(region).map_or(&[], Vec::as_slice)
    }

    fn has(&self, region: usize, address: usize) -> bool {
        self.members(region).binary_search(&address).is_ok()
    }

    fn providers(&self, slot: usize) -> impl Iterator<Item = usize> {
        let addresses = self.slots.get(slot).map_or(&[][..], |it| &it.providers);
        addresses.iter().copied()
    }

    fn users(&self, slot: usize) -> impl Iterator<Item = usize> {
        let addresses = self.slots.get(slot).map_or(&[][..], |it| &it.users);
        addresses.iter().copied()
    }

    fn provided_at(&self, address: usize) -> impl Iterator<Item = usize> {
        let all = accesses(&self.summary, address);
        all.filter(|(access, _)| *access == Access::Provide)
            .flat_map(|(_, slots)| slots)
    }

    /// The registers that an instruction writes, and the cursors that it opens, moves or writes through.
    fn changed_at(&self, address: usize) -> impl Iterator<Item = usize> {
        let registers = self.summary.registers;
        let moves = move |slots: &Range<usize>| {
            let cursor = slots.start.checked_sub(registers);
            cursor
                .zip(at(self.program, address))
                .is_some_and(|(cursor, it)| !only_reads(it, cursor))
        };
        let all = accesses(&self.summary, address);
        all.filter(move |(access, slots)| *access == Access::Provide || moves(slots))
            .flat_map(|(_, slots)| slots)
    }

    /// A subquery begins by resetting its result.
    pub(super) fn result(&self, region: usize) -> BTreeSet<usize> {
        self.regions
            .get(region)
            .into_iter()
            .flat_map(|it| self.provided_at(it.code.start))
            .collect()
    }

    /// The result, and all else that other code may rely on, such as a materialized common table expression.
    pub(super) fn outputs(&self, region: usize) -> BTreeSet<usize> {
        self.members(region)
            .iter()
            .flat_map(|it| self.provided_at(*it))
            .collect()
    }

    fn changes(&self, region: usize) -> BTreeSet<usize> {
        self.members(region)
            .iter()
            .flat_map(|it| self.changed_at(*it))
            .collect()
    }

    /// The rows and values of enclosing queries that a region refers to.
    pub(super) fn inputs(&self, region: usize) -> BTreeSet<usize> {
        let Some(Region {
            return_register,
            repeats: true,
            ..
        }) = self.regions.get(region)
        else {
            return BTreeSet::new();
        };
        let own = self.changes(region);
        let used = self
            .members(region)
            .iter()
            .flat_map(|it| accesses(&self.summary, *it));
        used.flat_map(|(_, slots)| slots)
            .filter(|it| !own.contains(it) && Some(*it) != *return_register)
            .collect()
    }

    /// Whether a region depends on the current value or row of an input. The duplicate of a cursor has a position of its own.
    pub(super) fn reads_row(&self, region: usize, input: usize) -> bool {
        self.users(input).any(|it| {
            self.has(region, it) && !matches!(at(self.program, it), Some(Insn::OpenDup { .. }))
        })
    }

    /// Whether a region moves a cursor that enclosing code has opened for a loop of its own.
    pub(super) fn shares_cursor(&self, region: usize) -> bool {
        let start = self.members(region).first().copied().unwrap_or(0);
        let encloses = |address: usize| {
            let other = self.graph.place(address).and_then(|it| it.region);
            other.is_none_or(|other| other != region && self.has(other, start))
        };
        let is_loop = |address: &usize| {
            matches!(
                at(self.program, *address),
                Some(
                    Insn::Next { .. }
                        | Insn::Prev { .. }
                        | Insn::VNext { .. }
                        | Insn::Column { .. }
                        | Insn::ColumnRange { .. }
                        | Insn::RowId { .. }
                )
            )
        };
        let cursors = self.changes(region).split_off(&self.summary.registers);
        cursors.into_iter().any(|it| {
            self.providers(it).any(encloses) && self.users(it).filter(is_loop).any(encloses)
        })
    }

    /// The instructions outside a region that need these slots, except those that continue with a positioned cursor. Those of cursors come first.
    pub(super) fn reads(&self, region: usize, slots: BTreeSet<usize>) -> Vec<Read> {
        let all = slots
            .into_iter()
            .rev()
            .flat_map(|slot| self.users(slot).map(move |address| Read { address, slot }));
        let continues = |address| {
            matches!(
                at(self.program, address),
                Some(
                    Insn::Column { .. }
                        | Insn::ColumnRange { .. }
                        | Insn::Next { .. }
                        | Insn::Prev { .. }
                )
            )
        };
        all.filter(|it| !self.has(region, it.address) && !continues(it.address))
            .collect()
    }

    /// Whether only this region provides the slot of a read.
    pub(super) fn is_exclusive(&self, read: Read, region: usize) -> bool {
        self.providers(read.slot).all(|it| self.has(region, it))
    }

    /// Searches backward from a read, as far as the `earlier` reads.
    pub(super) fn paths_to(
        &mut self,
        read: Read,
        region: usize,
        inputs: &BTreeSet<usize>,
        earlier: &BTreeSet<usize>,
    ) -> Paths {
        self.searches += 1;
        let mut paths = Paths::default();
        let mut open = self.graph.predecessors(read.address).to_vec();
        while let Some(here) = open.pop() {
            let visit = self
                .visits
                .get_mut(here)
                .map(|it| std::mem::replace(it, self.searches));
            let Some(node) = self
                .graph
                .nodes
                .get(here)
                .filter(|_| visit != Some(self.searches))
            else {
                continue;
            };
            let provides =
                |it| it == here || node.completes.is_some_and(|other| self.has(other, it));
            if self.providers(read.slot).any(provides) {
                let start = self.members(region).first();
                let is_own = node
                    .completes
                    .zip(start)
                    .is_some_and(|(it, start)| self.has(it, *start));
                paths.from_region |= is_own;
                paths.from_other |= !is_own;
            } else if !earlier.contains(&here) {
                paths.from_start |= here == 0;
                self.note_changes(here, inputs, &mut paths);
                open.extend(&node.predecessors);
            }
        }
        paths
    }

    /// Whether a region may run outside the loop of a table that it refers to.
    pub(super) fn runs_outside_loop(&self, region: usize, inputs: &BTreeSet<usize>) -> bool {
        let is_stored = |slot: &&usize| {
            self.providers(**slot)
                .any(|it| matches!(at(self.program, it), Some(Insn::OpenRead { .. })))
        };
        let predecessors = |to| self.graph.predecessors(to).iter().map(move |it| (*it, to));
        inputs.iter().filter(is_stored).any(|cursor| {
            let (mut open, mut seen) = (
                Vec::from_iter(predecessors(completion(self.program, region))),
                BTreeSet::new(),
            );
            while let Some((here, to)) = open.pop() {
                match at(self.program, here)
                    .filter(|_| here == 0 || self.changed_at(here).any(|it| it == *cursor))
                {
                    Some(Insn::Init { .. } | Insn::OpenRead { .. }) => return true,
                    Some(Insn::Next { .. } | Insn::Prev { .. }) if to == here + 1 => return true,
                    None if seen.insert(here) => open.extend(predecessors(here)),
                    _ => {}
                }
            }
            false
        })
    }

    fn note_changes(&self, address: usize, inputs: &BTreeSet<usize>, paths: &mut Paths) {
        let coroutine = |address| self.graph.place(address)?.coroutine;
        let instruction = at(self.program, address);
        if let Some(&Insn::Yield { yield_reg, .. }) = instruction
            && coroutine(address) != Some(yield_reg)
        {
            let mut providers = inputs
                .range(..self.summary.registers)
                .flat_map(|it| self.providers(*it));
            paths.moves_input |= providers.any(|it| coroutine(it) == Some(yield_reg));
        }
        paths.writes |= matches!(instruction, Some(Insn::Program { .. }));
        for slot in self.changed_at(address) {
            // A write seeks its own row again.
            let is_write = self.slots.get(slot).is_some_and(|it| it.is_write_cursor)
                && !matches!(instruction, Some(Insn::Next { .. } | Insn::Prev { .. }));
            let is_change = matches!(
                instruction,
                Some(
                    Insn::Insert { .. }
                        | Insn::Delete { .. }
                        | Insn::IdxInsert { .. }
                        | Insn::IdxDelete { .. }
                )
            );
            paths.writes |= is_write && (is_change || inputs.contains(&slot));
            paths.moves_input |= !is_write && inputs.contains(&slot);
        }
    }
}

/// Whether an instruction leaves one of its cursors on its row.
#[rustfmt::skip]
fn only_reads(instruction: &Insn, cursor: usize) -> bool {
    use Insn::{
        Column, ColumnHasField, ColumnRange, DeferredSeek, Filter, FilterAdd, FinishSeek, HashBuild, IdxGE, IdxGT, IdxLE, IdxLT, IdxRowId,
        IfNullRow, OpenDup, RowData, RowId, Sequence, VColumn,
    };
    match *instruction {
        DeferredSeek { index_cursor_id: read, .. } | OpenDup { original_cursor_id: read, .. } => read == cursor,
        Column { .. } | ColumnHasField { .. } | ColumnRange { .. } | Filter { .. } | FilterAdd { .. } | FinishSeek { .. } | HashBuild { .. }
        | IdxGE { .. } | IdxGT { .. } | IdxLE { .. } | IdxLT { .. } | IdxRowId { .. } | IfNullRow { .. } | RowData { .. } | RowId { .. }
        | Sequence { .. } | VColumn { .. } => true,
        _ => false,
    }
}
