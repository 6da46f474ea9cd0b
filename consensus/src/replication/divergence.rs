//! Divergence detection: recognizes a leader whose committed entries conflict with this node's.
//!
//! Raft rules this out as long as disks keep synced data. A voter whose disk is restored from an older image, however,
//! can help elect a leader that lacks committed entries. A node that holds those entries must not follow that leader:
//! its state would mix two histories, and it may have the only copy of acknowledged writes. The node halts and emits
//! [`Action::Diverged`].

use alloc::vec::Vec;

use crate::action::Action;
use crate::entry::{Entry, Index, Position};
use crate::raft::Raft;

impl Raft {
    /// If no log can hold both `theirs` and this node's committed entries, returns an index at which the two differ.
    fn contradiction(&self, theirs: Position) -> Option<Index> {
        let confirmed_index = self.log.position(self.confirmed_index())?;
        // Where the term at that index is unknown, it is bounded: terms never descend along a log.
        let differs = if theirs.index > confirmed_index.index {
            theirs.term < confirmed_index.term
        } else {
            match self.log.term(theirs.index) {
                Some(term) => theirs.term != term,
                None => theirs.term > self.log.boundary().term,
            }
        };
        differs.then_some(theirs.index.min(confirmed_index.index))
    }

    /// Returns whether an append conflicts with committed entries. The node halts if the leader has committed its
    /// version too. Otherwise the append is only ignored, because it may come from a deposed leader.
    pub(crate) fn rejects_history(
        &mut self,
        prev: Position,
        entries: &[Entry],
        commit: Index,
    ) -> bool {
        let confirmed_index = self.confirmed_index();
        let entries = entries
            .iter()
            .take_while(|entry| entry.index <= confirmed_index);
        let mut positions = core::iter::once(prev).chain(entries.map(Entry::position));
        let conflict = positions.find_map(|position| self.contradiction(position));
        if let Some(index) = conflict.filter(|index| *index <= commit) {
            self.diverge(index);
        }
        conflict.is_some()
    }

    /// Compares positions that the leader has committed with this node's committed entries. Returns whether they are
    /// compatible, and halts the node if they are not.
    pub fn verify_committed(&mut self, positions: &[Position]) -> bool {
        let conflict = positions
            .iter()
            .find_map(|position| self.contradiction(*position));
        if let Some(index) = conflict.filter(|_| !self.halted) {
            self.diverge(index);
        }
        conflict.is_none()
    }

    /// Returns the log's boundary and the first and last committed position of each term in the log, in ascending
    /// order. A driver that stores these positions can have peers [verify](Self::verify_committed) entries after
    /// compaction.
    #[must_use]
    pub fn committed_terms(&self) -> Vec<Position> {
        let boundary = self.log.boundary();
        let mut positions = Vec::new();
        let mut end = self.log.position(self.confirmed_index().min(self.commit));
        while let Some(last) = end.filter(|last| last.index > boundary.index) {
            let earlier = Position::new(last.index, last.term.saturating_sub(1));
            let before = self.log.find_conflict_by_term(earlier);
            let first = Position::new(before.index.saturating_add(1), last.term);
            positions.extend([last, first]);
            end = Some(before).filter(|before| before.index < last.index);
        }
        positions.push(boundary);
        positions.dedup();
        positions.reverse();
        positions
    }

    fn diverge(&mut self, index: Index) {
        self.actions.push(Action::Diverged { index });
        self.halt();
    }
}
