//! The follower's side of ReadIndex (dissertation §6.4), for linearizable reads.
//!
//! A read needs a *read index*: the commit index of a node that was certainly the leader at some time after the read
//! arrived. The follower requests it with a [freshness query](crate::messages), which the leader answers like one of
//! its own reads: after its first commit in the term, and under its lease or after a round of heartbeats. With three voters, the
//! query itself replaces that round.
//!
//! Queries are numbered, and a read takes an [`Arrival`] with the number of the next one. Only the response to that query
//! or a later one confirms the read, whichever leader sent it. No clock is involved, so lost, duplicated and reordered
//! messages and pauses can only delay a read.
//!
//! One query is in flight at a time. The reads that arrive meanwhile share the next, so the leader's load depends on
//! the round-trip time and not on the number of reads.

use std::time::Duration;

use ferrolite_consensus::Index;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::time::Instant;

/// A query without a response is considered lost after this time. A later response still counts.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The lower limit of [`ReadIndex::timeout`].
const MIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of queries that were sent before a read arrived.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Arrival(u64);

impl Arrival {
    /// A arrival that is never confirmed.
    pub(crate) const NONE: Self = Self(u64::MAX);
}

/// The next step of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// The read may be served once this index is applied.
    Confirmed(Index),
    /// Send the leader a query with this number, then wait.
    Ask(u64),
    /// Wait for the query that is in flight.
    Wait,
}

#[derive(Debug, Default)]
struct State {
    /// The number of queries so far.
    sent: u64,
    /// When the latest query was sent, while its response is expected.
    in_flight: Option<Instant>,
    /// The latest query that was answered, counted from zero, and its response.
    confirmed: Option<(u64, Index)>,
    leaderless_since: Option<Instant>,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct ReadIndex {
    /// The number of the first query.
    first: u64,
    election_timeout: Mutex<Duration>,
    state: Mutex<State>,
    changed: Notify,
}

impl ReadIndex {
    /// Creates the state of a node that knows no leader. Query numbers start at `first`, which must be far from all
    /// other query numbers of this node, including those of earlier processes.
    pub(crate) fn new(first: u64, max_election_timeout: Duration) -> Self {
        Self {
            first,
            election_timeout: Mutex::new(max_election_timeout),
            state: Mutex::new(State {
                leaderless_since: Some(Instant::now()),
                ..State::default()
            }),
            changed: Notify::new(),
        }
    }

    /// How long a read waits for its read index. This is enough for a failover.
    pub(crate) fn timeout(&self) -> Duration {
        self.election_timeout
            .lock()
            .saturating_mul(2)
            .max(MIN_TIMEOUT)
    }

    pub(crate) fn set_election_timeout(&self, maximum: Duration) {
        *self.election_timeout.lock() = maximum;
    }

    /// Whether there has been no leader for longer than the [timeout](Self::timeout), so that reads need not wait.
    pub(crate) fn is_cut_off(&self, now: Instant) -> bool {
        let since = self.state.lock().leaderless_since;
        since.is_some_and(|since| now >= since + self.timeout())
    }

    /// Returns the arrival for a read that has just arrived.
    pub(crate) fn arrival(&self) -> Arrival {
        Arrival(self.state.lock().sent)
    }

    /// Decides the next step of a read.
    pub(crate) fn step(&self, arrival: Arrival, now: Instant) -> Step {
        let mut state = self.state.lock();
        if let Some((query, index)) = state.confirmed
            && query >= arrival.0
        {
            return Step::Confirmed(index);
        }
        if state.in_flight.is_some_and(|at| now < at + RETRY_INTERVAL) {
            return Step::Wait;
        }
        let number = self.first.wrapping_add(state.sent);
        state.sent += 1;
        state.in_flight = Some(now);
        Step::Ask(number)
    }

    /// Completes at the next response or change of leader after this call.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.changed.notified()
    }

    /// Records the leader's response. Returns false if no such query was sent from here.
    pub(crate) fn answered(&self, number: u64, index: Index) -> bool {
        let query = number.wrapping_sub(self.first);
        let mut state = self.state.lock();
        if query >= state.sent {
            return false;
        }
        if state.confirmed.is_none_or(|(latest, _)| latest < query) {
            state.confirmed = Some((query, index));
        }
        if query + 1 == state.sent {
            state.in_flight = None;
        }
        drop(state);
        self.changed.notify_waiters();
        true
    }

    /// Records a change of leader. Waiting reads query a new leader at once.
    pub(crate) fn leader_changed(&self, is_known: bool, now: Instant) {
        let mut state = self.state.lock();
        state.in_flight = None;
        let since = state.leaderless_since.unwrap_or(now);
        state.leaderless_since = (!is_known).then_some(since);
        drop(state);
        self.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Query numbers wrap around.
    const FIRST: u64 = u64::MAX;

    fn read_index() -> ReadIndex {
        ReadIndex::new(FIRST, Duration::from_millis(800))
    }

    /// A query in flight cannot confirm later reads, even if no time has passed. They share the next query.
    #[test]
    fn later_reads_share_the_next_query() {
        let (reads, now) = (read_index(), Instant::now());
        let early = reads.arrival();
        assert_eq!(reads.step(early, now), Step::Ask(FIRST));
        let late = [reads.arrival(), reads.arrival()];
        assert_eq!(late.map(|it| reads.step(it, now)), [Step::Wait; 2]);
        assert!(reads.answered(FIRST, 7));
        assert_eq!(reads.step(early, now), Step::Confirmed(7));
        assert_eq!(
            late.map(|it| reads.step(it, now)),
            [Step::Ask(0), Step::Wait]
        );
        assert!(reads.answered(0, 9));
        assert_eq!(late.map(|it| reads.step(it, now)), [Step::Confirmed(9); 2]);
        assert_eq!(reads.step(reads.arrival(), now), Step::Ask(1));
    }

    /// Lost queries are repeated, and late, duplicate or unsolicited responses confirm no later read.
    #[test]
    fn unreliable_messages() {
        let (reads, mut now) = (read_index(), Instant::now());
        let early = reads.arrival();
        assert!(!reads.answered(FIRST, 1));
        assert_eq!(reads.step(early, now), Step::Ask(FIRST));
        let late = reads.arrival();
        now += RETRY_INTERVAL;
        assert_eq!(reads.step(early, now), Step::Ask(0));
        assert!(reads.answered(FIRST, 7) && reads.answered(FIRST, 7));
        assert!(!reads.answered(1, 1) && !reads.answered(FIRST - 1, 1));
        assert_eq!(reads.step(early, now), Step::Confirmed(7));
        assert_eq!(reads.step(late, now), Step::Wait);
        assert!(reads.answered(0, 9) && reads.answered(FIRST, 7));
        assert_eq!(reads.step(late, now), Step::Confirmed(9));
    }

    /// A new leader is queried at once, and failed elections do not restart the wait for one.
    #[test]
    fn changes_of_leader() {
        let (reads, mut now) = (read_index(), Instant::now());
        let arrival = reads.arrival();
        assert_eq!(reads.step(arrival, now), Step::Ask(FIRST));
        reads.leader_changed(true, now);
        assert_eq!(reads.step(arrival, now), Step::Ask(0));
        now += reads.timeout();
        for _ in 0..2 {
            reads.leader_changed(false, now);
            assert!(!reads.is_cut_off(now));
            now += reads.timeout() / 2;
        }
        assert!(reads.is_cut_off(now));
        reads.leader_changed(true, now);
        assert!(!reads.is_cut_off(now));
    }
}
