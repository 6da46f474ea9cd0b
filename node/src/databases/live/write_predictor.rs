//! Write prediction: guesses from a transaction's first query whether it will write.
//!
//! Many programs send `BEGIN; SELECT …; INSERT …; COMMIT`. Two such transactions cannot both succeed concurrently,
//! because each has read what the other changes. SQLite fails the second with a stale snapshot, and few programs retry.
//! But a program repeats the same statements. A database therefore remembers the first query of such a transaction, and
//! gives the next transaction that starts with it the write lock *before* it reads, as if it had used BEGIN IMMEDIATE.
//! This is valid SQLite behaviour: a transaction may take its lock at any time, as long as it holds it when it writes.
//!
//! A wrong guess costs only time. A transaction that turns out to be read-only has waited for a lock that it did not
//! need; one that writes unexpectedly may fail, as it would have anyway.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use parking_lot::Mutex;

/// After a transaction has written, this many read-only transactions with the same first query are still treated as
/// writers.
const CREDIT: u8 = 8;
/// Minimum number of first queries that are remembered. The maximum is twice that.
const GENERATION_SIZE: usize = 512;

/// The hash of a transaction's first query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Opening(u64);

impl Opening {
    pub(crate) fn of(sql: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        sql.hash(&mut hasher);
        Self(hasher.finish())
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct WritePredictor {
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    recent: BTreeMap<Opening, u8>,
    older: BTreeMap<Opening, u8>,
}

impl WritePredictor {
    /// Whether a transaction with this first query is expected to write; `None` if the query was not seen recently.
    pub(crate) fn expect(&self, opening: Opening) -> Option<bool> {
        let known = self.known.lock();
        let credit = known.recent.get(&opening);
        let credit = credit.or_else(|| known.older.get(&opening))?;
        Some(*credit > 0)
    }

    /// Records whether a transaction with this first query wrote or tried to write.
    pub(crate) fn learn(&self, opening: Opening, wrote: bool) {
        let mut known = self.known.lock();
        let credit = known.recent.get(&opening);
        let credit = credit.or_else(|| known.older.get(&opening));
        let credit = match credit {
            _ if wrote => CREDIT,
            Some(credit) => credit.saturating_sub(1),
            None => 0,
        };
        known.recent.insert(opening, credit);
        if known.recent.len() >= GENERATION_SIZE {
            known.older = std::mem::take(&mut known.recent);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Read-then-write transactions get the lock early, and read-only transactions eventually stop waiting for it.
    #[test]
    fn a_writer_is_expected_to_write_again() {
        let write_predictor = WritePredictor::default();
        let (counts, lists) = (
            Opening::of("SELECT max(id) FROM t"),
            Opening::of("SELECT 1"),
        );
        assert_eq!(write_predictor.expect(counts), None);
        write_predictor.learn(counts, true);
        write_predictor.learn(lists, false);
        assert_eq!(write_predictor.expect(lists), Some(false));
        for _ in 0..CREDIT {
            assert_eq!(write_predictor.expect(counts), Some(true));
            write_predictor.learn(counts, false);
        }
        assert_eq!(write_predictor.expect(counts), Some(false));
    }

    /// Memory stays bounded when clients inline every value into their SQL.
    #[test]
    fn old_queries_are_evicted() {
        let write_predictor = WritePredictor::default();
        let opening = |number: usize| Opening::of(&format!("SELECT {number}"));
        for number in 0..10 * GENERATION_SIZE {
            write_predictor.learn(opening(number), true);
        }
        assert_eq!(write_predictor.expect(opening(0)), None);
        assert_eq!(
            write_predictor.expect(opening(10 * GENERATION_SIZE - 1)),
            Some(true)
        );
    }
}
