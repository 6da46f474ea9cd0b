//! Runs a statement on its route, and waits until its outcome may be returned.

use std::pin::pin;
use std::sync::Arc;

use ferrolite_sql_text::settings::ForeignKeyActions;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{ClientDatabase, SessionState};
use crate::sessions::client_session::{
    ClientSession, Ended, Ending, Grants, RunResult, attachments,
};
use crate::sessions::commit_wait::{CommitWait, Confirmation, wait_and_confirm};
use crate::sessions::failure::Failure;
use crate::sessions::group_commit::queue::{self, WriteRequest};
use crate::sessions::params::Params;
use crate::sessions::result_set::ExecSummary;
use crate::sessions::route::{Load, Route};
use crate::sessions::streaming::{self, Client, RowFormat};
use crate::sessions::text::Text;
use crate::sessions::waiting::Execution;
use crate::sessions::{meter, snapshots};

impl ClientDatabase {
    /// Whether the first decision for a statement is this route.
    pub(super) fn takes(&mut self, route: Route, text: &Text, load: Load) -> bool {
        matches!(&self.state, SessionState::Open(_))
            && self
                .session()
                .is_ok_and(|it| it.route(text, load, it.thresholds.disabled_routes) == route)
    }

    /// Attempts a statement until a route completes it.
    pub(super) async fn run_in_session<F: RowFormat>(
        &mut self,
        text: &Text,
        params: &Arc<Params>,
        client: &mut impl Client<F>,
    ) -> Result<(), Failure> {
        let mut work = Execution::new(self)?;
        if !F::GROUP_COMMIT {
            work.excluded = work.excluded.with(Route::Group);
        }
        let mut confirmation =
            Confirmation::begin(&self.handle, || self.is_unconfirmed_query(text));
        let parts = loop {
            if let Some(claim) = self.claim.clone() {
                // The request may have waited for a session of a later term.
                if !self.handle.is_in_term_of(claim.ticket) {
                    return Err(Failure::not_leader());
                }
                claim.discard_statement();
                self.session()?.claim = Some(claim);
            }
            let route = self.session()?.route(text, params.load(), work.excluded);
            let ran = match route {
                Route::Group => {
                    if let Some(done) = Box::pin(self.join_group(text, params)).await? {
                        break vec![F::of_write(done)?];
                    }
                    work.leave(route, None);
                    continue;
                }
                Route::Concurrent => {
                    Box::pin(self.await_turn(text, params)).await?;
                    work.leave(route, None);
                    continue;
                }
                Route::Reader | Route::Inline => self.run_inline(|session| {
                    let rows = ClientSession::inline_rows::<F>;
                    session.with_statement(text, params, work.begin(route), route, rows)
                })?,
                Route::Shape | Route::Batch | Route::Worker => {
                    let (text, params) = (text.clone(), Arc::clone(params));
                    let grants = work.begin(route);
                    Box::pin(self.stream(text, params, grants, route, &mut confirmation, client))
                        .await?
                }
            };
            let ended = match ran {
                Ok(ended) if let Some(slice) = ended.next_slice => {
                    Box::pin(self.release(ended, &mut confirmation)).await?;
                    work.leave(Route::Inline, Some(slice));
                    continue;
                }
                Ok(ended) if self.attachments.is_empty() => ended,
                Ok(ended) => Box::pin(self.wait_for_attachments(text, ended)).await?,
                Err(blocked) => {
                    Box::pin(work.wait(blocked, &self.interrupts)).await?;
                    continue;
                }
            };
            break match ended.result {
                // An acknowledgement shows no data and is provisional until the transaction ends, so it need not wait.
                Ok(parts) if self.in_transaction() && !parts.iter().any(F::shows) => parts,
                result => {
                    self.release(Ended { result, ..ended }, &mut confirmation)
                        .await?
                }
            };
        };
        for part in parts {
            let (taken, wait) = meter::waiting(pin!(client.take(part))).await;
            self.exclude_client_wait(wait);
            taken?;
        }
        Ok(())
    }

    /// Predicts that a statement's outcome will need a confirmation. A mistake only costs time.
    fn is_unconfirmed_query(&self, text: &Text) -> bool {
        let SessionState::Open(session) = &self.state else {
            return false;
        };
        let is_query = || match session.statements.get(text) {
            Some(it) => !it.statement.needs_write_lock() && !it.statement.is_transaction_control(),
            None => self.begins_with(text, &["select", "values", "with"]),
        };
        session.confirms_reads()
            && (session.needs_confirmation() || !session.sql.in_transaction())
            && is_query()
    }

    /// Runs a write in a group commit. Returns `None` if that declines it.
    async fn join_group(
        &mut self,
        text: &Text,
        params: &Arc<Params>,
    ) -> Result<Option<ExecSummary>, Failure> {
        let timeout = self.effective_busy_timeout();
        let SessionState::Open(session) = &mut self.state else {
            return Ok(None);
        };
        let Some(cached) = session.statements.get(text) else {
            return Ok(None);
        };
        let table = &self.handle.store.counters.statements;
        let stats = cached.stats(table, &session.database.name);
        session.meter.begin(table, &session.sql, stats);
        session.only_read = false;
        let request = WriteRequest {
            sql: Arc::clone(&cached.sql),
            params: Arc::clone(params),
            counters: session.sql.counters(),
            refuses_actions: session.sql.foreign_key_actions() == ForeignKeyActions::Refuse,
            user: self.user.clone(),
            claim: self.claim.clone(),
        };
        let done = ExecSummary::of(&cached.statement, request.counters);
        let Some(ran) = queue::run(&self.handle, &session.database, request, timeout).await? else {
            return Ok(None);
        };
        session.took(Route::Group);
        session.sql.set_counters(ran.counters);
        session.meter.ran(None, ran.result?);
        let effect = ran.counters.into();
        Ok(Some(ExecSummary { effect, ..done }))
    }

    /// Runs a statement on a worker and streams its result, which may be of any size. Returns the parts that are still
    /// unsent.
    async fn stream<F: RowFormat>(
        &mut self,
        text: Text,
        params: Arc<Params>,
        grants: Grants,
        route: Route,
        confirmation: &mut Confirmation,
        client: &mut impl Client<F>,
    ) -> Result<RunResult<Vec<F::Part>>, Failure> {
        let workers = self.handle.workers;
        let (parts, mut ready) = streaming::queue(workers);
        let (observed, observes) = oneshot::channel::<CommitWait>();
        let (handle, database) = (self.handle.clone(), Arc::clone(&self.session()?.database));
        let held = self.session()?.held();
        let links = self.session()?.links.all();
        let job = self.run(move |session| {
            session.with_statement(
                &text,
                &params,
                grants,
                route,
                streaming::rows::<F>(parts, observed, workers),
            )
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
            snapshots::forward_parts::<F>(&mut ready, &held, client).await?;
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
        ran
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
        let SessionState::Open(session) = &self.state else {
            return Err(Failure::engine_failed());
        };
        let database = &*session.database;
        if !release.is_met(confirmation, database) {
            Box::pin(wait_and_confirm(
                database,
                release,
                confirmation.wait(&self.handle),
            ))
            .await?;
        }
        self.session()?.released(release);
        Ok(ended.result?)
    }
}
