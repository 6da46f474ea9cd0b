//! What a client sends: messages cut off its socket, in order.
//!
//! A connection answers one request at a time, and reads the next only when it is done. While a request takes longer, somebody
//! has to look out for the two things that cannot wait in the queue, an INTERRUPT and the end of the connection; both make
//! the statement that runs end soon. That is [`Inbox::watch`], which runs beside the request and keeps what else it reads.
//!
//! To wake a thread for a request costs more than to run a small statement. Where others wait for what this client does, in
//! the middle of a write transaction, [`Inbox::next_soon`] looks out for the next request before it sleeps, as
//! [`Socket`] says.
//!
//! Until the client is [admitted](Inbox::admit), its messages must be small, and only one is read ahead.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ferrolite_socket::Socket;
use ferrolite_wire::{ErrorCode, Header, Progress, Request, take_message};

use super::heartbeats::Heartbeats;
use crate::sessions::failure::Failure;
use crate::sessions::interrupts::Interrupts;
use crate::users::LOGIN_BYTES;

/// A connection that says nothing keeps no more memory than this for its next request, nor for its next answer.
pub(super) const KEPT_BYTES: usize = 4 << 10;
/// Room for the next request, most of which are smaller: a read that fills all of its room has to be followed by another.
const MIN_READ_BYTES: usize = 512;
/// Requests that a client may send ahead of the answers.
const QUEUED_REQUESTS: usize = 64;
/// The largest message other than LOGIN from a client that is not admitted.
const ANONYMOUS_BYTES: usize = 4 << 10;

/// A message, or why there will be no more.
pub(super) type Received = Result<(Header, Bytes), Failure>;

/// See the [module](self).
pub(super) struct Inbox {
    socket: Arc<Socket>,
    /// Bytes that are no whole message yet.
    buffer: BytesMut,
    limit_bytes: u64,
    is_admitted: bool,
    waiting: VecDeque<Received>,
    ended: bool,
    interrupts: Arc<Interrupts>,
    heartbeats: Arc<Heartbeats>,
}

impl Inbox {
    /// Messages of at most `limit_bytes` from `socket`, of which `received` has come already.
    pub(super) fn new(socket: Arc<Socket>, received: BytesMut, limit_bytes: u64) -> Self {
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

    /// Says when the statement that runs is to end.
    pub(super) fn interrupts(&self) -> Arc<Interrupts> {
        Arc::clone(&self.interrupts)
    }

    pub(super) fn heartbeats(&self) -> Arc<Heartbeats> {
        Arc::clone(&self.heartbeats)
    }

    /// The next message; none when there will be no more. It may be dropped while it waits.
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

    /// The next message, as [`next`](Self::next), from a client that others wait for.
    pub(super) async fn next_soon(&mut self) -> Option<Received> {
        if self.waiting.is_empty() && !self.ended {
            // What came is in the buffer, if anything did.
            self.socket.look_out(&mut self.buffer);
        }
        self.next().await
    }

    /// Reads on while a request is being answered, for as long as the caller likes.
    pub(super) async fn watch(&mut self) -> Infallible {
        let limit = if self.is_admitted { QUEUED_REQUESTS } else { 1 };
        while !self.ended && self.waiting.len() < limit {
            // The request that is being answered may be the login that makes this message acceptable.
            if self.read().await.is_err() {
                break;
            }
        }
        pending().await
    }

    /// Refuses a message that is too large for a client that is not admitted, as soon as its header is there.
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
                        // What is left is a part of the same memory, and would keep all of it.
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
                        // The end, orderly or not: nobody waits for an answer any more.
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
    /// Nobody reads what the client says any more, so a statement of it that runs is of no use: also when the node stops.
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

    /// A large request leaves nothing behind on a connection that stays open, also when another one came with it.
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
        let socket = Arc::new(Socket::new(server));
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
