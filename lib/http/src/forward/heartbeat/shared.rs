//! Lets another thread send the heartbeats of a connection while a statement blocks its task.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// The connections that have requested heartbeats.
#[derive(Clone, Default)]
pub(crate) struct Connections(Arc<Mutex<Vec<Weak<dyn Beating>>>>);

pub(super) trait Beating: Send + Sync {
    /// Sends a heartbeat if the connection's task has not done so in time.
    fn send_overdue(&self);
    /// Sends two heartbeats at once, which show the receiver that its request may be running.
    fn announce(&self);
}

impl Connections {
    /// Sends the heartbeats that are overdue. Returns whether there is any connection.
    pub(crate) fn send_overdue(&self) -> bool {
        let open = self.open();
        open.iter().for_each(|it| it.send_overdue());
        !open.is_empty()
    }

    /// Tells all forwarding nodes that their requests may be running.
    pub(crate) fn announce(&self) {
        self.open().iter().for_each(|it| it.announce());
    }

    pub(super) fn add(&self, connection: Weak<dyn Beating>) {
        let mut connections = self.0.lock();
        connections.retain(|it| it.strong_count() > 0);
        connections.push(connection);
    }

    fn open(&self) -> Vec<Arc<dyn Beating>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}
