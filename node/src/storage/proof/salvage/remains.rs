//! What can still be read in a data directory, any file of which may be missing, corrupt or from another time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use ferrolite_consensus::{Configuration, Entry, EntryKind, HardState, Index, NodeId};
use ferrolite_pager::CheckpointMark;
use ferrolite_wal::backend::{Backend, MemBackend, ReadOnlyDir};
use ferrolite_wal::frames::{Assembler, Part};
use ferrolite_wal::inspect::{self, LogReport};

use crate::environment::data_directory::DataDirectory;
use crate::error::Error;
use crate::storage::identity::{SavedHardState, identity};
use crate::storage::proof::chain::Expected;
use crate::storage::proof::manifest::{Manifest, ManifestFiles};
use crate::storage::proof::superblock::{Evidence, Superblock};
use crate::storage::{inspection, membership, store};

/// A transaction in the log.
#[derive(Debug, Clone, Copy)]
pub(super) struct Commit {
    /// Its last entry.
    pub(super) index: Index,
    pub(super) leaves: Expected,
}

/// See the [module](self). Nothing is modified.
#[derive(Debug)]
pub(in crate::storage) struct Remains {
    pub(in crate::storage) id: Option<NodeId>,
    pub(super) hard_state: HardState,
    pub(super) manifest: Option<Manifest>,
    /// The mark's `done` and `target`.
    pub(super) mark: (Index, Index),
    evidence: Evidence,
    log: Arc<dyn Backend>,
    /// `None` if the log is missing, unreadable as a whole, or foreign.
    pub(super) report: Option<LogReport>,
    /// The ranges of consecutive intact entries, in ascending order.
    pub(super) runs: Vec<RangeInclusive<Index>>,
    pub(super) commits: BTreeMap<String, Vec<Commit>>,
    /// The entries that belong to those commits.
    pub(super) parts: BTreeSet<Index>,
    pub(super) page_size: Option<u32>,
    configurations: BTreeMap<Index, Configuration>,
}

/// Treats a corrupt file like a missing one.
fn intact<T: Default>(read: Result<T, impl Into<Error>>) -> Result<T, Error> {
    match read.map_err(Into::into) {
        Err(error) if error.has_wrong_files() => Ok(T::default()),
        read => read,
    }
}

impl Remains {
    pub(in crate::storage) fn of(directory: &DataDirectory) -> Result<Self, Error> {
        let root = ReadOnlyDir::open(directory.in_place()?)?;
        let log = inspection::log_files(&root, directory)?;
        Self::read(directory.files(root), log)
    }

    pub(super) fn read(root: Arc<dyn Backend>, mut log: Arc<dyn Backend>) -> Result<Self, Error> {
        let superblock = intact(Superblock::open(&*root))?;
        let evidence = superblock.map(|it| it.evidence.into_inner());
        let evidence = evidence.unwrap_or_default();
        let manifest_of = |salt| Ok::<_, Error>(ManifestFiles::load(&*root, salt)?.1);
        let mut salt = intact(inspect::salt(&*log))?;
        let mut manifest = manifest_of(evidence.log_salt)?;
        if manifest.is_none() {
            manifest = manifest_of(salt.unwrap_or(0))?;
        } else if salt.take_if(|it| *it != evidence.log_salt).is_some() {
            // The superblock and the manifest agree that the log is another directory's.
            log = Arc::new(MemBackend::new());
        }
        let mark = intact(CheckpointMark::peek(&*root))?;
        let mut remains = Self {
            id: intact(identity(&*root))?.map(|(id, _)| id),
            hard_state: intact(SavedHardState::read(&*root))?
                .unwrap_or_default()
                .state,
            mark: (mark.or(manifest.as_ref().map(|it| (it.index, it.index)))).unwrap_or_default(),
            page_size: manifest.as_ref().map(|it| it.page_size),
            manifest,
            evidence,
            report: intact(salt.map(|_| inspect::log(&*log)).transpose())?,
            log,
            runs: Vec::new(),
            commits: BTreeMap::new(),
            parts: BTreeSet::new(),
            configurations: intact(membership::load(&*root))?.into_iter().collect(),
        };
        let (log, report) = (Arc::clone(&remains.log), remains.report.clone());
        let mut open = Assembler::default();
        read_entries(&*log, report.as_ref(), |entry| {
            remains.note(entry, &mut open);
            Ok(())
        })?;
        Ok(remains)
    }

    fn note(&mut self, entry: Entry, open: &mut Assembler) {
        let index = entry.index;
        match entry.kind {
            EntryKind::Noop => open.new_leader(),
            EntryKind::Config => {
                let members = Configuration::decode(&entry.payload);
                self.configurations.extend(members.map(|it| (index, it)));
            }
            EntryKind::Normal => {
                let Ok(part) = Part::decode(entry.payload) else {
                    return;
                };
                self.page_size.get_or_insert(part.page_size());
                if let Some(committed) = open.take(index, part.header()) {
                    self.parts.extend(committed.earlier);
                    self.parts.insert(index);
                    let commits = self.commits.entry(part.database().to_owned());
                    let leaves = Expected::after(&part);
                    commits.or_default().push(Commit { index, leaves });
                }
            }
        }
        match self.runs.last_mut() {
            Some(run) if run.end() + 1 == index => *run = *run.start()..=index,
            _ => self.runs.push(index..=index),
        }
    }

    /// Passes the intact entries to `visit`, in order.
    pub(super) fn entries(
        &self,
        visit: impl FnMut(Entry) -> Result<(), Error>,
    ) -> Result<(), Error> {
        read_entries(&*self.log, self.report.as_ref(), visit)
    }

    /// The intact entries that continue a state after the entry `index`.
    pub(super) fn run_after(&self, index: Index) -> Option<&RangeInclusive<Index>> {
        let continues =
            |run: &&RangeInclusive<Index>| (run.start() - 1..=*run.end()).contains(&index);
        self.runs.iter().find(continues)
    }

    /// The newest configuration.
    pub(in crate::storage) fn members(&self) -> Option<&Configuration> {
        self.configurations.values().next_back()
    }

    /// Whether the files show that the cluster has only one voter. An only member forgets its peers, so one that remembers any may have lost
    /// the entries that added them.
    pub(in crate::storage) fn has_one_voter(&self) -> bool {
        match self.members() {
            Some(it) if it.members().len() > 1 => it.voter_ids().len() == 1,
            None if self.evidence == Evidence::default() => false,
            _ => !self.evidence.has_peers(),
        }
    }

    /// The highest index that any file knows of.
    pub(super) fn last_index(&self) -> Index {
        let known = [
            self.report.as_ref().map_or(0, |it| it.last_index),
            self.manifest.as_ref().map_or(0, |it| it.index),
            self.runs.last().map_or(0, |it| *it.end()),
            self.mark.1,
        ];
        known.into_iter().max().unwrap_or(0)
    }

    /// The unreadable entries after the checkpoint.
    pub(super) fn gaps(&self) -> Vec<RangeInclusive<Index>> {
        let (mut next, mut gaps) = (self.mark.0 + 1, Vec::new());
        for run in &self.runs {
            gaps.push(next..=run.start() - 1);
            next = next.max(run.end() + 1);
        }
        gaps.push(next..=self.last_index());
        gaps.retain(|it| !it.is_empty());
        gaps
    }

    /// Whether entries may have followed the [last one that is known](Self::last_index).
    pub(super) fn has_lost_end(&self) -> bool {
        self.report.as_ref().is_none_or(|log| {
            log.damaged.last().is_some_and(|it| it.last.is_none())
                || log.end_position < self.evidence.log_position
                || log.last_index < self.last_index()
                || self.hard_state.claim.is_some()
        })
    }
}

/// Passes the intact entries that no later segment supersedes to `visit`.
fn read_entries(
    log: &dyn Backend,
    report: Option<&LogReport>,
    mut visit: impl FnMut(Entry) -> Result<(), Error>,
) -> Result<(), Error> {
    let Some(report) = report else {
        return Ok(());
    };
    // For each segment, newest first: its number of records, and the last index that later segments leave to it.
    let (mut segments, mut limit) = (Vec::new(), Index::MAX);
    for segment in report.segments.iter().rev() {
        segments.push((segment.records, limit));
        limit = limit.min(segment.base.map_or(limit, |(index, _)| index));
    }
    let limits = segments.into_iter().rev();
    let mut limits = limits.flat_map(|(records, limit)| (0..records).map(move |_| limit));
    let mut visited = Ok(());
    inspect::records(log, 0..Index::MAX, &mut |record| {
        let is_live = limits.next().is_some_and(|limit| record.index <= limit);
        if let Some(entry) = store::entry(record).filter(|_| is_live && visited.is_ok()) {
            visited = visit(entry);
        }
    })?;
    visited
}
