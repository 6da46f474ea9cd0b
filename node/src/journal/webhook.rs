//! The state of webhook delivery on this node, for `status` and the metrics. The [sender](crate::changes::webhook) updates it.

use std::time::{Duration, Instant};

use ferrolite_consensus::{Index, NodeId};
use parking_lot::Mutex;
use serde::{Serialize, Serializer};

/// A snapshot of webhook delivery. Counters begin at 0 when the node starts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Delivery {
    /// The database whose changes are delivered.
    pub(crate) database: String,
    /// This node is the leader, so it delivers.
    pub(crate) delivers: bool,
    /// The position up to which delivery is complete, as text.
    pub(crate) position: Option<String>,
    /// The log index of that position; 0 if there is none.
    pub(crate) through: Index,
    /// The age of the oldest undelivered transaction, or how long delivery has been failing. Zero when delivery is up to date.
    #[serde(rename = "lag_seconds", serialize_with = "whole_seconds")]
    pub(crate) lag: Duration,
    /// The node from which changes are fetched, while this node lacks them.
    pub(crate) source: Option<NodeId>,
    /// Failed attempts since the last success.
    pub(crate) consecutive_failures: u64,
    /// All failed attempts.
    pub(crate) failures: u64,
    /// Why the last attempt failed; none after a success.
    pub(crate) error: Option<String>,
    /// Requests that the receiver accepted.
    pub(crate) requests: u64,
    /// How often changes were skipped.
    pub(crate) gaps: u64,
    /// A description of the last gap.
    pub(crate) last_gap: Option<String>,
    /// A description of the databases that are not delivered because the configuration names none.
    pub(crate) ignored: Option<String>,
}

fn whole_seconds<S: Serializer>(lag: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(lag.as_secs())
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Webhook(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// None if no webhook is configured.
    delivery: Option<Delivery>,
    /// Since when the lag has been growing, on the monotonic clock.
    behind_since: Option<Instant>,
}

impl Webhook {
    /// The current state, or `None` if this node has no webhook.
    pub(crate) fn snapshot(&self) -> Option<Delivery> {
        let state = self.0.lock();
        let mut delivery = state.delivery.clone()?;
        if let Some(since) = state.behind_since {
            delivery.lag = delivery.lag.saturating_add(since.elapsed());
        }
        Some(delivery)
    }

    /// Changes the state, which exists from the first call on.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Delivery)) {
        change(self.0.lock().delivery.get_or_insert_default());
    }

    /// Starts the lag at `age`, unless it is growing already. With `None`, delivery is up to date.
    pub(crate) fn set_behind(&self, age: Option<Duration>) {
        let mut state = self.0.lock();
        if age.is_none() || state.behind_since.is_none() {
            state.behind_since = age.map(|_| Instant::now());
            state.delivery.get_or_insert_default().lag = age.unwrap_or_default();
        }
    }
}
