//! How old a read on a follower may be, in the worst case: Raft's ReadIndex for followers.
//!
//! Nobody compares clocks for that. A node that follows notes the time, by its own clock, and asks the leader how far the
//! cluster is; the leader answers with its commit index, once it is certain that it led *after* it was asked. What was
//! committed before the question is then not after that index. So as soon as this node has applied it, what it has is at
//! least as new as the moment in which it asked. How long question and answer took, and whether they were overtaken, does not
//! matter, and clocks that differ or are set do not either: two readings of one monotonic clock are compared.
//!
//! A leader knows without asking: from each round of heartbeats that a quorum has answered.
//!
//! Nobody is asked unless a reader wants to know. A reader that finds the last answer too old for it asks, and those that come
//! meanwhile share the answer; one that finds it only half as old as it may be asks as well, but does not wait. So as long as
//! there are readers, and the leader answers, they do not wait for anything.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use ferrolite_consensus::{Index, NodeId};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::messages::SUPPORTS_FRESHNESS;

/// Questions whose answers may still come, and answers that are remembered; of more, the oldest are forgotten.
const REMEMBERED: usize = 64;
/// Minimum time between two questions.
pub(crate) const MIN_QUERY_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Debug)]
struct State {
    next_number: u64,
    /// Questions, the oldest first, and when they were asked.
    asked: VecDeque<(u64, Instant)>,
    /// When a question was asked, the oldest first, and its answer.
    known: VecDeque<(Instant, Index)>,
    /// What nodes can do that have connected.
    capabilities: HashMap<NodeId, u16>,
}

impl State {
    fn note(&mut self, at: Instant, commit: Index) {
        if self.known.len() >= REMEMBERED {
            self.known.pop_front();
        }
        let place = self.known.partition_point(|(known, _)| *known <= at);
        self.known.insert(place, (at, commit));
    }
}

/// What to do for a reader that needs to know more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Question {
    /// Ask the leader, with this number.
    Ask(u64),
    /// Wait for the answer to what was asked already.
    IsAsked,
    /// One was asked only just now, but too early; look again after the [pause](LEAST_PAUSE).
    TooSoon,
}

/// What this node knows of how far the cluster is; see the [module](self).
#[derive(Debug)]
pub(crate) struct Freshness {
    began: Instant,
    state: Mutex<State>,
    /// Counts the answers.
    answers: watch::Sender<u64>,
}

impl Freshness {
    /// Nothing is known. The questions' numbers begin with `first`, which no earlier process of this node has come near to.
    pub(crate) fn new(first: u64) -> Self {
        Self {
            began: Instant::now(),
            state: Mutex::new(State {
                next_number: first,
                asked: VecDeque::new(),
                known: VecDeque::new(),
                capabilities: HashMap::new(),
            }),
            answers: watch::Sender::new(0),
        }
    }

    /// A moment before which nothing was ever known.
    pub(crate) fn began(&self) -> Instant {
        self.began
    }

    /// A peer has connected, and said what it can do.
    pub(crate) fn note_peer(&self, peer: NodeId, capabilities: u16) {
        self.state.lock().capabilities.insert(peer, capabilities);
    }

    /// Whether a peer understands questions.
    pub(crate) fn can_ask(&self, peer: NodeId) -> bool {
        self.has_capability(peer, SUPPORTS_FRESHNESS)
    }

    /// Whether a peer has said that it can do something.
    pub(crate) fn has_capability(&self, peer: NodeId, capability: u16) -> bool {
        let state = self.state.lock();
        let capabilities = state.capabilities.get(&peer);
        capabilities.is_some_and(|capabilities| capabilities & capability != 0)
    }

    /// What to do for a reader that needs to know of a moment after `since`. A question that was not answered
    /// within `patience` is taken for lost.
    pub(crate) fn question(&self, since: Instant, patience: Duration) -> Question {
        let mut state = self.state.lock();
        let now = Instant::now();
        if let Some((_, last)) = state.asked.back() {
            let age = now.saturating_duration_since(*last);
            if *last >= since && age < patience {
                return Question::IsAsked;
            }
            if age < MIN_QUERY_INTERVAL {
                return Question::TooSoon;
            }
        }
        let number = state.next_number;
        state.next_number = number.wrapping_add(1);
        if state.asked.len() >= REMEMBERED {
            state.asked.pop_front();
        }
        state.asked.push_back((number, now));
        Question::Ask(number)
    }

    /// A leader has answered a question.
    pub(crate) fn answered(&self, number: u64, commit: Index) {
        let mut state = self.state.lock();
        let asked = state.asked.iter().position(|(asked, _)| *asked == number);
        let Some((_, at)) = asked.and_then(|place| state.asked.remove(place)) else {
            log::debug!(number; "an answer to what nobody has asked, or not lately");
            return;
        };
        state.note(at, commit);
        drop(state);
        self.answers.send_modify(|count| *count += 1);
    }

    /// It is known without a question: nothing after `commit` was committed at the moment `at`.
    pub(crate) fn note(&self, at: Instant, commit: Index) {
        self.state.lock().note(at, commit);
    }

    /// Sees each further answer.
    pub(crate) fn answers(&self) -> watch::Receiver<u64> {
        self.answers.subscribe()
    }

    /// The moment that what was applied up to `applied` is at least as new as, if anything is known of that.
    pub(crate) fn as_of(&self, applied: Index) -> Option<Instant> {
        let state = self.state.lock();
        let mut known = state.known.iter().rev();
        known
            .find(|(_, commit)| *commit <= applied)
            .map(|(at, _)| *at)
    }

    /// What has to be applied to be as new as the moment `since`, by the first answer that tells.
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

    const PATIENCE: Duration = Duration::from_secs(3600);

    fn ask(freshness: &Freshness, since: Instant) -> u64 {
        loop {
            match freshness.question(since, PATIENCE) {
                Question::Ask(number) => return number,
                Question::TooSoon => std::thread::yield_now(),
                Question::IsAsked => panic!("it is asked already"),
            }
        }
    }

    /// What is known counts from when it was asked, and for those who have applied it.
    #[test]
    fn as_new_as_the_question() {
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
        // Again, and what was not asked.
        freshness.answered(second, 0);
        freshness.answered(second.wrapping_add(1), 0);
        assert_eq!(as_of(9), None);
    }

    /// A question that was asked late enough is not asked again before there is reason to think that it is lost.
    #[test]
    fn questions_are_shared() {
        let freshness = Freshness::new(0);
        let before = Instant::now();
        assert_eq!(ask(&freshness, before), 0);
        assert_eq!(freshness.question(before, PATIENCE), Question::IsAsked);
        let after = Instant::now();
        assert_eq!(ask(&freshness, after), 1, "the first was asked earlier");
        assert_eq!(freshness.question(after, PATIENCE), Question::IsAsked);
        std::thread::sleep(MIN_QUERY_INTERVAL);
        assert_eq!(
            freshness.question(after, MIN_QUERY_INTERVAL),
            Question::Ask(2),
            "lost"
        );
    }

    /// However much is asked, and whatever is answered, memory is bounded.
    #[test]
    fn memory_is_bounded() {
        let freshness = Freshness::new(0);
        for _ in 0..2 * REMEMBERED {
            ask(&freshness, Instant::now());
        }
        assert_eq!(freshness.state.lock().asked.len(), REMEMBERED);
        for number in 0..4 * REMEMBERED as u64 {
            freshness.answered(number, number);
        }
        assert!(freshness.state.lock().asked.is_empty());
        assert_eq!(freshness.state.lock().known.len(), REMEMBERED);
    }

    /// Only peers that announced support are asked.
    #[test]
    fn capabilities() {
        let freshness = Freshness::new(0);
        assert!(!freshness.can_ask(2));
        freshness.note_peer(2, u16::MAX);
        assert!(freshness.can_ask(2) && !freshness.can_ask(3));
        freshness.note_peer(2, !SUPPORTS_FRESHNESS);
        assert!(!freshness.can_ask(2));
    }
}
