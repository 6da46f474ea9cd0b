//! Histories: the requests and responses of all clients in one total order.
//!
//! Each operation has two positions in that order, its invocation and its completion. One counter numbers both: an
//! invocation *before* anything is sent, and a completion *after* the response has arrived. If one operation completed
//! before another was invoked, the database must therefore order them that way. An operation with an unknown outcome
//! never completes: it may take effect at any time after its invocation, or never.

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

/// The client number of the final reads, which run after all other clients have finished.
pub const FINISH: u64 = u64::MAX;

/// A point in a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// The position in the order, which is unique among invocations and completions.
    pub position: u64,
    /// The elapsed time, for human readers.
    pub time: Duration,
}

/// The outcome of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome<A> {
    /// The operation was acknowledged with this response.
    Ok(A),
    /// The operation has had no effect and never will, for this reason.
    Failed(String),
    /// The outcome is unknown, for this reason.
    Unknown(String),
}

/// A client's request and its outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation<Q, A> {
    /// The client number.
    pub client: u64,
    /// The request.
    pub request: Q,
    /// The outcome.
    pub outcome: Outcome<A>,
    /// The invocation.
    pub invoked: Moment,
    /// The completion, or `None` if the outcome is unknown.
    pub completed: Option<Moment>,
}

impl<Q, A> Operation<Q, A> {
    /// Returns the response if the operation was acknowledged.
    pub fn answer(&self) -> Option<&A> {
        match &self.outcome {
            Outcome::Ok(answer) => Some(answer),
            _ => None,
        }
    }

    /// Returns whether the operation was acknowledged.
    pub fn is_ok(&self) -> bool {
        self.answer().is_some()
    }

    /// Returns whether the operation definitely had no effect.
    pub fn is_failed(&self) -> bool {
        matches!(self.outcome, Outcome::Failed(_))
    }

    /// Returns whether the operation is one of the final reads.
    pub fn is_final(&self) -> bool {
        self.client == FINISH
    }

    /// Returns the position of the invocation.
    pub fn start(&self) -> u64 {
        self.invoked.position
    }

    /// Returns the position of the completion, or `u64::MAX` if there is none.
    pub fn end(&self) -> u64 {
        self.completed.map_or(u64::MAX, |moment| moment.position)
    }
}

/// Formats as `client 3 [12 at 1.204s, 18 at 1.310s] REQUEST -> RESPONSE`.
impl<Q: fmt::Display, A: fmt::Display> fmt::Display for Operation<Q, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.client {
            FINISH => f.write_str("at last ")?,
            client => write!(f, "client {client} ")?,
        }
        let when = |moment: Moment| format!("{} at {:.3?}", moment.position, moment.time);
        let completed = self.completed.map_or_else(|| "-".to_owned(), when);
        write!(f, "[{}, {completed}] {} ", when(self.invoked), self.request)?;
        match &self.outcome {
            Outcome::Ok(answer) => write!(f, "-> {answer}"),
            Outcome::Failed(why) => write!(f, "-> failed ({why})"),
            Outcome::Unknown(why) => write!(f, "-> unknown ({why})"),
        }
    }
}

/// The operations of several clients. Clones share the same history.
#[derive(Debug)]
pub struct History<Q, A> {
    shared: Rc<RefCell<Shared<Q, A>>>,
}

#[derive(Debug)]
struct Shared<Q, A> {
    /// The next position.
    next: u64,
    /// Ordered by invocation.
    operations: Vec<Operation<Q, A>>,
    /// Descriptions of malformed responses.
    malformed_responses: Vec<String>,
    /// Whether the final reads are complete.
    closed: bool,
}

/// A handle to a pending operation.
#[derive(Debug)]
#[must_use = "what is never completed stays unknown"]
pub struct Invocation {
    index: usize,
}

impl<Q, A> Clone for History<Q, A> {
    fn clone(&self) -> Self {
        let shared = Rc::clone(&self.shared);
        Self { shared }
    }
}

impl<Q, A> Default for History<Q, A> {
    fn default() -> Self {
        let shared = Shared {
            next: 0,
            operations: Vec::new(),
            malformed_responses: Vec::new(),
            closed: false,
        };
        Self {
            shared: Rc::new(RefCell::new(shared)),
        }
    }
}

impl<Q, A> Shared<Q, A> {
    fn moment(&mut self, time: Duration) -> Moment {
        let position = self.next;
        self.next += 1;
        Moment { position, time }
    }
}

impl<Q, A> History<Q, A> {
    /// Records that a client is about to send a request.
    pub fn invoke(&self, client: u64, request: Q, now: Duration) -> Invocation {
        let mut shared = self.shared.borrow_mut();
        let invoked = shared.moment(now);
        let index = shared.operations.len();
        shared.operations.push(Operation {
            client,
            request,
            outcome: Outcome::Unknown("not answered".to_owned()),
            invoked,
            completed: None,
        });
        Invocation { index }
    }

    /// Records the outcome of an operation. `request` replaces the original one, because it may have gained details.
    pub fn complete(&self, invocation: Invocation, request: Q, outcome: Outcome<A>, now: Duration) {
        let mut shared = self.shared.borrow_mut();
        let known = !matches!(outcome, Outcome::Unknown(_));
        let completed = known.then(|| shared.moment(now));
        if let Some(operation) = shared.operations.get_mut(invocation.index) {
            operation.request = request;
            operation.outcome = outcome;
            operation.completed = completed;
        }
    }

    /// Records a response that is invalid under any faults.
    pub fn malformed(&self, what: String) {
        self.shared.borrow_mut().malformed_responses.push(what);
    }

    /// Returns the descriptions of the malformed responses.
    pub fn malformed_responses(&self) -> Vec<String> {
        self.shared.borrow().malformed_responses.clone()
    }

    /// Records that all clients have finished and the final reads are complete.
    pub fn close(&self) {
        self.shared.borrow_mut().closed = true;
    }

    /// Returns whether [`close`](Self::close) has been called.
    pub fn is_closed(&self) -> bool {
        self.shared.borrow().closed
    }

    /// Returns the number of operations.
    pub fn len(&self) -> usize {
        self.shared.borrow().operations.len()
    }

    /// Returns whether there are no operations.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Calls `look` with the operations, ordered by invocation.
    pub fn with<T>(&self, look: impl FnOnce(&[Operation<Q, A>]) -> T) -> T {
        look(&self.shared.borrow().operations)
    }
}

/// Formats one operation per line, ordered by invocation.
impl<Q: fmt::Display, A: fmt::Display> fmt::Display for History<Q, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shared = self.shared.borrow();
        let mut operations = shared.operations.iter();
        operations.try_for_each(|operation| writeln!(f, "{operation}"))?;
        let mut malformed_responses = shared.malformed_responses.iter();
        malformed_responses.try_for_each(|malformed| writeln!(f, "odd: {malformed}"))
    }
}
