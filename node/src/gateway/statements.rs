//! Requests for statements. A single statement starts synchronously, and has its response in the output buffer unless it has to wait.

mod surplus_parameters;

use std::sync::Arc;

use ferrolite_wire::{ErrorCode, Request, Response, Value};

use super::answer::Next;
use super::rows::{Batch, Messages};
use super::{Connection, deletion, find};
use crate::sessions::client_database::Started;
use crate::sessions::client_session::Effect;
use crate::sessions::failure::Failure;
use crate::sessions::functions;
use crate::sessions::params::Params;
use crate::sessions::result_set::{ExecSummary, ResultSet};
use crate::sessions::text::{Text, has_tail, is_single};

/// A statement that has started, with the ID of its database.
pub(super) enum Waiting {
    Exec(u64, Started<ExecSummary>),
    Query(u64, Started<Messages>),
    Run(u64, Started<ResultSet>),
}

impl Connection {
    /// Starts a request that has been authorized.
    pub(super) fn start_request(&mut self, mut request: Request) -> Result<Next, Failure> {
        if let (Some(ticket), Some(db)) = (self.ticket, deletion::database_of(&request)) {
            self.database(db)?.track(ticket)?;
        }
        self.track_go_transaction(&request);
        // Only dqlite's clients depend on this, and none of them requests reports.
        if self.context.options.dqlite_parameters && !self.reports_state {
            self.drop_surplus_values(&mut request)?;
        }
        match request {
            Request::Exec { db, stmt, params } => {
                self.start_exec(db.into(), Text::Prepared(stmt), params)
            }
            Request::ExecSql { db, sql, params } if is_single(&sql) => {
                self.start_exec(db, Text::sql(sql, 0), params)
            }
            Request::Query { db, stmt, params } => {
                self.start_query(db.into(), Text::Prepared(stmt), params)
            }
            Request::QuerySql { db, sql, params } if is_single(&sql) => {
                self.start_query(db, Text::sql(sql, 0), params)
            }
            Request::Run {
                db,
                sql,
                runs: 1,
                params,
            } if is_single(&sql) && functions::declaration(&sql).is_none() => {
                self.start_run(db, Text::sql(sql, 0), params)
            }
            Request::Finalize { db, stmt } => {
                self.database(db.into())?.statements()?.finalize(stmt)?;
                self.respond(&Response::Empty).map(|()| Next::Done)
            }
            other => Ok(Next::Execute(other)),
        }
    }

    /// Executes a request that is not certainly a single statement, or starts it if it turns out to be one.
    pub(super) async fn execute_request(&mut self, request: Request) -> Result<Next, Failure> {
        let response = match request {
            Request::Prepare { db, sql, with_tail } => self.prepare(db, sql, with_tail).await?,
            Request::ExecSql { db, sql, params } => {
                let database = find(&mut self.databases, db)?;
                let script = database.exec_script(sql.into(), params, &mut self.has_committed);
                result(Box::pin(script).await?)
            }
            Request::QuerySql { db, sql, params } => {
                let text = Text::sql(sql, 0);
                Box::pin(self.database(db)?.expect_alone(&text)).await?;
                return self.start_query(db, text, params);
            }
            Request::Run {
                db,
                sql,
                runs,
                params,
            } => return Box::pin(self.run(db, sql, runs, params)).await,
            other => {
                return Box::pin(self.execute_other(other))
                    .await
                    .map(|()| Next::Done);
            }
        };
        self.respond(&response).map(|()| Next::Done)
    }

    fn start_exec(&mut self, db: u64, text: Text, params: Vec<Value>) -> Result<Next, Failure> {
        match (self.database(db)?).start::<ExecSummary>(text, Params::new(params))? {
            Started::Done(done) => self.respond(&result(done.effect)).map(|()| Next::Done),
            started => Ok(Next::Wait(Waiting::Exec(db, started))),
        }
    }

    fn start_query(&mut self, db: u64, text: Text, params: Vec<Value>) -> Result<Next, Failure> {
        self.report_horizon();
        let started = self.database(db)?.start(text, Params::new(params));
        match started.map_err(|failure| self.query_failure(failure))? {
            Started::Done(Batch::Whole(rows)) if self.out.try_send(&rows) => Ok(Next::Done),
            started => Ok(Next::Wait(Waiting::Query(db, started))),
        }
    }

    pub(super) async fn finish_statement(&mut self, waiting: Waiting) -> Result<(), Failure> {
        match waiting {
            Waiting::Exec(db, started) => {
                let mut done = ExecSummary::default();
                self.database(db)?.finish(started, &mut done).await?;
                self.respond(&result(done.effect))
            }
            Waiting::Query(db, started) => {
                let database = find(&mut self.databases, db)?;
                let finished = database.finish(started, &mut self.out).await;
                finished.map_err(|failure| self.query_failure(failure))
            }
            Waiting::Run(db, started) => self.finish_run(db, started).await,
        }
    }

    async fn prepare(
        &mut self,
        db: u64,
        sql: String,
        with_tail: bool,
    ) -> Result<Response, Failure> {
        let database = self.database(db)?;
        let sql = Arc::<str>::from(sql);
        let (id, params, tail) = database.prepare(Arc::clone(&sql)).await?;
        if !with_tail && has_tail(&sql, tail) {
            database.statements()?.finalize(id)?;
            return Err(Failure::new(ErrorCode::ERROR, "nonempty statement tail"));
        }
        Ok(Response::Statement {
            db: u32::try_from(db).unwrap_or(u32::MAX),
            id,
            params,
            tail_bytes: with_tail.then_some(tail as u64),
        })
    }

    fn query_failure(&self, failure: Failure) -> Failure {
        match self.context.options.dqlite_parameters {
            true => surplus_parameters::query_failure(failure),
            false => failure,
        }
    }
}

fn result(effect: Effect) -> Response {
    Response::Result {
        // A rowid is signed; the protocol carries its 64 bits as they are.
        last_insert_id: u64::from_le_bytes(effect.last_insert_id.to_le_bytes()),
        rows_affected: u64::try_from(effect.rows_affected).unwrap_or(0),
    }
}
