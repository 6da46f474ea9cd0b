//! Result streaming, from the thread that runs a statement to the task that serves the client.
//!
//! Each front end chooses a [`RowFormat`]: dqlite messages, or [plain values](super::result_set). Most rows travel in
//! parts of about a page. A row with a value of many megabytes gets its own message, which is streamed in pieces
//! directly from the engine to save a copy. A message that has been started is completed even if its snapshot is
//! revoked, because nothing else can be sent in the middle of it.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrolite_memory::Charge;
use ferrolite_sql::Error;
use ferrolite_wire::Value;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::client_session::ClientSession;
use super::commit_wait::CommitWait;
use super::failure::Failure;
use super::result_set::ExecSummary;
use super::statements::CachedStatement;
use super::text::Original;
use crate::environment::Workers;
use crate::scheduling::working::Working;

/// Maximum number of parts, or pieces of a large message, that are queued for the client.
const QUEUE_CAPACITY: usize = 4;

/// Receives one piece of a large message.
pub(crate) type PieceWriter<'a> = Box<dyn FnMut(Bytes) -> Result<(), Error> + 'a>;

/// See [`RowFormat::CHECK`].
pub(crate) type Check<P> = fn(&P) -> Result<(), Error>;

/// The format in which a front end receives results.
pub(crate) trait RowFormat: Sized + 'static {
    /// A batch of rows.
    type Part: Send + 'static;
    /// Whether a write that is run for this format may join a [group commit](super::group_commit).
    const GROUP_COMMIT: bool = true;
    /// Returns an error if the format cannot represent a part. A write that returns such a part is undone.
    const CHECK: Option<Check<Self::Part>> = None;

    /// Runs a statement to completion and passes its parts to `sink`, except for the last, which is returned.
    fn make(
        session: &mut ClientSession,
        cached: &mut CachedStatement,
        sink: &mut impl Sink<Self>,
    ) -> Result<Self::Part, Error>;

    /// The whole result of a statement of `len` bytes that the node has handled without the engine. It may have one named value.
    fn of_setting(value: Option<(&str, Value)>, len: usize) -> Result<Self::Part, Failure>;

    /// The whole result of a write that returns no rows.
    fn of_write(done: ExecSummary) -> Result<Self::Part, Failure>;

    /// Makes a part of the result of a shape describe the statement that the shape has replaced.
    fn restate(_: &mut Self::Part, _: Original) {}

    /// The memory used by a part.
    fn bytes(part: &Self::Part) -> usize;

    /// Attaches the charge for a part that is held until its write has committed. A format whose parts have charges of their
    /// own drops it.
    fn hold(part: Self::Part, _: Charge) -> Self::Part {
        part
    }

    /// Whether a part reveals data, rather than only acknowledging its statement.
    fn shows(part: &Self::Part) -> bool;

    /// Wraps a part that is streamed in pieces, if the format supports that.
    fn in_pieces(_: mpsc::Receiver<Bytes>) -> Option<Self::Part> {
        None
    }
}

/// Receives the parts of a result on the thread that runs the statement.
pub(crate) trait Sink<F: RowFormat> {
    fn take(&mut self, part: F::Part) -> Result<(), Error>;

    /// Starts a part that is streamed in pieces, if the sink supports that.
    fn begin_pieces(&mut self) -> Result<Option<PieceWriter<'_>>, Error> {
        Ok(None)
    }
}

impl<F: RowFormat, T: FnMut(F::Part) -> Result<(), Error>> Sink<F> for T {
    fn take(&mut self, part: F::Part) -> Result<(), Error> {
        self(part)
    }
}

/// Receives the parts of a result asynchronously, on behalf of a client.
pub(crate) trait Client<F: RowFormat> {
    async fn take(&mut self, part: F::Part) -> Result<(), Failure>;
}

/// Creates the channel in which parts wait for the client.
pub(super) fn queue<P>(workers: Workers) -> (mpsc::Sender<P>, mpsc::Receiver<P>) {
    mpsc::channel(workers.queue_capacity(QUEUE_CAPACITY))
}

/// Returns the work that streams the result of a statement to `parts`, and returns what is still unsent.
pub(super) fn rows<F: RowFormat>(
    parts: mpsc::Sender<F::Part>,
    observed: oneshot::Sender<CommitWait>,
    workers: Workers,
) -> impl FnOnce(&mut ClientSession, &mut CachedStatement) -> Result<Vec<F::Part>, Error> {
    move |session, cached| {
        if cached.statement.needs_write_lock() {
            return session.held_rows::<F>(cached);
        }
        let mut stream = Stream::<F, _> {
            parts,
            workers,
            working: Arc::clone(&session.working),
            observed: Some(observed),
            release: session.observed(session.needs_confirmation()),
            client_wait: Cell::default(),
        };
        let last = F::make(session, cached, &mut stream);
        session.meter.exclude(stream.client_wait.get());
        Ok(vec![last?])
    }
}

/// A sink that sends parts to the client's task, and blocks while the channel is full.
pub(crate) struct Stream<F: RowFormat, R> {
    pub(super) parts: mpsc::Sender<F::Part>,
    pub(super) workers: Workers,
    pub(super) working: Arc<Working>,
    /// Receives the [`CommitWait`] of the result, together with its first part.
    pub(super) observed: Option<oneshot::Sender<CommitWait>>,
    pub(super) release: R,
    /// The time for which the channel was full.
    pub(super) client_wait: Cell<Duration>,
}

impl<F: RowFormat, R: Fn() -> CommitWait> Stream<F, R> {
    fn hand_over<T>(&self, queue: &mpsc::Sender<T>, item: T) -> Result<(), Error> {
        if queue.capacity() > 0 {
            self.workers.send(queue, item)
        } else {
            // Release the worker permit while waiting for a slow client.
            let since = Instant::now();
            let sent = self.working.aside(|| self.workers.send(queue, item));
            self.client_wait.update(|wait| wait + since.elapsed());
            sent
        }
    }

    fn begin(&mut self) {
        // The first step has fixed the snapshot, so its dependencies are known now.
        if let Some(observed) = self.observed.take() {
            self.working.with_job(|job| job.note_output());
            // If the receiver is gone, sending the part fails too.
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
