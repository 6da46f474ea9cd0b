//! A disk whose syncs a test can stall.

use std::io;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use ferrolite_pager::Directory;
use ferrolite_wal::backend::{Backend, BackendFile};

use crate::environment::{Disk, Environment, Space};
use crate::error::Error;

/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(300);

/// While it is closed, blocks the file syncs of the threads with a certain name.
#[derive(Debug)]
pub(in crate::node) struct Gate {
    thread: &'static str,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_closed: bool,
    has_blocked: bool,
}

impl Gate {
    /// Creates an open gate.
    pub(in crate::node) fn new(thread: &'static str) -> Arc<Self> {
        Arc::new(Self {
            thread,
            state: Mutex::default(),
            changed: Condvar::new(),
        })
    }

    pub(in crate::node) fn close(&self) {
        self.state.lock().unwrap().is_closed = true;
    }

    pub(in crate::node) fn open(&self) {
        *self.state.lock().unwrap() = State::default();
        self.changed.notify_all();
    }

    /// Waits until a sync is blocked.
    pub(in crate::node) fn wait_for_sync(&self) {
        let state = self.state.lock().unwrap();
        let changed = &self.changed;
        let waited = changed.wait_timeout_while(state, TIMEOUT, |state| !state.has_blocked);
        assert!(!waited.unwrap().1.timed_out(), "no sync on {}", self.thread);
    }

    fn pass(&self) {
        let mut state = self.state.lock().unwrap();
        while state.is_closed && std::thread::current().name() == Some(self.thread) {
            state.has_blocked = true;
            self.changed.notify_all();
            state = self.changed.wait(state).unwrap();
        }
    }
}

/// A disk, directory or file whose file syncs take no time, except at the gate.
#[derive(Debug)]
struct Slow<T> {
    inner: T,
    gate: Arc<Gate>,
}

impl Backend for Slow<Arc<dyn Backend>> {
    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn BackendFile>> {
        let (inner, gate) = (self.inner.open(name, create)?, Arc::clone(&self.gate));
        Ok(Arc::new(Slow { inner, gate }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        self.inner.sync()
    }
}

impl BackendFile for Slow<Arc<dyn BackendFile>> {
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.inner.read_at(offset, buf)
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        self.inner.write_at(offset, buf)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.inner.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.gate.pass();
        Ok(())
    }
}

impl Disk for Slow<Arc<dyn Disk>> {
    fn path(&self) -> &Path {
        self.inner.path()
    }

    fn root(&self) -> Arc<dyn Backend> {
        let (inner, gate) = (self.inner.root(), Arc::clone(&self.gate));
        Arc::new(Slow { inner, gate })
    }

    fn part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        let (inner, gate) = (self.inner.part(name)?, Arc::clone(&self.gate));
        Ok(Arc::new(Slow { inner, gate }))
    }

    fn pages(&self) -> Directory {
        self.inner.pages()
    }

    fn space(&self) -> io::Result<Space> {
        self.inner.space()
    }
}

pub(in crate::node) fn slow(directory: &Path, gate: Arc<Gate>) -> Result<Environment, Error> {
    let system = Environment::system(directory)?;
    let inner = system.disk;
    Ok(Environment {
        disk: Arc::new(Slow { inner, gate }),
        ..system
    })
}
