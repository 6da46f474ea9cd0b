//! Library threads with all signals blocked.
//!
//! Signals belong to the host program: its handlers must never run on a thread of the node, and a write to a closed
//! socket must not terminate the process. All of a node's work therefore runs on threads that block all signals.
//! Threads inherit the mask from their parent, and the first one is started here.

use std::thread;

use nix::sys::signal::{SigSet, SigmaskHow};

use crate::error::Error;

/// Runs `work` on a new thread with all signals blocked, and waits for it. A panic becomes an error.
pub(crate) fn run<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T, Error> {
    thread::scope(|scope| {
        let before = SigSet::all()
            .thread_swap_mask(SigmaskHow::SIG_SETMASK)
            .map_err(|error| Error::failed(format!("blocking signals failed: {error}")))?;
        let started = thread::Builder::new()
            .name("ferrolite-call".to_owned())
            .spawn_scoped(scope, work);
        let restored = before.thread_set_mask();
        let started =
            started.map_err(|error| Error::failed(format!("starting a thread failed: {error}")))?;
        let done = started.join();
        // The program may exit as soon as the call returns.
        ferrolite_node::LogQueue::drain();
        let done = done.map_err(|_| {
            Error::failed("internal error: a call panicked; please report this Ferrolite bug")
        })?;
        restored.map_err(|error| Error::failed(format!("restoring signals failed: {error}")))?;
        Ok(done)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use nix::sys::signal::Signal;

    use super::*;

    /// Signals are blocked on library threads but not on the caller's, and a panic becomes an error.
    #[test]
    fn signals_are_blocked_there_and_not_here() {
        let blocked = || SigSet::thread_get_mask().unwrap().contains(Signal::SIGTERM);
        assert!(run(blocked).unwrap());
        assert!(run(|| thread::spawn(blocked).join().unwrap()).unwrap());
        assert!(!blocked());
        let failed: Result<(), Error> = run(|| panic!("a bug"));
        assert!(failed.unwrap_err().to_string().contains("panicked"));
        assert!(!blocked());
    }
}
