//! The entry of every statement: admission, metrics, and retries in new sessions.
//!
//! Front ends differ only in their [`RowFormat`].
//!
//! Every statement [starts](ClientDatabase::start) in one synchronous call, and a small one that has a plan usually ends there. Only a
//! statement that has to wait for something enters the futures that [finish](ClientDatabase::finish) it. The rare ones are boxed, because
//! a future is as large as its largest branch.

use std::sync::Arc;

use ferrolite_sql_text::lexer::significant_bytes;
use ferrolite_sql_text::transaction::Concurrency;
use ferrolite_wire::Value;

use super::ClientDatabase;
use super::execution::{Attempted, Progress};
use super::metrics::StatementStart;
use crate::sessions::client_session::{Call, ClientSession, Effect, Ended};
use crate::sessions::failure::Failure;
use crate::sessions::params::Params;
use crate::sessions::result_set::ExecSummary;
use crate::sessions::route::Route;
use crate::sessions::staleness;
use crate::sessions::streaming::{Client, RowFormat};
use crate::sessions::text::{Original, Text};

/// A larger result may have to wait for its client.
const SMALL_RESULT_BYTES: usize = 8 << 10;

/// How far a statement has got without waiting.
pub(crate) enum Started<F: RowFormat> {
    /// This is its whole result, which is small and may be sent.
    Done(F::Part),
    Waits(Box<Unfinished<F>>),
}

/// A statement that has to wait.
pub(crate) struct Unfinished<F: RowFormat> {
    call: Call,
    /// The statement that BEGIN CONCURRENT has replaced.
    original: Option<Original>,
    first: Option<(StatementStart, Attempted<F>)>,
}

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
        text: Text,
        params: Params,
        client: &mut impl Client<F>,
    ) -> Result<(), Failure> {
        let started = self.start(text, params)?;
        self.finish(started, client).await
    }

    /// Runs a statement as far as that needs no wait. Unless it is done, the caller must [finish](Self::finish) it.
    pub(crate) fn start<F: RowFormat>(
        &mut self,
        mut text: Text,
        params: Params,
    ) -> Result<Started<F>, Failure> {
        if let Some(tracked) = &self.tracked {
            tracked.begin_statement(significant_bytes(self.sql_of(&text)));
        }
        let original = match self.concurrency {
            Concurrency::Off => None,
            _ => self.convert_begin(&mut text),
        };
        let mut call = Call {
            plan: self.find(&mut text),
            text,
            params: Arc::new(params),
        };
        let waits = |call, first| {
            Ok(Started::Waits(Box::new(Unfinished {
                call,
                original,
                first,
            })))
        };
        let Some((start, mut progress)) = self.begin_at_once::<F>(&call)? else {
            return waits(call, None);
        };
        let done = match self.run_at_once::<F>(&mut call, &mut progress, start.at) {
            Ok(Ok(Ended {
                result: Ok(parts),
                ending,
                next_slice: None,
            })) if parts.earlier.is_empty()
                && F::bytes(&parts.last) <= SMALL_RESULT_BYTES
                && !self.has_attachments()
                && self.release_at_once::<F>(&parts, ending, &progress.confirmation) =>
            {
                Ok(parts.last)
            }
            Ok(ran) => return waits(call, Some((start, (progress, ran)))),
            Err(failure) => Err(failure),
        };
        self.record_end(&start, call.plan.as_deref(), done.as_ref().err());
        let mut part = done?;
        original
            .into_iter()
            .for_each(|it| F::restate(&mut part, it));
        Ok(Started::Done(part))
    }

    /// Completes a statement, and streams its result to `client`.
    pub(crate) async fn finish<F: RowFormat>(
        &mut self,
        started: Started<F>,
        client: &mut impl Client<F>,
    ) -> Result<(), Failure> {
        let mut unfinished = match started {
            Started::Done(part) => return client.take(part).await,
            Started::Waits(unfinished) => unfinished,
        };
        let mut delivery = Delivery {
            client,
            has_output: false,
            original: unfinished.original,
        };
        let call = &mut unfinished.call;
        let Some((start, (mut progress, ran))) = unfinished.first.take() else {
            return Box::pin(self.run_patiently(call, &mut delivery)).await;
        };
        let done = match ran {
            Ok(
                ended @ Ended {
                    result: Ok(_),
                    next_slice: None,
                    ..
                },
            ) if !self.has_attachments() => {
                self.deliver(ended, &mut progress.confirmation, &mut delivery)
                    .await
            }
            ran => {
                let first = Some((progress, ran));
                Box::pin(self.run_with_retries(call, &start, first, &mut delivery)).await
            }
        };
        self.record_end(&start, call.plan.as_deref(), done.as_ref().err());
        done
    }

    /// Begins a statement, if it has a plan that runs on this thread and the session needs no preparation.
    fn begin_at_once<F: RowFormat>(
        &mut self,
        call: &Call,
    ) -> Result<Option<(StatementStart, Progress)>, Failure> {
        let is_ready = !self.deletes && self.aborted.is_none() && self.attachments.is_empty();
        let Some(plan) = call
            .plan
            .as_ref()
            .filter(|_| is_ready && self.touch_leader_session())
        else {
            return Ok(None);
        };
        let traits = Some(plan.traits());
        let route = self.first_route::<F>(traits, call.params.load());
        if route != Some(Route::Inline) || !self.try_admit() {
            return Ok(None);
        }
        let start = self.record_start(traits, &call.text)?;
        Ok(Some((start, self.progress::<F>(traits, &call.text, route))))
    }

    /// Runs any statement.
    async fn run_patiently<F: RowFormat>(
        &mut self,
        call: &mut Call,
        delivery: &mut Delivery<'_, impl Client<F>>,
    ) -> Result<(), Failure> {
        let written = call.text.clone();
        if call.plan.is_none()
            && delivery.original.is_none()
            && self.takes(Route::Shape, None, call.params.load())
            && let Some(Params::Small(values)) = Arc::get_mut(&mut call.params)
            && let Some(original) = self.substitute(&mut call.text, values).await
        {
            delivery.original = Some(original);
            call.plan = self.session()?.plan(&call.text);
        }
        self.admit(&call.text).await?;
        let start = self.record_start(call.plan.as_ref().map(|it| it.traits()), &written)?;
        let done = match self.run_without_engine(call).await {
            Ok(Some((value, end))) => delivery.take_own(value, end - call.text.start()).await,
            Ok(None) => self.run_with_retries(call, &start, None, delivery).await,
            Err(failure) => Err(failure),
        };
        self.record_end(&start, call.plan.as_deref(), done.as_ref().err());
        done
    }

    /// Runs a setting, or the COMMIT that deletes the database. Returns its value, if it has one, and the offset after it.
    async fn run_without_engine(&mut self, call: &Call) -> Result<Option<(Named, usize)>, Failure> {
        if call.plan.is_none()
            && let Some((setting, end)) = self.run_setting(&call.text)?
        {
            let value = staleness::result_column(setting, self.staleness, self.concurrency);
            return Ok(Some((value, end)));
        }
        if !self.deletes {
            return Ok(None);
        }
        let end = Box::pin(self.commit_deletion(&call.text)).await?;
        Ok(end.map(|end| (None, end)))
    }

    /// Runs a statement, in new sessions if necessary. `first` is its first attempt, if that has been made.
    async fn run_with_retries<F: RowFormat>(
        &mut self,
        call: &mut Call,
        start: &StatementStart,
        mut first: Option<Attempted<F>>,
        delivery: &mut Delivery<'_, impl Client<F>>,
    ) -> Result<(), Failure> {
        let (mut attempt, mut sessions) = (self.attempt(), self.sessions);
        if first.is_some() {
            attempt.in_transaction = start.in_transaction;
        }
        loop {
            if first.is_none() {
                if self.abort_if_closed() {
                    if let Some(end) = self.run_in_aborted(&call.text)? {
                        return delivery.take_own(None, end - call.text.start()).await;
                    }
                    attempt.in_transaction = false;
                }
                if !self.touch_leader_session() && !self.skips_freshness(&call.text) {
                    match Box::pin(self.ensure_session(&attempt)).await {
                        Err(failure) if !failure.close && self.abort_if_closed() => continue,
                        ensured => ensured?,
                    }
                }
                if !self.attachments.is_empty() {
                    Box::pin(self.ensure_attachments(Some(&call.text), &attempt)).await?;
                }
                // A new session has other plans.
                if self.sessions != sessions {
                    sessions = self.sessions;
                    call.plan = self.session()?.plan(&call.text);
                }
            }
            let done = self.run_in_session(call, first.take(), delivery).await;
            let failure = done.as_ref().err().map(|failure| failure.code);
            if failure.is_some() && self.begins_with(&call.text, &["commit", "end"]) {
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
                Err(_) if !delivery.has_output && self.may_retry(&mut attempt) => {}
                done => return done,
            }
        }
    }
}

/// A value and the name of its column.
type Named = Option<(&'static str, Value)>;

/// Passes a result on to its client.
struct Delivery<'a, C> {
    client: &'a mut C,
    /// The client has received a part of the result, which rules out a retry.
    has_output: bool,
    /// The statement that a shape or BEGIN CONCURRENT has replaced.
    original: Option<Original>,
}

impl<C> Delivery<'_, C> {
    /// Passes on the result of a statement of `len` bytes that the node has handled without the engine.
    async fn take_own<F: RowFormat>(&mut self, value: Named, len: usize) -> Result<(), Failure>
    where
        C: Client<F>,
    {
        self.take(F::of_setting(value, len)?).await
    }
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
