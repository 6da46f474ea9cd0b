//! Results on their way from the thread that makes them to the one that gives them to the client.
//!
//! Clients want them in different [forms](RowFormat): as messages of dqlite's protocol, or as [values](super::result_set). Most rows travel in
//! parts of a page. A row with a value of many megabytes has a message of its own, and is handed over in
//! pieces while it still stands in the engine: one copy less of it is in memory. A message that was begun is completed even if the
//! snapshot is given up that it comes from, because nothing else may stand in the middle of it.

use std::sync::Arc;

use bytes::Bytes;
use ferrolite_sql::Error;
use ferrolite_wire::Value;
use tokio::sync::{mpsc, oneshot};

use super::client_session::ClientSession;
use super::commit_wait::CommitWait;
use super::failure::Failure;
use super::result_set::ExecSummary;
use super::statements::CachedStatement;
use crate::environment::Workers;
use crate::scheduling::permits::Working;

/// Parts that may wait for the client while the next is made, and pieces of a large message.
const QUEUE_CAPACITY: usize = 4;

/// Takes a piece of a message.
pub(crate) type PieceWriter<'a> = Box<dyn FnMut(Bytes) -> Result<(), Error> + 'a>;

/// The form in which a client wants results.
pub(crate) trait RowFormat: Sized + 'static {
    /// What is made of some rows.
    type Part: Send + 'static;
    /// Whether a write that is run for this format may join a [group commit](super::group_commit).
    const GROUP_COMMIT: bool;

    /// Runs a statement to its end, and gives what it makes of the rows to `sink`; the last part is returned.
    fn make(
        session: &mut ClientSession,
        cached: &mut CachedStatement,
        sink: &mut impl Sink<Self>,
    ) -> Result<Self::Part, Error>;

    /// The whole result of a statement of `len` bytes that the node has handled without the engine. It may have one named value.
    fn of_setting(value: Option<(&str, Value)>, len: usize) -> Result<Self::Part, Failure>;

    /// The whole result of a write that returns no rows.
    fn of_write(done: ExecSummary) -> Result<Self::Part, Failure>;

    /// How much memory a part takes.
    fn bytes(part: &Self::Part) -> usize;

    /// Whether a part shows data, and not only what its statement has done.
    fn shows(part: &Self::Part) -> bool;

    /// A part that comes in pieces, if there is such a thing.
    fn in_pieces(_: mpsc::Receiver<Bytes>) -> Option<Self::Part> {
        None
    }
}

/// Where the rows of a statement go, on the thread that makes them.
pub(crate) trait Sink<F: RowFormat> {
    fn take(&mut self, part: F::Part) -> Result<(), Error>;

    /// Takes one part in pieces, if it can do that.
    fn begin_pieces(&mut self) -> Result<Option<PieceWriter<'_>>, Error> {
        Ok(None)
    }
}

impl<F: RowFormat, T: FnMut(F::Part) -> Result<(), Error>> Sink<F> for T {
    fn take(&mut self, part: F::Part) -> Result<(), Error> {
        self(part)
    }
}

/// A client that takes results in this form.
pub(crate) trait Client<F: RowFormat> {
    async fn take(&mut self, part: F::Part) -> Result<(), Failure>;
}

/// Where parts wait for the client.
pub(super) fn queue<P>(workers: Workers) -> (mpsc::Sender<P>, mpsc::Receiver<P>) {
    mpsc::channel(workers.queue_capacity(QUEUE_CAPACITY))
}

/// Hands rows over to the task that gives them to the client, and waits where that takes time.
pub(crate) struct Stream<F: RowFormat, R> {
    pub(super) parts: mpsc::Sender<F::Part>,
    pub(super) workers: Workers,
    pub(super) working: Arc<Working>,
    /// To be told, with the first part, what must be true before it may leave the node.
    pub(super) observed: Option<oneshot::Sender<CommitWait>>,
    pub(super) release: R,
}

impl<F: RowFormat, R: Fn() -> CommitWait> Stream<F, R> {
    fn hand_over<T>(&self, queue: &mpsc::Sender<T>, item: T) -> Result<(), Error> {
        if queue.capacity() > 0 {
            self.workers.send(queue, item)
        } else {
            // The client takes its time.
            self.working.aside(|| self.workers.send(queue, item))
        }
    }

    fn begin(&mut self) {
        // The snapshot is fixed since the first step: what it can hold is known now.
        if let Some(observed) = self.observed.take() {
            // A receiver that is gone takes no part either.
            let _ = observed.send((self.release)());
        }
    }
}

impl<F: RowFormat, R: Fn() -> CommitWait> Sink<F> for Stream<F, R> {
    fn take(&mut self, part: F::Part) -> Result<(), Error> {
        self.begin();
        self.hand_over(&self.parts, part)
    }

    fn begin_pieces(&mut self) -> Result<Option<PieceWriter<'_>>, Error> {
        let (pieces, ready) = mpsc::channel(self.workers.queue_capacity(QUEUE_CAPACITY));
        let Some(part) = F::in_pieces(ready) else {
            return Ok(None);
        };
        self.begin();
        self.hand_over(&self.parts, part)?;
        Ok(Some(Box::new(move |piece| self.hand_over(&pieces, piece))))
    }
}
