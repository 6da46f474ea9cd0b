//! What belongs to one process: its background thread, and objects that a child of `fork` must not touch.
//!
//! A child shares its parent's sockets and event queue, but has none of its threads. Even dropping an inherited
//! connection would disturb the parent, so the child leaks it.

use std::future::pending;
use std::sync::{Mutex, MutexGuard, PoisonError, TryLockError};
use std::{process, thread};

use pyo3::prelude::*;
use tokio::runtime::{Builder, Handle};

use crate::errors::misuse;

const INHERITED: &str = "this object was created before fork() and belongs to the parent process; \
                         open a new connection with ferrolite.connect()";
const IN_USE: &str = "this object is in the middle of another call, for example the one that has called this function";

/// The runtime and the process that has started it. The lock is only taken with the GIL, so it is free during a fork.
static RUNTIME: Mutex<Option<(u32, Handle)>> = Mutex::new(None);

/// Returns the runtime that drives the timers, sockets and tasks of all clients.
pub(crate) fn runtime(_: Python<'_>) -> PyResult<Handle> {
    let mut known = lock(&RUNTIME);
    if let Some((_, handle)) = known.as_ref().filter(|it| it.0 == process::id()) {
        return Ok(handle.clone());
    }
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let thread = thread::Builder::new().name("ferrolite-client".to_owned());
    thread.spawn(move || runtime.block_on(pending::<()>()))?;
    std::mem::forget(known.replace((process::id(), handle.clone())));
    Ok(handle)
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A value that only the process which has created it can use.
pub(crate) struct Local<T> {
    process: u32,
    /// `None` only during the drop.
    value: Option<T>,
}

impl<T> Local<T> {
    pub(crate) fn new(value: T) -> Self {
        Self {
            process: process::id(),
            value: Some(value),
        }
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.process != process::id()
    }

    pub(crate) fn get(&self) -> PyResult<&T> {
        let value = self.value.as_ref().filter(|_| !self.is_inherited());
        value.ok_or_else(|| misuse(INHERITED))
    }
}

impl<T> Local<Mutex<T>> {
    /// Fails instead of waiting, because the other caller may be waiting for this one.
    pub(crate) fn take_turn(&self) -> PyResult<MutexGuard<'_, T>> {
        match self.get()?.try_lock() {
            Ok(guard) => Ok(guard),
            Err(TryLockError::Poisoned(poisoned)) => Ok(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => Err(misuse(IN_USE)),
        }
    }
}

impl<T> Drop for Local<T> {
    fn drop(&mut self) {
        if self.is_inherited() {
            std::mem::forget(self.value.take());
        }
    }
}
