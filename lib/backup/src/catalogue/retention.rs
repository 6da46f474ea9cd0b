//! Retention: determines which objects can be deleted.
//!
//! Suppose that every point after some time must stay restorable. The *anchor* is the newest snapshot that can restore
//! a point before that time. It can also restore all later points, as far as the log continues. Everything before the
//! anchor can therefore be deleted, except the ancestors of the anchor and of later snapshots.

use std::collections::BTreeSet;

use super::{Archive, RestorePoint};
use crate::Time;
use crate::name::{Name, Snapshot};

impl Archive {
    /// Returns the objects that can be deleted while every currently restorable point from `oldest` onwards, and the
    /// last one before it, stays restorable. `current` is the snapshot that is being uploaded, if any.
    ///
    /// The names are ordered so that deletion can stop anywhere without leaving the remaining backup incomplete.
    #[must_use]
    pub fn obsolete(&self, oldest: Time, current: Option<&Snapshot>) -> Vec<Name> {
        self.obsolete_before(|moment| moment.time <= oldest, current)
    }

    /// Like [`obsolete`](Self::obsolete), for the points from the log index `oldest` onwards.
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
        // Sorted by first restore point. If clocks disagreed, the first one that appears unexpired ends the search.
        let early = usable.iter().take_while(|basis| is_expired(basis.from));
        let anchor = early.last().map(|basis| basis.snapshot);
        let newest = usable.iter().map(|basis| basis.snapshot).max();
        let is_kept = |snapshot: &Snapshot| {
            let is_complete = self.snapshots.is_complete(snapshot);
            // An incomplete snapshot that a newer one has overtaken will never be completed.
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
        // Without an anchor, any part of the log may still be needed.
        if let (Some(_), Some(first)) = (anchor, kept.iter().map(|kept| kept.index).min()) {
            let log = self.log_ranges();
            names.extend(log.filter(|range| range.last <= first).map(Name::Log));
        }
        names
    }

    /// Returns all objects, for deleting the whole backup. Deletion can stop anywhere, as with
    /// [`obsolete`](Self::obsolete).
    #[must_use]
    pub fn everything(&self) -> Vec<Name> {
        let mut names = self.snapshots_except(&BTreeSet::new());
        names.extend(self.log_ranges().map(Name::Log));
        names
    }

    /// Returns the objects of all snapshots except `needed`, with children before their parents.
    fn snapshots_except(&self, needed: &BTreeSet<Snapshot>) -> Vec<Name> {
        let snapshots = self.snapshots.all().rev();
        let others = snapshots.filter(|snapshot| !needed.contains(snapshot));
        others
            .flat_map(|snapshot| self.snapshots.names(snapshot))
            .collect()
    }
}
