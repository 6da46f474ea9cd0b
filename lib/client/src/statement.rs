//! Prepared statements that are independent of a connection.

use std::sync::Arc;

use crate::client::{Client, refuse_connection_state};
use crate::error::CallError;
use crate::losses::Losses;
use crate::session::{Call, PreparedSql};
use crate::sql::Effect;
use crate::{Error, ExecResult, FromRow, IntoParams, Result, RowStream};

/// A prepared statement, parsed once per connection.
///
/// Each connection prepares and caches it on first use, so it survives a leader change.
#[derive(Debug, Clone)]
pub struct Statement {
    client: Client,
    sql: Arc<PreparedSql>,
    parameters: u64,
}

impl Statement {
    pub(crate) async fn new(client: Client, sql: &str) -> Result<Self> {
        let sql = PreparedSql::new(sql);
        if matches!(sql.outline.effect, Effect::Script | Effect::Transaction) {
            return Err(Error::Misuse(
                "prepare requires a single statement that neither begins nor ends a transaction",
            ));
        }
        refuse_connection_state(&sql.outline)?;
        let deadline = client.deadline();
        let mut backoff = crate::discovery::Backoff::new();
        let mut losses = Losses::default();
        loop {
            let mut session = client.pool.checkout(deadline).await?;
            let error = match session
                .parameter_count(&sql)
                .await
                .map_err(CallError::into_read_error)
            {
                Ok(Ok(parameters)) => {
                    drop(session);
                    return Ok(Self {
                        client,
                        sql,
                        parameters,
                    });
                }
                Ok(Err(failure)) => Call::query(&sql.text, Vec::new()).unexpected(&failure),
                Err(error) => error,
            };
            session.connection.permit_retry(&mut losses)?;
            if error.is_not_leader() {
                client.forget(&mut session);
            }
            drop(session);
            if !error.is_retryable() || error.is_busy() || !backoff.pause(deadline).await {
                return Err(error);
            }
        }
    }

    /// Returns the statement's SQL.
    pub fn sql(&self) -> &str {
        &self.sql.text
    }

    /// Returns the number of parameters.
    pub fn parameters(&self) -> u64 {
        self.parameters
    }

    /// Executes the statement without returning rows.
    ///
    /// # Errors
    /// Same as [`Client::execute`].
    pub async fn execute(&self, params: impl IntoParams) -> Result<ExecResult> {
        let call = Call::execute_prepared(self.sql.clone(), params.try_into_params(self.sql())?);
        self.client.run_exec(call).await
    }

    /// Runs the statement and collects its rows.
    ///
    /// # Errors
    /// Same as [`Client::query`].
    pub async fn query<T: FromRow>(&self, params: impl IntoParams) -> Result<Vec<T>> {
        let call = self.query_call(params)?;
        self.client.collect(call).await
    }

    /// Runs the statement and returns its first row.
    ///
    /// # Errors
    /// Returns [`Error::NoRow`] if the result is empty. Otherwise the same as [`Client::query`].
    pub async fn query_one<T: FromRow>(&self, params: impl IntoParams) -> Result<T> {
        self.query_optional(params).await?.ok_or(Error::NoRow)
    }

    /// Runs the statement and returns its first row, if any.
    ///
    /// # Errors
    /// Same as [`Client::query`].
    pub async fn query_optional<T: FromRow>(&self, params: impl IntoParams) -> Result<Option<T>> {
        self.query_stream(params).await?.next_as().await
    }

    /// Runs the statement and streams its rows.
    ///
    /// # Errors
    /// Same as [`Client::query_stream`].
    pub async fn query_stream(&self, params: impl IntoParams) -> Result<RowStream<'static>> {
        let call = self.query_call(params)?;
        self.client.run_stream(call).await
    }

    fn query_call(&self, params: impl IntoParams) -> Result<Call> {
        let params = params.try_into_params(self.sql())?;
        Ok(Call::query_prepared(self.sql.clone(), params))
    }
}
