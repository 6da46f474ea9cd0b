//! Stops a driver's statement from another thread or task.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// While it is raised, the driver's statements fail with `SQLITE_INTERRUPT`. One that has already completed still returns
/// its result. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Interrupt(Arc<(AtomicBool, Notify)>);

impl Interrupt {
    /// Stops the running statement and later ones.
    pub fn raise(&self) {
        self.0.0.store(true, Ordering::SeqCst);
        self.0.1.notify_waiters();
    }

    /// Lets statements run again.
    pub fn clear(&self) {
        self.0.0.store(false, Ordering::SeqCst);
    }

    /// Whether statements are being stopped.
    pub fn is_raised(&self) -> bool {
        self.0.0.load(Ordering::SeqCst)
    }

    /// Waits until it is raised.
    pub async fn raised(&self) {
        let notified = pin!(self.0.1.notified());
        if !self.is_raised() {
            notified.await;
        }
    }
}
