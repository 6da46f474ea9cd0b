//! A Hrana stream: one session, in which requests run in order.

use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_memory::{Account, Purpose};
use ferrolite_sql_text::transaction::Concurrency;
use ferrolite_sql_text::{Parameters, statements};
use ferrolite_wire::ErrorCode;
use hyper::HeaderMap;
use tokio::time::Instant;

use super::baton::{self, Loss};
use super::error::{RequestError, StreamError};
use super::lost_pragmas::ForeignKeys;
use super::model::{Batch, Request, Sql, Stmt, Text};
use super::result::{self, Layout, ResultWriter};
use super::validation::{MAX_STORED_SQL, MAX_STORED_SQL_BYTES, Validator};
use super::{batch, concurrency, retraction};
use crate::access::AccessLevel;
use crate::body::Output;
use crate::execution::cursor::StatementCursor;
use crate::execution::named_parameters::Arguments;
use crate::execution::read_only::Effect;
use crate::execution::retry_guard::RetryGuard;
use crate::execution::script_progress::{Observer, ScriptProgress};
use crate::execution::sql::is_write;
use crate::failure::Failure;
use crate::json;
use crate::memory::Footprint;
use crate::node::discard_rows::DiscardRows;
use crate::node::{ExecSummary, Rows, Statement};
use crate::refusal::Refusal;

/// See the [module](self).
pub(crate) struct Stream {
    pub(super) database: String,
    pub(super) session: RetryGuard,
    pub(super) foreign_keys: ForeignKeys,
    /// The client's access level.
    pub(super) extent: AccessLevel,
    stored: HashMap<i64, Arc<str>>,
    stored_memory: Footprint,
    /// The current request uses version 3, whose results have a duration.
    pub(super) has_durations: bool,
    /// The current request may have committed a write, so it cannot be sent to another leader.
    pub(super) may_have_committed: bool,
    /// A transaction was open when the current request arrived, so no new stream can repeat it.
    pub(super) continues_transaction: bool,
    /// The current request comes from a WebSocket, which accepts a [`retraction`] and cannot move to another node.
    pub(super) is_socket: bool,
    /// The state that statements have left in the session.
    pub(super) left: Loss,
    /// A failure has rolled back the transaction, for which the client's next statements may be meant.
    is_aborted: bool,
    /// The last statement was a commit with such a failure.
    has_failed_commit: bool,
    /// The error of the last statement, if that has failed to commit a transaction of an earlier request.
    pub(super) commit_error: Option<StreamError>,
    /// This stream replaces an expired one that had written.
    pub(super) has_lost_counts: bool,
    /// The open transaction was begun with `BEGIN READONLY`.
    only_reads: bool,
    /// The forms of BEGIN that the current request sends as BEGIN CONCURRENT.
    concurrency: Concurrency,
    /// The progress of the latest script or batch.
    pub(super) script: ScriptProgress,
}

impl Stream {
    pub(super) fn new(
        database: String,
        session: RetryGuard,
        foreign_keys: ForeignKeys,
        account: &Account,
    ) -> Self {
        Self {
            database,
            session,
            foreign_keys,
            extent: AccessLevel::Reads,
            stored: HashMap::new(),
            stored_memory: Footprint::new(account, Purpose::Prepared),
            has_durations: false,
            may_have_committed: false,
            continues_transaction: false,
            is_socket: false,
            left: Loss::Nothing,
            is_aborted: false,
            has_failed_commit: false,
            commit_error: None,
            has_lost_counts: false,
            only_reads: false,
            concurrency: Concurrency::Off,
            script: ScriptProgress::new(false),
        }
    }

    /// The state that the client would lose if the stream expired now.
    pub(super) fn loss(&self) -> Loss {
        if self.session.in_transaction() || self.is_aborted {
            Loss::Transaction
        } else if !self.stored.is_empty() {
            self.left.max(Loss::Settings)
        } else if self.has_lost_counts {
            self.left.max(Loss::Counts)
        } else {
            self.left
        }
    }

    /// The state that the client would lose if the stream expired after `batch`.
    pub(super) fn loss_after(&self, batch: &Batch) -> Loss {
        let by = |sql: Option<&str>| sql.map_or(Loss::Transaction, Loss::predicted);
        let steps = batch.texts().map(|text| by(text.sql.as_deref()));
        steps.fold(self.loss(), Loss::max)
    }

    pub(super) fn baton(&self, loss: Loss) -> Result<String, Refusal> {
        let mut baton = baton::new(loss)?;
        if self.left == Loss::Settings || !self.stored.is_empty() {
            baton.replace_range(..1, baton::HAS_SETTINGS);
        }
        Ok(baton)
    }

    pub(super) fn validator(&self) -> Validator {
        Validator(self.stored.keys().copied().collect())
    }

    /// Adapts the failure of a whole request, which has no effect unless its error says otherwise.
    pub(super) fn abort(&self, refusal: Refusal) -> Refusal {
        if !self.may_have_committed && !self.session.has_hidden_write() {
            return refusal;
        }
        let cause = refusal.message;
        let message = format!(
            "the request failed after a write: whether it took effect is unknown ({cause})"
        );
        Refusal::internal(message).with_code("RESPONSE_ABORTED")
    }

    fn sql(&self, text: &Text) -> Result<Arc<str>, Refusal> {
        text.resolve(|sql| Arc::clone(&sql.0), |id| self.stored.get(&id).cloned())
    }

    /// Applies the headers of a request. One that also commits holds the lock for no round trip, and is not made concurrent.
    pub(super) fn set_options<'a>(
        &mut self,
        headers: &HeaderMap,
        mut request: impl Iterator<Item = &'a str>,
    ) {
        self.is_socket = headers.contains_key(retraction::HEADER);
        let setting = concurrency::of(headers);
        let commits = |sql| Effect::of_first(sql) == Effect::Commits;
        let is_off = setting == Concurrency::Off || request.any(commits);
        self.concurrency = if is_off { Concurrency::Off } else { setting };
    }

    /// Whether a statement changes rows or the schema, or commits.
    pub(super) fn is_write(&self, stmt: &Stmt) -> bool {
        let sql = self.sql(&stmt.text);
        sql.is_ok_and(|sql| is_write(&sql) || Effect::of_first(&sql) == Effect::Commits)
    }

    /// Runs a single statement. SQL with a second statement is rejected.
    pub(super) async fn run(
        &mut self,
        stmt: &Stmt,
        rows: &mut impl Rows,
    ) -> Result<ExecSummary, RequestError> {
        let sql = concurrency::convert(self.concurrency, self.sql(&stmt.text)?);
        let arguments = &stmt.arguments;
        if !arguments.positional.is_empty() && !arguments.named.is_empty() {
            let message = "cannot combine positional and named arguments";
            return Err(StreamError::new("ARGS_BOTH_POSITIONAL_AND_NAMED", message).into());
        }
        let parameters = arguments.exactly(&sql)?;
        let statement = Statement::single(sql, parameters, self.extent);
        self.run_any(statement, rows).await
    }

    async fn run_any(
        &mut self,
        mut statement: Statement,
        rows: &mut impl Rows,
    ) -> Result<ExecSummary, RequestError> {
        let (sql, at) = (Arc::clone(&statement.sql), statement.at);
        let text = sql.get(at..).unwrap_or_default();
        // A replay takes its results from the log.
        let lacks_counts = self.has_lost_counts && !self.session.attempt.is_replay();
        if lacks_counts && baton::reads_change_counters(text) {
            let message = "last_insert_rowid(), changes() and total_changes() are unavailable: the stream that made the writes has expired";
            return Err(StreamError::new("STREAM_EXPIRED", message).into());
        }
        // Clients report the error of this ROLLBACK instead of the commit's, which may be an unknown outcome.
        if std::mem::take(&mut self.has_failed_commit) && baton::rolls_back(text) {
            // If this fails, so does the ROLLBACK.
            Box::pin(self.session.control("BEGIN")).await.ok();
        }
        let was_in_transaction = self.session.in_transaction();
        if !was_in_transaction {
            let begin = baton::without_readonly(&sql, at);
            self.only_reads = begin.is_some();
            if let Some(begin) = begin {
                statement.sql = Arc::from(begin);
            }
        } else if self.only_reads && !baton::is_control(text) {
            statement.extent = AccessLevel::Reads;
        }
        self.foreign_keys.prepare(text, &mut self.session.inner);
        let mut rows = Observer::new(rows);
        match self.session.run(statement, &mut rows).await {
            Err(failure) if self.is_undone(&failure) => Err(self.undone(failure, text).into()),
            ran => {
                self.may_have_committed = self.may_have_committed
                    || !self.session.in_transaction() && Effect::of_first(text) != Effect::Reads;
                let was_aborted =
                    was_in_transaction && ran.is_err() && !self.session.in_transaction();
                self.has_failed_commit = was_aborted && baton::is_control(text);
                let failure = ran.as_ref().err().filter(|_| self.continues_transaction);
                let failure = failure.filter(|_| Effect::of_first(text) == Effect::Commits);
                self.commit_error = failure.cloned().map(StreamError::from);
                self.is_aborted = was_aborted || self.is_aborted && !baton::is_control(text);
                self.left = self.left.max(Loss::after(text));
                let done = ran?;
                self.script
                    .record(text, rows.writes, self.session.in_transaction());
                // After an insert, the counters describe this stream's own writes.
                self.has_lost_counts &= done.last_rowid == 0;
                Ok(done)
            }
        }
    }

    /// Whether the next leader can run the whole request from its start.
    fn is_undone(&self, failure: &Failure) -> bool {
        failure.code == ErrorCode::IOERR_NOT_LEADER
            && !self.may_have_committed
            && !self.session.has_hidden_write()
    }

    /// Refuses a request that had no effect. Its retry would find the stream expired without knowing the cause, so a
    /// failed engine is reported at once, except to a rollback.
    fn undone(&self, failure: Failure, sql: &str) -> Refusal {
        if failure.is_engine_restart() && self.continues_transaction && !baton::rolls_back(sql) {
            let message = format!("The stream has expired: {}", failure.message);
            return Refusal::bad_request(message).with_code("STREAM_EXPIRED");
        }
        Refusal::undone(&failure)
    }

    /// Runs a statement, and writes its result.
    pub(super) async fn execute(
        &mut self,
        stmt: &Stmt,
        out: &mut Output,
    ) -> Result<(), RequestError> {
        let begun = self.has_durations.then(Instant::now);
        let mut whole = ResultWriter::new(out, Layout::Whole, stmt.want_rows);
        let done = self.run(stmt, &mut whole).await?;
        whole.finish(done, begun.map(|begun| begun.elapsed()));
        Ok(())
    }

    pub(super) fn begin_script(&mut self) {
        self.script = ScriptProgress::new(self.session.in_transaction());
    }

    /// Runs all statements of a script, stopping at the first failure.
    async fn sequence(&mut self, text: &Text) -> Result<(), RequestError> {
        let sql = concurrency::convert(self.concurrency, self.sql(text)?);
        if statements(&sql).next().is_none() {
            return Ok(());
        }
        let arguments = Arguments::default();
        let mut cursor = StatementCursor::new(sql, &arguments, self.extent);
        self.begin_script();
        let running = async {
            loop {
                let done = self.run_any(cursor.bind()?, &mut DiscardRows).await?;
                if !cursor.advance(&done) {
                    return Ok(());
                }
            }
        };
        match (
            running.await,
            self.script.note(self.session.in_transaction()),
        ) {
            (Err(RequestError::Statement(error)), Some(note)) => {
                Err(error.after_part(&note).into())
            }
            (ran, _) => ran,
        }
    }

    async fn describe(&mut self, text: &Text, out: &mut String) -> Result<(), RequestError> {
        let sql = self.sql(text)?;
        let described = match self.session.inner.describe(&sql).await {
            Err(failure) if self.is_undone(&failure) => {
                return Err(self.undone(failure, &sql).into());
            }
            described => described?,
        };
        out.push_str(r#"{"params":["#);
        let parameters = Parameters::of(&sql);
        json::list(out, 1..=parameters.count(), |out, number| {
            out.push_str(r#"{"name":"#);
            match parameters.name(number) {
                Some(name) => json::text(out, name),
                None => out.push_str("null"),
            }
            out.push('}');
        });
        out.push_str(r#"],"cols":"#);
        result::columns(out, &described.head.columns);
        let (explains, reads) = (described.head.is_explain, described.head.is_readonly);
        json::number(
            out,
            format_args!(r#","is_explain":{explains},"is_readonly":{reads}}}"#),
        );
        Ok(())
    }

    fn store(&mut self, id: i64, sql: Sql) -> Result<(), RequestError> {
        if self.stored.len() >= MAX_STORED_SQL {
            let message = format!("a stream can store at most {MAX_STORED_SQL} SQL strings");
            return Err(StreamError::new("SQL_STORE_TOO_MANY", message).into());
        }
        if sql.len() > MAX_STORED_SQL_BYTES {
            let message = format!("stored SQL exceeds the limit of {MAX_STORED_SQL_BYTES} bytes");
            return Err(StreamError::new("SQL_STORE_TOO_LARGE", message).into());
        }
        self.stored_memory.settle(sql.len());
        self.stored.insert(id, sql.0);
        Ok(())
    }

    /// Runs a request and writes the fields of its response.
    async fn respond(&mut self, request: Request, out: &mut Output) -> Result<(), RequestError> {
        let kind = match &request {
            Request::Execute { .. } => "execute",
            Request::Batch { .. } => "batch",
            Request::Sequence(_) => "sequence",
            Request::Describe(_) => "describe",
            Request::StoreSql { .. } => "store_sql",
            Request::CloseSql { .. } => "close_sql",
            Request::GetAutocommit => "get_autocommit",
            Request::Close => "close",
        };
        write!(out, r#"{{"type":"{kind}""#);
        match request {
            Request::Execute { stmt } => {
                out.push(r#","result":"#);
                self.execute(&stmt, out).await?;
            }
            Request::Batch { batch } => {
                out.push(r#","result":"#);
                batch::write(self, &batch, out).await?;
            }
            Request::Sequence(text) => self.sequence(&text).await?,
            Request::Describe(text) => {
                out.push(r#","result":"#);
                self.describe(&text, out.text()).await?;
            }
            Request::StoreSql { sql_id, sql } => self.store(sql_id, sql)?,
            Request::CloseSql { sql_id } => {
                let removed = self.stored.remove(&sql_id);
                self.stored_memory
                    .release(removed.map_or(0, |sql| sql.len()));
                self.stored_memory.settle(0);
            }
            Request::GetAutocommit => {
                let is_autocommit = !self.session.in_transaction();
                write!(out, r#","is_autocommit":{is_autocommit}"#);
            }
            Request::Close => {}
        }
        out.push("}");
        Ok(())
    }

    /// Runs one request of a pipeline. If it fails, an error result is written instead.
    pub(super) async fn answer(
        &mut self,
        request: Request,
        out: &mut Output,
    ) -> Result<(), Refusal> {
        let start = out.position();
        out.push(r#"{"type":"ok","response":"#);
        match self.respond(request, out).await {
            Ok(()) => {}
            Err(RequestError::Fatal(refusal)) => return Err(refusal),
            Err(RequestError::Statement(error)) => {
                self.discard_partial_result(out, start, &error)?;
                out.push(r#"{"type":"error","error":"#);
                error.write(out.text());
            }
        }
        out.push("}");
        Ok(())
    }

    /// Discards the partial output of a failed result. If some of it has been sent and cannot be retracted, the whole
    /// response must be aborted.
    pub(super) fn discard_partial_result(
        &self,
        out: &mut Output,
        start: usize,
        error: &StreamError,
    ) -> Result<(), Refusal> {
        if out.rewind(start) {
            return Ok(());
        }
        if !self.is_socket {
            return Err(RequestError::Statement(error.clone()).into());
        }
        out.push(&retraction::marker(start));
        Ok(())
    }
}
