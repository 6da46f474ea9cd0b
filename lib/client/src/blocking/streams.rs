//! Rows and changes as iterators.

use super::executor::Executor;
use super::forward;
use crate::changes::FullPosition;
use crate::{ChangeEvent, FromRow, Result, Row};

/// A blocking [`RowStream`](crate::RowStream). Dropping it early interrupts the query.
#[derive(Debug)]
pub struct RowStream<'a> {
    pub(super) inner: crate::RowStream<'a>,
    pub(super) executor: Executor,
}

/// A blocking [`ChangeStream`](crate::ChangeStream).
#[derive(Debug)]
pub struct ChangeStream {
    pub(super) inner: crate::ChangeStream,
    pub(super) executor: Executor,
}

impl RowStream<'_> {
    /// Returns the column names, which are available before the first row.
    pub fn columns(&self) -> &[String] {
        self.inner.columns()
    }

    forward! { RowStream:
        fn next_as<T: FromRow>(self: &mut Self) -> Option<T>;
    }
}

impl Iterator for RowStream<'_> {
    type Item = Result<Row>;

    fn next(&mut self) -> Option<Self::Item> {
        self.executor.run(self.inner.next()).transpose()
    }
}

impl ChangeStream {
    /// See [`ChangeStream::full_position`](crate::ChangeStream::full_position).
    pub fn full_position(&self) -> Option<FullPosition> {
        self.inner.full_position()
    }
}

impl Iterator for ChangeStream {
    type Item = Result<ChangeEvent>;

    fn next(&mut self) -> Option<Self::Item> {
        self.executor.run(self.inner.next()).transpose()
    }
}
