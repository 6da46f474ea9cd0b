//! Bootstrap, crash recovery and disaster recovery.
//!
//! A node always starts with [`Raft::new`](crate::Raft::new) and a [`Recovered`] state. Apart from a normal restart,
//! that state comes from one of these:
//!
//! - [`Recovered::empty`]: the node has no state and waits for a leader to contact it.
//! - [`bootstrap`]: the initial nodes of a new cluster each save a hard state and write the configuration at index 1,
//!   term 1. They then start normally from storage.
//! - [`force_configuration`]: after the permanent loss of a majority, one survivor becomes the only voter of a cluster
//!   with a *new cluster ID*. The old and new clusters reject each other's messages. Other survivors rejoin with empty
//!   data directories.
//! - [`force_members`]: the same, with additional non-voting members that have no data yet.
//!
//! A forced configuration keeps the cluster version, and the records of the cluster and of its members, unless it has its own.

use alloc::vec::Vec;

use crate::configuration::{Configuration, Member, Role};
use crate::entry::{ClusterId, Entry, EntryKind, HardState, Index, Position, Term, TermRun};
use crate::error::Error;

/// The persistent state of a node, which the driver reads from storage at startup.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Recovered {
    /// The saved hard state.
    pub hard_state: HardState,
    /// The position just before the first retained entry, from the last compaction or snapshot installation.
    pub boundary: Position,
    /// Index of the last entry, or `boundary.index` if the log is empty.
    pub last_index: Index,
    /// Ascending term runs that cover all retained entries. For a corrupt entry whose term is unreadable, use the
    /// highest possible term: the next readable one, or that of the hard state.
    pub terms: Vec<TermRun>,
    /// The configuration that is active at `boundary`, and its index.
    pub configuration: Option<(Index, Configuration)>,
    /// The configurations in the retained entries, in ascending index order.
    pub configurations: Vec<(Index, Configuration)>,
    /// The first retained entry that was durable but is now unreadable.
    ///
    /// The log from this index onwards is fetched again. Until then the node does not campaign, and votes as if it
    /// still held those entries. If the corrupt range is fully applied, the driver can instead compact it away before
    /// starting the node. If the tail of the log is missing, see [`mark_tail_lost`](Self::mark_tail_lost).
    pub damaged_from: Option<Index>,
    /// Index of the last entry included in the state machine's durable state.
    pub applied: Index,
}

impl Recovered {
    /// Returns the state of a new node, which waits for a leader to contact it.
    #[must_use]
    pub fn empty() -> Self {
        Self {
            hard_state: HardState::default(),
            boundary: Position::ZERO,
            last_index: 0,
            terms: Vec::new(),
            configuration: None,
            configurations: Vec::new(),
            damaged_from: None,
            applied: 0,
        }
    }

    /// Builds the state from a complete, uncompacted log.
    ///
    /// # Errors
    /// Returns [`Error::InvalidRecovery`] if a configuration entry cannot be decoded.
    pub fn from_entries(
        hard_state: HardState,
        entries: &[Entry],
        applied: Index,
    ) -> Result<Self, Error> {
        let mut recovered = Self::empty();
        recovered.hard_state = hard_state;
        recovered.applied = applied;
        for entry in entries {
            recovered.push(entry)?;
        }
        Ok(recovered)
    }

    /// Records the next log entry. The driver calls this for each entry while scanning its log at startup. Only the
    /// payloads of configuration entries are read.
    ///
    /// # Errors
    /// Returns [`Error::InvalidRecovery`] if the entry is a configuration that cannot be decoded.
    pub fn push(&mut self, entry: &Entry) -> Result<(), Error> {
        if entry.kind == EntryKind::Config {
            let configuration = Configuration::decode(&entry.payload)
                .map_err(|_| Error::InvalidRecovery("a configuration in the log cannot be read"))?;
            self.configurations.push((entry.index, configuration));
        }
        if self.terms.last().is_none_or(|run| run.term != entry.term) {
            self.terms.push(TermRun {
                first: entry.index,
                term: entry.term,
            });
        }
        self.last_index = entry.index;
        Ok(())
    }

    /// Records that an unknown number of entries is missing from the end of the log. Call this after
    /// [pushing](Self::push) all surviving entries.
    ///
    /// The node may have acknowledged any entry, so it neither votes nor campaigns until it holds an entry of a later
    /// term than any that it can have lost. To bring about such a term, it increments its own term once. The lost
    /// entries may have overwritten the surviving ones, so the whole log is compared with the leader's again.
    pub fn mark_tail_lost(&mut self) {
        if !self.has_lost_tail() {
            let term = self.term();
            self.hard_state.claim = Some(Position::new(Index::MAX, term));
            self.hard_state.term = term.saturating_add(1);
            self.hard_state.vote = None;
        }
        self.damaged_from
            .get_or_insert(self.last_index.saturating_add(1));
    }

    /// Returns whether an unknown number of entries is lost.
    fn has_lost_tail(&self) -> bool {
        self.hard_state.claim.is_some_and(is_unbounded)
    }

    /// Returns the position of the last entry, whether or not it is corrupt.
    #[must_use]
    pub fn last_position(&self) -> Position {
        match self.terms.last() {
            Some(run) if self.last_index >= run.first => Position::new(self.last_index, run.term),
            _ => self.boundary,
        }
    }

    /// Returns the node's initial term: the saved term or the last entry's term, whichever is greater.
    #[must_use]
    pub fn term(&self) -> Term {
        self.hard_state.term.max(self.last_position().term)
    }

    /// Checks that the fields are consistent, so that a node never starts from corrupt state.
    pub(crate) fn validate(&self) -> Result<(), Error> {
        let runs_ascend = self
            .terms
            .is_sorted_by(|a, b| a.first < b.first && a.term < b.term);
        let first = self.boundary.index.checked_add(1);
        let configs_ascend = self.configurations.is_sorted_by(|a, b| a.0 < b.0);
        let in_log = |index: Index| index > self.boundary.index && index <= self.last_index;
        let rules = [
            (first.is_some(), "the log's boundary is the maximum index"),
            (
                self.last_index >= self.boundary.index,
                "the last index lies before the log's boundary",
            ),
            (
                self.terms.is_empty() == (self.last_index == self.boundary.index),
                "the terms do not cover the retained entries",
            ),
            (
                self.terms
                    .first()
                    .is_none_or(|run| Some(run.first) == first),
                "the first term run starts elsewhere",
            ),
            (runs_ascend, "the terms of the log do not ascend"),
            (
                self.terms
                    .first()
                    .is_none_or(|run| run.term >= self.boundary.term),
                "the terms of the log do not ascend",
            ),
            (
                self.terms
                    .last()
                    .is_none_or(|run| run.first <= self.last_index),
                "a term run starts after the log ends",
            ),
            (configs_ascend, "the configurations are not in order"),
            (
                self.configurations.iter().all(|(index, _)| in_log(*index)),
                "a configuration lies outside the log",
            ),
            (
                self.configuration
                    .as_ref()
                    .is_none_or(|(index, _)| *index <= self.boundary.index),
                "the base configuration lies after the boundary",
            ),
            (
                self.damaged_from.is_none_or(|first| {
                    in_log(first)
                        || self.has_lost_tail() && Some(first) == self.last_index.checked_add(1)
                }),
                "the corrupt range lies outside the log",
            ),
            (
                self.applied >= self.boundary.index,
                "the log starts after the applied index",
            ),
            (
                self.applied <= self.last_index || self.hard_state.claim.is_some(),
                "the applied index is past the end of the log",
            ),
        ];
        match rules.iter().find(|(holds, _)| !holds) {
            Some((_, text)) => Err(Error::InvalidRecovery(text)),
            None => Ok(()),
        }
    }
}

/// Returns whether `claim` represents a lost tail of unknown length.
pub(crate) const fn is_unbounded(claim: Position) -> bool {
    claim.index == Index::MAX
}

/// Returns the initial hard state and log entry of a new cluster. Persist both before calling
/// [`Raft::new`](crate::Raft::new).
///
/// `cluster` must be random and non-zero. If several nodes bootstrap together, all must use the same cluster ID and
/// configuration. The configuration should include each node's incarnation; without it, a wiped node cannot be
/// detected.
#[must_use]
pub fn bootstrap(cluster: ClusterId, configuration: &Configuration) -> (HardState, Entry) {
    let hard_state = HardState {
        term: 1,
        cluster,
        ..HardState::default()
    };
    let entry = Entry {
        index: 1,
        term: 1,
        kind: EntryKind::Config,
        payload: configuration.encode(),
    };
    (hard_state, entry)
}

/// Makes one survivor the only voter of a cluster that has lost its quorum. Returns a hard state and an entry, which
/// must be persisted in that order before the node restarts.
///
/// Every entry in the survivor's log becomes committed, including entries that the old cluster never acknowledged.
/// Entries that only the lost nodes held are lost. `survivor` is this node, as a voter with its own incarnation, and
/// `cluster` is a new random ID.
///
/// # Errors
/// Returns [`Error::InvalidRecovery`] if the log is corrupt, `cluster` is zero or the old ID, or `survivor` is not a
/// voter.
pub fn force_configuration(
    recovered: &Recovered,
    cluster: ClusterId,
    survivor: Member,
) -> Result<(HardState, Entry), Error> {
    if survivor.role != Role::Voter {
        return Err(Error::InvalidRecovery("the survivor must be a voter"));
    }
    let members = Configuration::new(alloc::vec![survivor])?;
    force_members(recovered, cluster, &members)
}

/// Like [`force_configuration`], but with additional members. The survivor must be the only voter. The other members
/// start [empty](Recovered::empty) and are promoted normally, so no node is a voter without knowing it.
///
/// # Errors
/// Returns [`Error::InvalidRecovery`] if the log is corrupt, `cluster` is zero or the old ID, or there is more than one
/// voter.
pub fn force_members(
    recovered: &Recovered,
    cluster: ClusterId,
    members: &Configuration,
) -> Result<(HardState, Entry), Error> {
    recovered.validate()?;
    let rules = [
        (
            recovered.damaged_from.is_none() && recovered.hard_state.claim.is_none(),
            "the log is corrupt",
        ),
        (
            cluster != 0 && cluster != recovered.hard_state.cluster,
            "a forced configuration needs a new cluster id",
        ),
        (
            members.voter_ids().len() == 1,
            "the survivor must be the only voter",
        ),
    ];
    if let Some((_, text)) = rules.iter().find(|(holds, _)| !holds) {
        return Err(Error::InvalidRecovery(text));
    }
    let term = recovered.term().saturating_add(1);
    let index = recovered.last_index.saturating_add(1);
    let last = recovered
        .configurations
        .last()
        .or(recovered.configuration.as_ref());
    let members = match last {
        Some((_, last)) => {
            let mut records = last.records().clone();
            for (owner, name, value) in members.records().iter() {
                records.set(owner, name, Some(value.into()));
            }
            members
                .clone()
                .raised_to(last.cluster_version())
                .with_records(records)?
        }
        None => members.clone(),
    };
    let hard_state = HardState {
        term,
        vote: None,
        commit: recovered.hard_state.commit,
        cluster,
        claim: None,
    };
    Ok((
        hard_state,
        Entry {
            index,
            term,
            kind: EntryKind::Config,
            payload: members.encode(),
        },
    ))
}
