//! The event trace of a simulation.
//!
//! The trace has two uses. Developers read the important events: elections, faults, and the requests and responses of
//! clients. The determinism test compares all events, down to each message, by a running checksum.

use std::cell::RefCell;
use std::time::Duration;

/// The source of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The simulation as a whole.
    World,
    /// A node.
    Node(u64),
    /// A client.
    Client(u64),
}

/// One event.
#[derive(Debug, Clone)]
pub struct Line {
    /// The virtual time of the event.
    pub at: Duration,
    /// The source of the event.
    pub source: Source,
    /// The description of the event.
    pub what: String,
}

impl std::fmt::Display for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let source = match self.source {
            Source::World => String::new(),
            Source::Node(id) => format!("node {id}"),
            Source::Client(number) => format!("client {number}"),
        };
        write!(
            f,
            "{:>7} ms  {source:<10} {}",
            self.at.as_millis(),
            self.what
        )
    }
}

/// The readable events of a simulation, and a checksum of all events.
#[derive(Debug, Default)]
pub struct Trace {
    state: RefCell<State>,
}

#[derive(Debug, Default)]
struct State {
    lines: Vec<Line>,
    sum: crc32fast::Hasher,
    events: u64,
}

impl Trace {
    /// Records a human-readable event.
    pub fn record(&self, at: Duration, source: Source, what: impl Into<String>) {
        let line = Line {
            at,
            source,
            what: what.into(),
        };
        self.count(line.to_string().as_bytes());
        self.state.borrow_mut().lines.push(line);
    }

    /// Adds an event to the checksum only.
    pub fn count(&self, what: &[u8]) {
        let mut state = self.state.borrow_mut();
        state.sum.update(what);
        state.events += 1;
    }

    /// Returns the number of events and their checksum.
    pub fn sum(&self) -> (u64, u32) {
        let state = self.state.borrow();
        (state.events, state.sum.clone().finalize())
    }

    /// Returns the human-readable events.
    pub fn lines(&self) -> Vec<Line> {
        self.state.borrow().lines.clone()
    }
}
