//! Whether this node can do its work. The verdict is kept outside the replica, which may be the part that hangs.

use std::sync::atomic::AtomicBool;

use ferrolite_socket::SocketSet;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Why a node is unhealthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Fault {
    #[error("disk reads keep failing")]
    ReadErrors,
    #[error("a disk read is not completing")]
    Reads,
    #[error("a disk write is not completing")]
    Writes,
    #[error("the replica is making no progress")]
    Replica,
    #[error("the checkpointer is making no progress")]
    Checkpointer,
    #[error("statements are making no progress")]
    Statements,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Vitals {
    /// The verdict of the node's watchdog.
    pub(crate) stall: Mutex<Option<Fault>>,
    /// The replica's own verdict.
    pub(super) disk: Mutex<Option<Fault>>,
    /// Whether statements can call the application, which may block for any time.
    pub(crate) has_functions: AtomicBool,
    /// The connections of clients.
    pub(crate) sockets: SocketSet,
    /// Ends the connections of clients in this process.
    pub(crate) disconnect: Notify,
}

impl Vitals {
    pub(crate) fn fault(&self) -> Option<Fault> {
        let stall = *self.stall.lock();
        stall.or(*self.disk.lock())
    }
}

/// Counts the checks that have found a symptom.
#[derive(Debug, Default)]
pub(crate) struct Suspicion {
    found: u64,
    clear: u64,
}

impl Suspicion {
    /// Records a check, and returns the count. It restarts after `forget_after` consecutive checks without the symptom.
    pub(crate) fn note(&mut self, is_found: bool, forget_after: u64) -> u64 {
        self.found += u64::from(is_found);
        self.clear = if is_found { 0 } else { self.clear + 1 };
        if self.clear >= forget_after {
            self.found = 0;
        }
        self.found
    }
}
