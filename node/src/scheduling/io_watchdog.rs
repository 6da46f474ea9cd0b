//! Peers are heard while SQL runs on a network thread.
//!
//! Of the network threads one waits for all sockets. A request that it finds there it serves itself, and it wakes another thread only if
//! there is more to do. That is right for statements that take microseconds, and nearly all do. But a row of fifty megabytes is copied in a
//! few instructions, so nothing interrupts it, and for as long nobody hears what peers answer: the leader would take itself for alone.
//! So while a statement runs there, the replica's own thread gives the runtime something to do now and then. The thread that wakes for it
//! waits for the sockets afterwards.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// How many statements run on network threads.
#[derive(Debug, Clone, Default)]
pub(crate) struct IoWatchdog(Arc<AtomicUsize>);

/// A statement runs on a network thread until this is dropped.
#[derive(Debug)]
pub(crate) struct InlineGuard(Arc<AtomicUsize>);

impl IoWatchdog {
    pub(crate) fn occupy(&self) -> InlineGuard {
        self.0.fetch_add(1, Ordering::Relaxed);
        InlineGuard(Arc::clone(&self.0))
    }

    /// Has a thread of the runtime look at the sockets, if others may be occupied. Says whether that is so.
    pub(crate) fn call(&self, network: &tokio::runtime::Handle) -> bool {
        let is_needed = self.0.load(Ordering::Relaxed) != 0;
        if is_needed {
            drop(network.spawn(async {}));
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

    /// Two ends of a connection; the second belongs to the runtime in which this is called.
    fn pair() -> (TcpStream, tokio::net::TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (far, _) = listener.accept().unwrap();
        far.set_nonblocking(true).unwrap();
        (near, tokio::net::TcpStream::from_std(far).unwrap())
    }

    /// Says so when it has read something. After a 0 it runs something that ends when the other end of `until` is gone.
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

    /// Protects: a leader whose client copies a large row. The others must be heard meanwhile, or they elect another.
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
        runtime.spawn(serve(served, begun, until));
        let (heard, is_heard) = channel();
        runtime.spawn(serve(listened, heard, channel().1));

        let io_watchdog = IoWatchdog::default();
        let occupied = io_watchdog.occupy();
        // After a while of short requests one thread serves them all, and the other one sleeps.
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
