//! Connections between nodes. A connection can go silent: it drops frames and reports no error until the sender dials
//! again.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrolite_node::simulation::Redial;
use parking_lot::{Mutex, MutexGuard};

/// The current connection from one node to another.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Connection {
    /// The number of earlier connections between the same nodes.
    pub(crate) number: u64,
    /// False while the sender is still dialling, which has its own timeout.
    is_established: bool,
    pub(crate) is_silent: bool,
    /// Why it was dialled, unless it is the first or its predecessor broke.
    pub(crate) cause: Option<Redial>,
}

/// The sender, the sender's start count, and the receiver.
type Ends = (u64, u64, u64);

/// The connections of all nodes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connections(Arc<Mutex<BTreeMap<Ends, Connection>>>);

impl Connections {
    fn all(&self) -> MutexGuard<'_, BTreeMap<Ends, Connection>> {
        self.0.lock()
    }

    pub(crate) fn current(&self, from: u64, life: u64, to: u64) -> Connection {
        *self.all().entry((from, life, to)).or_default()
    }

    pub(crate) fn establish(&self, from: u64, life: u64, to: u64) {
        self.all()
            .entry((from, life, to))
            .or_default()
            .is_established = true;
    }

    pub(crate) fn replace(&self, from: u64, life: u64, to: u64, cause: Option<Redial>) {
        let mut all = self.all();
        let connection = all.entry((from, life, to)).or_default();
        *connection = Connection {
            number: connection.number + 1,
            cause,
            ..Connection::default()
        };
    }

    /// Silences the established connections that `is_hit` selects. Healing the cluster does not restore them.
    pub(crate) fn silence(&self, mut is_hit: impl FnMut(u64, u64) -> bool) {
        for ((from, _, to), connection) in self.all().iter_mut() {
            connection.is_silent |= connection.is_established && is_hit(*from, *to);
        }
    }
}
