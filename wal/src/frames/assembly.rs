//! Reassembly of committed transactions from their parts.
//!
//! Entries of other databases may be interleaved with the parts of a transaction, and only the last part commits it.
//! This module alone decides when a transaction is aborted. That happens at:
//!
//! - a part with the *abandoned* flag,
//! - a part of another transaction of the same database, or
//! - the first entry of a new leader.
//!
//! ```text
//! entry   1    2    3    4    5
//!         a₀   b₀   a₁   b₁!  a₂!       take(4) → b: earlier [2]     take(5) → a: earlier [1, 3]
//! ```

use std::collections::BTreeMap;

use super::{PartHeader, TransactionId};

/// Groups log entries, supplied in index order, into transactions.
///
/// ```
/// use ferrolite_wal::frames::{Assembler, PartHeader, PartWriter, TransactionId};
///
/// # fn main() -> Result<(), ferrolite_wal::Error> {
/// let mut writer = PartWriter::new("app", 4096, TransactionId(7, 1))?;
/// let mut assembler = Assembler::default();
/// assert_eq!(assembler.take(20, &PartHeader::decode(&writer.cut())?), None);
/// assert_eq!(assembler.oldest_open(), Some(20));
/// let committed = assembler.take(23, &PartHeader::decode(&writer.finish(1))?).unwrap();
/// assert_eq!(committed.earlier, [20]);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Default)]
pub struct Assembler {
    open: BTreeMap<String, Open>,
}

/// A transaction whose last part has not been seen.
#[derive(Debug)]
struct Open {
    id: TransactionId,
    /// Indexes of the entries that hold its parts.
    parts: Vec<u64>,
    /// Whether the first of those is part 0.
    whole: bool,
}

/// A transaction whose last part has been seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// Indexes of the entries that hold the earlier parts.
    pub earlier: Vec<u64>,
    /// Whether part 0 was seen. If not, the transaction began before the first entry passed to the assembler.
    pub whole: bool,
}

impl Assembler {
    /// Processes the part in entry `index`. Returns the transaction if this part commits it.
    pub fn take(&mut self, index: u64, part: &PartHeader) -> Option<Committed> {
        let before = self.open.remove(&part.database);
        if part.abandoned {
            return None;
        }
        // A different ID means that the previous transaction was aborted.
        let before = before.filter(|open| open.id == part.id);
        let mut open = before.unwrap_or_else(|| Open {
            id: part.id,
            parts: Vec::new(),
            whole: part.number == 0,
        });
        debug_assert!(
            open.parts.last().is_none_or(|last| *last < index),
            "entries are taken in their order"
        );
        if part.last {
            return Some(Committed {
                earlier: open.parts,
                whole: open.whole,
            });
        }
        open.parts.push(index);
        self.open.insert(part.database.clone(), open);
        None
    }

    /// Processes the first entry of a new leader, which aborts all open transactions.
    pub fn new_leader(&mut self) {
        self.open.clear();
    }

    /// Returns the lowest index seen of any open transaction.
    #[must_use]
    pub fn oldest_open(&self) -> Option<u64> {
        self.oldest(|_| true)
    }

    /// Like [`oldest_open`](Self::oldest_open), but ignores transactions whose part 0 was not seen.
    #[must_use]
    pub fn oldest_whole(&self) -> Option<u64> {
        self.oldest(|open| open.whole)
    }

    fn oldest(&self, counts: impl Fn(&Open) -> bool) -> Option<u64> {
        let open = self.open.values().filter(|open| counts(open));
        open.filter_map(|open| open.parts.first().copied()).min()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::super::PartWriter;
    use super::*;

    /// A transaction part, or `None` for a new leader's first entry.
    type Entry = Option<PartHeader>;

    fn part(database: &str, id: u64, number: u32, end: End) -> Entry {
        let mut writer = PartWriter::new(database, 512, TransactionId(1, id)).unwrap();
        for _ in 0..number {
            let _ = writer.cut();
        }
        let bytes = match end {
            End::More => writer.cut(),
            End::Last => writer.finish(1),
            End::Abandoned => writer.abandon(),
        };
        Some(PartHeader::decode(&bytes).unwrap())
    }

    #[derive(Debug, Clone, Copy)]
    enum End {
        More,
        Last,
        Abandoned,
    }

    fn entry() -> impl Strategy<Value = Entry> {
        let end =
            prop_oneof![4 => Just(End::More), 2 => Just(End::Last), 1 => Just(End::Abandoned)];
        let any_part = (prop_oneof![Just("a"), Just("b")], 0..3_u64, 0..3_u32, end);
        prop_oneof![
            9 => any_part.prop_map(|(database, id, number, end)| part(database, id, number, end)),
            1 => Just(None),
        ]
    }

    /// Reference implementation: finds the parts of the last entry's transaction by searching backwards.
    fn parts_of_last(entries: &[Entry]) -> Vec<(usize, &PartHeader)> {
        let last = entries.last().unwrap().as_ref().unwrap();
        let before = entries.iter().enumerate().rev();
        let same_term = before.map_while(|(at, entry)| Some((at, entry.as_ref()?)));
        let same_database = same_term.filter(|(_, part)| part.database == last.database);
        let mut is_newest = true;
        let parts = same_database.take_while(|(_, part)| {
            let ended = !std::mem::take(&mut is_newest) && (part.last || part.abandoned);
            part.id == last.id && !ended
        });
        parts.collect()
    }

    /// Returns the index of the first part of the database's open transaction, and whether it is part 0.
    fn open(entries: &[Entry], database: &str) -> Option<(u64, bool)> {
        let new_leader = entries.iter().rposition(Option::is_none);
        let is_part = |entry: &Entry| entry.as_ref().is_some_and(|part| part.database == database);
        let newest = entries.iter().rposition(is_part);
        let newest = newest.filter(|newest| Some(*newest) > new_leader)?;
        let parts = parts_of_last(entries.get(..=newest)?);
        let (_, part) = parts.first()?;
        let (at, first) = parts.last()?;
        (!part.last && !part.abandoned).then_some((*at as u64, first.number == 0))
    }

    proptest! {
        /// For any log, the assembler agrees with a backward search from each transaction's last part.
        #[test]
        fn the_parts_are_found(entries in proptest::collection::vec(entry(), 0..60)) {
            let mut assembler = Assembler::default();
            for (at, entry) in entries.iter().enumerate() {
                let so_far = entries.get(..=at).unwrap();
                match entry {
                    None => assembler.new_leader(),
                    Some(header) => {
                        let committed = assembler.take(at as u64, header);
                        let mut parts = parts_of_last(so_far);
                        let whole = parts.last().unwrap().1.number == 0;
                        parts.remove(0);
                        let earlier = parts.iter().rev().map(|(at, _)| *at as u64).collect();
                        let expected = header.last.then_some(Committed { earlier, whole });
                        prop_assert_eq!(committed, expected);
                    }
                }
                let open = ["a", "b"].map(|database| open(so_far, database));
                let open = || open.iter().flatten();
                prop_assert_eq!(assembler.oldest_open(), open().map(|(at, _)| *at).min());
                let whole = open().filter(|(_, whole)| *whole);
                prop_assert_eq!(assembler.oldest_whole(), whole.map(|(at, _)| *at).min());
            }
        }
    }

    /// A later part with the same ID does not continue an aborted transaction.
    #[test]
    fn what_ended_is_not_continued() {
        let endings = [
            part("a", 1, 1, End::Abandoned),
            part("a", 2, 0, End::Last),
            part("a", 2, 0, End::More),
            None,
        ];
        for ending in endings {
            let mut assembler = Assembler::default();
            let mut take = |index, entry: &Entry| match entry {
                Some(header) => assembler.take(index, header),
                None => {
                    assembler.new_leader();
                    None
                }
            };
            take(1, &part("a", 1, 0, End::More));
            take(2, &ending);
            let committed = take(3, &part("a", 1, 1, End::Last)).unwrap();
            assert_eq!(committed.earlier, []);
            assert!(!committed.whole);
        }
    }
}
