//! A session wrapper that keeps retries safe when a query writes.
//!
//! Whether a request [only reads](crate::execution::read_only) is decided from its SQL. But `SELECT nextval('s')` advances a
//! sequence, and a view can hide that call. The wrapper therefore records when a query turns out to write, and forbids
//! all writes in a request that is resent after its response was lost.
//!
//! In the replay of a request that has committed, the statements up to the commit do not run, but return their logged results.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ferrolite_sql_text::lexer::significant_bytes;
use ferrolite_sql_text::{Parameters, statements};
use ferrolite_wire::outcome::{Step, Ticket};
use ferrolite_wire::{ErrorCode, Value};
use hyper::HeaderMap;
use hyper::header::HeaderName;
use parking_lot::Mutex;

use crate::access::AccessLevel;
use crate::execution::read_only::is_query;
use crate::execution::script_progress::Observer;
use crate::failure::Failure;
use crate::forward::tickets::{self, TICKET};
use crate::node::discard_rows::DiscardRows;
use crate::node::erased::AnySession;
use crate::node::{Column, ExecSummary, ResultHeader, Rows, Statement};

/// Marks a request that is sent again although an earlier attempt may have been executed.
pub(crate) const RESENT: HeaderName = HeaderName::from_static("x-ferrolite-resent");

type Steps = Vec<(Step, Vec<Value>)>;

/// One attempt of a request. Its session shares it with the service.
#[derive(Debug, Clone, Default)]
pub(crate) struct Attempt {
    is_resent: bool,
    pub(crate) ticket: Option<Ticket>,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    is_unknown: AtomicBool,
    /// The results that remain to be replayed, the next one last.
    replay: Mutex<Option<Steps>>,
}

impl Attempt {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        Self {
            is_resent: headers.contains_key(RESENT),
            ticket: tickets::ticket(headers, TICKET),
            shared: Arc::default(),
        }
    }

    pub(crate) fn replay(&self, mut steps: Steps) {
        steps.reverse();
        *self.shared.replay.lock() = Some(steps);
    }

    pub(crate) fn is_replay(&self) -> bool {
        self.shared.replay.lock().is_some()
    }

    /// Whether the response so far does not tell what has been committed.
    pub(crate) fn is_unknown(&self) -> bool {
        let Shared { is_unknown, replay } = &*self.shared;
        is_unknown.load(Ordering::Relaxed) || replay.lock().iter().any(|it| !it.is_empty())
    }

    fn mark_unknown(&self) {
        self.shared.is_unknown.store(true, Ordering::Relaxed);
    }

    fn next_step(&self) -> Option<(Step, Vec<Value>)> {
        self.shared.replay.lock().as_mut()?.pop()
    }
}

fn unknown() -> Failure {
    Failure::new(
        ErrorCode::IOERR_LEADERSHIP_LOST,
        "leadership lost: whether the request took effect is unknown",
    )
}

/// See the [module](self).
pub(crate) struct RetryGuard {
    /// For calls other than running a statement and asking for the transaction.
    pub(crate) inner: AnySession,
    pub(crate) attempt: Attempt,
    has_hidden_write: bool,
    /// The transaction of a replay is open.
    pub(crate) replays_transaction: bool,
}

impl RetryGuard {
    pub(crate) fn new(mut inner: AnySession, attempt: Attempt) -> Self {
        inner.set_ticket(attempt.ticket);
        Self {
            inner,
            attempt,
            has_hidden_write: false,
            replays_transaction: false,
        }
    }

    /// The session continues with another request.
    pub(crate) fn begin_request(&mut self, attempt: Attempt) {
        self.inner.set_ticket(attempt.ticket);
        (self.attempt, self.has_hidden_write) = (attempt, false);
    }

    async fn replay(
        &mut self,
        mut statement: Statement,
        rows: &mut impl Rows,
    ) -> Result<ExecSummary, Failure> {
        let sql = statement.sql.get(statement.at..).unwrap_or_default();
        let (step, values) = match self.attempt.next_step() {
            Some(next) if next.0.sql_bytes == significant_bytes(sql) => next,
            // Some clients follow each statement with such a query. Others could depend on the lost session.
            None if sql.eq_ignore_ascii_case("SELECT 1") => {
                statement.extent = AccessLevel::Reads;
                return self.inner.run(statement, rows).await;
            }
            _ => return Err(unknown()),
        };
        let mut each = statements(sql);
        let own = each.next().unwrap_or_default();
        let done = ExecSummary {
            changes: step.rows_affected(),
            last_rowid: step.last_insert_id,
            parameters: Parameters::of(own).count(),
            next: each
                .next()
                .map(|next| next.as_ptr().addr() - statement.sql.as_ptr().addr()),
        };
        self.replays_transaction = step.in_transaction;
        let columns = step
            .columns
            .into_iter()
            .map(|(name, declared, table)| Column {
                name,
                declared,
                table,
            });
        rows.begin(&ResultHeader {
            columns: columns.collect(),
            is_readonly: step.only_reads,
            is_explain: false,
        });
        if !values.is_empty() {
            rows.take(values).await?;
        }
        Ok(done)
    }

    /// Whether a query of the current request may have written.
    pub(crate) fn has_hidden_write(&self) -> bool {
        self.has_hidden_write
    }

    pub(crate) async fn run(
        &mut self,
        mut statement: Statement,
        rows: &mut impl Rows,
    ) -> Result<ExecSummary, Failure> {
        if self.attempt.is_replay() {
            return Box::pin(self.replay(statement, rows)).await.map_err(|_| {
                self.attempt.mark_unknown();
                unknown()
            });
        }
        let may_hide_write = statement.extent > AccessLevel::Reads
            && is_query(statement.sql.get(statement.at..).unwrap_or_default());
        let is_restricted = may_hide_write && self.attempt.is_resent;
        if is_restricted {
            statement.extent = AccessLevel::Reads;
        }
        let mut rows = Observer::new(rows);
        let ran = self.inner.run(statement, &mut rows).await;
        let ran = ran.map_err(|failure| {
            if is_restricted && failure.code == ErrorCode::READONLY {
                unknown()
            } else {
                failure
            }
        });
        let is_unknown =
            matches!(&ran, Err(failure) if failure.code == ErrorCode::IOERR_LEADERSHIP_LOST);
        if is_unknown {
            self.attempt.mark_unknown();
        }
        self.has_hidden_write |= may_hide_write && (rows.writes || is_unknown);
        ran
    }

    /// Runs a statement that returns no rows.
    pub(crate) async fn control(&mut self, sql: &str) -> Result<(), Failure> {
        let statement = Statement::control(sql);
        self.run(statement, &mut DiscardRows).await.map(drop)
    }

    pub(crate) fn in_transaction(&self) -> bool {
        self.replays_transaction || self.inner.in_transaction()
    }
}
