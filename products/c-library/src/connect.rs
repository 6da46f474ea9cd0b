//! Peer connections through the host program's connect callback.
//!
//! The callback may block, and its data may be freed once the node has stopped. Calls are therefore counted, and
//! stopping the node waits for the last one to return.

use std::cell::Cell;
use std::ffi::CString;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use parking_lot::{Condvar, Mutex};

use crate::ffi::Connector;

thread_local! {
    /// The call counter of the callback that this thread is running, or null.
    static INSIDE: Cell<*const Calls> = const { Cell::new(std::ptr::null()) };
}

/// A connect callback with its in-flight calls.
#[derive(Debug, Clone)]
pub(crate) struct Connect {
    connector: Connector,
    calls: Arc<Calls>,
}

#[derive(Debug, Default)]
struct Calls {
    state: Mutex<State>,
    ended: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_closed: bool,
    in_flight: usize,
}

impl Connect {
    pub(crate) fn new(connector: Connector) -> Self {
        Self {
            connector,
            calls: Arc::default(),
        }
    }

    /// Connects to the node at `address`.
    pub(crate) fn call(&self, address: &str) -> io::Result<OwnedFd> {
        let address = CString::new(address)?;
        {
            let mut state = self.calls.state.lock();
            if state.is_closed {
                return Err(io::Error::other("the node is stopping"));
            }
            state.in_flight += 1;
        }
        INSIDE.set(Arc::as_ptr(&self.calls));
        let stream = self.connector.connect(&address);
        INSIDE.set(std::ptr::null());
        self.calls.state.lock().in_flight -= 1;
        self.calls.ended.notify_all();
        let stream =
            stream.ok_or_else(|| io::Error::other("the application's connect function failed"))?;
        fcntl(&stream, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
        Ok(stream)
    }

    /// Rejects new calls and waits for those in flight. A callback that stops its own node does not wait for itself.
    pub(crate) fn close(&self) {
        let own = usize::from(INSIDE.get() == Arc::as_ptr(&self.calls));
        let mut state = self.calls.state.lock();
        state.is_closed = true;
        self.calls
            .ended
            .wait_while(&mut state, |state| state.in_flight > own);
    }
}
