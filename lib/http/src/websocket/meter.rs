//! The connection below the WebSocket framing. It charges incomplete messages to the body budget and the memory account, leaves
//! large ones in the socket until their [turn](Turn), and records when the client last made progress.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use ferrolite_memory::{Account, Turn};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};

use crate::body::budget::{BodyBudget, Reservation};
use crate::limits::PACE_BYTES;
use crate::memory::Footprint;
use crate::refusal::Refusal;

/// The header size of a client's ping or pong.
const CONTROL_HEADER_BYTES: usize = 6;

/// The counters of a connection.
pub(super) struct Meter {
    budget: BodyBudget,
    pub(super) account: Account,
    /// Bytes received since the last complete message.
    incomplete: usize,
    held: Option<Reservation>,
    memory: Footprint,
    /// The place of the incomplete message in the node's queue.
    pub(super) turn: Option<Turn>,
    is_queued: bool,
    /// Has a receiver for each of the socket's open transactions.
    pub(super) transactions: watch::Sender<()>,
    /// Bytes transferred since the last progress.
    transferred: usize,
    /// When the client last completed a message, or sent or read [`PACE_BYTES`].
    pub(super) progress: Instant,
}

impl Meter {
    pub(super) fn new(budget: BodyBudget, account: Account) -> Self {
        Self {
            memory: Footprint::of_request(&account, 0),
            account,
            budget,
            incomplete: 0,
            held: None,
            turn: None,
            is_queued: false,
            transactions: watch::Sender::new(()),
            transferred: 0,
            progress: Instant::now(),
        }
    }

    /// Queues the incomplete message if a frame of `bytes` makes it large.
    pub(super) fn announce(&mut self, bytes: u64) {
        if self.turn.is_none() {
            self.turn = Turn::take(&self.account, bytes + self.incomplete as u64);
            self.is_queued = self.turn.is_some();
        }
    }

    /// An open transaction does not wait, because the requests before it may need its lock.
    fn must_wait(&mut self) -> bool {
        if self.is_queued {
            self.progress = Instant::now();
            let is_early = |turn: &Turn| !turn.is_due(std::time::Instant::now());
            self.is_queued =
                self.transactions.receiver_count() == 0 && self.turn.as_ref().is_some_and(is_early);
        }
        self.is_queued
    }

    /// Returns the footprint of the message.
    pub(super) fn end_message(&mut self) -> Footprint {
        let mut memory = Footprint::of_request(&self.account, 0);
        std::mem::swap(&mut memory, &mut self.memory);
        memory.release(memory.bytes().saturating_sub(2 * self.incomplete));
        memory.settle(0);
        (self.incomplete, self.held) = (0, None);
        self.transfer(PACE_BYTES);
        memory
    }

    /// Accounts for a ping or pong. They do not keep a large, stalled message alive.
    pub(super) fn end_control_frame(&mut self, payload: usize) {
        self.incomplete = self
            .incomplete
            .saturating_sub(CONTROL_HEADER_BYTES + payload);
        if self.incomplete <= PACE_BYTES {
            self.transfer(PACE_BYTES);
        }
    }

    fn transfer(&mut self, bytes: usize) {
        self.transferred += bytes;
        if self.transferred >= PACE_BYTES {
            (self.transferred, self.progress) = (0, Instant::now());
        }
    }

    fn receive(&mut self, bytes: usize) -> Result<(), Refusal> {
        self.transfer(bytes);
        self.incomplete = self.incomplete.saturating_add(bytes);
        if self.incomplete <= PACE_BYTES {
            return Ok(());
        }
        let held = match &mut self.held {
            Some(held) => held,
            none => none.insert(self.budget.reserve(0)?),
        };
        // The count includes frame headers. The framing layer enforces the exact limit.
        held.grow_to(self.incomplete.min(self.budget.max_body_bytes))?;
        // Its buffer doubles when it is full, and the allocator may then need both blocks at once.
        self.memory.grow_to(self.incomplete.saturating_mul(3))
    }
}

/// See the [module](self).
pub(super) struct Metered {
    pub(super) connection: TokioIo<Upgraded>,
    pub(super) meter: Arc<Mutex<Meter>>,
    /// Wakes the reader of a queued message.
    pub(super) pause: Option<Pin<Box<Sleep>>>,
}

impl AsyncRead for Metered {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.meter.lock().must_wait() {
            let pause = self.pause.insert(Box::pin(sleep(Turn::POLL_INTERVAL)));
            ready!(pause.as_mut().poll(context));
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.connection).poll_read(context, buffer))?;
        let charged = self.meter.lock().receive(buffer.filled().len() - before);
        Poll::Ready(
            charged.map_err(|refusal| io::Error::new(io::ErrorKind::OutOfMemory, refusal.message)),
        )
    }
}

impl AsyncWrite for Metered {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.connection).poll_write(context, bytes))?;
        self.meter.lock().transfer(written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}
