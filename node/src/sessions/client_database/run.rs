//! The entry of every statement: admission, metrics, and retries in new sessions.
//!
//! Front ends differ only in their [`RowFormat`].
//!
//! Futures that a small statement does not need are boxed, here and in the callers. A future is as large as its largest
//! branch, and it is copied at each level of nesting.

use std::sync::Arc;

use ferrolite_sql_text::lexer::significant_bytes;
use ferrolite_sql_text::transaction::Concurrency;
use ferrolite_wire::Value;

use super::ClientDatabase;
use crate::sessions::client_session::{ClientSession, Effect};
use crate::sessions::failure::Failure;
use crate::sessions::params::Params;
use crate::sessions::result_set::ExecSummary;
use crate::sessions::route::Route;
use crate::sessions::staleness;
use crate::sessions::streaming::{Client, RowFormat};
use crate::sessions::text::{Original, Text};

impl ClientDatabase {
    /// Runs a statement and discards its rows. Returns its effect and the offset after it.
    pub(crate) fn exec(
        &mut self,
        text: Text,
        params: Vec<Value>,
    ) -> impl Future<Output = Result<(Effect, usize), Failure>> {
        self.exec_with(text, Params::new(params))
    }

    pub(super) async fn exec_with(
        &mut self,
        text: Text,
        params: Params,
    ) -> Result<(Effect, usize), Failure> {
        let (start, mut done) = (text.start(), ExecSummary::default());
        self.execute(text, params, &mut done).await?;
        Ok((done.effect, start + done.end))
    }

    /// Runs a statement and streams its result to `client` in the format `F`.
    pub(crate) fn query<F: RowFormat>(
        &mut self,
        text: Text,
        params: Vec<Value>,
        client: &mut impl Client<F>,
    ) -> impl Future<Output = Result<(), Failure>> {
        self.execute(text, Params::new(params), client)
    }

    async fn execute<F: RowFormat>(
        &mut self,
        mut text: Text,
        mut params: Params,
        client: &mut impl Client<F>,
    ) -> Result<(), Failure> {
        let mut delivery = Delivery {
            client,
            has_output: false,
            original: None,
        };
        if let Some(claim) = &self.claim {
            claim.begin_statement(significant_bytes(self.sql_of(&text)));
        }
        if self.concurrency != Concurrency::Off {
            delivery.original = self.convert_begin(&mut text);
        }
        let uncached = (!self.find(&mut text)).then(|| text.clone());
        if uncached.is_some()
            && delivery.original.is_none()
            && self.takes(Route::Shape, &text, params.load())
            && let Params::Small(values) = &mut params
        {
            delivery.original = Box::pin(self.substitute(&mut text, values)).await;
        }
        self.admit(&text).await?;
        let begun = self.record_start(&text, uncached.as_ref().unwrap_or(&text))?;
        let done = self.run_with_retries(&text, params, &mut delivery).await;
        if let (Some(claim), Err(_)) = (&self.claim, &done) {
            claim.discard_statement();
        }
        self.record_end(&begun, &text, done.as_ref().err());
        done
    }

    async fn run_with_retries<F: RowFormat>(
        &mut self,
        text: &Text,
        params: Params,
        delivery: &mut Delivery<'_, impl Client<F>>,
    ) -> Result<(), Failure> {
        let handled = |value, end: usize| F::of_setting(value, end - text.start());
        if let Some((setting, end)) = self.run_setting(text)? {
            let value = staleness::result_column(setting, self.staleness, self.concurrency);
            return delivery.take(handled(value, end)?).await;
        }
        if self.deletes
            && let Some(end) = Box::pin(self.commit_deletion(text)).await?
        {
            return delivery.take(handled(None, end)?).await;
        }
        let (mut attempt, params) = (self.attempt(), Arc::new(params));
        loop {
            if self.abort_if_closed() {
                if let Some(end) = self.run_in_aborted(text)? {
                    return delivery.take(handled(None, end)?).await;
                }
                attempt.in_transaction = false;
            }
            if !self.touch_leader_session() && !self.skips_freshness(text) {
                match Box::pin(self.ensure_session(&attempt)).await {
                    Err(failure) if !failure.close && self.abort_if_closed() => continue,
                    ensured => ensured?,
                }
            }
            if !self.attachments.is_empty() {
                Box::pin(self.ensure_attachments(Some(text), &attempt)).await?;
            }
            let done = self.run_in_session(text, &params, delivery).await;
            let failure = done.as_ref().err().map(|failure| failure.code);
            if failure.is_some() && self.begins_with(text, &["commit", "end"]) {
                self.session().map(ClientSession::abandon_concurrent).ok();
            }
            if (failure.is_some() || self.has_attachments())
                && Box::pin(self.update_attachments(failure, &attempt)).await?
                && !delivery.has_output
            {
                continue;
            }
            match done {
                Err(failure) if !failure.close && self.abort_if_closed() => {
                    if delivery.has_output {
                        return Err(Failure::snapshot_lost());
                    }
                }
                Err(_) if !delivery.has_output && self.may_retry(&attempt) => {}
                done => return done,
            }
        }
    }
}

/// Passes a result on to its client.
struct Delivery<'a, C> {
    client: &'a mut C,
    /// The client has received a part of the result, which rules out a retry.
    has_output: bool,
    /// The statement that a shape or BEGIN CONCURRENT has replaced.
    original: Option<Original>,
}

impl<F: RowFormat, C: Client<F>> Client<F> for Delivery<'_, C> {
    fn take(&mut self, mut part: F::Part) -> impl Future<Output = Result<(), Failure>> {
        self.has_output = true;
        if let Some(original) = self.original {
            F::restate(&mut part, original);
        }
        self.client.take(part)
    }
}
