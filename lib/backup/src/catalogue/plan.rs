//! How a moment is brought back.

use std::fmt;

use super::log::Found;
use super::{Archive, Basis, RestorePoint, Span};
use crate::name::{End, LogRange};
use crate::{Entry, Time};

/// Which moment is wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The last that there is.
    Last,
    /// After the entry with this log index.
    Index(u64),
    /// After the last entry that was committed no later than this.
    At(Time),
}

/// Where redo ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// The entry with this index is the last that counts.
    Index(u64),
    /// Before the first entry that was committed later than this; with the last entry if there is none.
    Time(Time),
}

impl Until {
    /// Whether this entry of the log counts. Redo ends before the first that does not.
    #[must_use]
    pub fn includes(&self, entry: &Entry) -> bool {
        match *self {
            Self::Index(index) => entry.index <= index,
            Self::Time(time) => entry.time <= time,
        }
    }
}

/// What brings a moment back: snapshots are installed one after the other, then the log is redone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// A whole one, and then those of changed pages.
    pub snapshots: Vec<End>,
    /// The log after the last snapshot's index, without a hole. The first stretch may begin earlier, and stretches may overlap:
    /// an entry that was there already is passed over.
    pub log: Vec<LogRange>,
    /// Where redo ends.
    pub until: Until,
    /// The snapshots have pages as new as this index. If `until` ends redo earlier, because nodes' clocks have not agreed, then take
    /// the last snapshot's end out, and plan again.
    pub needs: u64,
    /// How many bytes the objects have.
    pub bytes: u64,
}

/// Why a moment cannot be brought back, and which ones can.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlanError {
    /// There is no complete snapshot with the log that it needs.
    Nothing,
    /// The first moment that there is came later.
    TooEarly(RestorePoint),
    /// The last moment that there is came before the wanted index.
    TooLate(RestorePoint),
    /// What was written after the one moment and before the other is missing.
    Missing {
        /// The last moment before.
        after: RestorePoint,
        /// The first moment after, if there is one.
        before: Option<RestorePoint>,
    },
}

impl Archive {
    /// How to bring a moment back.
    ///
    /// # Errors
    /// If the objects that there are do not, or if it is not certain which moment that is.
    pub fn plan(&self, target: Target) -> Result<Plan, PlanError> {
        let usable = self.usable();
        let last = usable
            .iter()
            .map(|basis| basis.to)
            .max_by_key(|to| to.index);
        let last = last.ok_or(PlanError::Nothing)?;
        match target {
            Target::Last => self.plan_index(&usable, last.index),
            Target::Index(index) if index > last.index => Err(PlanError::TooLate(last)),
            Target::Index(index) => self.plan_index(&usable, index),
            Target::At(time) => self.plan_time(&usable, time),
        }
    }

    /// The log objects to read for a plan, in the order of their names: those that it applies, and those that could
    /// [contradict](crate::ChainCheck) them. The latter overlap others, or lead to the entry `through`.
    #[must_use]
    pub fn log_to_check(&self, plan: &Plan, through: u64) -> Vec<LogRange> {
        let index = |end: Option<&End>| end.map_or(0, |end| end.snapshot.index);
        let (oldest, newest) = (index(plan.snapshots.first()), index(plan.snapshots.last()));
        let end = plan.log.last().map_or(through, |it| it.last.max(through));
        let mut all: Vec<LogRange> = self.log_ranges().collect();
        all.retain(|it| it.last > oldest && it.first <= end);
        all.sort_unstable();
        let mut reached = 0;
        let next_firsts = all.iter().skip(1).map(|next| next.first).chain([u64::MAX]);
        let needed = all.iter().zip(next_firsts).filter(|(it, next_first)| {
            let overlaps = it.first <= reached || *next_first <= it.last;
            reached = reached.max(it.last);
            overlaps || it.last > newest
        });
        needed.map(|(range, _)| *range).collect()
    }

    fn plan_index(&self, usable: &[Basis], index: u64) -> Result<Plan, PlanError> {
        let has = |basis: &&Basis| basis.from.index <= index && index <= basis.to.index;
        let best = usable.iter().filter(has).max_by_key(|basis| basis.snapshot);
        let Some(best) = best else {
            return Err(self.refuse(|moment| moment.index <= index));
        };
        let all = self.log.after(best.snapshot.index);
        let count = match index > best.snapshot.index {
            true => 1 + all.partition_point(|found| found.range.last < index),
            false => 0,
        };
        Ok(self.plan_from(best, all.iter().take(count), Until::Index(index)))
    }

    fn plan_time(&self, usable: &[Basis], time: Time) -> Result<Plan, PlanError> {
        let is_before = |basis: &&Basis| basis.from.time <= time;
        let best = usable.iter().filter(is_before);
        let best = best.max_by_key(|basis| (basis.to.index, basis.snapshot));
        let Some(best) = best else {
            return Err(self.refuse(|moment| moment.time <= time));
        };
        let all = self.log.after(best.snapshot.index);
        let later = all.iter().position(|found| found.range.until > time);
        // Entries that are missing may have been committed before that time.
        let has_hole = || {
            let next = usable.iter().map(|basis| basis.from);
            let next = next.filter(|from| from.index > best.to.index).min();
            let is_next = next.is_some_and(|next| next.index == best.to.index + 1);
            !is_next && (next.is_some() || self.log.has_entries_after(best.to.index))
        };
        if later.is_none() && has_hole() {
            return Err(self.refuse(|moment| moment.time <= time));
        }
        let count = later.map_or(all.len(), |later| later + 1);
        Ok(self.plan_from(best, all.iter().take(count), Until::Time(time)))
    }

    fn plan_from<'a>(
        &self,
        basis: &Basis,
        log: impl Iterator<Item = &'a Found>,
        until: Until,
    ) -> Plan {
        let log = log.map(|found| (found.range, found.bytes));
        let (log, lengths): (Vec<_>, Vec<u64>) = log.unzip();
        let snapshots = self.snapshots.bytes(&basis.snapshot);
        Plan {
            snapshots: self.snapshots.chain(&basis.snapshot),
            log,
            until,
            needs: basis.from.index,
            bytes: snapshots + lengths.iter().sum::<u64>(),
        }
    }

    /// Says what there is around a moment that there is not.
    pub(super) fn refuse(&self, is_before: impl Fn(&RestorePoint) -> bool) -> PlanError {
        let spans = self.spans();
        let after = spans.iter().rfind(|span| is_before(&span.from));
        let before = spans.iter().find(|span| !is_before(&span.from));
        match (after, before) {
            (Some(Span { to, .. }), before) => PlanError::Missing {
                after: *to,
                before: before.map(|span| span.from),
            },
            (None, Some(first)) => PlanError::TooEarly(first.from),
            (None, None) => PlanError::Nothing,
        }
    }
}

impl std::error::Error for PlanError {}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str("there is no complete snapshot to begin with"),
            Self::TooEarly(first) => write!(f, "the backup begins later: at {first}"),
            Self::TooLate(last) => write!(f, "the backup ends earlier: at {last}"),
            Self::Missing { after, before } => {
                write!(f, "what was written after {after} is missing")?;
                match before {
                    Some(before) => {
                        write!(f, "; the next moment that can be brought back is {before}")
                    }
                    None => Ok(()),
                }
            }
        }
    }
}
