//! Scripts: SQL strings with several statements that share one list of positional parameters.

use std::sync::Arc;

use ferrolite_sql_text::shape::Outline;
use ferrolite_wire::{ErrorCode, NO_STATEMENT_RUN, Value};
use tokio::task::coop::consume_budget;

use super::ClientDatabase;
use crate::sessions::client_session::Effect;
use crate::sessions::failure::Failure;
use crate::sessions::staleness::Setting;
use crate::sessions::text::{Text, has_statement, may_have_tail};

impl ClientDatabase {
    /// Runs every statement of a script. Each consumes as many parameters as it has and leaves the rest to the next.
    pub(crate) async fn exec_text(
        &mut self,
        sql: &str,
        params: Vec<Value>,
    ) -> Result<Effect, Failure> {
        self.exec_script(sql.into(), params, &mut false).await
    }

    /// Like [`exec_text`](Self::exec_text). Sets `has_committed` once a statement has succeeded outside a transaction, or has
    /// ended one.
    pub(crate) async fn exec_script(
        &mut self,
        sql: Arc<str>,
        params: Vec<Value>,
        has_committed: &mut bool,
    ) -> Result<Effect, Failure> {
        let rest = sql.split_once(';').map(|(_, rest)| rest);
        let is_script =
            rest.is_some_and(|rest| rest.contains(|c: char| c != ';' && !c.is_whitespace()));
        if is_script {
            self.admit_writes().await?;
        }
        let (kept, mut done) = (self.keep_pass(true), 0);
        let result = self.exec_each(sql, params, &mut done, has_committed).await;
        self.keep_pass(kept);
        result.map_err(|mut failure| {
            // Otherwise its client has to assume that a part of the script took effect.
            if is_script
                && done == 0
                && failure.code == ErrorCode::IOERR_NOT_LEADER
                && self.staleness.is_none()
            {
                NO_STATEMENT_RUN.clone_into(&mut failure.message);
            }
            failure
        })
    }

    /// Runs the statements of a script in order. `done` is the offset up to which they have succeeded.
    async fn exec_each(
        &mut self,
        sql: Arc<str>,
        params: Vec<Value>,
        done: &mut usize,
        has_committed: &mut bool,
    ) -> Result<Effect, Failure> {
        let (mut effect, mut params) = (Effect::default(), params.into_iter());
        while has_statement(sql.get(*done..).unwrap_or_default()) {
            let at = *done;
            let text = Text::sql(Arc::clone(&sql), at);
            if at > 0 {
                // Small statements never wait, so a long script would otherwise not notice a revocation.
                consume_budget().await;
            }
            let own = if params.len() > 0 && may_have_tail(sql.get(at..).unwrap_or_default()) {
                let count = Box::pin(self.parameter_count(Arc::clone(&sql), at)).await?;
                params.by_ref().take(count).collect()
            } else {
                std::mem::take(&mut params).collect()
            };
            (effect, *done) = self.exec(text, own).await?;
            *has_committed |= !self.in_transaction();
        }
        Ok(effect)
    }

    /// The number of parameters of the statement at the offset `at`.
    async fn parameter_count(&mut self, sql: Arc<str>, at: usize) -> Result<usize, Failure> {
        if Setting::read(sql.get(at..).unwrap_or_default())?.is_some() {
            return Ok(0);
        }
        if let Some(outline) = Outline::of(sql.get(at..).unwrap_or_default(), |_| true) {
            return Ok(outline.parameter_count());
        }
        let text = Text::sql(sql, at);
        let own = text.clone();
        self.prepare_with_retries(&text, move |session, mode| {
            session.parameter_count(&own, mode)
        })
        .await
    }
}
