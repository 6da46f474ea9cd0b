//! The I/O watchdog: keeps sockets polled while SQL runs on a network thread.
//!
//! One of the network threads polls all sockets. It serves a request that it finds itself, and wakes another thread
//! only if there is more work. That suits statements that take microseconds, as nearly all do. But a 50 MB row is
//! copied in a few VM instructions, so nothing interrupts the copy, and meanwhile no thread reads the peers' responses:
//! the leader would conclude that it has lost its quorum. While a statement runs on a network thread, the replica's
//! thread therefore spawns an empty task periodically. The thread that wakes for it then polls the sockets.

use crate::scheduling::erased::boxed;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the statements that run on network threads.
#[derive(Debug, Clone, Default)]
pub(crate) struct IoWatchdog(Arc<AtomicUsize>);

/// Marks a statement as running on a network thread until dropped.
#[derive(Debug)]
pub(crate) struct InlineGuard(Arc<AtomicUsize>);

impl IoWatchdog {
    pub(crate) fn occupy(&self) -> InlineGuard {
        self.0.fetch_add(1, Ordering::Relaxed);
        InlineGuard(Arc::clone(&self.0))
    }

    /// Wakes a thread of the runtime to poll the sockets if a statement is running. Returns whether one is.
    pub(crate) fn call(&self, network: &tokio::runtime::Handle) -> bool {
        let is_needed = self.0.load(Ordering::Relaxed) != 0;
        if is_needed {
            drop(network.spawn(boxed(async {})));
        }
        is_needed
    }
}

impl Drop for InlineGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::time::Duration;

    use tokio::io::AsyncReadExt;

    use super::*;

    /// Two ends of a connection. The second belongs to the current runtime.
    fn pair() -> (TcpStream, tokio::net::TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (far, _) = listener.accept().unwrap();
        far.set_nonblocking(true).unwrap();
        (near, tokio::net::TcpStream::from_std(far).unwrap())
    }

    /// Signals each byte that it reads. After a 0 it blocks until the sender of `until` is dropped.
    async fn serve(mut socket: tokio::net::TcpStream, heard: Sender<()>, until: Receiver<()>) {
        loop {
            let is_long = socket.read_u8().await.unwrap() == 0;
            heard.send(()).unwrap();
            if is_long {
                assert!(until.recv().is_err());
                return;
            }
        }
    }

    /// While a client copies a large row, the leader must keep reading from its peers, or they elect another leader.
    #[test]
    fn sockets_are_read_beside_a_long_statement() {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap();
        let inside = runtime.enter();
        let ((mut client, served), (mut peer, listened)) = (pair(), pair());
        drop(inside);
        let (begun, has_begun) = channel();
        let (end, until) = channel();
        runtime.spawn(boxed(serve(served, begun, until)));
        let (heard, is_heard) = channel();
        runtime.spawn(boxed(serve(listened, heard, channel().1)));

        let io_watchdog = IoWatchdog::default();
        let occupied = io_watchdog.occupy();
        // After many short requests, one thread serves them all and the other sleeps.
        for request in (0..=1000).rev() {
            client.write_all(&[u8::from(request != 0)]).unwrap();
            has_begun.recv().unwrap();
        }
        peer.write_all(&[0]).unwrap();
        let is_heard = (0..200).any(|_| {
            io_watchdog.call(runtime.handle());
            is_heard.recv_timeout(Duration::from_millis(50)).is_ok()
        });
        assert!(is_heard);
        drop((occupied, end));
    }
}
