//! The connection from this node to one peer, on which only this node speaks.

use std::io::{Error, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use ferrolite_consensus::NodeId;
use ferrolite_socket::Socket;
use ferrolite_wire::{Request, Version};
use tokio::time::timeout;

use super::GREETING_TIMEOUT;
use super::calls::{Calls, in_words};
use super::framing::{put_frame, read_frame};
use super::greeting::{Hello, Identity};
use super::outgoing::Outgoing;
use crate::buffers::Buffers;
use crate::messages::{KNOWS_NAMES, KNOWS_USERS, LEAVES_ROLE, SPEAKS_OF_FRESHNESS};
use crate::replica::event::Event;
use crate::replica::handle::Handle;

const FIRST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The connection to one peer, made again and again as long as it is a member.
pub(super) struct Line {
    pub(super) identity: Arc<Identity>,
    pub(super) handle: Handle,
    pub(super) to: NodeId,
    pub(super) address: String,
    pub(super) calls: Arc<Calls>,
    pub(super) outgoing: Arc<Outgoing>,
}

impl Line {
    pub(super) async fn run(self) {
        let mut pause = FIRST_PAUSE;
        let mut said = String::new();
        loop {
            match self.connect().await {
                Ok((socket, distrusted)) => {
                    let tls = !socket.certificates().is_empty();
                    log::info!(peer = self.to, address:% = self.address, tls; "connected to a peer");
                    pause = FIRST_PAUSE;
                    said.clear();
                    let error = self.attend(socket, distrusted).await;
                    log::info!(peer = self.to, error:%; "the connection to a peer broke");
                }
                Err(error) => {
                    // Once for each reason, not once for each attempt.
                    if said != error {
                        log::warn!(
                            peer = self.to,
                            address:% = self.address,
                            error:%;
                            "cannot connect to a peer"
                        );
                        said = error;
                    }
                }
            }
            self.outgoing.disconnected();
            self.handle.send(Event::Unreachable(self.to));
            if self.is_strange() {
                log::info!(peer = self.to; "it is no member, and is left alone until there is something to tell it");
                return;
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
            // What waits is out of date by now.
            self.outgoing.disconnected();
        }
    }

    /// Whether the peer is none of the members. Such a node is spoken to as well, but nobody waits for it.
    fn is_strange(&self) -> bool {
        let status = self.handle.status.borrow();
        let members = status.configuration.as_ref();
        members.is_some_and(|members| members.member(self.to).is_none())
    }

    /// Returns the connection, and a future that completes when the peer's certificate is no longer trusted.
    async fn connect(&self) -> Result<(Socket, impl Future<Output = ()> + use<>), String> {
        let opened = self.calls.open_with_distrust(&self.address).await;
        let (socket, distrusted) = opened.map_err(|error| error.to_string())?;
        let socket = timeout(GREETING_TIMEOUT, self.greet(socket))
            .await
            .unwrap_or_else(|_| Err("it did not answer in time".to_owned()))?;
        if let Some(certificates) = self.calls.certificates() {
            certificates.observe(self.to, &socket.certificates());
        }
        Ok((socket, distrusted))
    }

    async fn greet(&self, mut socket: Socket) -> Result<Socket, String> {
        // Whether it trusts this node shows here.
        let said = |error| in_words(error).to_string();
        let mut out = BytesMut::new();
        out.put_slice(&Version::One.encode());
        let connect = Request::Connect {
            id: self.identity.id,
            address: self.identity.address.clone(),
        };
        connect
            .encode(&mut out)
            .map_err(|error| error.to_string())?;
        let role = if self.identity.leaves_role {
            LEAVES_ROLE
        } else {
            0
        };
        let hello = Hello {
            abilities: SPEAKS_OF_FRESHNESS | KNOWS_NAMES | KNOWS_USERS | role,
            cluster: *self.identity.cluster.borrow(),
            from: self.identity.id,
            to: self.to,
            incarnation: self.identity.incarnation,
            files_done: self.handle.store.mark.done(),
        };
        put_frame(&mut out, &hello.encode()).map_err(said)?;
        socket.write_all(&out).await.map_err(said)?;
        let answer = read_frame(&mut socket, &Buffers::new())
            .await
            .map_err(said)?;
        match answer.split_first() {
            Some((1, _)) => Ok(socket),
            Some((0, reason)) => Err(format!("it refused: {}", String::from_utf8_lossy(reason))),
            _ => Err("invalid answer to the greeting".to_owned()),
        }
    }

    /// Sees to the connection for as long as it lasts, and returns why it has ended.
    async fn attend(&self, socket: Socket, distrusted: impl Future<Output = ()>) -> Error {
        let socket = Arc::new(socket);
        self.outgoing.connected(Arc::clone(&socket));
        tokio::select! {
            ended = self.outgoing.attend(&socket) => ended,
            ended = closed(&socket) => ended,
            () = distrusted => Error::other("its certificate is trusted no more"),
        }
    }
}

/// Waits until the peer has gone: it never writes on this connection.
async fn closed(socket: &Socket) -> Error {
    match socket.read(&mut BytesMut::new()).await {
        Ok(0) => Error::new(ErrorKind::ConnectionReset, "closed by the peer"),
        Ok(_) => Error::new(ErrorKind::InvalidData, "the peer wrote where it never does"),
        Err(error) => in_words(error),
    }
}
