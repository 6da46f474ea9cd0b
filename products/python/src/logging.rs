//! Passes the node's log records to Python.
//!
//! A thread of the node must never wait for the GIL, or a busy program would miss its Raft heartbeats. Records therefore
//! go into a bounded queue, which a Python thread reads.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Mutex, RwLock};
use std::time::{SystemTime, UNIX_EPOCH};

use log::kv::{self, VisitSource};
use log::{Level, LevelFilter, Log, Metadata};
use pyo3::prelude::*;

use crate::process::{Local, lock};

const QUEUE_RECORDS: usize = 10_000;

/// Python's number for the level, the target, the message, and the time in seconds.
type Record = (u8, String, String, f64);

static QUEUE: RwLock<Option<SyncSender<Record>>> = RwLock::new(None);
static DROPPED: AtomicU64 = AtomicU64::new(0);

struct Forwarder;

/// Appends the key-value pairs of a record to its message.
struct Pairs(String);

impl<'k> VisitSource<'k> for Pairs {
    fn visit_pair(&mut self, key: kv::Key<'k>, value: kv::Value<'k>) -> Result<(), kv::Error> {
        Ok(write!(self.0, " {key}={value}")?)
    }
}

fn record(level: Level, target: &str, message: String) -> Record {
    let number = match level {
        Level::Error => 40,
        Level::Warn => 30,
        Level::Info => 20,
        Level::Debug | Level::Trace => 10,
    };
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    (
        number,
        target.to_owned(),
        message,
        now.unwrap_or_default().as_secs_f64(),
    )
}

impl Log for Forwarder {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("ferrolite")
    }

    fn log(&self, entry: &log::Record<'_>) {
        if !self.enabled(entry.metadata()) {
            return;
        }
        let mut message = Pairs(entry.args().to_string());
        // A value that cannot be formatted ends the message early.
        entry.key_values().visit(&mut message).ok();
        let record = record(entry.level(), entry.target(), message.0);
        let queue = QUEUE.read();
        let queue = queue.as_deref().ok().and_then(Option::as_ref);
        if queue.is_some_and(|queue| queue.try_send(record).is_err()) {
            DROPPED.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn flush(&self) {}
}

/// The reading end of the queue.
#[pyclass(frozen, module = "ferrolite._native")]
pub(crate) struct Logs(Local<Mutex<Receiver<Record>>>);

fn replace_queue(queue: Option<SyncSender<Record>>) {
    if let Ok(mut current) = QUEUE.write() {
        *current = queue;
    }
}

/// Starts a new queue.
#[pyfunction]
pub(crate) fn start_logging() -> Logs {
    let (sender, receiver) = sync_channel(QUEUE_RECORDS);
    replace_queue(Some(sender));
    // This fails only if it is already the logger.
    log::set_logger(&Forwarder).ok();
    Logs(Local::new(Mutex::new(receiver)))
}

#[pymethods]
impl Logs {
    fn set_debug(&self, is_wanted: bool) {
        log::set_max_level(if is_wanted {
            LevelFilter::Debug
        } else {
            LevelFilter::Info
        });
    }

    /// Waits for a record. Returns `None` once the queue is closed and empty.
    fn next(&self, py: Python<'_>) -> PyResult<Option<Record>> {
        let dropped = DROPPED.swap(0, Ordering::Relaxed);
        if dropped > 0 {
            let message =
                format!("dropped {dropped} log records, because the handlers are too slow");
            return Ok(Some(record(Level::Warn, "ferrolite", message)));
        }
        let receiver = self.0.get()?;
        Ok(py.detach(|| lock(receiver).recv().ok()))
    }

    fn close(&self) {
        replace_queue(None);
    }
}
