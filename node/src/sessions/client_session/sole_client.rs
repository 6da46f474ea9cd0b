//! Detects a session that has its database to itself.
//!
//! A commit empties the page caches of all other engine sessions. The only client of a database therefore does without
//! [group commit](crate::sessions::group_commit) and [shared readers](crate::sessions::readers). Its own cache then stays
//! valid, and is worth enlarging.

use std::sync::atomic::{AtomicU64, Ordering};

/// A session's view of the statements on its database.
#[derive(Debug, Default)]
pub(super) struct Streak {
    /// The database's count after this session's last statement.
    seen: u64,
    /// Grows with each statement of this session, and is halved when another session has run one.
    length: u32,
    is_sole: bool,
}

impl Streak {
    /// Counts a statement. The session is the sole client from a streak of `threshold` on.
    pub(super) fn note(&mut self, statements: &AtomicU64, threshold: u32) {
        let before = statements.fetch_add(1, Ordering::Relaxed);
        self.length = match before == self.seen {
            true => (self.length.saturating_add(1)).min(threshold.saturating_mul(4)),
            false => self.length / 2,
        };
        (self.seen, self.is_sole) = (before.wrapping_add(1), self.length >= threshold);
    }

    pub(super) fn is_sole(&self) -> bool {
        self.is_sole
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_occasional_client_is_ignored_and_a_busy_one_is_not() {
        let statements = AtomicU64::new(0);
        let (mut own, mut other) = (Streak::default(), Streak::default());
        for count in 1..100 {
            own.note(&statements, 8);
            assert_eq!(own.is_sole(), count >= 8);
        }
        let alternate = |()| {
            other.note(&statements, 8);
            own.note(&statements, 8);
            assert!(!other.is_sole());
            own.is_sole()
        };
        assert_eq!([(); 4].map(alternate), [true, true, false, false]);
    }
}
