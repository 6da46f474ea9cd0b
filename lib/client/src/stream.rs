//! Streaming of query results.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use ferrolite_wire::{Response, RowsBatch, Value};
use futures_core::Stream;

use crate::connection::{Connection, check};
use crate::loan::Loan;
use crate::losses::Losses;
use crate::session::Call;
use crate::session_ref::SessionRef;
use crate::sql::Effect;
use crate::{Error, FromRow, Result, Row};

/// The rows of a query, with one batch in memory at a time.
///
/// Dropping the stream early interrupts the query. The session remains usable, and an open transaction stays open.
/// [`next`](Self::next) is cancel safe, and so is the implementation of [`Stream`].
///
/// The first rows of a long result arrive while the query is still running, so an error can follow rows.
#[derive(Debug)]
pub struct RowStream<'a> {
    session: SessionRef<'a>,
    columns: Arc<[String]>,
    batch: std::vec::IntoIter<Vec<Value>>,
    more: bool,
    /// Whether the statement is a write outside a transaction, which a failure of the stream does not undo.
    commits: bool,
    /// The wait for the next batch, which holds the session's connection while the stream is polled as a `Stream`.
    pending: Option<Loan<Connection, Result<Response>>>,
}

impl<'a> RowStream<'a> {
    pub(crate) fn new(session: SessionRef<'a>, call: &Call, first: Response) -> Result<Self> {
        match first {
            Response::Rows(RowsBatch {
                columns,
                rows,
                more,
            }) => Ok(Self {
                commits: call.effect != Effect::Read && !session.contract.in_transaction(),
                session,
                columns: columns.into(),
                batch: rows.into_iter(),
                more,
                pending: None,
            }),
            other => Err(call.unexpected(&other)),
        }
    }

    /// Returns the column names, which are available before the first row.
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Returns the next row, or `None` at the end.
    ///
    /// # Errors
    /// Returns [`Error::Server`] if the query fails or is interrupted, and [`Error::ConnectionLost`],
    /// [`Error::ServerLost`] or [`Error::Protocol`] if the connection fails. For a write outside a transaction, these are
    /// wrapped in [`Error::OutcomeUnknown`]. An error ends the stream.
    pub async fn next(&mut self) -> Result<Option<Row>> {
        self.end_loan();
        while self.needs_batch() {
            let answer = self.session.connection.next_answer().await;
            self.accept(answer)?;
        }
        Ok(self.buffered_row())
    }

    fn needs_batch(&self) -> bool {
        self.more && self.batch.len() == 0
    }

    fn buffered_row(&mut self) -> Option<Row> {
        Some(Row::new(self.columns.clone(), self.batch.next()?))
    }

    /// Stores the next batch, or ends the stream with an error.
    fn accept(&mut self, answer: Result<Response>) -> Result<()> {
        self.more = false;
        let commits = self.commits;
        let failed = |error: Error| {
            if commits {
                error.outcome_unknown()
            } else {
                error
            }
        };
        match answer.and_then(check).map_err(failed)? {
            Response::Rows(batch) => {
                self.batch = batch.rows.into_iter();
                self.more = batch.more;
                Ok(())
            }
            other => {
                self.session.connection.close();
                Err(Error::UnexpectedAnswer {
                    request: "QUERY",
                    answer: other.name(),
                })
            }
        }
    }

    /// Returns the connection to the session.
    fn end_loan(&mut self) {
        if let Some(connection) = self.pending.take().and_then(Loan::end) {
            self.session.connection = connection;
        }
    }

    /// Returns the next row, converted to `T`.
    ///
    /// # Errors
    /// Same as [`next`](Self::next), and the errors of [`FromRow`].
    pub async fn next_as<T: FromRow>(&mut self) -> Result<Option<T>> {
        self.next().await?.map(T::from_row).transpose()
    }

    /// Collects the remaining rows.
    ///
    /// # Errors
    /// Same as [`next_as`](Self::next_as).
    pub async fn collect<T: FromRow>(self) -> Result<Vec<T>> {
        self.collect_attempt(&mut Losses::default()).await
    }

    /// Like [`collect`](Self::collect), for one attempt of a call that may be retried.
    pub(crate) async fn collect_attempt<T: FromRow>(
        mut self,
        losses: &mut Losses,
    ) -> Result<Vec<T>> {
        let mut rows = Vec::with_capacity(self.batch.len());
        loop {
            match self.next_as().await {
                Ok(Some(row)) => rows.push(row),
                Ok(None) => return Ok(rows),
                Err(error) if self.session.connection.has_vanished() => {
                    return Err(losses.record(error));
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Interrupts the query and waits until the server has stopped it.
    ///
    /// # Errors
    /// Returns [`Error::ConnectionLost`] on a timeout, which closes the session.
    pub async fn interrupt(mut self) -> Result<()> {
        self.more = false;
        self.end_loan();
        self.session.connection.abandon();
        self.session.connection.drain().await
    }
}

impl Stream for RowStream<'_> {
    type Item = Result<Row>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Row>>> {
        let this = self.get_mut();
        while this.needs_batch() {
            let pending = this.pending.get_or_insert_with(|| {
                let lent = std::mem::take(&mut this.session.connection);
                Loan::new(lent, |mut lent| async move { lent.next_answer().await })
            });
            let answer = ready!(pending.poll(context));
            this.end_loan();
            this.accept(answer)?;
        }
        Poll::Ready(this.buffered_row().map(Ok))
    }
}

impl Drop for RowStream<'_> {
    fn drop(&mut self) {
        self.end_loan();
        if self.more {
            self.session.connection.abandon();
        }
    }
}
