//! The lifecycle of an embedded node: create, configure, start, stop. This order is enforced regardless of the
//! program's calls.
//!
//! No lock is held during a start or stop, which can be slow. The [phase](Phase) is `Busy` instead, and conflicting
//! calls are rejected.

use std::collections::BTreeSet;
use std::ffi::{CString, c_char, c_int};
use std::time::{Duration, Instant};
use std::{ptr, thread};

use ferrolite_node::{Node, recovery};
use parking_lot::{Condvar, Mutex};

use crate::client;
use crate::connect::Connect;
use crate::directory_lock::DirectoryLock;
use crate::error::{self, Error};
use crate::proxied_socket::ProxiedSocket;
use crate::settings::{Identity, Settings};
use crate::threads;

/// The polling interval while waiting for membership.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A node that is embedded in a C program. See the [module documentation](self).
#[derive(Debug)]
pub(crate) struct Embedded {
    identity: Option<Identity>,
    phase: Mutex<Phase>,
    settled: Condvar,
    /// The error message of the last failed call.
    failure: Mutex<String>,
    /// The current or most recent bind address.
    bound: Mutex<Option<String>>,
    /// The strings returned to C, which must stay valid until the node is destroyed.
    c_strings: Mutex<BTreeSet<CString>>,
}

#[derive(Debug)]
enum Phase {
    /// The node can be configured and started.
    Created(Box<Settings>),
    /// A thread is running a long operation on the node.
    Busy,
    Running(Box<Running>),
    Stopped,
}

#[derive(Debug)]
struct Running {
    node: Node,
    lock: DirectoryLock,
    connect: Option<Connect>,
    /// The node's socket, if the host program handles its connections.
    proxied: Option<ProxiedSocket>,
    /// The process that started the node. Its threads do not exist in a forked child.
    process: u32,
}

impl Phase {
    /// Returns the error for a call that is not allowed in this phase.
    fn refusal(&self) -> Error {
        Error::misuse(match self {
            Self::Created(_) => "the node is not running",
            Self::Busy => "another thread is starting or stopping the node",
            Self::Running(_) => "the node is already running",
            Self::Stopped => "the node was stopped; create another one on its directory",
        })
    }
}

/// Launches a node, and returns it with the lock on its directory.
fn launch_locked(
    identity: &Identity,
    launch: impl FnOnce() -> Result<Node, Error>,
) -> Result<(Node, DirectoryLock), Error> {
    ferrolite_node::check_engine()?;
    let directory = identity.directory();
    let lock = DirectoryLock::acquire(directory)?;
    if matches!(recovery::owner(&identity.files()), Ok(Some(_))) {
        return Ok((launch()?, lock));
    }
    // The node may have to migrate dqlite's files, and then takes the same lock.
    drop(lock);
    let node = launch()?;
    match DirectoryLock::acquire(directory) {
        Ok(lock) => Ok((node, lock)),
        Err(error) => {
            // Only the error that prevented the start is of interest.
            drop(node.close(false));
            Err(error)
        }
    }
}

impl Running {
    fn stop(self: Box<Self>, hand_over: bool) -> Result<(), Error> {
        if self.process != std::process::id() {
            // A forked child has no threads to stop, and it shares the sockets and files with its parent.
            std::mem::forget(self);
            return Err(Error::misuse(
                "the node runs in the process from which this one was forked",
            ));
        }
        let Self {
            node,
            lock,
            connect,
            proxied,
            ..
        } = *self;
        let since = Instant::now();
        let stopped = threads::run(|| node.close(hand_over));
        if let Some(connect) = connect {
            connect.close();
        }
        drop(lock);
        if let Some(socket) = proxied {
            threads::run(|| socket.retire(since))?;
        }
        Ok(stopped??)
    }
}

impl Embedded {
    /// Creates a node with this identity, or one that can only report why the identity is invalid.
    pub(crate) fn new(identity: Result<Identity, Error>) -> Self {
        let (identity, failure) = match identity {
            Ok(identity) => (Some(identity), String::new()),
            Err(error) => (None, error.to_string()),
        };
        Self {
            identity,
            phase: Mutex::new(Phase::Created(Box::default())),
            settled: Condvar::new(),
            failure: Mutex::new(failure),
            bound: Mutex::default(),
            c_strings: Mutex::default(),
        }
    }

    fn identity(&self) -> Result<&Identity, Error> {
        // Repeat the creation error, so that it stays available as the error message.
        self.identity
            .as_ref()
            .ok_or_else(|| Error::misuse(self.failure.lock().clone()))
    }

    /// Changes the settings. This is allowed only before the node is started.
    pub(crate) fn set(
        &self,
        change: impl FnOnce(&mut Settings) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.identity()?;
        match &mut *self.phase.lock() {
            Phase::Created(settings) => change(settings),
            phase => Err(phase.refusal()),
        }
    }

    /// Binds to an address, replacing any earlier one.
    pub(crate) fn bind(&self, address: &str) -> Result<(), Error> {
        self.set(|settings| {
            *self.bound.lock() = Some(settings.bind(address)?);
            Ok(())
        })
    }

    /// Enters the `Busy` phase and returns what `take` extracts from the previous phase. If `take` returns the phase as
    /// an error, it is restored.
    fn enter<T>(&self, take: impl FnOnce(Phase) -> Result<T, Phase>) -> Result<T, Error> {
        let mut phase = self.phase.lock();
        take(std::mem::replace(&mut *phase, Phase::Busy)).map_err(|before| {
            let refusal = before.refusal();
            *phase = before;
            refusal
        })
    }

    fn leave(&self, into: Phase) {
        *self.phase.lock() = into;
        self.settled.notify_all();
    }

    /// Starts the node. Returns when it is listening and, if it is the only voter, is the leader. After a failure it
    /// can be reconfigured and started again.
    pub(crate) fn start(&self) -> Result<(), Error> {
        let identity = self.identity()?;
        let mut settings = self.enter(|phase| match phase {
            Phase::Created(settings) => Ok(settings),
            other => Err(other),
        })?;
        let launch = || launch_locked(identity, || identity.launch(&mut settings));
        match threads::run(launch).flatten() {
            Ok((node, lock)) => {
                *self.bound.lock() = settings.bound();
                self.leave(Phase::Running(Box::new(Running {
                    node,
                    lock,
                    proxied: settings.proxied.filter(|_| settings.connect.is_some()),
                    connect: settings.connect,
                    process: std::process::id(),
                })));
                Ok(())
            }
            Err(error) => {
                self.leave(Phase::Created(settings));
                Err(error)
            }
        }
    }

    /// Waits until the node belongs to a cluster that has a leader.
    pub(crate) fn await_membership(&self, timeout: Duration) -> Result<(), Error> {
        let deadline = Instant::now() + timeout;
        while !self.with_running(|node| node.is_member() && node.leader().is_some())? {
            if Instant::now() > deadline {
                return Err(Error::failed("the node could not join a cluster"));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Returns the node's id and advertised address.
    pub(crate) fn name(&self) -> Result<(u64, String), Error> {
        self.with_running(|node| (node.id(), node.address().to_owned()))
    }

    /// Applies a function to the node, which must be running.
    fn with_running<T>(&self, at: impl FnOnce(&Node) -> T) -> Result<T, Error> {
        match &*self.phase.lock() {
            Phase::Running(running) => Ok(at(&running.node)),
            phase => Err(phase.refusal()),
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        matches!(&*self.phase.lock(), Phase::Running(_))
    }

    pub(crate) fn is_stopped(&self) -> bool {
        matches!(&*self.phase.lock(), Phase::Stopped)
    }

    /// Transfers leadership to another voter, if this node is the leader.
    pub(crate) fn hand_over(&self) -> Result<(), Error> {
        self.identity()?;
        self.with_running(|_| ())?;
        let address = self.bound.lock().clone().unwrap_or_default();
        threads::run(|| client::hand_over(&address)).flatten()
    }

    /// Stops the node, and returns when all its resources are released.
    pub(crate) fn stop(&self, hand_over: bool) -> Result<(), Error> {
        self.identity()?;
        let running = self.enter(|phase| match phase {
            Phase::Running(running) => Ok(running),
            other => Err(other),
        })?;
        let stopped = running.stop(hand_over);
        self.leave(Phase::Stopped);
        stopped
    }

    /// Stops the node if it is running, and prevents any later start.
    pub(crate) fn end(&self) {
        let mut phase = self.phase.lock();
        self.settled
            .wait_while(&mut phase, |phase| matches!(phase, Phase::Busy));
        let last = std::mem::replace(&mut *phase, Phase::Stopped);
        drop(phase);
        if let Phase::Running(running) = last
            && let Err(error) = running.stop(false)
        {
            log::warn!(error:%; "a destroyed node did not stop cleanly");
        }
    }

    /// Runs an operation on the directory of a node that is not running.
    pub(crate) fn with_directory<T: Send>(
        &self,
        work: impl FnOnce(&Identity) -> Result<T, Error> + Send,
    ) -> Result<T, Error> {
        let identity = self.identity()?;
        let phase = self.enter(|phase| match phase {
            idle @ (Phase::Created(_) | Phase::Stopped) => Ok(idle),
            other => Err(other),
        })?;
        let done = threads::run(|| work(identity)).flatten();
        self.leave(phase);
        done
    }

    /// Converts a result to a C return code, and stores the error message.
    pub(crate) fn return_code(&self, done: Result<(), Error>) -> c_int {
        match done {
            Ok(()) => error::OK,
            Err(error) => {
                *self.failure.lock() = error.to_string();
                error.code()
            }
        }
    }

    /// Returns the reason why a running node has halted, or else the message of the last failed call.
    pub(crate) fn failure(&self) -> *const c_char {
        match self.with_running(Node::failure) {
            Ok(Some(reason)) => self.intern(&format!("the node has stopped: {reason}")),
            _ => self.intern(&self.failure.lock()),
        }
    }

    /// Returns the bind address, or NULL.
    pub(crate) fn bind_address(&self) -> *const c_char {
        let bound = self.bound.lock();
        bound
            .as_ref()
            .map_or(ptr::null(), |bound| self.intern(bound))
    }

    /// Returns a C string that is valid until the node is destroyed.
    fn intern(&self, text: &str) -> *const c_char {
        // An embedded NUL would truncate the string.
        let text = CString::new(text.replace('\0', " ")).unwrap_or_default();
        let mut c_strings = self.c_strings.lock();
        if let Some(same) = c_strings.get(&text) {
            return same.as_ptr();
        }
        let pointer = text.as_ptr();
        c_strings.insert(text);
        pointer
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_lock_is_released_only_for_a_possible_migration() {
        let directory = tempfile::tempdir().unwrap();
        let identity = Identity::new(1, "one".to_owned(), directory.path()).unwrap();
        for has_data in [false, true] {
            let launch = || {
                assert_eq!(DirectoryLock::acquire(directory.path()).is_err(), has_data);
                let mut settings = Settings::default();
                settings.bind("@")?;
                identity.launch(&mut settings)
            };
            let (node, _lock) = launch_locked(&identity, launch).unwrap();
            assert!(DirectoryLock::acquire(directory.path()).is_err());
            node.close(false).unwrap();
        }
    }
}
