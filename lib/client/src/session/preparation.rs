//! The requests that precede a statement: OPEN, the [connection setup](crate::Builder::connection_setup), PREPARE and
//! FINALIZE.
//!
//! They change the state of the connection, so they are not interrupted. If their call is cancelled, the next call records
//! their response.

use std::sync::Arc;

use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::statements;
use ferrolite_wire::{COUNTED_TEXT_FLAGS, Request, Response};
use hashlink::LinkedHashMap;

use super::{PreparedSql, Session};
use crate::Error;
use crate::connection::Kind;
use crate::error::CallError;
use crate::sql::Outline;
use crate::sql::control::Nesting;
use crate::sql::pragma::Assignment;
use crate::stale::Staleness;

/// The capacity of a session's prepared statement cache.
const MAX_PREPARED_STATEMENTS: usize = 64;

/// A statement prepared on a session.
#[derive(Debug)]
struct Prepared {
    sql: Arc<PreparedSql>,
    id: u32,
    params: u64,
}

#[derive(Debug)]
enum Pending {
    Open,
    Setup,
    Prepare(Arc<PreparedSql>),
    /// Of the least recently used statement.
    Finalize,
}

/// The results of a session's preparatory requests.
#[derive(Debug)]
pub(super) struct Preparations {
    /// The id of the open database, or `None` before the first statement.
    db: Option<u32>,
    /// The setup, until it has succeeded.
    setup: Option<Arc<str>>,
    /// The statement cache, with the most recently used statement last.
    statements: LinkedHashMap<Arc<str>, Prepared>,
    /// The last request that was begun.
    pending: Option<Pending>,
}

impl Preparations {
    pub(super) fn new(setup: Option<Arc<str>>) -> Self {
        Self {
            db: None,
            setup,
            statements: LinkedHashMap::new(),
            pending: None,
        }
    }

    pub(super) fn db(&self) -> Option<u32> {
        self.db
    }
}

/// Omits `PRAGMA busy_timeout` from a setup. dqlite 1.18 fails on its row, and earlier versions would stop their only thread while a
/// statement waits, so that the lock is never released.
fn for_dqlite(setup: &str) -> Option<Arc<str>> {
    let sets_timeout = |statement: &&str| {
        let words: Vec<_> = Scanner::new(statement).take(9).collect();
        Assignment::of(&words).is_some_and(|it| it.is("busy_timeout"))
    };
    let kept: String = statements(setup).filter(|it| !sets_timeout(it)).collect();
    (!kept.is_empty()).then(|| kept.into())
}

impl Session {
    /// Whether the server has opened the database.
    pub(crate) fn is_open(&self) -> bool {
        self.preparations.db.is_some()
    }

    /// Returns the cached SQL if the statement is already prepared.
    pub(crate) fn known(&self, sql: &str) -> Arc<PreparedSql> {
        let known = self.preparations.statements.get(sql);
        known.map_or_else(|| PreparedSql::new(sql), |known| Arc::clone(&known.sql))
    }

    /// Reads abandoned responses, and opens the database unless it is open. The inner error is the server's FAILURE.
    pub(crate) async fn open(&mut self) -> Result<Result<u32, Response>, CallError> {
        self.connection.drain().await.map_err(CallError::NotSent)?;
        if let Some(late) = self.connection.take_late() {
            // If it has failed, the request is repeated when it is needed.
            self.record(late).ok();
        }
        loop {
            let (request, pending) = match (self.preparations.db, &self.preparations.setup) {
                (Some(db), None) => return Ok(Ok(db)),
                (_, Some(setup))
                    if Nesting::default()
                        .course(&Outline::of(setup).steps)
                        .ends_open =>
                {
                    let reason =
                        "the connection setup would leave a transaction open: end it with COMMIT";
                    return Err(CallError::NotSent(Error::Misuse(reason)));
                }
                (Some(db), Some(setup)) => {
                    let (db, sql, params) = (db.into(), setup.to_string(), Vec::new());
                    (Request::ExecSql { db, sql, params }, Pending::Setup)
                }
                (None, _) => {
                    let staleness = self.open_params.staleness;
                    let request = Request::Open {
                        name: self.open_params.database.clone(),
                        flags: COUNTED_TEXT_FLAGS,
                        vfs: staleness.map(Staleness::vfs).unwrap_or_default(),
                    };
                    (request, Pending::Open)
                }
            };
            if let Err(failure) = Box::pin(self.send(request, pending)).await? {
                return Ok(Err(failure));
            }
        }
    }

    /// Returns the id and the parameter count of a statement, and prepares it unless it is cached. The inner error is the
    /// server's FAILURE.
    pub(super) async fn prepare(
        &mut self,
        db: u32,
        sql: &Arc<PreparedSql>,
    ) -> Result<Result<(u32, u64), Response>, CallError> {
        loop {
            let cache = &mut self.preparations.statements;
            if let Some(known) = cache.to_back(&sql.text) {
                return Ok(Ok((known.id, known.params)));
            }
            let (request, pending) = match cache.values().next() {
                Some(&Prepared { id: stmt, .. }) if cache.len() >= MAX_PREPARED_STATEMENTS => {
                    (Request::Finalize { db, stmt }, Pending::Finalize)
                }
                _ => {
                    let request = Request::Prepare {
                        db: db.into(),
                        sql: sql.text.to_string(),
                        with_tail: false,
                    };
                    (request, Pending::Prepare(Arc::clone(sql)))
                }
            };
            if let Err(failure) = Box::pin(self.send(request, pending)).await? {
                return Ok(Err(failure));
            }
        }
    }

    /// Sends a preparatory request. Any failure counts as "not sent" for the call that needs it.
    async fn send(
        &mut self,
        request: Request,
        pending: Pending,
    ) -> Result<Result<(), Response>, CallError> {
        let has_sql = matches!(pending, Pending::Setup | Pending::Prepare(_));
        self.preparations.pending = Some(pending);
        let answer = self
            .connection
            .call_as(&request, Kind::Preparation, has_sql);
        let answer = answer.await;
        let answer = answer.map_err(|error| CallError::NotSent(error.into_read_error()))?;
        Ok(self.record(answer))
    }

    /// Records the response to the pending request, or returns it if the request has failed.
    fn record(&mut self, response: Response) -> Result<(), Response> {
        let preparations = &mut self.preparations;
        match (preparations.pending.take(), response) {
            (Some(Pending::Open), Response::Database { id }) => {
                preparations.db = Some(id);
                if !self.connection.is_reported() {
                    preparations.setup = preparations.setup.as_deref().and_then(for_dqlite);
                }
            }
            (Some(Pending::Setup), Response::Result { .. }) => preparations.setup = None,
            (Some(Pending::Setup), failure) => {
                // A part of it may have taken effect.
                self.connection.close();
                return Err(failure);
            }
            (Some(Pending::Prepare(sql)), Response::Statement { id, params, .. }) => {
                preparations
                    .statements
                    .insert(Arc::clone(&sql.text), Prepared { sql, id, params });
            }
            (Some(Pending::Finalize), response) => {
                preparations.statements.pop_front();
                if response != Response::Empty {
                    return Err(response);
                }
            }
            (_, failure) => return Err(failure),
        }
        Ok(())
    }
}
