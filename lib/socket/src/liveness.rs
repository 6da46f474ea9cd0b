//! Closes the TCP connections of a host that has vanished, whatever the system's settings.
//!
//! | connection | fails when |
//! |---|---|
//! | idle | keepalive probes get no answer, [`TIMEOUT`] after the last packet |
//! | with unacknowledged data | that data is [`TIMEOUT`] old (Linux; elsewhere the system decides) |
//! | whose peer does not read | two window probes get no answer (Linux, with a [`StallWatch`]) |
//!
//! Data that is sent just before keepalive gives up starts the timeout again, so detection takes up to twice [`TIMEOUT`].

use std::collections::HashMap;
use std::io;
use std::sync::Weak;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

use crate::sys::tcp_table::{self, Endpoints, Window};
use crate::{Registration, Socket, SocketSet, sys};

/// How long a peer may acknowledge nothing.
pub const TIMEOUT: Duration = Duration::from_secs(27);
/// The idle time before the first keepalive probe, the interval of the others, and their number. They add up to [`TIMEOUT`].
const KEEPALIVE_IDLE: Duration = Duration::from_secs(15);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(3);
const KEEPALIVE_PROBES: u32 = 4;
/// The interval between two checks of a [`StallWatch`], and the same while a connection is stalled.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const STALLED_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How far a check moves the deadline of a stalled connection beyond the present.
const EXTENSION: Duration = Duration::from_secs(8);
/// One lost window probe is tolerated.
const MAX_UNANSWERED_PROBES: u32 = 1;

/// Makes a connection fail if its peer vanishes.
///
/// # Errors
/// Returns an I/O error if the options cannot be set, for example on a Unix socket.
pub fn enable(stream: &TcpStream) -> io::Result<()> {
    let socket = SockRef::from(stream);
    let probes = TcpKeepalive::new()
        .with_time(KEEPALIVE_IDLE)
        .with_interval(KEEPALIVE_INTERVAL)
        .with_retries(KEEPALIVE_PROBES);
    socket.set_tcp_keepalive(&probes)?;
    sys::set_user_timeout(&socket, TIMEOUT)
}

/// Whether a connection has keepalive, with any settings.
#[must_use]
pub fn is_enabled(stream: &TcpStream) -> bool {
    SockRef::from(stream).keepalive().unwrap_or(false)
}

/// Keeps the connections of live peers that read slowly, or pause.
///
/// Linux applies the timeout for unacknowledged data also to a peer whose receive window stays closed, although it answers
/// every window probe. The watch extends the timeout of such a connection in small steps, for as long as the answers
/// arrive. The kernel schedules no probe beyond the timeout, so the small steps also keep the probes frequent.
#[derive(Debug)]
pub struct StallWatch {
    added: SocketSet,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    connections: HashMap<Endpoints, Watched>,
    checked_at: Instant,
}

#[derive(Debug)]
struct Watched {
    socket: Weak<Mutex<Registration>>,
    stall: Option<Stall>,
    timeout: Duration,
}

#[derive(Debug, Clone, Copy)]
struct Stall {
    /// No later than the time at which the window closed.
    since: Instant,
    unanswered_probes: u32,
}

impl Default for StallWatch {
    fn default() -> Self {
        let state = State {
            connections: HashMap::new(),
            checked_at: Instant::now(),
        };
        Self {
            added: SocketSet::default(),
            state: Mutex::new(state),
        }
    }
}

impl StallWatch {
    /// Whether this system needs the watch.
    pub const IS_NEEDED: bool = cfg!(target_os = "linux");

    /// Watches a socket until it is dropped, if it has the timeout that [`enable`] sets.
    pub fn add(&self, socket: &Socket) {
        let timeout = (socket.registration.lock()).with_socket(|it| sys::user_timeout(&it));
        if timeout.flatten() != Some(TIMEOUT) {
            return;
        }
        self.added.add(socket);
    }

    /// Adjusts the timeouts, and returns the delay until the next check. It blocks while it reads the kernel's table of
    /// connections.
    pub fn check(&self) -> Duration {
        self.check_at(Instant::now())
    }

    fn check_at(&self, now: Instant) -> Duration {
        let added = self.added.take();
        let mut state = self.state.lock();
        let previous = std::mem::replace(&mut state.checked_at, now);
        let connections = &mut state.connections;
        connections.retain(|_, watched| watched.socket.strong_count() > 0);
        connections.extend(added.into_iter().filter_map(Watched::new));
        if connections.is_empty() {
            return CHECK_INTERVAL;
        }
        // The table can omit a connection while others come and go. That connection keeps its state.
        let read = tcp_table::read(|endpoints, window| {
            if let Some(watched) = connections.get_mut(&endpoints) {
                watched.observe(window, previous);
            }
        });
        for watched in connections.values_mut() {
            watched.set_timeout(match read {
                Ok(()) => timeout(watched.stall, now),
                // A slow peer cannot be told from a vanished one, so the system's limits apply.
                Err(_) => Duration::ZERO,
            });
        }
        match connections.values().any(|watched| watched.stall.is_some()) {
            true => STALLED_CHECK_INTERVAL,
            false => CHECK_INTERVAL,
        }
    }
}

impl Watched {
    fn new(socket: Weak<Mutex<Registration>>) -> Option<(Endpoints, Self)> {
        let endpoints = socket
            .upgrade()?
            .lock()
            .with_socket(|it| Endpoints::of(&it));
        let watched = Self {
            socket,
            stall: None,
            timeout: TIMEOUT,
        };
        Some((endpoints.flatten()?, watched))
    }

    fn observe(&mut self, window: Window, previous_check: Instant) {
        self.stall = match window {
            Window::Open => None,
            Window::Closed { unanswered_probes } => Some(Stall {
                since: self.stall.map_or(previous_check, |stall| stall.since),
                unanswered_probes,
            }),
        };
    }

    fn set_timeout(&mut self, timeout: Duration) {
        if std::mem::replace(&mut self.timeout, timeout) != timeout
            && let Some(socket) = self.socket.upgrade()
        {
            // The connection may have failed already.
            drop((socket.lock()).with_socket(|it| sys::set_user_timeout(&it, timeout)));
        }
    }
}

/// Returns a connection's timeout, which the kernel counts from the start of a stall.
fn timeout(stall: Option<Stall>, now: Instant) -> Duration {
    match stall {
        Some(stall) if stall.unanswered_probes <= MAX_UNANSWERED_PROBES => {
            TIMEOUT.max(now.saturating_duration_since(stall.since) + EXTENSION)
        }
        _ => TIMEOUT,
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::IoSlice;

    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn only_a_peer_that_answers_gets_more_time() {
        let since = Instant::now();
        for (unanswered_probes, expected) in [(1, HOUR + EXTENSION), (2, TIMEOUT)] {
            let stall = Stall {
                since,
                unanswered_probes,
            };
            assert_eq!(timeout(Some(stall), since), TIMEOUT);
            assert_eq!(timeout(Some(stall), since + HOUR), expected);
        }
    }

    #[tokio::test]
    async fn the_timeout_is_extended_while_the_peer_does_not_read() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await;
        let (stream, (mut peer, _)) = (stream.unwrap(), listener.accept().await.unwrap());
        enable(&stream).unwrap();
        let (socket, watch) = (Socket::new(stream), StallWatch::default());
        watch.add(&socket);
        let mut now = Instant::now();
        let mut is_extended = || {
            now += HOUR;
            watch.check_at(now);
            let timeout = (socket.registration.lock()).with_socket(|it| sys::user_timeout(&it));
            timeout.flatten().unwrap() > TIMEOUT
        };
        assert!(!is_extended());
        let (mut block, mut unread) = (vec![0; 1 << 20], 0);
        let stalls_and_resumes = async {
            while !is_extended() {
                unread += socket.try_write(&[IoSlice::new(&block)]).unwrap_or(0);
                tokio::task::yield_now().await;
            }
            while unread > 0 {
                unread -= peer.read(&mut block).await.unwrap();
            }
            while is_extended() {
                tokio::task::yield_now().await;
            }
        };
        let bound = Duration::from_secs(60);
        tokio::time::timeout(bound, stalls_and_resumes)
            .await
            .unwrap();
        drop(socket);
        watch.check();
        assert!(watch.state.lock().connections.is_empty());
    }
}
