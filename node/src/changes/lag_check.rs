//! Replication lag check for change feeds.
//!
//! A feed ends when its node no longer receives commits. Otherwise the subscriber would mistake the silence for an idle
//! database.

use std::time::Duration;

use ferrolite_wire::ErrorCode;
use tokio::time::Instant;

use super::leaderless;
use crate::databases::freshness::Question;
use crate::replica::event::Event;
use crate::replica::handle::Handle;
use crate::sessions::failure::Failure;

/// How long a node may be without a leader.
const MAX_LEADERLESS: Duration = Duration::from_secs(5);
/// How often a follower requests the leader's commit index.
const INTERVAL: Duration = Duration::from_secs(5);
/// How long a follower may take to apply the log up to that index.
const MAX_LAG: Duration = Duration::from_secs(15);

/// See the [module](self).
#[derive(Debug)]
pub(super) struct LagCheck {
    /// When this node last had a leader.
    led: Instant,
    /// The node has to apply what was committed by this moment.
    due: Instant,
}

impl LagCheck {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self {
            led: now,
            due: now + INTERVAL,
        }
    }

    /// Called at least once a second while the feed has nothing to report.
    pub(super) fn check(&mut self, handle: &Handle) -> Result<(), Failure> {
        let now = Instant::now();
        let (has_leader, leads, applied) =
            handle.with_status(|it| (it.leader.is_some(), it.leads, it.applied));
        if has_leader {
            self.led = now;
        } else if now - self.led >= MAX_LEADERLESS {
            return Err(leaderless());
        }
        if leads || handle.freshness.as_of(applied) >= Some(self.due) {
            self.due = now + INTERVAL;
        }
        if now >= self.due + MAX_LAG {
            let message = "this node is not keeping up with the leader; use another node";
            return Err(Failure::new(ErrorCode::BUSY, message));
        }
        if now >= self.due
            && let Question::Ask(number) = handle.freshness.question(self.due, INTERVAL)
            && has_leader
        {
            handle.send(Event::AskFreshness(number));
        }
        Ok(())
    }
}
