//! Round-trip times of the leader's heartbeats to each peer.
//!
//! An idle leader repeats a round of heartbeats, and a follower answers each round once, so only the first heartbeat of
//! a round is timed.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrolite_consensus::NodeId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A peer that has not responded within this time has no round-trip time.
const EXPIRY: Duration = Duration::from_secs(5);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct RoundTrips(Mutex<BTreeMap<NodeId, Peer>>);

#[derive(Debug, Default)]
struct Peer {
    /// The last round that was sent.
    round: Option<u64>,
    /// The round that is being timed, and when it was first sent.
    timed: Option<(u64, Instant)>,
    /// The moving average, and when it was last updated.
    average: Option<(Duration, Instant)>,
}

impl RoundTrips {
    /// Records that a heartbeat is sent. One round is timed at a time.
    pub(crate) fn asked(&self, peer: NodeId, round: u64) {
        let mut peers = self.0.lock();
        let peer = peers.entry(peer).or_default();
        if peer.round.replace(round) == Some(round) {
            return;
        }
        if peer.timed.is_none_or(|(_, sent)| sent.elapsed() > EXPIRY) {
            peer.timed = Some((round, Instant::now()));
        }
    }

    /// Records a heartbeat response. A response to a later round means that the timed one was lost, and yields no
    /// measurement.
    pub(crate) fn answered(&self, peer: NodeId, round: u64) {
        let mut peers = self.0.lock();
        if let Some(peer) = peers.get_mut(&peer)
            && let Some((timed, sent)) = peer.timed.take_if(|(timed, _)| *timed <= round)
            && timed == round
        {
            let took = sent.elapsed();
            let average = peer.average.map_or(took, |(old, _)| (old * 7 + took) / 8);
            peer.average = Some((average, Instant::now()));
        }
    }

    /// The average of each peer that is not silent.
    pub(crate) fn all(&self) -> Vec<(NodeId, Duration)> {
        let peers = self.0.lock();
        let known = peers
            .iter()
            .filter_map(|(id, peer)| Some((*id, peer.average?)))
            .filter(|(_, (_, updated))| updated.elapsed() <= EXPIRY);
        known.map(|(id, (average, _))| (id, average)).collect()
    }

    /// Clears the measurements when this node is no longer the leader.
    pub(crate) fn forget(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Otherwise every idle cluster would raise the alert for a slow network.
    #[tokio::test(start_paused = true)]
    async fn repeated_heartbeats_are_not_timed() {
        let trips = RoundTrips::default();
        for round in 1..50 {
            trips.asked(2, round);
            advance(MS).await;
            trips.answered(2, round);
            for _ in 0..8 {
                advance(100 * MS).await;
                trips.asked(2, round);
            }
        }
        assert_eq!(trips.all(), [(2, MS)]);
        trips.forget();
        assert!(trips.all().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_timed_round_counts() {
        let trips = RoundTrips::default();
        trips.asked(2, 7);
        trips.answered(2, 6);
        advance(1000 * MS).await;
        trips.asked(2, 8);
        trips.answered(2, 8);
        assert!(trips.all().is_empty());
        trips.asked(2, 9);
        advance(100 * MS).await;
        trips.asked(2, 10);
        advance(200 * MS).await;
        trips.answered(2, 9);
        assert_eq!(trips.all(), [(2, 300 * MS)]);
    }
}
