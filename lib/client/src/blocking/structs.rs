//! The blocking serde API.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use super::{Client, RowStream, Session, StaleClient, Statement, Transaction};
use crate::{IntoParams, Result, Serde};

/// A blocking [`RowStreamAs`](crate::RowStreamAs).
#[derive(Debug)]
pub struct RowStreamAs<'a, T> {
    rows: RowStream<'a>,
    target: PhantomData<fn() -> T>,
}

impl<'a> RowStream<'a> {
    /// See [`RowStream::deserialize`](crate::RowStream::deserialize).
    pub fn deserialize<T: DeserializeOwned>(self) -> RowStreamAs<'a, T> {
        RowStreamAs {
            rows: self,
            target: PhantomData,
        }
    }
}

impl<T> RowStreamAs<'_, T> {
    /// Returns the column names.
    pub fn columns(&self) -> &[String] {
        self.rows.columns()
    }
}

impl<T: DeserializeOwned> Iterator for RowStreamAs<'_, T> {
    type Item = Result<T>;

    fn next(&mut self) -> Option<Result<T>> {
        self.rows.next().map(|row| row?.deserialize())
    }
}

crate::convert::query_as!([][], Client, &Self, (sql), 'static);
crate::convert::query_as!([][], StaleClient, &Self, (sql), 'static);
crate::convert::query_as!([][], Statement, &Self, (), 'static);
crate::convert::query_as!([][], Session, &mut Self, (sql), '_);
crate::convert::query_as!([][], Transaction<'_>, &mut Self, (sql), '_);
