//! Which transactions will write, going by how they begin.
//!
//! Many programs send `BEGIN; SELECT …; INSERT …; COMMIT`, and two of these at once cannot both succeed: each has read what the
//! other one changes. SQLite tells the second that its snapshot is too old, and few programs try again. But a program sends the
//! same statements again and again. So a database remembers by which query such a transaction began, and gives the next one
//! that begins so the write lock *before* it reads, as if it had said BEGIN IMMEDIATE. To SQLite that is an ordinary course of
//! things: nothing is said about when a transaction takes its lock, as long as it has it when it writes.
//!
//! A wrong guess costs time, and nothing else: a transaction that only reads after all has waited for a write lock that it did
//! not need; one that writes against expectation may be refused, as it would have been anyway.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use parking_lot::Mutex;

/// Transactions that are taken for writers after one that wrote, though they begin alike and only read.
const CREDIT: u8 = 8;
/// Beginnings that are remembered at least; at most there are twice as many.
const REMEMBERED: usize = 512;

/// The query that a transaction has begun with.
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
    /// Whether a transaction that begins so is expected to write; `None` where none has begun so lately.
    pub(crate) fn expect(&self, opening: Opening) -> Option<bool> {
        let known = self.known.lock();
        let credit = known.recent.get(&opening);
        let credit = credit.or_else(|| known.older.get(&opening))?;
        Some(*credit > 0)
    }

    /// A transaction that began so has written, or wanted to, or has ended without.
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
        if known.recent.len() >= REMEMBERED {
            known.older = std::mem::take(&mut known.recent);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Protects: transactions that read before they write, from each other, and those that only read from waiting for ever for
    /// a write lock that they do not need.
    #[test]
    fn what_wrote_is_expected_to_write_again() {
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

    /// Protects: the memory of a node whose clients write every value into their texts.
    #[test]
    fn what_is_old_is_forgotten() {
        let write_predictor = WritePredictor::default();
        let opening = |number: usize| Opening::of(&format!("SELECT {number}"));
        for number in 0..10 * REMEMBERED {
            write_predictor.learn(opening(number), true);
        }
        assert_eq!(write_predictor.expect(opening(0)), None);
        assert_eq!(
            write_predictor.expect(opening(10 * REMEMBERED - 1)),
            Some(true)
        );
    }
}
