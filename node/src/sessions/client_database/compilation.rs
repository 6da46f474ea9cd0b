//! Compiles statements without running them.
//!
//! The outcome, whether columns or an error, reveals the schema. It therefore waits until a quorum has that schema.
//! Unlike a query, it need not wait for the changes of rows, so it waits only once for each version of the schema.

use std::sync::Arc;

use ferrolite_sql::error::code;
use ferrolite_sql::{BorrowedThread, Error};
use ferrolite_sql_text::transaction::Control;
use ferrolite_wire::ErrorCode;

use super::ClientDatabase;
use crate::sessions::client_session::attachments::wait_for_commits;
use crate::sessions::client_session::{ClientSession, ExecutionMode, Uncompiled};
use crate::sessions::commit_wait::{CommitWait, wait_for_commit};
use crate::sessions::failure::Failure;
use crate::sessions::result_set::ResultHeader;
use crate::sessions::route::{Load, Route};
use crate::sessions::staleness::Setting;
use crate::sessions::text::{Text, has_tail, may_have_tail};

impl ClientDatabase {
    /// Prepares a statement. Returns its ID, its number of parameters, and the offset after it.
    pub(crate) async fn prepare(&mut self, sql: Arc<str>) -> Result<(u32, u64, usize), Failure> {
        if let Some((setting, tail)) = Setting::read(&sql)? {
            return Ok((self.statements()?.keep_setting(setting)?, 0, tail));
        }
        let source = Arc::clone(&sql);
        let mut text = Text::Sql { sql, at: 0 };
        if self.find(&mut text).is_none()
            && self.takes(Route::Shape, None, Load::Tiny)
            && let Some(original) = self.substitute(&mut text, &mut Vec::new()).await
        {
            self.describe(&text).await?;
            let own = source.get(..original.len).unwrap_or_default();
            let id = self.statements()?.keep_alias(own)?;
            return Ok((id, original.parameters as u64, original.len));
        }
        let own = text.clone();
        let compile = move |session: &mut ClientSession, mode| session.prepare(&own, mode);
        let pinned = self.prepare_with_retries(&text, compile).await?;
        let (params, tail) = (pinned.0.parameters, pinned.0.sql.len());
        Ok((self.statements()?.keep(pinned)?, params as u64, tail))
    }

    /// Describes a statement without running it. Also returns the offset after it.
    pub(crate) async fn describe(&mut self, text: &Text) -> Result<(ResultHeader, usize), Failure> {
        let own = text.clone();
        self.prepare_with_retries(text, move |session, mode| session.describe(&own, mode))
            .await
    }

    /// Fails if another statement follows the first one of `text`.
    pub(crate) async fn expect_alone(&mut self, text: &Text) -> Result<(), Failure> {
        let sql = match text {
            Text::Sql { sql, at } if may_have_tail(sql.get(*at..).unwrap_or_default()) => sql,
            _ => return Ok(()),
        };
        let tail = match Setting::read(sql)? {
            Some((_, tail)) => tail,
            None => self.describe(text).await?.1,
        };
        match has_tail(sql, tail) {
            true => Err(Failure::new(ErrorCode::ERROR, "nonempty statement tail")),
            false => Ok(()),
        }
    }

    /// Runs `work`, which only compiles, on this thread if that is quick. The outer error means that the session is lost.
    pub(super) async fn compile<T: Send + 'static>(
        &mut self,
        work: impl Fn(&mut ClientSession, ExecutionMode) -> Result<T, Uncompiled> + Send + 'static,
    ) -> Result<Result<T, Failure>, Failure> {
        let mut compiled = Err(Uncompiled::NeedsWorker);
        if !BorrowedThread::is_current() && self.handle.places.may_try() {
            compiled = self.run_inline(|session| work(session, ExecutionMode::Inline))?;
        }
        // A worker can wait for memory.
        let lacks_memory =
            matches!(&compiled, Err(Uncompiled::Failed(it)) if it.code() == code::NOMEM);
        if lacks_memory || matches!(compiled, Err(Uncompiled::NeedsWorker)) {
            let job = self.run_with_permit(move |session| work(session, ExecutionMode::Blocking));
            compiled = Box::pin(job).await?;
        }
        Ok(compiled.map_err(|uncompiled| match uncompiled {
            Uncompiled::Refused(failure) => failure,
            Uncompiled::Failed(error) => error.into(),
            Uncompiled::NeedsWorker => Error::AllowanceExceeded.into(),
        }))
    }

    /// Runs `work`, which compiles `text`, and retries it in a new session if the database was closed.
    pub(super) async fn prepare_with_retries<T: Send + 'static>(
        &mut self,
        text: &Text,
        work: impl Fn(&mut ClientSession, ExecutionMode) -> Result<T, Uncompiled>
        + Clone
        + Send
        + 'static,
    ) -> Result<T, Failure> {
        let mut attempt = self.attempt();
        // The statement is confirmed when it runs, so only an error can be the effect of an old schema.
        let mut is_unconfirmed =
            self.uses_read_index() && self.is_usable() && !attempt.in_transaction;
        loop {
            if self.abort_if_closed() {
                // The client may have to prepare the statement that ends the transaction.
                Control::of(self.sql_of(text)).ok_or_else(Failure::snapshot_lost)?;
                attempt.in_transaction = false;
            }
            if !is_unconfirmed {
                self.ensure_session(&attempt).await?;
            }
            if !self.attachments.is_empty() {
                Box::pin(self.ensure_attachments(None, &attempt)).await?;
            }
            let work = work.clone();
            let prepared = self.compile(move |session, mode| {
                // Preparing has no effect, so it is safe to retry.
                session.only_read = true;
                work(session, mode)
            });
            let prepared = prepared.await?;
            let waited = Box::pin(self.wait_for_schema(prepared.is_err())).await;
            match waited.and(prepared) {
                Err(_) if attempt.in_transaction && self.abort_if_closed() => {}
                Err(_) if std::mem::take(&mut is_unconfirmed) || self.may_retry(&mut attempt) => {}
                prepared => return prepared,
            }
        }
    }

    /// Waits until a quorum has the schemas for which a statement was just compiled. An error is final, so it also
    /// needs the leadership confirmation that the statement would get when it runs.
    async fn wait_for_schema(&mut self, has_failed: bool) -> Result<(), Failure> {
        let session = self.session()?;
        let (database, version) = (Arc::clone(&session.database), session.schema_version);
        let is_own = session.in_transaction() && session.transaction.may_have_changed_schema;
        let wait = session.observed(has_failed && session.needs_confirmation())();
        let wait = match database.is_schema_committed(version) {
            true => CommitWait { number: 0, ..wait },
            false => wait,
        };
        let attached = wait_for_commits(session.monitor.links.all()).await;
        attached.map_err(|_| Failure::not_leader())?;
        wait_for_commit(&self.handle, &database, wait).await?;
        if !is_own {
            database.note_schema_committed(version);
        }
        Ok(())
    }
}
