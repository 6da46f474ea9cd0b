//! Threads of our own inside of somebody else's process.
//!
//! Signals are the host's: a thread that the node starts must never be the one on which a handler of the host's runs, and a write to a
//! socket that was closed must not end the process. So whatever a node does is done on threads in which all signals are blocked. They
//! inherit that from the thread that starts them, and the first one from here.

use std::thread;

use nix::sys::signal::{SigSet, SigmaskHow};

use crate::error::Error;

/// Does `work` on a thread of its own, and waits for it. A panic is an error.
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
        let done = started.join().map_err(|_| {
            Error::failed("this is a bug of Ferrolite, please report it: a call has panicked")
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

    /// Protects: the host gets its signals, and the node none; a bug of ours is an error.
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
