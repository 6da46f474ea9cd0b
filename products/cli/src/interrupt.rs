//! Ctrl-C handling.
//!
//! After the first use, Ctrl-C increments a counter instead of terminating the process. Long operations wait for the
//! counter to change, and each command decides how to react, for example by interrupting a query or removing a partial
//! file.

use tokio::sync::watch;

use crate::{Error, Result};

/// Installs the Ctrl-C handler, and runs a whole command until it ends or Ctrl-C is pressed.
pub(crate) async fn interruptible<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    Interrupts::listen().or_interrupt(work).await
}

/// A listener for Ctrl-C. Every clone sees every interrupt.
#[derive(Debug, Clone)]
pub struct Interrupts {
    count: watch::Receiver<u64>,
}

impl Interrupts {
    /// Installs the Ctrl-C handler. If that fails, Ctrl-C still terminates the process.
    pub fn listen() -> Self {
        let (sender, count) = watch::channel(0);
        tokio::spawn(async move {
            while tokio::signal::ctrl_c().await.is_ok() {
                sender.send_modify(|count| *count += 1);
                if sender.is_closed() {
                    return;
                }
            }
        });
        Self { count }
    }

    /// Marks all earlier interrupts as seen.
    pub fn forget(&mut self) {
        self.count.borrow_and_update();
    }

    /// Waits for an interrupt that has not been seen yet.
    pub async fn next(&mut self) {
        if self.count.changed().await.is_err() {
            // The listening task has ended, so no interrupt can arrive.
            std::future::pending::<()>().await;
        }
    }

    /// Runs `work` to completion, or drops it when Ctrl-C is pressed.
    ///
    /// # Errors
    /// Returns [`Error::Interrupted`] or the error of `work`.
    pub async fn or_interrupt<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            done = work => done,
            () = self.next() => Err(Error::Interrupted),
        }
    }
}
