//! The socket of a node whose host program forwards connections to it, and what happens to it when the node stops.
//!
//! With `WithExternalConn`, go-dqlite's `app` package connects to the node's abstract socket for every connection that
//! the program accepts, and panics if that fails. It continues to do so after it has closed the node, and any peer or
//! client can connect at any time. The socket must therefore outlive the node:
//!
//! - *A name that the kernel generated*, which is the default, is never bound again. Its socket stays open until the
//!   process ends, and one thread closes each connection to it.
//! - *A name that the program chose* must be free when the node has stopped, because go-dqlite binds it itself before it
//!   starts the next node. Its socket stays open for [`LINGER`]. By then the peers have reconnected once, found the host
//!   closing, and paused their attempts.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use parking_lot::Mutex;

/// The minimum time from the beginning of a stop until a socket with a chosen name is closed.
const LINGER: Duration = Duration::from_millis(150);
/// The maximum number of sockets that outlive their nodes. Beyond it, the oldest is closed.
const MAX_RETIRED: usize = 256;

static RETIRED: Mutex<Option<Retired>> = Mutex::new(None);

/// An abstract socket whose name the host program has supplied.
#[derive(Debug)]
pub(crate) struct ProxiedSocket {
    name: String,
    socket: UnixListener,
}

impl ProxiedSocket {
    /// Listens on the abstract socket `name`, given without `@`. Reuses the socket of a stopped node with that name.
    pub(crate) fn bind(name: &str) -> io::Result<Self> {
        if let Some(socket) = Retired::take(name)? {
            return Ok(socket);
        }
        let socket = UnixListener::bind_addr(&SocketAddr::from_abstract_name(name)?)?;
        socket.set_nonblocking(true)?;
        let name = name.to_owned();
        Ok(Self { name, socket })
    }

    /// Returns another descriptor of the socket, for the node.
    pub(crate) fn duplicate(&self) -> io::Result<UnixListener> {
        self.socket.try_clone()
    }

    /// Disposes of the socket of a stopped node. Must run on a [library thread](crate::threads).
    pub(crate) fn retire(self, stopping_since: Instant) {
        if !is_generated(&self.name) {
            thread::sleep(LINGER.saturating_sub(stopping_since.elapsed()));
        } else if let Err(error) = Retired::add(self) {
            log::warn!(error:%; "cannot keep the socket of a stopped node open");
        }
    }

    fn close_pending_connections(&self) {
        loop {
            match self.socket.accept().map_err(|error| error.kind()) {
                Ok(_) | Err(ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {}
                Err(_) => return,
            }
        }
    }
}

/// Whether a name has the form that Linux generates for an unnamed socket.
fn is_generated(name: &str) -> bool {
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    name.len() == 5 && name.bytes().all(is_digit)
}

/// The sockets of stopped nodes, oldest first.
#[derive(Debug)]
struct Retired {
    sockets: VecDeque<ProxiedSocket>,
    epoll: Arc<Epoll>,
    /// The process whose thread waits on `epoll`. A forked child needs its own.
    process: u32,
}

impl Retired {
    fn add(socket: ProxiedSocket) -> io::Result<()> {
        let mut guard = RETIRED.lock();
        let retired = match &mut *guard {
            Some(retired) if retired.process == std::process::id() => retired,
            other => other.insert(Self::start()?),
        };
        // Edge-triggered, so that the thread does not spin while the process is out of descriptors.
        let event = EpollEvent::new(EpollFlags::EPOLLIN | EpollFlags::EPOLLET, 0);
        retired.epoll.add(&socket.socket, event)?;
        retired.sockets.push_back(socket);
        if retired.sockets.len() > MAX_RETIRED {
            retired.remove(0)?;
        }
        Ok(())
    }

    fn take(name: &str) -> io::Result<Option<ProxiedSocket>> {
        let mut guard = RETIRED.lock();
        let own = guard.as_mut().filter(|it| it.process == std::process::id());
        let Some(retired) = own else {
            return Ok(None);
        };
        match retired.sockets.iter().position(|it| it.name == name) {
            Some(index) => retired.remove(index),
            None => Ok(None),
        }
    }

    fn remove(&mut self, index: usize) -> io::Result<Option<ProxiedSocket>> {
        let removed = self.sockets.remove(index);
        if let Some(removed) = &removed {
            self.epoll.delete(&removed.socket)?;
        }
        Ok(removed)
    }

    fn start() -> io::Result<Self> {
        let epoll = Arc::new(Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?);
        let waited = Arc::clone(&epoll);
        thread::Builder::new()
            .name("ferrolite-closed".to_owned())
            .spawn(move || Self::run(&waited))?;
        Ok(Self {
            sockets: VecDeque::new(),
            epoll,
            process: std::process::id(),
        })
    }

    /// Closes incoming connections, which would otherwise fill the backlog.
    fn run(epoll: &Epoll) {
        let mut events = [EpollEvent::empty(); 16];
        while let Ok(_) | Err(Errno::EINTR) = epoll.wait(&mut events, EpollTimeout::NONE) {
            let retired = RETIRED.lock();
            let sockets = retired.iter().flat_map(|retired| &retired.sockets);
            sockets.for_each(ProxiedSocket::close_pending_connections);
        }
    }
}
