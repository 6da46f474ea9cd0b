//! The statement loop: admission, metrics, group commit and retries, for every front end.
//!
//! Front ends differ only in how they receive the outcome, which is a [`Delivery`]. The loop is monomorphized for each, so the
//! abstraction costs no allocation and no dynamic dispatch.
//!
//! Futures that a small statement does not need are boxed, here and in the callers. A future is as large as its largest
//! branch, and it is copied at each level of nesting.

use std::marker::PhantomData;
use std::sync::Arc;

use ferrolite_wire::Value;

use super::ClientDatabase;
use crate::sessions::client_session::Effect;
use crate::sessions::failure::Failure;
use crate::sessions::params::Params;
use crate::sessions::result_set::ExecSummary;
use crate::sessions::staleness;
use crate::sessions::streaming::{Client, RowFormat};
use crate::sessions::text::{Original, Text};

/// The way in which a caller receives the outcome of a statement. Each `end` is the offset after the statement in its SQL.
trait Delivery {
    type Output;
    /// Whether a write may join a [group commit](crate::sessions::group_commit).
    const GROUP_COMMIT: bool;

    /// Completes a statement that the node has handled without the engine. It may have a column name and a value.
    async fn setting(
        &mut self,
        text: &Text,
        value: Option<(&'static str, Value)>,
        end: usize,
    ) -> Result<Self::Output, Failure>;

    /// Completes a write that a group commit has run.
    async fn group_committed(
        &mut self,
        database: &mut ClientDatabase,
        text: &Text,
        effect: Effect,
        end: usize,
    ) -> Result<Self::Output, Failure>;

    /// Runs the statement in the client's own session.
    async fn run(
        &mut self,
        database: &mut ClientDatabase,
        text: Text,
        params: Arc<Params>,
    ) -> Result<Self::Output, Failure>;

    /// Whether the client has received a part of the result, which rules out a retry.
    fn has_output(&self) -> bool;

    /// Announces that a shape runs in place of the statement at the offset `start`.
    fn replace(&mut self, start: usize, original: Original);
}

impl ClientDatabase {
    /// Runs a statement and discards its rows. Returns its effect and the offset after it.
    pub(crate) fn exec(
        &mut self,
        text: Text,
        params: Vec<Value>,
    ) -> impl Future<Output = Result<(Effect, usize), Failure>> {
        self.execute(text, params, EffectOnly::default())
    }

    /// Runs a statement and streams its result to `client` in the format `F`.
    pub(crate) fn query<F: RowFormat>(
        &mut self,
        text: Text,
        params: Vec<Value>,
        client: &mut impl Client<F>,
    ) -> impl Future<Output = Result<(), Failure>> {
        let rows = Rows {
            client,
            has_output: false,
            original: None,
            format: PhantomData,
        };
        self.execute(text, params, rows)
    }

    async fn execute<D: Delivery>(
        &mut self,
        mut text: Text,
        mut params: Vec<Value>,
        mut delivery: D,
    ) -> Result<D::Output, Failure> {
        let start = text.start();
        let uncached = (!self.find(&mut text)).then(|| text.clone());
        if uncached.is_some()
            && let Some(original) = Box::pin(self.substitute(&mut text, &mut params)).await
        {
            delivery.replace(start, original);
        }
        self.admit(&text).await?;
        let begun = self.record_start(&text, uncached.as_ref().unwrap_or(&text))?;
        let done = self.run_with_retries(&text, params, &mut delivery).await;
        self.record_end(&begun, &text, done.as_ref().err());
        done
    }

    async fn run_with_retries<D: Delivery>(
        &mut self,
        text: &Text,
        params: Vec<Value>,
        delivery: &mut D,
    ) -> Result<D::Output, Failure> {
        if let Some((setting, end)) = self.run_setting(text)? {
            let value = staleness::result_column(setting, self.staleness);
            return delivery.setting(text, value, end).await;
        }
        if self.deletes
            && let Some(end) = Box::pin(self.commit_deletion(text)).await?
        {
            return delivery.setting(text, None, end).await;
        }
        let (mut attempt, mut params) = (self.attempt(), Arc::new(Params::new(params)));
        loop {
            if self.abort_if_closed() {
                if let Some(end) = self.run_in_aborted(text)? {
                    return delivery.setting(text, None, end).await;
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
            if D::GROUP_COMMIT && !self.in_transaction() {
                match Box::pin(self.try_group_commit(text, params)).await? {
                    Ok((effect, end)) => {
                        return delivery.group_committed(self, text, effect, end).await;
                    }
                    Err(returned) => params = returned,
                }
            }
            let done = delivery.run(self, text.clone(), Arc::clone(&params)).await;
            let failure = done.as_ref().err().map(|failure| failure.code);
            if (failure.is_some() || self.has_attachments())
                && Box::pin(self.update_attachments(failure, &attempt)).await?
                && !delivery.has_output()
            {
                continue;
            }
            match done {
                Err(failure) if !failure.close && self.abort_if_closed() => {
                    if delivery.has_output() {
                        return Err(Failure::snapshot_lost());
                    }
                }
                Err(_) if !delivery.has_output() && self.may_retry(&attempt) => {}
                done => return done,
            }
        }
    }
}

/// Delivers only the row count and the last rowid. Rows are never buffered or streamed.
#[derive(Default)]
struct EffectOnly {
    /// The offset after a statement that was replaced.
    end: Option<usize>,
}

impl Delivery for EffectOnly {
    type Output = (Effect, usize);
    const GROUP_COMMIT: bool = true;

    async fn setting(
        &mut self,
        _: &Text,
        _: Option<(&'static str, Value)>,
        end: usize,
    ) -> Result<Self::Output, Failure> {
        Ok((Effect::default(), self.end.unwrap_or(end)))
    }

    async fn group_committed(
        &mut self,
        _: &mut ClientDatabase,
        _: &Text,
        effect: Effect,
        end: usize,
    ) -> Result<Self::Output, Failure> {
        Ok((effect, self.end.unwrap_or(end)))
    }

    async fn run(
        &mut self,
        database: &mut ClientDatabase,
        text: Text,
        params: Arc<Params>,
    ) -> Result<Self::Output, Failure> {
        let (effect, end) = database.exec_once(text, params).await?;
        Ok((effect, self.end.unwrap_or(end)))
    }

    fn has_output(&self) -> bool {
        false
    }

    fn replace(&mut self, start: usize, original: Original) {
        self.end = Some(start + original.len);
    }
}

/// Delivers the result to a client in the format `F`.
struct Rows<'a, F, C> {
    client: &'a mut C,
    has_output: bool,
    original: Option<Original>,
    format: PhantomData<fn() -> F>,
}

impl<F: RowFormat, C: Client<F>> Client<F> for Rows<'_, F, C> {
    fn take(&mut self, mut part: F::Part) -> impl Future<Output = Result<(), Failure>> {
        self.has_output = true;
        if let Some(original) = self.original {
            F::restate(&mut part, original);
        }
        self.client.take(part)
    }
}

impl<F: RowFormat, C: Client<F>> Delivery for Rows<'_, F, C> {
    type Output = ();
    const GROUP_COMMIT: bool = F::GROUP_COMMIT;

    async fn setting(
        &mut self,
        text: &Text,
        value: Option<(&'static str, Value)>,
        end: usize,
    ) -> Result<(), Failure> {
        let part = F::of_setting(value, end - text.start())?;
        self.take(part).await
    }

    async fn group_committed(
        &mut self,
        database: &mut ClientDatabase,
        text: &Text,
        effect: Effect,
        end: usize,
    ) -> Result<(), Failure> {
        let known = database.statements()?.get(text);
        let part = F::of_write(ExecSummary {
            effect,
            parameters: known.map_or(0, |known| known.statement.parameter_count()),
            end: end - text.start(),
        })?;
        self.take(part).await
    }

    fn run(
        &mut self,
        database: &mut ClientDatabase,
        text: Text,
        params: Arc<Params>,
    ) -> impl Future<Output = Result<(), Failure>> {
        database.query_once::<F>(text, params, self)
    }

    fn has_output(&self) -> bool {
        self.has_output
    }

    fn replace(&mut self, _: usize, original: Original) {
        self.original = Some(original);
    }
}
