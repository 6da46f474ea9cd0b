//! A work queue from the replica to a worker.
//!
//! In production the worker is a thread: the checkpointer blocks on its queue, and the driver
//! [wakes the log writer](super::driver::log_runner). In a simulation the worker is a task, which a `Notify` wakes.

#[cfg(feature = "simulation")]
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

/// The replica's end of a queue.
#[derive(Debug)]
pub(crate) struct WorkQueue<T> {
    queue: Sender<T>,
    #[cfg(feature = "simulation")]
    bell: Option<Arc<tokio::sync::Notify>>,
}

impl<T> WorkQueue<T> {
    /// Creates a queue for a thread.
    pub(crate) fn new() -> (Self, Receiver<T>) {
        let (queue, receiver) = channel();
        let own = Self {
            queue,
            #[cfg(feature = "simulation")]
            bell: None,
        };
        (own, receiver)
    }

    /// Creates a queue for a task that `bell` wakes.
    #[cfg(feature = "simulation")]
    pub(crate) fn with_bell(bell: Arc<tokio::sync::Notify>) -> (Self, Receiver<T>) {
        let (own, receiver) = Self::new();
        let own = Self {
            bell: Some(bell),
            ..own
        };
        (own, receiver)
    }

    /// Queues an item. Returns whether the receiver still exists.
    pub(crate) fn send(&self, item: T) -> bool {
        let sent = self.queue.send(item).is_ok();
        #[cfg(feature = "simulation")]
        if let Some(bell) = &self.bell {
            bell.notify_one();
        }
        sent
    }
}
