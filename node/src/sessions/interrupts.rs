//! How a client ends the statement that it runs: it sends an INTERRUPT, or vanishes.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use tokio::sync::Notify;

/// Tells a running statement to end.
#[derive(Debug, Default)]
pub(crate) struct Interrupts {
    requested: AtomicUsize,
    answered: AtomicUsize,
    gone: AtomicBool,
    /// Somebody else wants the transaction to end.
    is_ended: AtomicBool,
    end: Notify,
}

impl Interrupts {
    /// Whether the statement that runs is to end.
    pub(crate) fn pending(&self) -> bool {
        self.gone.load(Ordering::Relaxed)
            || self.is_ended.load(Ordering::Relaxed)
            || self.requested.load(Ordering::Relaxed) > self.answered.load(Ordering::Relaxed)
    }

    /// The client has sent an INTERRUPT.
    pub(crate) fn request(&self) {
        self.requested.fetch_add(1, Ordering::Relaxed);
    }

    /// Another statement begins: what was asked before is not about it.
    pub(crate) fn forget(&self) {
        let requested = self.requested.load(Ordering::Relaxed);
        self.answered.store(requested, Ordering::Relaxed);
    }

    /// The client has gone: no statement of it is of use any more.
    pub(crate) fn client_gone(&self) {
        self.gone.store(true, Ordering::Relaxed);
    }

    /// The transaction that is open is to end, whatever its client says.
    pub(crate) fn end(&self) {
        self.is_ended.store(true, Ordering::Relaxed);
        self.end.notify_one();
    }

    /// Whether it is. One that begins now was not meant.
    pub(super) fn ends(&self, is_open: bool) -> bool {
        let ends = self.is_ended.load(Ordering::Relaxed);
        if ends && !is_open {
            self.is_ended.store(false, Ordering::Relaxed);
        }
        ends && is_open
    }

    /// Waits for that.
    pub(crate) async fn ended(&self) {
        while !self.is_ended.load(Ordering::Relaxed) {
            self.end.notified().await;
        }
    }

    /// An INTERRUPT was answered: it has had its effect.
    pub(crate) fn answered(&self) {
        self.answered.fetch_add(1, Ordering::Relaxed);
    }
}
