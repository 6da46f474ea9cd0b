//! A simulated disk that tracks durable and pending writes.
//!
//! Writes complete in any order, but a log write becomes durable only after all earlier ones. A crash keeps a prefix of
//! the pending log writes, the last possibly torn, and any one of the pending hard state writes. Entries can be
//! corrupted later, and recovery then reports the first corrupt one.

use std::collections::{BTreeSet, VecDeque};

use ferrolite_consensus::{
    Configuration, Entry, EntryKind, HardState, Index, Position, Recovered, Term,
};

use super::tape::Tape;

/// The contents of a log: a boundary and the entries after it.
#[derive(Clone, Debug, Default)]
pub struct Image {
    pub boundary: Position,
    pub entries: Vec<Entry>,
}

impl Image {
    pub fn last(&self) -> Position {
        self.entries.last().map_or(self.boundary, Entry::position)
    }

    fn place(&self, index: Index) -> Option<usize> {
        usize::try_from(index.checked_sub(self.boundary.index + 1)?).ok()
    }

    pub fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.place(index)?)
    }

    /// Returns whether the log contains this position. Compacted positions count as contained.
    pub fn holds(&self, position: Position) -> bool {
        position.index <= self.boundary.index
            || self
                .get(position.index)
                .is_some_and(|entry| entry.position() == position)
    }

    /// Writes entries, replacing any existing ones from the first index onwards.
    fn write(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        let Some(place) = self.place(first.index) else {
            return;
        };
        assert!(
            place <= self.entries.len(),
            "a write leaves a gap in the log"
        );
        self.entries.truncate(place);
        self.entries.extend_from_slice(entries);
    }

    fn purge(&mut self, boundary: Position) {
        if let Some(place) = self.place(boundary.index + 1) {
            self.entries.drain(..place.min(self.entries.len()));
            self.boundary = boundary;
        }
    }
}

struct Write {
    seq: u64,
    entries: Vec<Entry>,
    done: bool,
}

/// The state machine: its applied index and a hash of all applied entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppState {
    pub index: Index,
    pub hash: u64,
}

#[derive(Default)]
pub struct Disk {
    /// The log that is certain to survive a crash.
    pub durable: Image,
    /// The log that the running node sees, including pending writes.
    pub current: Image,
    pub hard: HardState,
    /// The state machine's durable state.
    pub checkpoint: AppState,
    /// The configuration that is active at the boundary.
    pub base: Option<(Index, Configuration)>,
    writes: VecDeque<Write>,
    saves: VecDeque<(u64, HardState)>,
    /// Sequence number of the write that produced `hard`.
    saved: u64,
    damaged: BTreeSet<Index>,
    /// The log as it was before its suffix was last overwritten.
    earlier: Option<Image>,
    /// Whether a log tail of unknown length is lost.
    tail_lost: bool,
}

impl Disk {
    pub fn founded(hard: HardState, first: Entry) -> Self {
        let image = Image {
            boundary: Position::ZERO,
            entries: vec![first],
        };
        Self {
            durable: image.clone(),
            current: image,
            hard,
            ..Self::default()
        }
    }

    pub fn append(&mut self, seq: u64, entries: Vec<Entry>) {
        self.current.write(&entries);
        self.writes.push_back(Write {
            seq,
            entries,
            done: false,
        });
    }

    pub fn save(&mut self, seq: u64, state: HardState) {
        self.saves.push_back((seq, state));
    }

    /// Returns the commit hints that a node could trust after a crash: the saved one and those of pending writes.
    pub fn hints(&self) -> impl Iterator<Item = Index> {
        let under_way = (self.saves.iter()).filter(|(seq, _)| *seq > self.saved);
        let hints = under_way.map(|(_, state)| state.commit);
        let hints = std::iter::once(self.hard.commit).chain(hints);
        // No hint is trusted while the tail is lost, at this start or the next.
        hints.filter(|_| !self.tail_lost)
    }

    /// Returns whether a log write is pending.
    pub fn is_writing(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Returns whether an earlier write than `seq` is still pending.
    pub fn is_overtaking(&self, seq: u64) -> bool {
        self.writes
            .iter()
            .any(|write| write.seq < seq && !write.done)
    }

    /// Completes a log write. Returns the position of its last entry.
    pub fn complete_append(&mut self, seq: u64) -> Option<Position> {
        let write = self.writes.iter_mut().find(|write| write.seq == seq)?;
        write.done = true;
        let end = write.entries.last().map(Entry::position);
        while self.writes.front().is_some_and(|write| write.done) {
            if let Some(write) = self.writes.pop_front() {
                self.write_durably(&write.entries);
            }
        }
        end
    }

    fn write_durably(&mut self, entries: &[Entry]) {
        if let Some(first) = entries.first() {
            self.damaged.retain(|&index| index < first.index);
            self.tail_lost = false;
            if first.index <= self.durable.last().index {
                self.earlier = Some(self.durable.clone());
            }
        }
        self.durable.write(entries);
    }

    /// Completes a hard state write. It has no effect if a later write is already on disk.
    pub fn complete_save(&mut self, seq: u64) -> bool {
        let Some(at) = self.saves.iter().position(|(number, _)| *number == seq) else {
            return false;
        };
        if let Some((_, state)) = self.saves.remove(at) {
            self.keep(seq, state);
        }
        true
    }

    fn keep(&mut self, seq: u64, state: HardState) {
        if seq > self.saved {
            self.saved = seq;
            self.hard = state;
        }
    }

    /// Replaces the state machine and the log with a snapshot.
    pub fn install(&mut self, boundary: Position, state: AppState, base: (Index, Configuration)) {
        let image = Image {
            boundary,
            entries: Vec::new(),
        };
        self.durable = image.clone();
        self.current = image;
        self.checkpoint = state;
        self.base = Some(base);
        self.writes.clear();
        self.damaged.clear();
        self.earlier = None;
        self.tail_lost = false;
    }

    pub fn purge(&mut self, boundary: Position, base: (Index, Configuration)) {
        self.durable.purge(boundary);
        self.current.purge(boundary);
        // Corruption cannot bring back an earlier log that does not contain the new boundary.
        drop(
            self.earlier.take_if(|earlier| {
                !earlier.holds(boundary) || earlier.last().index < boundary.index
            }),
        );
        if let Some(earlier) = &mut self.earlier {
            earlier.purge(boundary);
        }
        for write in &mut self.writes {
            write.entries.retain(|entry| entry.index > boundary.index);
        }
        self.base = Some(base);
        self.damaged = self.damaged.split_off(&(boundary.index + 1));
    }

    /// Simulates a power failure that keeps a random part of the pending writes. Returns whether log entries were lost.
    pub fn crash(&mut self, tape: &mut Tape) -> bool {
        let written = self.current.last();
        let survivors = tape.below(self.writes.len() as u64 + 1);
        for _ in 0..survivors {
            if let Some(write) = self.writes.pop_front() {
                self.write_durably(&write.entries);
            }
        }
        if let Some(torn) = self.writes.pop_front() {
            let kept = tape.below(torn.entries.len() as u64) as usize;
            self.write_durably(&torn.entries[..kept]);
        }
        self.writes.clear();
        let saved = tape.below(self.saves.len() as u64 + 1) as usize;
        if let Some((seq, state)) = saved
            .checked_sub(1)
            .and_then(|at| self.saves.get(at))
            .copied()
        {
            self.keep(seq, state);
        }
        self.saves.clear();
        self.saved = 0;
        self.current = self.durable.clone();
        self.durable.last() != written
    }

    /// Corrupts some durable entries. Returns `false` if there are none.
    pub fn damage(&mut self, tape: &mut Tape) -> bool {
        let count = self.durable.entries.len() as u64;
        if count == 0 {
            return false;
        }
        let first = self.durable.boundary.index + 1 + tape.below(count);
        let last = first + tape.below(3);
        self.damaged
            .extend(first..=last.min(self.durable.last().index));
        true
    }

    /// Loses the log's tail, leaving an earlier state of the log. That state may contain entries that the lost ones had
    /// overwritten. Returns whether anything was lost.
    pub fn mark_tail_lost(&mut self, tape: &mut Tape) -> bool {
        let earlier = self.earlier.take().filter(|_| tape.chance(128));
        let left = earlier.unwrap_or_else(|| self.durable.clone());
        let kept = tape.below(left.entries.len() as u64 + 1) as usize;
        if kept == left.entries.len() && left.last() == self.durable.last() {
            return false;
        }
        self.durable = left;
        self.durable.entries.truncate(kept);
        self.current = self.durable.clone();
        let last = self.durable.last().index;
        self.damaged.retain(|&index| index <= last);
        self.tail_lost = true;
        true
    }

    /// Returns the configurations on this disk, durable or pending, with their indexes and terms. The one at the
    /// boundary is committed and has no term.
    pub fn configurations(&self) -> Vec<(Index, Option<Term>, Configuration)> {
        let base = (self.base.iter()).map(|(index, base)| (*index, None, base.clone()));
        let logged = (self.current.entries.iter().chain(&self.durable.entries))
            .filter(|entry| entry.kind == EntryKind::Config)
            .filter_map(|entry| {
                let configuration = Configuration::decode(&entry.payload).ok()?;
                Some((entry.index, Some(entry.term), configuration))
            });
        base.chain(logged).collect()
    }

    pub fn is_damaged(&self) -> bool {
        !self.damaged.is_empty() || self.tail_lost
    }

    /// Returns whether the node counts as holding a position: it has the entry, or its claim makes it vote as if it
    /// had.
    pub fn vouches_for(&self, position: Position) -> bool {
        // A node with a lost tail has a claim from its next start, and sends nothing before then.
        self.tail_lost
            || self.durable.holds(position)
            || self.hard.claim.is_some_and(|claim| claim >= position)
    }

    /// Returns the state that a starting node recovers.
    pub fn recovered(&self) -> Recovered {
        let mut recovered = Recovered::empty();
        recovered.hard_state = self.hard;
        recovered.boundary = self.durable.boundary;
        recovered.last_index = self.durable.boundary.index;
        recovered.configuration = self.base.clone();
        recovered.damaged_from = self.damaged.first().copied();
        recovered.applied = self.checkpoint.index;
        for entry in &self.durable.entries {
            recovered
                .push(entry)
                .expect("a configuration on disk can be read");
        }
        if let Some(first) = recovered.damaged_from {
            // Configurations after the corruption may be readable, but that part of the log counts as lost.
            recovered.configurations.retain(|(index, _)| *index < first);
        }
        if self.tail_lost {
            recovered.mark_tail_lost();
        }
        recovered
    }
}
