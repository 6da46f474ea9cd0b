//! Streaming of query results.

use std::sync::Arc;

use ferrolite_wire::{Response, RowsBatch, Value};

use crate::connection::check;
use crate::session::Call;
use crate::session_ref::SessionRef;
use crate::{Error, FromRow, Result, Row};

/// The rows of a query, with one batch in memory at a time.
///
/// Dropping the stream early interrupts the query. The session remains usable, and an open transaction stays open.
/// [`next`](Self::next) is cancel safe.
///
/// The first rows of a long result arrive while the query is still running, so an error can follow rows.
#[derive(Debug)]
pub struct RowStream<'a> {
    session: SessionRef<'a>,
    columns: Arc<[String]>,
    batch: std::vec::IntoIter<Vec<Value>>,
    more: bool,
}

impl<'a> RowStream<'a> {
    pub(crate) fn new(session: SessionRef<'a>, call: &Call, first: Response) -> Result<Self> {
        match first {
            Response::Rows(RowsBatch {
                columns,
                rows,
                more,
            }) => Ok(Self {
                session,
                columns: columns.into(),
                batch: rows.into_iter(),
                more,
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
    /// Returns [`Error::Server`] if the query fails or is interrupted, and [`Error::ConnectionLost`] or
    /// [`Error::Protocol`] if the connection fails. An error ends the stream.
    pub async fn next(&mut self) -> Result<Option<Row>> {
        loop {
            if let Some(values) = self.batch.next() {
                return Ok(Some(Row::new(self.columns.clone(), values)));
            }
            if !self.more {
                return Ok(None);
            }
            let answer = self.session.connection.next_answer().await.and_then(check);
            match answer {
                Ok(Response::Rows(batch)) => {
                    self.batch = batch.rows.into_iter();
                    self.more = batch.more;
                }
                Ok(other) => {
                    self.more = false;
                    self.session.connection.close();
                    return Err(Error::UnexpectedAnswer {
                        request: "QUERY",
                        answer: other.name(),
                    });
                }
                Err(error) => {
                    self.more = false;
                    return Err(error);
                }
            }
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
    pub async fn collect<T: FromRow>(mut self) -> Result<Vec<T>> {
        let mut rows = Vec::with_capacity(self.batch.len());
        while let Some(row) = self.next_as().await? {
            rows.push(row);
        }
        Ok(rows)
    }

    /// Returns the first row and discards the rest.
    pub(crate) async fn into_first<T: FromRow>(mut self) -> Result<Option<T>> {
        self.next_as().await
    }

    /// Interrupts the query and waits until the server has stopped it.
    ///
    /// # Errors
    /// Returns [`Error::ConnectionLost`] on a timeout, which closes the session.
    pub async fn interrupt(mut self) -> Result<()> {
        self.more = false;
        self.session.connection.abandon();
        self.session.connection.drain().await
    }
}

impl Drop for RowStream<'_> {
    fn drop(&mut self) {
        if self.more {
            self.session.connection.abandon();
        }
    }
}
