//! Runs the statements of a query, and streams their rows.

use std::sync::Arc;

use ferrolite_client::Value;
use ferrolite_client::driver::run::{ResultPart, Summary};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use sqlx_core::describe::Describe;
use sqlx_core::executor::{Execute, Executor};
use sqlx_core::logger::QueryLogger;
use sqlx_core::sql_str::SqlStr;
use sqlx_core::{Either, Error, Result};

use crate::error::convert;
use crate::row::Header;
use crate::script::Script;
use crate::{Ferrolite, FerroliteConnection, FerroliteRow, FerroliteStatement, FerroliteTypeInfo};

/// The effect of one or more statements.
#[derive(Debug, Default)]
pub struct FerroliteQueryResult(Summary);

impl FerroliteQueryResult {
    /// The number of rows that were inserted, updated or deleted, without those that triggers changed.
    pub fn rows_affected(&self) -> u64 {
        self.0.rows_affected
    }

    /// The rowid of the last row that the connection has inserted.
    pub fn last_insert_rowid(&self) -> i64 {
        self.0.last_insert_id
    }
}

impl Extend<Self> for FerroliteQueryResult {
    fn extend<T: IntoIterator<Item = Self>>(&mut self, results: T) {
        for Self(later) in results {
            self.0.rows_affected += later.rows_affected;
            self.0.last_insert_id = later.last_insert_id;
        }
    }
}

type Item = Either<FerroliteQueryResult, FerroliteRow>;

/// A query in progress. Dropping it stops the running statement, and skips the later ones.
struct Execution<'c> {
    connection: &'c mut FerroliteConnection,
    script: Arc<Script>,
    arguments: Vec<Value>,
    /// The number of statements that have been started.
    started: usize,
    commits_before: u64,
    /// The current statement's, until its summary has been returned.
    header: Option<Arc<Header>>,
    /// What is left of the last part.
    values: std::vec::IntoIter<Value>,
    summary: Option<Summary>,
    logger: QueryLogger,
}

impl<'c> Execution<'c> {
    fn new<'q>(
        connection: &'c mut FerroliteConnection,
        mut query: impl Execute<'q, Ferrolite>,
    ) -> Result<Self> {
        let arguments = query.take_arguments().map_err(Error::Encode)?;
        let is_cached = query.persistent() && arguments.is_some();
        let sql = query.sql();
        Ok(Self {
            script: connection.script(&sql, is_cached),
            arguments: arguments.unwrap_or_default().0.0,
            started: 0,
            commits_before: connection.driver.commits(),
            header: None,
            values: Vec::new().into_iter(),
            summary: None,
            logger: QueryLogger::new(sql, connection.log_settings.clone()),
            connection,
        })
    }

    async fn next(&mut self) -> Result<Option<Item>> {
        loop {
            let part = match &self.header {
                Some(header) if self.values.len() > 0 => {
                    let values = self.values.by_ref().take(header.columns.len().max(1));
                    let (header, values) = (Arc::clone(header), values.collect());
                    self.logger.increment_rows_returned();
                    return Ok(Some(Either::Right(FerroliteRow { header, values })));
                }
                Some(_) => match self.summary.take() {
                    Some(summary) => {
                        self.header = None;
                        self.logger.increase_rows_affected(summary.rows_affected);
                        return Ok(Some(Either::Left(FerroliteQueryResult(summary))));
                    }
                    None => self
                        .connection
                        .driver
                        .next()
                        .await
                        .map_err(|it| self.error(it))?,
                },
                None if self.started == self.script.steps.len() => return Ok(None),
                None => self.start().await?,
            };
            (self.values, self.summary) = (part.values.into_iter(), part.summary);
        }
    }

    async fn start(&mut self) -> Result<ResultPart> {
        let Some(step) = self.script.steps.get(self.started) else {
            return Ok(ResultPart::default());
        };
        let values = self.script.bind(step, &mut self.arguments)?;
        self.started += 1;
        let mut part = self
            .connection
            .run(&step.sql, values)
            .await
            .map_err(|it| self.error(it))?;
        self.header = Some(step.header(part.columns.take().unwrap_or_default()));
        Ok(part)
    }

    /// Returns the first row. All statements run, but a query that only reads is not read further.
    async fn first_row(mut self) -> Result<Option<FerroliteRow>> {
        let mut first = None;
        while let Some(item) = self.next().await? {
            let Either::Right(row) = item else { continue };
            first.get_or_insert(row);
            self.values = Vec::new().into_iter();
            let step = self.script.steps.get(self.started - 1);
            if step.is_some_and(|it| it.sql.is_read()) {
                self.stop();
            }
        }
        Ok(first)
    }

    fn error(&self, error: ferrolite_client::Error) -> Error {
        convert(
            self.connection
                .driver
                .error_of_call(self.commits_before, error),
        )
    }

    fn stop(&mut self) {
        if self.header.take().is_some() && self.summary.take().is_none() {
            self.connection.driver.abandon();
        }
    }
}

impl Drop for Execution<'_> {
    fn drop(&mut self) {
        self.stop();
    }
}

impl<'c> Executor<'c> for &'c mut FerroliteConnection {
    type Database = Ferrolite;

    fn fetch_many<'e, 'q: 'e, E>(self, query: E) -> BoxStream<'e, Result<Item>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Ferrolite>,
    {
        let items = stream::try_unfold(Execution::new(self, query), |execution| async {
            let mut execution = execution?;
            Ok(execution.next().await?.map(|item| (item, Ok(execution))))
        });
        items.boxed()
    }

    fn fetch_all<'e, 'q: 'e, E>(self, query: E) -> BoxFuture<'e, Result<Vec<FerroliteRow>>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Ferrolite>,
    {
        Box::pin(async move {
            let (mut execution, mut rows) = (Execution::new(self, query)?, Vec::new());
            while let Some(item) = execution.next().await? {
                rows.extend(item.right());
            }
            Ok(rows)
        })
    }

    fn fetch_optional<'e, 'q: 'e, E>(self, query: E) -> BoxFuture<'e, Result<Option<FerroliteRow>>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Ferrolite>,
    {
        Box::pin(async move { Execution::new(self, query)?.first_row().await })
    }

    fn prepare_with<'e>(
        self,
        sql: SqlStr,
        _parameters: &'e [FerroliteTypeInfo],
    ) -> BoxFuture<'e, Result<FerroliteStatement>>
    where
        'c: 'e,
    {
        self.prepare_script(sql).boxed()
    }

    fn describe<'e>(self, sql: SqlStr) -> BoxFuture<'e, Result<Describe<Ferrolite>>>
    where
        'c: 'e,
    {
        self.describe_script(sql).boxed()
    }
}
