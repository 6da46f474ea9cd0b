//! Sends [heartbeats](ferrolite_wire::heartbeat) between the messages of a connection whose client has requested them.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use ferrolite_socket::Transport;
use ferrolite_wire::heartbeat::{INTERVAL, MESSAGE};
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};

/// See the [module](self). All other output of the connection goes through [`write_all`](Self::write_all).
pub(super) struct Heartbeats {
    socket: Arc<Transport>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// When the last heartbeat was due. `None` until the client requests them.
    last: Option<Instant>,
    /// A write of messages is in progress, or was cancelled.
    is_writing: bool,
    /// The rest of a heartbeat of which the socket has accepted a part.
    unsent: &'static [u8],
}

/// The timer of a connection. It is not cancelled between requests, which would cost more than a small statement.
pub(super) type Timer = Option<Pin<Box<Sleep>>>;

impl Heartbeats {
    pub(super) fn new(socket: Arc<Transport>) -> Self {
        Self {
            socket,
            state: Mutex::default(),
        }
    }

    /// Sends a heartbeat unless the socket is in use or full. The first call turns heartbeats on.
    pub(super) fn send(&self) {
        let mut state = self.state.lock();
        state.last = Some(Instant::now());
        if state.is_writing {
            return;
        }
        let bytes = match state.unsent {
            [] => MESSAGE,
            unsent => unsent,
        };
        // A broken connection is reported by the next read or write.
        if let Ok(written) = self.socket.try_write(bytes) {
            state.unsent = bytes.get(written..).unwrap_or_default();
        }
        drop(self.socket.try_flush());
    }

    /// A part of a large request has arrived.
    pub(super) fn note_progress(&self) {
        let last = self.state.lock().last;
        if last.is_some_and(|last| last.elapsed() >= INTERVAL) {
            self.send();
        }
    }

    /// Sends heartbeats for as long as it is polled.
    pub(super) async fn run(&self, timer: &mut Timer) -> Infallible {
        if self.state.lock().last.is_none() {
            return pending().await;
        }
        let mut due = Instant::now() + INTERVAL;
        let timer = timer.get_or_insert_with(|| Box::pin(sleep_until(due)));
        loop {
            timer.as_mut().await;
            let now = Instant::now();
            if now >= due {
                self.send();
                due = now + INTERVAL;
            }
            timer.as_mut().reset(due);
        }
    }

    /// Writes the last message of the connection, if that is possible without waiting.
    pub(super) fn write_last(&self, message: &[u8]) {
        let state = self.state.lock();
        if !state.is_writing {
            let _ = self.socket.write_now(&[state.unsent, message].concat());
        }
    }

    /// Writes whole messages, with no heartbeat in between.
    pub(super) async fn write_all(&self, messages: &[u8]) -> io::Result<()> {
        let unsent = {
            let mut state = self.state.lock();
            state.is_writing = true;
            std::mem::take(&mut state.unsent)
        };
        if !unsent.is_empty() {
            self.socket.write_all(unsent).await?;
        }
        self.socket.write_all(messages).await?;
        self.state.lock().is_writing = false;
        Ok(())
    }
}
