//! Runs a statement on its route, and waits until its outcome may be returned.

use std::pin::pin;
use std::sync::Arc;

use ferrolite_sql_text::settings::ForeignKeyActions;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{ClientDatabase, SessionState};
use crate::sessions::client_session::{
    Call, ClientSession, Ended, Ending, Parts, RunResult, attachments,
};
use crate::sessions::commit_wait::{CommitWait, Confirmation, wait_and_confirm};
use crate::sessions::failure::Failure;
use crate::sessions::group_commit::queue::{self, WriteRequest};
use crate::sessions::meter;
use crate::sessions::plans::{Kind, Traits};
use crate::sessions::route::{Load, Route, Routes};
use crate::sessions::streaming::{self, Client, ExecSummary, RowFormat};
use crate::sessions::text::Text;
use crate::sessions::waiting::{Attempts, Blocked, Surroundings};

/// How far a statement has got in one session.
pub(super) struct Progress {
    /// The route of the next attempt, if it has been decided.
    route: Option<Route>,
    attempts: Attempts,
    pub(super) confirmation: Confirmation,
}

/// A statement after an attempt, and the outcome of that.
pub(super) type Attempted<F> = (Progress, RunResult<Parts<<F as RowFormat>::Part>>);

impl ClientDatabase {
    /// Whether the first decision for a statement is this route.
    pub(super) fn takes(&mut self, route: Route, traits: Option<Traits>, load: Load) -> bool {
        matches!(&self.state, SessionState::Open(it) if it.route(traits, load, it.thresholds.disabled_routes) == route)
    }

    /// The routes that a statement cannot take once it is about to run.
    fn excluded<F: RowFormat>(&self) -> Routes {
        let disabled = match &self.state {
            SessionState::Open(session) => session.thresholds.disabled_routes,
            SessionState::Away | SessionState::Parked(_) => Routes::NONE,
        };
        match F::GROUP_COMMIT {
            true => disabled.with(Route::Shape),
            false => disabled.with(Route::Shape).with(Route::Group),
        }
    }

    pub(super) fn first_route<F: RowFormat>(
        &self,
        traits: Option<Traits>,
        load: Load,
    ) -> Option<Route> {
        match &self.state {
            SessionState::Open(session) => Some(session.route(traits, load, self.excluded::<F>())),
            SessionState::Away | SessionState::Parked(_) => None,
        }
    }

    /// Begins a statement in the current session, and asks the quorum for its confirmation.
    pub(super) fn progress<F: RowFormat>(
        &self,
        traits: Option<Traits>,
        text: &Text,
        route: Option<Route>,
    ) -> Progress {
        Progress {
            route,
            attempts: Attempts::without(self.excluded::<F>()),
            confirmation: Confirmation::begin(
                &self.handle,
                self.is_unconfirmed_query(traits, text),
            ),
        }
    }

    /// Makes an attempt on the current thread. `now` is the time. The error means that the statement cannot continue in this session.
    pub(super) fn run_at_once<F: RowFormat>(
        &mut self,
        call: &mut Call,
        progress: &mut Progress,
        now: Instant,
    ) -> Result<RunResult<Parts<F::Part>>, Failure> {
        self.pass_tracked()?;
        let route = progress.route.take().unwrap_or(Route::Inline);
        let mut grants = progress.attempts.begin(route, &self.client);
        grants.now = Some(now);
        self.run_inline(|session| {
            session.attempt(call, grants, route, ClientSession::inline_rows::<F>)
        })
    }

    /// Readies the tracked request for an attempt.
    fn pass_tracked(&mut self) -> Result<(), Failure> {
        if let Some(tracked) = self.tracked.clone() {
            // The request may have waited for a session of a later term.
            if !self.handle.is_in_term_of(tracked.ticket) {
                return Err(Failure::not_leader());
            }
            tracked.discard_statement();
            self.session()?.tracked = Some(tracked);
        }
        Ok(())
    }

    /// Attempts a statement until a route completes it. `first` is its first attempt, if that has been made.
    pub(super) async fn run_in_session<F: RowFormat>(
        &mut self,
        call: &mut Call,
        first: Option<Attempted<F>>,
        client: &mut impl Client<F>,
    ) -> Result<(), Failure> {
        let traits = |call: &Call| call.plan.as_ref().map(|it| it.traits());
        let (progress, mut last) = first.unzip();
        let mut progress =
            progress.unwrap_or_else(|| self.progress::<F>(traits(call), &call.text, None));
        loop {
            match last.take() {
                None => {}
                Some(Ok(ended)) if let Some(slice) = ended.next_slice => {
                    Box::pin(self.release(ended, &mut progress.confirmation)).await?;
                    progress.attempts.leave(Route::Inline, Some(slice));
                }
                Some(Ok(mut ended)) => {
                    if !self.attachments.is_empty() {
                        ended = Box::pin(self.wait_for_attachments(&call.text, ended)).await?;
                    }
                    return self
                        .deliver(ended, &mut progress.confirmation, client)
                        .await;
                }
                Some(Err(blocked)) => Box::pin(self.wait(blocked, &mut progress.attempts)).await?,
            }
            let excluded = progress.attempts.excluded;
            let route = self
                .session()?
                .route(traits(call), call.params.load(), excluded);
            match route {
                Route::Group => {
                    if let Some(done) = Box::pin(self.join_group(call)).await? {
                        return self.send(Parts::one(F::of_write(done)?), client).await;
                    }
                    progress.attempts.leave(route, None);
                }
                Route::Concurrent => {
                    Box::pin(self.await_turn(call)).await?;
                    progress.attempts.leave(route, None);
                }
                Route::Inline => {
                    progress.route = Some(route);
                    last = Some(self.run_at_once::<F>(call, &mut progress, Instant::now())?);
                }
                Route::Shape | Route::Batch | Route::Worker => {
                    last = Some(Box::pin(self.stream(call, route, &mut progress, client)).await?);
                }
            }
        }
    }

    /// Waits for what the next attempt needs.
    async fn wait(&mut self, blocked: Blocked, attempts: &mut Attempts) -> Result<(), Failure> {
        if matches!(blocked, Blocked::NeedsEngine) {
            return self
                .run_with_permit(|it| it.hold_engine().map(drop))
                .await?;
        }
        let database = Arc::clone(&self.session()?.database);
        let around = Surroundings {
            places: &self.handle.places,
            database: &database,
            interrupts: &self.interrupts,
            busy_timeout: self.effective_busy_timeout(),
        };
        attempts.wait(blocked, around).await
    }

    /// Sends the outcome of a statement to the client, once that is allowed.
    pub(super) async fn deliver<F: RowFormat>(
        &mut self,
        ended: Ended<Parts<F::Part>>,
        confirmation: &mut Confirmation,
        client: &mut impl Client<F>,
    ) -> Result<(), Failure> {
        let parts = match &ended.result {
            Ok(parts) if self.release_at_once::<F>(parts, ended.ending, confirmation) => {
                ended.result?
            }
            _ => self.release(ended, confirmation).await?,
        };
        self.send(parts, client).await
    }

    /// Returns whether the result of a successful statement may be sent without waiting, and records that.
    pub(super) fn release_at_once<F: RowFormat>(
        &mut self,
        parts: &Parts<F::Part>,
        ending: Ending,
        confirmation: &Confirmation,
    ) -> bool {
        // An acknowledgement shows no data and is provisional until the transaction ends, so it need not wait.
        self.in_transaction() && !parts.iter().any(F::shows)
            || matches!(ending, Ending::Settled(wait) if self.release_if_met(wait, confirmation))
    }

    async fn send<F: RowFormat>(
        &mut self,
        parts: Parts<F::Part>,
        client: &mut impl Client<F>,
    ) -> Result<(), Failure> {
        for part in parts.earlier.into_iter().chain([parts.last]) {
            let (taken, wait) = meter::waiting(pin!(client.take(part))).await;
            self.exclude_client_wait(wait);
            taken?;
        }
        Ok(())
    }

    /// Predicts that a statement's outcome will need a confirmation. A mistake only costs time.
    fn is_unconfirmed_query(&self, traits: Option<Traits>, text: &Text) -> bool {
        let SessionState::Open(session) = &self.state else {
            return false;
        };
        let is_query = || match traits {
            Some(it) => !it.needs_lock && it.kind != Kind::Control,
            None => self.begins_with(text, &["select", "values", "with"]),
        };
        session.confirms_reads()
            && is_query()
            && (session.needs_confirmation() || !session.in_transaction())
    }

    /// Runs a write in a group commit. Returns `None` if that declines it.
    async fn join_group(&mut self, call: &Call) -> Result<Option<ExecSummary>, Failure> {
        self.pass_tracked()?;
        let timeout = self.effective_busy_timeout();
        let (SessionState::Open(session), Some(plan)) = (&mut self.state, &call.plan) else {
            return Ok(None);
        };
        let table = &self.handle.store.counters.statements;
        session.meter.begin(table, None, plan.stats());
        session.only_read = false;
        let request = WriteRequest {
            plan: Arc::clone(plan),
            params: Arc::clone(&call.params),
            counters: session.counters(),
            refuses_actions: session.foreign_key_actions() == ForeignKeyActions::Refuse,
            user: self.user.clone(),
            tracked: self.tracked.clone(),
        };
        let Some(ran) = queue::run(&self.handle, &session.database, request, timeout).await? else {
            return Ok(None);
        };
        session.took(Route::Group);
        session.set_counters(ran.counters);
        session.meter.ran(None, ran.result?);
        Ok(Some(ExecSummary {
            effect: ran.counters.into(),
            parameters: plan.parameters,
            end: plan.sql.len(),
        }))
    }

    /// Runs a statement on a worker and streams its result, which may be of any size. Returns the parts that are still
    /// unsent.
    async fn stream<F: RowFormat>(
        &mut self,
        call: &mut Call,
        route: Route,
        progress: &mut Progress,
        client: &mut impl Client<F>,
    ) -> Result<RunResult<Parts<F::Part>>, Failure> {
        self.pass_tracked()?;
        let (grants, confirmation) = (
            progress.attempts.begin(route, &self.client),
            &mut progress.confirmation,
        );
        let (parts, mut ready) = streaming::queue(self.handle.workers);
        let (observed, observes) = oneshot::channel::<CommitWait>();
        let (handle, database) = (self.handle.clone(), Arc::clone(&self.session()?.database));
        let held = self.session()?.held();
        let links = self.session()?.monitor.links.all();
        let mut own = call.clone();
        let job = self.run(move |session| {
            let ran = session.attempt(&mut own, grants, route, |session, sql, program| {
                session.streamed_rows::<F>(sql, program, parts, observed)
            });
            (ran, own.plan)
        });
        let job = async { (job.await, Instant::now()) };
        let mut released = None;
        let stream = async {
            // For a result that fits in one part, the sender is dropped unused.
            if let Ok(release) = observes.await {
                let committed = attachments::wait_for_commits(links).await;
                committed.map_err(|_| Failure::not_leader())?;
                wait_and_confirm(&database, release, confirmation.wait(&handle)).await?;
                released = Some(Instant::now());
            }
            streaming::forward_parts::<F>(&mut ready, &held, client).await?;
            // The receiver is dropped with this block, which ends a query whose client has gone.
            drop(ready);
            Ok::<(), Failure>(())
        };
        let ((ran, finished), streamed) = tokio::join!(job, stream);
        if let Some(released) = released {
            // Since then, only the client's reading of the queued parts was awaited.
            self.exclude_client_wait(finished.max(released).elapsed());
        }
        streamed?;
        let (ran, plan) = ran?;
        call.plan = plan;
        Ok(ran)
    }

    /// Waits until the outcome may be sent to the client, and returns it.
    async fn release<T>(
        &mut self,
        ended: Ended<T>,
        confirmation: &mut Confirmation,
    ) -> Result<T, Failure> {
        if let Err(error) = &ended.result
            && error.is_closed()
        {
            // The statement neither read nor wrote, so there is nothing to wait for.
            return Err(Failure::not_leader());
        }
        let release = match ended.ending {
            Ending::Settled(release) => release,
            Ending::Unsettled => Box::pin(self.run(ClientSession::settle_large)).await?,
        };
        if !self.release_if_met(release, confirmation) {
            let database = Arc::clone(&self.session()?.database);
            wait_and_confirm(&database, release, confirmation.wait(&self.handle)).await?;
            self.session()?.released(release);
        }
        Ok(ended.result?)
    }

    /// Returns whether an outcome may be sent without waiting, and records that.
    fn release_if_met(&mut self, release: CommitWait, confirmation: &Confirmation) -> bool {
        match &mut self.state {
            SessionState::Open(it) if release.is_met(confirmation, &self.handle, &it.database) => {
                it.released(release);
                true
            }
            _ => false,
        }
    }
}
