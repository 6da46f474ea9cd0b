//! What is to be sent to one peer, and who sends it.
//!
//! The thread that runs the replica writes its messages straight to the socket: that wakes no other thread. Only what the
//! socket does not take at once is left to the connection's task, which waits until there is room.
//!
//! With TLS it also encrypts them, as far as the socket takes what comes of that.
//!
//! Messages are frames of the peer protocol ([`peers`](crate::peers)). Small ones are put together, so that they go out in
//! one write and, as far as that goes, in one packet; the bytes of a large one are not copied again, but handed to the system
//! beside the others.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ferrolite_socket::Socket;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::liveness::Redial;
use crate::peers::framing::{FRAME_HEADER_BYTES, put_prefix};

/// Bytes that may wait for one peer; a message on top is dropped, unless nothing waits. Consensus keeps less than that on
/// its way, so this is for a peer that does not read.
const MAX_WAITING_BYTES: usize = 64 << 20;
/// So many pieces are written at once.
const PIECES_AT_ONCE: usize = 64;
/// A message that is longer is not copied.
const COPIED_BYTES: usize = 4096;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Outgoing {
    queue: Mutex<Queue>,
    /// The socket takes no more, or has failed: the connection's task goes on with it.
    stuck: Notify,
    /// A redial was requested.
    redial: Notify,
    /// There is no connection, and one is needed.
    wanted: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    socket: Option<Arc<Socket>>,
    pieces: VecDeque<Bytes>,
    /// Small messages after them.
    tail: BytesMut,
    waiting_bytes: usize,
    /// A request that the connection's task has not taken yet.
    redial: Option<Redial>,
}

impl Outgoing {
    /// Puts a message into the queue, whose body is `head` and then `data`. Says whether there was room for it.
    pub(crate) fn push(&self, head: Bytes, data: Bytes) -> bool {
        let mut queue = self.queue.lock();
        let len = head.len() + data.len();
        if queue.waiting_bytes > 0 && queue.waiting_bytes + len > MAX_WAITING_BYTES {
            return false;
        }
        if let Err(error) = put_prefix(&mut queue.tail, &head, &data) {
            log::error!(bytes = len, error:%; "a message for a peer is dropped");
            return false;
        }
        queue.waiting_bytes += FRAME_HEADER_BYTES + len;
        for piece in [head, data] {
            if piece.len() <= COPIED_BYTES {
                queue.tail.put_slice(&piece);
            } else {
                queue.close_tail();
                queue.pieces.push_back(piece);
            }
        }
        true
    }

    /// Writes what waits, as far as the socket takes it.
    pub(crate) fn flush(&self) {
        let mut queue = self.queue.lock();
        if queue.socket.is_none() {
            self.wanted.notify_one();
        } else if queue.write() {
            self.stuck.notify_one();
        }
    }

    /// Abandons the connection, if there is one, and has the peer dialled at once. Messages from now on wait for the new connection.
    pub(crate) fn redial(&self, cause: Redial) {
        let mut queue = self.queue.lock();
        if queue.socket.is_some() {
            *queue = Queue::default();
        }
        queue.redial = Some(cause);
        self.redial.notify_one();
        self.wanted.notify_one();
    }

    /// Takes the pending request to [redial](Self::redial), if there is one.
    pub(crate) fn take_redial(&self) -> Option<Redial> {
        self.queue.lock().redial.take()
    }

    /// Waits for a request to [redial](Self::redial), and takes it.
    pub(crate) async fn redial_requested(&self) -> Redial {
        loop {
            if let Some(cause) = self.take_redial() {
                return cause;
            }
            self.redial.notified().await;
        }
    }

    /// Waits until a connection is needed. Returns at once if one was needed since the last call.
    pub(crate) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// There is a connection.
    pub(crate) fn connected(&self, socket: Arc<Socket>) {
        {
            let mut queue = self.queue.lock();
            queue.socket = Some(socket);
            // This connection satisfies the request.
            queue.redial = None;
        }
        self.flush();
    }

    /// There is none any more; what waited is out of date.
    pub(crate) fn disconnected(&self) {
        let mut queue = self.queue.lock();
        *queue = Queue {
            redial: queue.redial,
            ..Queue::default()
        };
    }

    /// Writes what could not be written at once, for as long as the connection lasts, and returns why it has ended.
    pub(crate) async fn attend(&self, socket: &Socket) -> io::Error {
        loop {
            self.stuck.notified().await;
            if self.queue.lock().socket.is_none() {
                return io::ErrorKind::BrokenPipe.into();
            }
            if let Err(error) = socket.writable().await {
                return error;
            }
            self.flush();
        }
    }
}

impl Queue {
    fn close_tail(&mut self) {
        if !self.tail.is_empty() {
            let tail = self.tail.split().freeze();
            self.pieces.push_back(tail);
        }
    }

    /// Writes what the socket takes. Says whether somebody has to see to what is left, or to the socket.
    fn write(&mut self) -> bool {
        let Some(socket) = self.socket.clone() else {
            return false;
        };
        self.close_tail();
        loop {
            let written = if self.pieces.is_empty() {
                socket.try_flush().map(|()| 0)
            } else {
                let pieces = self.pieces.iter().take(PIECES_AT_ONCE);
                let pieces: Vec<_> = pieces.map(|piece| IoSlice::new(piece)).collect();
                socket.try_write(&pieces)
            };
            match written {
                Ok(0) if self.pieces.is_empty() => return false,
                Ok(0) => break,
                Ok(written) => self.advance(written),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return true,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => {
                    log::debug!(error:%; "writing to a peer failed");
                    break;
                }
            }
        }
        self.socket = None;
        true
    }

    fn advance(&mut self, mut written: usize) {
        self.waiting_bytes = self.waiting_bytes.saturating_sub(written);
        while let Some(piece) = self.pieces.front_mut() {
            if written < piece.len() {
                piece.advance(written);
                return;
            }
            written -= piece.len();
            self.pieces.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpStream};

    async fn pair() -> (Arc<Socket>, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        (
            Arc::new(Socket::new(stream)),
            listener.accept().await.unwrap().0,
        )
    }

    /// Messages of all sizes arrive whole and in order, also when there is far more of them than the socket takes at once.
    #[tokio::test]
    async fn arrives_in_order() {
        let (stream, mut peer) = pair().await;
        let outgoing = Arc::new(Outgoing::default());
        let mut sent = Vec::new();
        for nth in 0..200_u32 {
            let len = if nth % 7 == 0 { 200_000 } else { 40 };
            let head = Bytes::from_static(&[1, 2, 3]);
            let data = Bytes::from(vec![nth.to_le_bytes()[0]; len]);
            assert!(outgoing.push(head.clone(), data.clone()));
            sent.push([&head[..], &data[..]].concat());
            if nth == 20 {
                outgoing.connected(Arc::clone(&stream));
            }
            outgoing.flush();
        }
        let attending = Arc::clone(&outgoing);
        let task = tokio::spawn(async move { attending.attend(&stream).await });
        for body in sent {
            let len = peer.read_u32_le().await.unwrap();
            let crc = peer.read_u32_le().await.unwrap();
            let mut read = vec![0; usize::try_from(len).unwrap()];
            peer.read_exact(&mut read).await.unwrap();
            assert_eq!(crc, crc32fast::hash(&read));
            assert_eq!(read, body);
        }
        task.abort();
    }

    /// A peer that reads nothing costs a bounded amount of memory, and what did not get through is forgotten with its
    /// connection.
    #[tokio::test]
    async fn is_bounded() {
        let outgoing = Outgoing::default();
        let body = Bytes::from(vec![0; 1 << 20]);
        let taken = (0..100)
            .filter(|_| outgoing.push(Bytes::new(), body.clone()))
            .count();
        assert_eq!(taken, (MAX_WAITING_BYTES >> 20) - 1);
        outgoing.disconnected();
        assert!(outgoing.push(Bytes::new(), body));
    }
}
