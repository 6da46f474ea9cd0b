//! What may be deleted.
//!
//! Say that everything from some moment on is to be kept. The newest snapshot that brings back moments before it, the *anchor*, brings
//! back all that come later as well, as far as the log goes on. So what came before the anchor may go, except for snapshots that it, or a
//! later one, stands on.

use std::collections::BTreeSet;

use super::{Archive, RestorePoint};
use crate::Time;
use crate::name::{Name, Snapshot};

impl Archive {
    /// What may be deleted so that every moment from `oldest` on, and the last one before it, can still be brought back if it can now.
    /// `current` is the snapshot that is being put away, if one is.
    ///
    /// The names come in an order in which one may stop anywhere: whatever is left is a backup with nothing else missing.
    #[must_use]
    pub fn obsolete(&self, oldest: Time, current: Option<&Snapshot>) -> Vec<Name> {
        self.obsolete_before(|moment| moment.time <= oldest, current)
    }

    /// As [`obsolete`](Self::obsolete), for the moments from the log index `oldest` on.
    #[must_use]
    pub fn obsolete_through(&self, oldest: u64, current: Option<&Snapshot>) -> Vec<Name> {
        self.obsolete_before(|moment| moment.index <= oldest, current)
    }

    fn obsolete_before(
        &self,
        is_expired: impl Fn(RestorePoint) -> bool,
        current: Option<&Snapshot>,
    ) -> Vec<Name> {
        let usable = self.usable();
        // By their first moments; with clocks that did not agree, one that seems to be later ends the search.
        let early = usable.iter().take_while(|basis| is_expired(basis.from));
        let anchor = early.last().map(|basis| basis.snapshot);
        let newest = usable.iter().map(|basis| basis.snapshot).max();
        let is_kept = |snapshot: &Snapshot| {
            let is_complete = self.snapshots.is_complete(snapshot);
            // A snapshot that another has overtaken will never be complete.
            let oldest = if is_complete { anchor } else { newest };
            current == Some(snapshot) || oldest.is_none_or(|oldest| *snapshot >= oldest)
        };
        let kept: Vec<Snapshot> = self.snapshots.all().copied().filter(is_kept).collect();
        let mut needed: BTreeSet<Snapshot> = kept.iter().copied().collect();
        for snapshot in &kept {
            let mut next = self.snapshots.parent(snapshot);
            while let Some(below) = next.filter(|below| needed.insert(*below)) {
                next = self.snapshots.parent(&below);
            }
        }
        let mut names = self.snapshots_except(&needed);
        // Without an anchor nothing says that the log is not needed yet.
        if let (Some(_), Some(first)) = (anchor, kept.iter().map(|kept| kept.index).min()) {
            let log = self.log.all().iter().map(|found| found.range);
            names.extend(log.filter(|range| range.last <= first).map(Name::Log));
        }
        names
    }

    /// Everything that there is, for who wants nothing of it any more. One may stop anywhere as well.
    #[must_use]
    pub fn everything(&self) -> Vec<Name> {
        let mut names = self.snapshots_except(&BTreeSet::new());
        let log = self.log.all().iter().map(|found| found.range);
        names.extend(log.map(Name::Log));
        names
    }

    /// The objects of all snapshots but these. Whoever stands on another goes before it.
    fn snapshots_except(&self, needed: &BTreeSet<Snapshot>) -> Vec<Name> {
        let snapshots = self.snapshots.all().rev();
        let others = snapshots.filter(|snapshot| !needed.contains(snapshot));
        others
            .flat_map(|snapshot| self.snapshots.names(snapshot))
            .collect()
    }
}
