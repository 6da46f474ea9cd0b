//! An in-memory byte stream between a client and a server in the same process.
//!
//! Waking the server's thread and then the client's costs far more than a small query. The client's end can therefore
//! [run the server](MemoryStream::write_and_serve) on the client's thread.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use bytes::BytesMut;
use parking_lot::Mutex;

use crate::BUSY_POLL_DURATION;
use crate::busy_poll::{Backoff, BusyPollPermit};

/// A writer waits while this many bytes are unread.
const CAPACITY_BYTES: usize = 256 << 10;
/// The largest buffer that is retained while a pipe is empty.
const RETAINED_BYTES: usize = 16 << 10;
/// The pause between two attempts of a busy poll, which leaves the lock to the writer.
const SPINS_PER_ATTEMPT: usize = 16;

/// The server of a [`MemoryStream`], which its client may run.
pub trait InlineServer: Send + Sync {
    /// Runs the server on this thread until it has to wait, or else wakes the thread that runs it.
    fn serve(&self);
}

/// One end of an in-memory stream. One reader and one writer can share it. Dropping it closes both directions.
#[derive(Debug)]
pub struct MemoryStream {
    incoming: Arc<Mutex<Pipe>>,
    outgoing: Arc<Mutex<Pipe>>,
    server: Option<Weak<dyn InlineServer>>,
    backoff: Mutex<Backoff>,
}

/// One direction of a stream.
#[derive(Debug, Default)]
struct Pipe {
    bytes: Vec<u8>,
    is_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl MemoryStream {
    /// Returns the two ends of a new stream.
    #[must_use]
    pub fn pair() -> (Self, Self) {
        let end = |incoming, outgoing| Self {
            incoming,
            outgoing,
            server: None,
            backoff: Mutex::default(),
        };
        let (forth, back): (Arc<_>, Arc<_>) = Default::default();
        (end(Arc::clone(&back), Arc::clone(&forth)), end(forth, back))
    }

    /// Sets the server that reads the other end.
    pub fn set_server(&mut self, server: Weak<dyn InlineServer>) {
        self.server = Some(server);
    }

    /// Writes `request` and runs the server. Returns `false`, and writes nothing, if there is no server or no room.
    pub(crate) fn write_and_serve(&self, request: &[u8]) -> bool {
        let Some(server) = self.server.as_ref().and_then(Weak::upgrade) else {
            return false;
        };
        {
            let mut pipe = self.outgoing.lock();
            if pipe.is_closed || pipe.bytes.len() + request.len() > CAPACITY_BYTES {
                return false;
            }
            pipe.bytes.extend_from_slice(request);
        }
        server.serve();
        true
    }

    pub(crate) async fn read(&self, into: &mut BytesMut) -> usize {
        poll_fn(|context| self.poll_read(Some(context), into)).await
    }

    fn poll_read(&self, context: Option<&Context<'_>>, into: &mut BytesMut) -> Poll<usize> {
        let mut pipe = self.incoming.lock();
        let len = pipe.bytes.len();
        if len == 0 && !pipe.is_closed {
            register(&mut pipe.reader, context);
            return Poll::Pending;
        }
        into.extend_from_slice(&pipe.bytes);
        pipe.bytes.clear();
        pipe.bytes.shrink_to(RETAINED_BYTES);
        let writer = pipe.writer.take();
        drop(pipe);
        writer.into_iter().for_each(Waker::wake);
        Poll::Ready(len)
    }

    pub(crate) fn busy_poll(&self, into: &mut BytesMut) -> bool {
        let mut backoff = self.backoff.lock();
        let Some(_permit) = backoff.should_poll().then(BusyPollPermit::begin).flatten() else {
            return false;
        };
        self.incoming.lock().reader = None;
        let begun = Instant::now();
        while begun.elapsed() < BUSY_POLL_DURATION {
            if let Poll::Ready(len) = self.poll_read(None, into) {
                backoff.succeeded();
                return len > 0;
            }
            (0..SPINS_PER_ATTEMPT).for_each(|_| std::hint::spin_loop());
        }
        backoff.failed();
        false
    }

    pub(crate) async fn write_all(&self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let len = poll_fn(|context| self.poll_write(Some(context), bytes)).await?;
            bytes = bytes.get(len..).unwrap_or_default();
        }
        Ok(())
    }

    pub(crate) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self.poll_write(None, bytes) {
            Poll::Ready(written) => written,
            Poll::Pending => Err(ErrorKind::WouldBlock.into()),
        }
    }

    fn poll_write(&self, context: Option<&Context<'_>>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut pipe = self.outgoing.lock();
        if pipe.is_closed {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        let room = CAPACITY_BYTES.saturating_sub(pipe.bytes.len());
        if room == 0 {
            register(&mut pipe.writer, context);
            return Poll::Pending;
        }
        let accepted = bytes.get(..room).unwrap_or(bytes);
        pipe.bytes.extend_from_slice(accepted);
        let reader = pipe.reader.take();
        drop(pipe);
        reader.into_iter().for_each(Waker::wake);
        Poll::Ready(Ok(accepted.len()))
    }

    /// Whether the stream is open and has no unread data.
    pub(crate) fn is_quiet(&self) -> bool {
        let pipe = self.incoming.lock();
        pipe.bytes.is_empty() && !pipe.is_closed
    }

    /// Closes both directions. The other end can still read what was written.
    pub(crate) fn close(&self) {
        for pipe in [&self.incoming, &self.outgoing] {
            let mut pipe = pipe.lock();
            pipe.is_closed = true;
            let wakers = [pipe.reader.take(), pipe.writer.take()];
            drop(pipe);
            wakers.into_iter().flatten().for_each(Waker::wake);
        }
    }
}

impl Drop for MemoryStream {
    fn drop(&mut self) {
        self.close();
    }
}

fn register(slot: &mut Option<Waker>, context: Option<&Context<'_>>) {
    match (slot, context) {
        (Some(known), Some(context)) => known.clone_from(context.waker()),
        (slot, Some(context)) => *slot = Some(context.waker().clone()),
        (_, None) => {}
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn a_large_write_waits_for_the_reader() {
        let (near, far) = MemoryStream::pair();
        let sent: Vec<u8> = (0..=250).cycle().take(3 * CAPACITY_BYTES + 7).collect();
        let writing = async {
            near.write_all(&sent).await.unwrap();
            near.close();
        };
        let mut received = BytesMut::new();
        let reading = async {
            while let len @ 1.. = far.read(&mut received).await {
                assert!(len <= CAPACITY_BYTES);
            }
        };
        tokio::join!(writing, reading);
        assert!(received == sent);
    }

    #[tokio::test]
    async fn dropping_one_end_fails_a_waiting_writer() {
        let (near, far) = MemoryStream::pair();
        assert!(near.is_quiet());
        let sent = vec![0; CAPACITY_BYTES + 1];
        let (written, ()) = tokio::join!(near.write_all(&sent), async { drop(far) });
        assert_eq!(written.unwrap_err().kind(), ErrorKind::BrokenPipe);
        assert!(!near.is_quiet());
    }

    #[test]
    fn the_client_runs_the_server_until_it_is_dropped() {
        struct Echo(MemoryStream);
        impl InlineServer for Echo {
            fn serve(&self) {
                let mut request = BytesMut::new();
                assert!(self.0.poll_read(None, &mut request).is_ready());
                self.0.try_write(&request).unwrap();
            }
        }
        let (mut near, far) = MemoryStream::pair();
        let server: Arc<dyn InlineServer> = Arc::new(Echo(far));
        near.set_server(Arc::downgrade(&server));
        assert!(!near.write_and_serve(&vec![0; CAPACITY_BYTES + 1]));
        assert!(near.write_and_serve(b"ping"));
        let mut response = BytesMut::new();
        assert_eq!(near.poll_read(None, &mut response), Poll::Ready(4));
        assert_eq!(&*response, b"ping");
        drop(server);
        assert!(!near.write_and_serve(b"ping"));
    }
}
