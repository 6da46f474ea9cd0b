//! Bounded staleness of follower reads. A bound of zero needs no clock; see [`read_index`](super::read_index).
//!
//! No clocks are compared between nodes. A follower notes the time on its own clock and queries the leader. The leader
//! responds with its commit index once it has confirmed that it was the leader *after* it received the query.
//! Everything committed before the query is thus at or below that index. Once the follower has applied the index, its
//! state is at least as recent as the time of the query. Message delay, reordering, clock skew and clock steps do not
//! matter, because only two readings of one monotonic clock are compared.
//!
//! A leader needs no query: it learns the same from each round of heartbeats that a quorum acknowledges.
//!
//! Queries are sent only on behalf of readers. A reader for which the last response is too old sends a query, and
//! concurrent readers share the response. A reader that finds the last response half as old as its bound also sends a
//! query, but does not wait. Under a steady stream of reads, with a responsive leader, readers therefore never wait.

use std::collections::VecDeque;
use std::time::Duration;

use ferrolite_consensus::Index;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::sys::clock::SuspendDetector;

/// Maximum number of outstanding queries, and of remembered responses. The oldest are dropped first.
const MAX_QUERIES: usize = 64;
/// Minimum interval between two queries.
pub(crate) const MIN_QUERY_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Debug)]
struct State {
    next_number: u64,
    /// Outstanding queries and their send times, oldest first.
    asked: VecDeque<(u64, Instant)>,
    /// The send times of answered queries and the commit indexes received, oldest first.
    known: VecDeque<(Instant, Index)>,
    suspends: SuspendDetector,
}

impl State {
    fn note(&mut self, at: Instant, commit: Index) {
        if self.known.len() >= MAX_QUERIES {
            self.known.pop_front();
        }
        let place = self.known.partition_point(|(known, _)| *known <= at);
        self.known.insert(place, (at, commit));
    }
}

/// The action for a reader that needs more recent information.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Question {
    /// Send the leader a query with this number.
    Ask(u64),
    /// Wait for the response to an outstanding query.
    IsAsked,
    /// A query was just sent, but too early for this reader. Retry after the [minimum interval](MIN_QUERY_INTERVAL).
    TooSoon,
}

/// This node's knowledge of the cluster's commit index over time; see the [module](self).
#[derive(Debug)]
pub(crate) struct Freshness {
    began: Instant,
    state: Mutex<State>,
    /// Counts the responses.
    answers: watch::Sender<u64>,
}

impl Freshness {
    /// Creates an empty state. Query numbers start at `first`, which must be far from those of any earlier process of
    /// this node.
    pub(crate) fn new(first: u64) -> Self {
        Self {
            began: Instant::now(),
            state: Mutex::new(State {
                next_number: first,
                asked: VecDeque::new(),
                known: VecDeque::new(),
                suspends: SuspendDetector::new(),
            }),
            answers: watch::Sender::new(0),
        }
    }

    /// The creation time. Nothing is known about earlier times.
    pub(crate) fn began(&self) -> Instant {
        self.began
    }

    /// Decides the action for a reader that needs information more recent than `since`. A query without a response
    /// within `timeout` is considered lost.
    pub(crate) fn question(&self, since: Instant, timeout: Duration) -> Question {
        let mut state = self.state.lock();
        let now = Instant::now();
        if let Some((_, last)) = state.asked.back() {
            let age = now.saturating_duration_since(*last);
            if *last >= since && age < timeout {
                return Question::IsAsked;
            }
            if age < MIN_QUERY_INTERVAL {
                return Question::TooSoon;
            }
        }
        let number = state.next_number;
        state.next_number = number.wrapping_add(1);
        if state.asked.len() >= MAX_QUERIES {
            state.asked.pop_front();
        }
        state.asked.push_back((number, now));
        Question::Ask(number)
    }

    /// Records the leader's response to a query.
    pub(crate) fn answered(&self, number: u64, commit: Index) {
        let mut state = self.state.lock();
        let asked = state.asked.iter().position(|(asked, _)| *asked == number);
        let Some((_, at)) = asked.and_then(|place| state.asked.remove(place)) else {
            log::debug!(number; "ignoring a response to an unknown or expired freshness request");
            return;
        };
        state.note(at, commit);
        drop(state);
        self.answers.send_modify(|count| *count += 1);
    }

    /// Records, without a query, that nothing after `commit` was committed at the time `at`.
    pub(crate) fn note(&self, at: Instant, commit: Index) {
        self.state.lock().note(at, commit);
    }

    /// Subscribes to further responses.
    pub(crate) fn answers(&self) -> watch::Receiver<u64> {
        self.answers.subscribe()
    }

    /// The latest known time at which the state applied up to `applied` was current.
    pub(crate) fn as_of(&self, applied: Index) -> Option<Instant> {
        let mut state = self.state.lock();
        if state.suspends.has_resumed() {
            state.asked.clear();
            state.known.clear();
        }
        let mut known = state.known.iter().rev();
        known
            .find(|(_, commit)| *commit <= applied)
            .map(|(at, _)| *at)
    }

    /// The index that must be applied to be as recent as `since`, according to the first response that is recent
    /// enough.
    pub(crate) fn needed(&self, since: Instant) -> Option<Index> {
        let state = self.state.lock();
        let mut known = state.known.iter();
        known
            .find(|(at, _)| *at >= since)
            .map(|(_, commit)| *commit)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(3600);

    fn ask(freshness: &Freshness, since: Instant) -> u64 {
        loop {
            match freshness.question(since, TIMEOUT) {
                Question::Ask(number) => return number,
                Question::TooSoon => std::thread::yield_now(),
                Question::IsAsked => panic!("it is asked already"),
            }
        }
    }

    /// A response counts from the time of its query, and only once its index is applied.
    #[test]
    fn a_response_counts_from_its_query() {
        let freshness = Freshness::new(u64::MAX);
        assert_eq!(freshness.as_of(u64::MAX), None);
        let before = Instant::now();
        let first = ask(&freshness, before);
        let between = Instant::now();
        let second = ask(&freshness, between);
        assert_ne!(first, second, "numbers start over at the end");
        assert_eq!(freshness.as_of(u64::MAX), None);
        freshness.answered(second, 20);
        freshness.answered(first, 10);
        let as_of = |applied| freshness.as_of(applied);
        assert_eq!(as_of(9), None);
        assert!((before..=between).contains(&as_of(10).unwrap()));
        assert_eq!(as_of(19), as_of(10));
        assert!(as_of(20).unwrap() >= between);
        assert_eq!(freshness.needed(before), Some(10));
        assert_eq!(freshness.needed(between), Some(20));
        assert_eq!(freshness.needed(Instant::now()), None);
        // Duplicate and unsolicited responses are ignored.
        freshness.answered(second, 0);
        freshness.answered(second.wrapping_add(1), 0);
        assert_eq!(as_of(9), None);
    }

    /// A sufficiently recent query is not repeated until it is considered lost.
    #[test]
    fn queries_are_shared() {
        let freshness = Freshness::new(0);
        let before = Instant::now();
        assert_eq!(ask(&freshness, before), 0);
        assert_eq!(freshness.question(before, TIMEOUT), Question::IsAsked);
        let after = Instant::now();
        assert_eq!(ask(&freshness, after), 1, "the first was asked earlier");
        assert_eq!(freshness.question(after, TIMEOUT), Question::IsAsked);
        std::thread::sleep(MIN_QUERY_INTERVAL);
        assert_eq!(
            freshness.question(after, MIN_QUERY_INTERVAL),
            Question::Ask(2),
            "lost"
        );
    }

    /// Memory is bounded for any sequence of queries and responses.
    #[test]
    fn memory_is_bounded() {
        let freshness = Freshness::new(0);
        for _ in 0..2 * MAX_QUERIES {
            ask(&freshness, Instant::now());
        }
        assert_eq!(freshness.state.lock().asked.len(), MAX_QUERIES);
        for number in 0..4 * MAX_QUERIES as u64 {
            freshness.answered(number, number);
        }
        assert!(freshness.state.lock().asked.is_empty());
        assert_eq!(freshness.state.lock().known.len(), MAX_QUERIES);
    }
}
