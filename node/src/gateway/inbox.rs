//! Reads and frames the messages of a client.
//!
//! A connection handles one request at a time and takes the next only afterwards. Two events cannot wait in the queue
//! during a long request: an INTERRUPT and a disconnect. Both stop the running statement. [`Inbox::watch`] runs
//! concurrently with the request to detect them, and queues any other messages.
//!
//! Waking a thread for a request costs more than running a small statement. When other clients wait for this one, in
//! the middle of a write transaction, [`Inbox::next_soon`] busy-polls the [`Transport`] for the next request before it
//! sleeps.
//!
//! Until the client is [admitted](Inbox::admit), its messages must be small, and only one is read ahead.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ferrolite_socket::Transport;
use ferrolite_sql::BorrowedThread;
use ferrolite_wire::{ErrorCode, Header, Progress, Request, take_message};

use super::heartbeats::Heartbeats;
use crate::sessions::failure::Failure;
use crate::sessions::interrupts::Interrupts;
use crate::users::LOGIN_BYTES;

/// An idle connection keeps at most this much memory for each of its input and output buffers.
pub(super) const KEPT_BYTES: usize = 4 << 10;
/// Minimum buffer space for a read. Most requests are smaller, which matters because a read that fills the buffer must
/// be followed by another.
const MIN_READ_BYTES: usize = 512;
/// Maximum number of pipelined requests that are read ahead.
const QUEUED_REQUESTS: usize = 64;
/// The largest message other than LOGIN from a client that is not admitted.
const ANONYMOUS_BYTES: usize = 4 << 10;

/// A message, or the error that ends the connection.
pub(super) type Received = Result<(Header, Bytes), Failure>;

/// See the [module](self).
pub(super) struct Inbox {
    socket: Arc<Transport>,
    /// Bytes that do not form a complete message yet.
    buffer: BytesMut,
    limit_bytes: u64,
    is_admitted: bool,
    waiting: VecDeque<Received>,
    ended: bool,
    interrupts: Arc<Interrupts>,
    heartbeats: Arc<Heartbeats>,
}

impl Inbox {
    /// Reads messages of at most `limit_bytes` from `socket`. `received` holds bytes that were already read.
    pub(super) fn new(socket: Arc<Transport>, received: BytesMut, limit_bytes: u64) -> Self {
        Self {
            heartbeats: Arc::new(Heartbeats::new(Arc::clone(&socket))),
            socket,
            buffer: received,
            limit_bytes,
            is_admitted: false,
            waiting: VecDeque::new(),
            ended: false,
            interrupts: Arc::default(),
        }
    }

    /// Sets whether the client has logged in, or needs no login.
    pub(super) fn admit(&mut self, is_admitted: bool) {
        self.is_admitted = is_admitted;
    }

    /// The flags that interrupt the running statement.
    pub(super) fn interrupts(&self) -> Arc<Interrupts> {
        Arc::clone(&self.interrupts)
    }

    pub(super) fn heartbeats(&self) -> Arc<Heartbeats> {
        Arc::clone(&self.heartbeats)
    }

    /// Returns the next message, or `None` at the end of the connection. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Received> {
        loop {
            if let Some(message) = self.waiting.pop_front() {
                return Some(message);
            }
            if self.ended {
                return None;
            }
            if let Err(failure) = self.read().await {
                self.ended = true;
                return Some(Err(failure));
            }
        }
    }

    /// Like [`next`](Self::next), but busy-polls first. For a client that others wait for.
    pub(super) async fn next_soon(&mut self) -> Option<Received> {
        self.busy_poll();
        self.next().await
    }

    /// Polls briefly for the next message, unless it has arrived or this is the client's own thread.
    pub(super) fn busy_poll(&mut self) {
        if self.waiting.is_empty()
            && self.buffer.is_empty()
            && !self.ended
            && !BorrowedThread::is_current()
        {
            // Any bytes that arrive are added to the buffer.
            self.socket.busy_poll(&mut self.buffer);
        }
    }

    /// Reads ahead while a request is being handled. Never completes.
    pub(super) async fn watch(&mut self) -> Infallible {
        let limit = if self.is_admitted { QUEUED_REQUESTS } else { 1 };
        while !self.ended && self.waiting.len() < limit {
            // The current request may be the login that makes this message acceptable.
            if self.read().await.is_err() {
                break;
            }
        }
        pending().await
    }

    /// Rejects a message that is too large for an unauthenticated client, as soon as its header has arrived.
    fn check_size(&self) -> Result<(), Failure> {
        let Some(word) = self.buffer.first_chunk().filter(|_| !self.is_admitted) else {
            return Ok(());
        };
        let header = Header::decode(*word);
        let limit = match header.kind {
            Request::LOGIN => LOGIN_BYTES,
            _ => ANONYMOUS_BYTES,
        };
        if header.body_len_bytes() <= limit as u64 {
            return Ok(());
        }
        let message = format!("not authorized: a request before login is limited to {limit} bytes");
        Err(Failure::new(ErrorCode::AUTH, message).closing())
    }

    /// Reads the next message. One that needs a login first is left unread, and reported.
    async fn read(&mut self) -> Result<(), Failure> {
        let received = loop {
            self.check_size()?;
            match take_message(&mut self.buffer, self.limit_bytes) {
                Ok(Progress::Message(header, body)) => {
                    if body.len() > KEPT_BYTES {
                        // The remainder shares the large allocation and would keep it alive.
                        self.buffer = BytesMut::from(&*self.buffer);
                    }
                    if header.kind == Request::INTERRUPT {
                        self.interrupts.request();
                    }
                    break Ok((header, body));
                }
                Ok(Progress::Partial { reserve_bytes }) => {
                    if !self.buffer.is_empty() {
                        self.heartbeats.note_progress();
                    }
                    self.buffer.reserve(reserve_bytes.max(MIN_READ_BYTES));
                    match self.socket.read(&mut self.buffer).await {
                        Ok(1..) => {}
                        // After an orderly close or an error, no client waits for a response.
                        Ok(0) | Err(_) => {
                            self.interrupts.client_gone();
                            self.ended = true;
                            return Ok(());
                        }
                    }
                }
                Err(error) => {
                    self.ended = true;
                    break Err(Failure::from(error));
                }
            }
        };
        self.waiting.push_back(received);
        Ok(())
    }
}

impl Drop for Inbox {
    /// Interrupts the running statement, whose result can no longer be delivered. This also happens at shutdown.
    fn drop(&mut self) {
        self.interrupts.client_gone();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};

    const LARGE: usize = 1 << 20;

    /// The memory of a large request is freed on an open connection, even if another request arrived with it.
    #[tokio::test]
    async fn the_memory_of_a_large_request_is_given_back() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        let (mut client, server) = (client.unwrap(), accepted.unwrap().0);
        let mut sent = BytesMut::new();
        let large = Request::ExecSql {
            db: 0,
            sql: "x".repeat(LARGE),
            params: Vec::new(),
        };
        for request in [&large, &Request::Leader, &large, &Request::Leader] {
            request.encode(&mut sent).unwrap();
        }
        let writing = tokio::spawn(async move {
            client.write_all(&sent).await.unwrap();
            client
        });
        let socket = Arc::new(ferrolite_socket::Socket::new(server).into());
        let mut inbox = Inbox::new(socket, BytesMut::new(), u64::MAX);
        inbox.admit(true);
        for len in [LARGE, 0, LARGE, 0] {
            let (_, body) = inbox.next().await.unwrap().unwrap();
            assert!(body.len() >= len);
            drop(body);
            assert!(!inbox.buffer.try_reclaim(LARGE / 2));
        }
        drop(writing.await.unwrap());
        assert!(inbox.next().await.is_none());
    }
}
