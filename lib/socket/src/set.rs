//! A set of connections that any thread can end, even while their tasks are blocked.

use std::net::Shutdown;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::{Registration, Socket};

/// Connections that can be ended together. The set does not keep them open.
#[derive(Debug, Default)]
pub struct SocketSet(Mutex<Vec<Weak<Mutex<Registration>>>>);

impl SocketSet {
    /// Adds a socket until it is dropped.
    pub fn add(&self, socket: &Socket) {
        let mut added = self.0.lock();
        if added.len() == added.capacity() {
            added.retain(|socket| socket.strong_count() > 0);
            let open = added.len();
            added.reserve(open);
        }
        added.push(Arc::downgrade(&socket.registration));
    }

    /// Ends all connections in both directions, and empties the set.
    pub fn shut_down(&self) {
        for socket in self.take().iter().filter_map(Weak::upgrade) {
            // The connection may have failed already.
            drop((socket.lock()).with_socket(|it| it.shutdown(Shutdown::Both)));
        }
    }

    pub(crate) fn take(&self) -> Vec<Weak<Mutex<Registration>>> {
        std::mem::take(&mut *self.0.lock())
    }
}
