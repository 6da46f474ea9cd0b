//! The chain of states: what each database must contain at every log index from the checkpoint onward.
//!
//! The chain starts with the [manifest](super::manifest), and each transaction in the log adds the state that it names.
//! It does no I/O, so the replica can consult it before it accepts an entry.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;

use ferrolite_consensus::{Configuration, Entry, EntryKind, Index, Position};
use ferrolite_wal::frames::{DatabaseState, Part};

use super::manifest::Manifest;
use crate::storage::deletion::is_deletion;

/// What is known about the state of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expected {
    Exact(DatabaseState),
    /// A transaction of an earlier release has left a file of this many pages, which has not been measured yet.
    Size(u32),
}

impl Expected {
    pub(crate) const EMPTY: Self = Self::Exact(DatabaseState::EMPTY);

    /// The state after the transaction that ends with this part.
    pub(super) fn after(last: &Part) -> Self {
        match last.transition() {
            _ if is_deletion(last) => Self::EMPTY,
            Some(transition) => Self::Exact(transition.to),
            None => Self::Size(last.db_size()),
        }
    }

    pub(super) fn allows(self, state: DatabaseState) -> bool {
        match self {
            Self::Exact(expected) => state == expected,
            // An imported file can be longer than its database, and a single page can be the blank one.
            Self::Size(pages) => state.pages <= pages && (state.pages > 0 || pages == 1),
        }
    }

    pub(super) const fn pages(self) -> u32 {
        let (Self::Exact(DatabaseState { pages, .. }) | Self::Size(pages)) = self;
        pages
    }

    /// Whether a missing file contradicts this state.
    fn needs_file(self) -> bool {
        !self.allows(DatabaseState::EMPTY)
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exact(state) => state.fmt(f),
            Self::Size(pages) => write!(f, "{pages} pages"),
        }
    }
}

/// The effect of a log entry on the chain.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) position: Position,
    effect: Effect,
}

#[derive(Debug)]
enum Effect {
    None,
    /// A configuration with this checksum.
    Members(u32),
    Commit {
        database: String,
        from: Option<DatabaseState>,
        to: Expected,
    },
}

impl Link {
    /// A malformed entry has no effect here. It stops the node when it is applied.
    pub(crate) fn of(entry: &Entry) -> Self {
        let commit = |part: Part| Effect::Commit {
            database: part.database().to_owned(),
            from: part.transition().and_then(|it| it.from),
            to: Expected::after(&part),
        };
        let effect = match entry.kind {
            EntryKind::Noop => Effect::None,
            EntryKind::Config => Configuration::decode(&entry.payload)
                .map_or(Effect::None, |it| Effect::Members(super::checksum_of(&it))),
            EntryKind::Normal => {
                let part = Part::decode(entry.payload.clone()).ok();
                part.filter(Part::is_last).map_or(Effect::None, commit)
            }
        };
        let position = entry.position();
        Self { position, effect }
    }
}

/// A transaction that builds on another state than its database has.
#[derive(Debug, thiserror::Error)]
#[error("entry {index} builds on {from} in the database {database:?}, which has {own} here")]
pub(crate) struct Mismatch {
    pub(crate) index: Index,
    database: String,
    from: DatabaseState,
    own: Expected,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Chain {
    pub(super) manifest: Manifest,
    /// The states after the manifest's index, by database.
    later: BTreeMap<String, VecDeque<(Index, Expected)>>,
    /// The checksums of the configurations after that index.
    members: VecDeque<(Index, u32)>,
    /// The last entry that was appended.
    pub(crate) end: Position,
}

impl Chain {
    pub(super) fn new(manifest: Manifest) -> Self {
        Self {
            manifest,
            ..Self::default()
        }
    }

    /// The index up to which the states are known.
    pub(crate) fn last_index(&self) -> Index {
        self.end.index.max(self.manifest.index)
    }

    /// Adds an entry. As in the log, it replaces the entries from its index onward.
    pub(crate) fn append(&mut self, Link { position, effect }: Link) {
        let index = position.index;
        if index <= self.end.index {
            self.members.retain(|(at, _)| *at < index);
            for states in self.later.values_mut() {
                states.retain(|(at, _)| *at < index);
            }
        }
        self.end = position;
        match effect {
            _ if index <= self.manifest.index => {}
            Effect::None => {}
            Effect::Members(checksum) => self.members.push_back((index, checksum)),
            Effect::Commit { database, to, .. } => {
                self.later
                    .entry(database)
                    .or_default()
                    .push_back((index, to));
            }
        }
    }

    /// Checks that the transactions of the `wanted` databases in these consecutive entries continue the chain.
    pub(crate) fn check(
        &self,
        links: &[Link],
        wanted: impl Fn(&str) -> bool,
    ) -> Result<(), Mismatch> {
        let before = links
            .first()
            .map_or(0, |it| it.position.index.saturating_sub(1));
        let mut states = BTreeMap::new();
        for link in links {
            let Effect::Commit { database, from, to } = &link.effect else {
                continue;
            };
            let (index, own) = (link.position.index, states.insert(database, *to));
            let own = own.unwrap_or_else(|| self.at(database, before));
            if let Some(from) = from.filter(|from| !own.allows(*from))
                && index > self.manifest.index.max(self.manifest.exact_from)
                && wanted(database)
            {
                let database = database.clone();
                return Err(Mismatch {
                    index,
                    database,
                    from,
                    own,
                });
            }
        }
        Ok(())
    }

    /// The state of a database after the entry `index`.
    pub(super) fn at(&self, database: &str, index: Index) -> Expected {
        let later = self.later_of(database).rfind(|(at, _)| *at <= index);
        let recorded = || self.manifest.databases.get(database).copied();
        later
            .map(|it| it.1)
            .or_else(recorded)
            .unwrap_or(Expected::EMPTY)
    }

    fn later_of(&self, database: &str) -> impl DoubleEndedIterator<Item = &(Index, Expected)> {
        self.later.get(database).into_iter().flatten()
    }

    /// Records the measured state of a database after the entry `index`.
    pub(super) fn measured(&mut self, database: &str, index: Index, state: DatabaseState) {
        let mut later = self.later.get_mut(database).into_iter().flatten();
        let later = later.rfind(|(at, _)| *at <= index).map(|it| &mut it.1);
        if let Some(known) = later.or(self.manifest.databases.get_mut(database)) {
            *known = Expected::Exact(state);
        }
    }

    /// The databases whose state after the entry `index` is known only by its size.
    pub(crate) fn unmeasured(&self, index: Index) -> impl Iterator<Item = &String> {
        let lacks_checksum = |state: &Expected| matches!(state, Expected::Size(_));
        let recorded = self.manifest.databases.iter();
        let recorded = recorded.filter_map(move |(name, it)| lacks_checksum(it).then_some(name));
        (recorded.chain(self.later.keys())).filter(move |it| lacks_checksum(&self.at(it, index)))
    }

    /// The number of databases at the checkpoint.
    pub(crate) fn databases(&self) -> usize {
        self.manifest.databases.len()
    }

    /// The databases that exist at any index.
    pub(super) fn names(&self) -> BTreeSet<String> {
        let names = self.manifest.databases.keys().chain(self.later.keys());
        names.cloned().collect()
    }

    /// Whether the file of a database has a single state, although checkpoints may have written up to `target`.
    pub(super) fn is_settled(&self, database: &str, done: Index, target: Index) -> bool {
        let first = self.later_of(database).next();
        self.manifest.index <= done
            && target <= self.last_index()
            && first.is_none_or(|(at, _)| *at > target)
    }

    /// Whether a database must have a file, however far a checkpoint after `done` has come.
    pub(super) fn needs_file(&self, database: &str, done: Index) -> bool {
        let recorded = self.manifest.databases.get(database);
        (self.manifest.exact_from..=done).contains(&self.manifest.index)
            && recorded.is_some_and(|it| it.needs_file())
            && self.later_of(database).all(|(_, it)| it.needs_file())
    }

    /// Moves the manifest forward to the entry `index`.
    pub(super) fn advance(&mut self, index: Index) {
        let manifest = &mut self.manifest;
        self.later.retain(|database, states| {
            let count = states.partition_point(|(at, _)| *at <= index);
            match states.drain(..count).next_back() {
                Some((_, Expected::EMPTY)) => manifest.databases.remove(database),
                Some((_, state)) => manifest.databases.insert(database.clone(), state),
                None => None,
            };
            !states.is_empty()
        });
        while let Some(members) = self.members.pop_front_if(|(at, _)| *at <= index) {
            manifest.members = members;
        }
        manifest.index = manifest.index.max(index);
    }
}
