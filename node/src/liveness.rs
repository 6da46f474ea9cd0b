//! Liveness detection: decides when a peer connection is dead and must be replaced.
//!
//! A connection can die without a reset, when a machine vanishes or a firewall drops packets. The sender then sees no
//! error for many minutes. A node that sends to a peer and has received nothing from it for a while therefore adds a
//! *probe*, which every node answers. If still nothing arrives, the node reconnects. The response travels on the peer's
//! own connection, which may be the dead one, so a peer that receives a new handshake replaces its connection too.
//!
//! Probes only accompany other messages. An idle connection costs nothing, and is checked when it is next used.
//!
//! [`Liveness`] has no clock and does no I/O. Times are in milliseconds.

/// The shortest timeout that is used. Below it, a busy machine would be mistaken for a dead network.
const MIN_TIMEOUT_MS: u64 = 250;
/// A connection is silent after this many timeouts without a byte from the peer.
const SILENT_TIMEOUTS: u64 = 3;

/// Why a connection is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Redial {
    /// The peer has not answered a probe.
    Silent,
    /// The peer has opened a new connection. The replacement's handshake is flagged as a response; otherwise the two
    /// nodes would replace their connections in turn forever.
    Greeted,
}

/// Decides when the connection to one peer is probed, and when it is replaced.
#[derive(Debug, Clone)]
pub struct Liveness {
    timeout_ms: u64,
    connected_at: u64,
    received_at: u64,
    /// When the outstanding probe was sent.
    probed_at: Option<u64>,
}

impl Liveness {
    /// Tracks a connection that the peer has just accepted, in a cluster with this minimum election timeout.
    #[must_use]
    pub fn new(now: u64, election_timeout_ms: u64) -> Self {
        Self {
            timeout_ms: election_timeout_ms.max(MIN_TIMEOUT_MS),
            connected_at: now,
            received_at: now,
            probed_at: None,
        }
    }

    /// Records that a message, or part of one, has arrived from the peer.
    pub fn received(&mut self, now: u64) {
        self.received_at = now;
        self.probed_at = None;
    }

    /// Records that a message is sent to the peer. Returns whether a probe must follow it.
    #[must_use]
    pub fn sent(&mut self, now: u64, is_heartbeat: bool) -> bool {
        // An idle follower answers every seventh heartbeat, which is once in 7/3 timeouts.
        let quiet_ms = if is_heartbeat {
            self.timeout_ms.saturating_mul(11) / 4
        } else {
            self.timeout_ms
        };
        let probes = self.probed_at.is_none() && now >= self.received_at.saturating_add(quiet_ms);
        if probes {
            self.probed_at = Some(now);
        }
        probes
    }

    /// The time at which the connection counts as silent unless something arrives first.
    #[must_use]
    pub fn deadline(&self) -> Option<u64> {
        let answer_due = self.probed_at?.saturating_add(self.timeout_ms);
        Some(answer_due.max(self.received_at.saturating_add(self.silence_ms())))
    }

    /// Whether the connection is silent, and must be replaced.
    #[must_use]
    pub fn is_silent(&self, now: u64) -> bool {
        self.deadline().is_some_and(|deadline| now >= deadline)
    }

    /// Whether to dial now that the peer has opened a new connection. A recent connection is kept: the peer is probably answering it.
    #[must_use]
    pub fn redials_when_greeted(&self, now: u64) -> bool {
        now >= self.connected_at.saturating_add(self.silence_ms())
    }

    const fn silence_ms(&self) -> u64 {
        self.timeout_ms.saturating_mul(SILENT_TIMEOUTS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connected() -> Liveness {
        Liveness::new(0, 400)
    }

    #[test]
    fn an_unanswered_probe_ends_the_connection() {
        let mut liveness = connected();
        assert!(!liveness.sent(399, false));
        assert!(liveness.sent(400, false) && !liveness.sent(500, false));
        assert!(!liveness.is_silent(1199) && liveness.is_silent(1200));
    }

    /// Also covers a sender that was suspended: the peer always gets a full timeout to answer.
    #[test]
    fn an_idle_connection_is_checked_when_it_is_used() {
        let mut liveness = connected();
        assert_eq!(liveness.deadline(), None);
        assert!(liveness.sent(60_000, false));
        assert_eq!(liveness.deadline(), Some(60_400));
        liveness.received(60_020);
        assert_eq!(liveness.deadline(), None);
    }

    #[test]
    fn idle_followers_are_not_probed() {
        let mut liveness = connected();
        for beat in 1..100 {
            assert!(!liveness.sent(beat * 135, true), "{beat}");
            if beat % 7 == 0 {
                liveness.received(beat * 135 + 20);
            }
        }
        assert!(liveness.sent(107 * 135, true));
    }

    #[test]
    fn a_greeting_replaces_all_but_a_recent_connection() {
        assert!(!connected().redials_when_greeted(1199));
        assert!(connected().redials_when_greeted(1200));
    }
}
