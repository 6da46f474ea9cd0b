//! Draining before a planned leadership transfer: open transactions may finish while new ones wait.
//!
//! A session holds a [`Ticket`] while it has a statement or a transaction in progress. Before the leader transfers
//! leadership or gives up its own vote, it stops issuing tickets. It proceeds as soon as the last one is returned, and
//! at the latest after [`GRACE_MS`]. Sessions that have waited then find that the node is not the leader, and their
//! statements have had no effect.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::event::Event;
use super::handle::Handle;
use super::node_state::NodeState;
use super::{Driver, Phase, Replica};

/// How long open transactions may delay a handover.
const GRACE_MS: u64 = 2000;
/// Waiting sessions poll, because the order in which a channel wakes them would differ between runs of a simulation.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a completed transfer waits for the waiting sessions to resume.
const RESUME_TIMEOUT: Duration = Duration::from_secs(2);

/// Counts the tickets of a node.
#[derive(Debug, Default)]
pub(crate) struct Drain(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    is_draining: bool,
    /// Incremented when the leader's databases are closed. Earlier tickets no longer count.
    generation: u64,
    tickets: usize,
    /// Sessions that wait for a ticket.
    waiting: usize,
}

impl Drain {
    /// Invalidates all tickets: the open transactions have ended with their databases, even if their clients have not
    /// noticed yet.
    pub(super) fn void_tickets(&self) {
        let mut state = self.0.lock();
        state.generation += 1;
        state.tickets = 0;
    }
}

/// Delays a planned handover until it is dropped.
pub(crate) struct Ticket {
    node: Arc<NodeState>,
    driver: Arc<Driver>,
    generation: u64,
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut state = self.node.drain.0.lock();
        if state.generation != self.generation {
            return;
        }
        state.tickets -= 1;
        let is_drained = state.is_draining && state.tickets == 0;
        drop(state);
        if is_drained {
            self.driver.send(Event::Drained);
        }
    }
}

/// Counts a session as waiting until it is dropped.
struct Waiting<'a>(&'a Drain);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.0.lock().waiting -= 1;
    }
}

impl Handle {
    /// Returns a ticket unless a handover is being prepared.
    pub(crate) fn try_ticket(&self) -> Option<Ticket> {
        let mut state = self.drain.0.lock();
        if state.is_draining {
            return None;
        }
        state.tickets += 1;
        Some(Ticket {
            node: Arc::clone(&self.node),
            driver: Arc::clone(&self.driver),
            generation: state.generation,
        })
    }

    /// Waits for a ticket. Returns `None` if the wait is cancelled.
    pub(crate) async fn wait_for_ticket(&self, is_cancelled: impl Fn() -> bool) -> Option<Ticket> {
        self.drain.0.lock().waiting += 1;
        let _waiting = Waiting(&self.drain);
        while !is_cancelled() {
            sleep(POLL_INTERVAL).await;
            if let Some(ticket) = self.try_ticket() {
                return Some(ticket);
            }
        }
        None
    }

    /// Gives open transactions the time of a handover, for a shutdown that has none.
    pub(crate) async fn await_transactions(&self) {
        let deadline = Instant::now() + Duration::from_millis(GRACE_MS);
        while self.drain.0.lock().tickets > 0 && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Lets the sessions that waited for a handover answer their clients. If the node stopped first, those clients would lose their
    /// connections and could not know that their writes had no effect.
    pub(super) async fn resume_waiting_sessions(&self) {
        let deadline = Instant::now() + RESUME_TIMEOUT;
        let is_pending = || {
            let state = self.drain.0.lock();
            state.waiting + state.tickets > 0
        };
        while is_pending() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Replica {
    /// Stops issuing tickets for a handover whose preparation began at `since`. Returns whether the handover may
    /// proceed.
    pub(super) fn drain(&mut self, now: u64, since: u64) -> bool {
        let tickets = {
            let mut state = self.node.drain.0.lock();
            state.is_draining = true;
            state.tickets
        };
        let is_first = !std::mem::replace(&mut self.requests.is_draining, true);
        let is_drained = tickets == 0 || self.phase() != Some(Phase::Serving);
        if is_first && !is_drained {
            log::info!(
                open = tickets, limit_ms = GRACE_MS;
                "waiting for open transactions before transferring leadership"
            );
        }
        is_drained || now >= since.saturating_add(GRACE_MS)
    }

    /// Issues tickets again once no handover is being prepared. A membership change that is stuck does not block clients.
    pub(super) fn end_drain(&mut self, now: u64) {
        if !self.requests.is_draining {
            return;
        }
        let limit_ms = GRACE_MS.saturating_add(self.raft.options().transfer_timeout_ms);
        let transfers = self.requests.queued_transfers.iter();
        let changes = self.requests.changes.iter();
        let is_needed = transfers
            .filter_map(|transfer| transfer.draining_since)
            .chain(changes.filter_map(|change| change.draining_since))
            .any(|since| now < since.saturating_add(limit_ms));
        if !is_needed {
            self.stop_draining();
        }
    }

    pub(super) fn stop_draining(&mut self) {
        self.requests.is_draining = false;
        self.node.drain.0.lock().is_draining = false;
    }
}
