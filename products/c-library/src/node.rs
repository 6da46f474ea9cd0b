//! A node as C has it: it is created, set, started and stopped, in this order, whatever the program calls.
//!
//! No lock is held while a node starts or stops, which may take long: the [phase](Phase) says that it does, and who wants something else
//! of it is refused.

use std::collections::BTreeSet;
use std::ffi::{CString, c_char, c_int};
use std::time::{Duration, Instant};
use std::{ptr, thread};

use ferrolite_node::Node;
use parking_lot::{Condvar, Mutex};

use crate::client;
use crate::connect::Connect;
use crate::error::{self, Error};
use crate::settings::{Identity, Settings};
use crate::threads;

/// How often it is looked whether a node has become a member.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Embedded {
    identity: Option<Identity>,
    phase: Mutex<Phase>,
    settled: Condvar,
    /// Why the last call that failed has.
    failure: Mutex<String>,
    /// Where it listens, or has listened.
    bound: Mutex<Option<String>>,
    /// What C was given. It may look at any of it until the node is destroyed.
    c_strings: Mutex<BTreeSet<CString>>,
}

#[derive(Debug)]
enum Phase {
    /// It may be set, and started.
    Created(Box<Settings>),
    /// A thread does something with it that takes long.
    Busy,
    Running(Box<Running>),
    Stopped,
}

#[derive(Debug)]
struct Running {
    node: Node,
    connect: Option<Connect>,
    /// Threads stay behind when a process forks.
    process: u32,
}

impl Phase {
    /// Why what does not fit into this phase is not done.
    fn refusal(&self) -> Error {
        Error::misuse(match self {
            Self::Created(_) => "the node does not run",
            Self::Busy => "another thread is starting or stopping the node",
            Self::Running(_) => "the node runs already",
            Self::Stopped => "the node was stopped; create another one on its directory",
        })
    }
}

impl Running {
    fn stop(self: Box<Self>, hand_over: bool) -> Result<(), Error> {
        if self.process != std::process::id() {
            // There is nothing to be stopped here, and its sockets and files are those of the other process as well.
            std::mem::forget(self);
            return Err(Error::misuse(
                "the node runs in the process from which this one was forked",
            ));
        }
        let Self { node, connect, .. } = *self;
        let stopped = threads::run(|| node.close(hand_over));
        if let Some(connect) = connect {
            connect.close();
        }
        Ok(stopped??)
    }
}

impl Embedded {
    /// A node with this identity, or one that can only say why it has none.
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
        // What is wrong stays to be read.
        self.identity
            .as_ref()
            .ok_or_else(|| Error::misuse(self.failure.lock().clone()))
    }

    /// Changes settings, which only a node takes that was not started yet.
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

    /// Listens on an address. The last one counts.
    pub(crate) fn bind(&self, address: &str) -> Result<(), Error> {
        self.set(|settings| {
            *self.bound.lock() = Some(settings.bind(address)?);
            Ok(())
        })
    }

    /// Makes the node busy, and gives what `take` wants of the phase that it was in. It hands back one that does not fit.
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

    /// Starts the node, and returns when it listens, and leads if there is no other voter. One that does not start can be set otherwise, and tried again.
    pub(crate) fn start(&self) -> Result<(), Error> {
        let identity = self.identity()?;
        let mut settings = self.enter(|phase| match phase {
            Phase::Created(settings) => Ok(settings),
            other => Err(other),
        })?;
        match threads::run(|| identity.launch(&mut settings)).flatten() {
            Ok(node) => {
                *self.bound.lock() = settings.bound();
                self.leave(Phase::Running(Box::new(Running {
                    node,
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
                return Err(Error::failed("no cluster has taken the node in"));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Its number, and the address by which others know it.
    pub(crate) fn name(&self) -> Result<(u64, String), Error> {
        self.with_running(|node| (node.id(), node.address().to_owned()))
    }

    /// Something about the node, which has to run.
    fn with_running<T>(&self, at: impl FnOnce(&Node) -> T) -> Result<T, Error> {
        match &*self.phase.lock() {
            Phase::Running(running) => Ok(at(&running.node)),
            phase => Err(phase.refusal()),
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        matches!(&*self.phase.lock(), Phase::Running(_))
    }

    /// Has another voter lead, if this node does.
    pub(crate) fn hand_over(&self) -> Result<(), Error> {
        self.identity()?;
        self.with_running(|_| ())?;
        let address = self.bound.lock().clone().unwrap_or_default();
        threads::run(|| client::hand_over(&address)).flatten()
    }

    /// Stops the node, and returns when nothing of it is left but its files.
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

    /// Stops the node if it runs, and lets nobody start it any more.
    pub(crate) fn end(&self) {
        let mut phase = self.phase.lock();
        self.settled
            .wait_while(&mut phase, |phase| matches!(phase, Phase::Busy));
        let last = std::mem::replace(&mut *phase, Phase::Stopped);
        drop(phase);
        if let Phase::Running(running) = last
            && let Err(error) = running.stop(false)
        {
            log::warn!(error:%; "a node was destroyed, and did not stop well");
        }
    }

    /// Does something with the directory of a node that does not run.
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

    /// The code that C gets for what was done. Why something failed is kept.
    pub(crate) fn return_code(&self, done: Result<(), Error>) -> c_int {
        match done {
            Ok(()) => error::OK,
            Err(error) => {
                *self.failure.lock() = error.to_string();
                error.code()
            }
        }
    }

    /// Why the node has given up, if it has, or why the last call failed that has.
    pub(crate) fn failure(&self) -> *const c_char {
        let given_up = match &*self.phase.lock() {
            Phase::Running(running) => running.node.failure(),
            _ => None,
        };
        match given_up {
            Some(reason) => self.intern(&format!("the node has stopped: {reason}")),
            None => self.intern(&self.failure.lock()),
        }
    }

    /// Where the node listens, or NULL.
    pub(crate) fn bind_address(&self) -> *const c_char {
        let bound = self.bound.lock();
        bound
            .as_ref()
            .map_or(ptr::null(), |bound| self.intern(bound))
    }

    /// A text that C may read until the node is destroyed.
    fn intern(&self, text: &str) -> *const c_char {
        // A NUL would end it.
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
