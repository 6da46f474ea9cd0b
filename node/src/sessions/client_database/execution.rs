//! Runs a statement in the client's own session, inline or on a worker, and waits until its outcome may be returned.

use std::cell::Cell;
use std::pin::pin;
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{ClientDatabase, SessionState};
use crate::sessions::client_session::{
    ClientSession, Effect, Ended, Ending, ExecutionMode, Grants, RunResult, attachments,
};
use crate::sessions::commit_wait::{CommitWait, wait_for_commit};
use crate::sessions::failure::Failure;
use crate::sessions::params::Params;
use crate::sessions::streaming::{self, Client, RowFormat, Stream};
use crate::sessions::text::Text;
use crate::sessions::waiting::Execution;
use crate::sessions::{meter, snapshots};

impl ClientDatabase {
    /// Runs a statement for its effect.
    pub(super) async fn exec_once(
        &mut self,
        text: Text,
        params: Arc<Params>,
    ) -> Result<(Effect, usize), Failure> {
        let mut work = Execution::new(self, &text, params)?;
        loop {
            let (grants, mode) = (std::mem::take(&mut work.grants), work.mode);
            let ran = match mode {
                ExecutionMode::Inline => self.run_inline(|session| {
                    session.with_statement(&text, &work.params, grants, mode, ClientSession::effect)
                })?,
                ExecutionMode::Blocking => {
                    let (text, params) = (text.clone(), Arc::clone(&work.params));
                    Box::pin(self.run(move |session| {
                        session.with_statement(&text, &params, grants, mode, ClientSession::effect)
                    }))
                    .await?
                }
            };
            let ended = match ran {
                Ok(ended) if let Some(slice) = ended.next_slice => {
                    Box::pin(self.release(ended)).await?;
                    work.resume(slice);
                    continue;
                }
                Ok(ended) if self.attachments.is_empty() => ended,
                Ok(ended) => Box::pin(self.wait_for_attachments(&text, ended)).await?,
                Err(blocked) => {
                    Box::pin(work.wait(blocked, &self.interrupts)).await?;
                    continue;
                }
            };
            let offset = ended.offset;
            let effect = match ended.result {
                // The acknowledgement shows no data and is provisional until the transaction ends, so it need not wait.
                Ok(effect) if self.in_transaction() => effect,
                _ => self.release(ended).await?,
            };
            return Ok((effect, offset));
        }
    }

    /// Runs a statement for its rows.
    pub(super) async fn query_once<F: RowFormat>(
        &mut self,
        text: Text,
        params: Arc<Params>,
        client: &mut impl Client<F>,
    ) -> Result<(), Failure> {
        let mut work = Execution::new(self, &text, params)?;
        loop {
            let (grants, mode) = (std::mem::take(&mut work.grants), work.mode);
            let ran = match mode {
                ExecutionMode::Inline => self.run_inline(|session| {
                    session.with_statement(&text, &work.params, grants, mode, |session, cached| {
                        if cached.statement.needs_write_lock() {
                            session.held_rows::<F>(cached)
                        } else {
                            session.inline_rows::<F>(cached)
                        }
                    })
                })?,
                ExecutionMode::Blocking => {
                    let (text, params) = (text.clone(), Arc::clone(&work.params));
                    Box::pin(self.stream(text, params, grants, client)).await?
                }
            };
            let ended = match ran {
                Ok(ended) if let Some(slice) = ended.next_slice => {
                    Box::pin(self.release(ended)).await?;
                    work.resume(slice);
                    continue;
                }
                Ok(ended) if self.attachments.is_empty() => ended,
                Ok(ended) => Box::pin(self.wait_for_attachments(&text, ended)).await?,
                Err(blocked) => {
                    Box::pin(work.wait(blocked, &self.interrupts)).await?;
                    continue;
                }
            };
            let parts = match ended.result {
                // As in `exec_once`, an acknowledgement inside a transaction need not wait.
                Ok(parts) if self.in_transaction() && !parts.iter().any(F::shows) => parts,
                result => self.release(Ended { result, ..ended }).await?,
            };
            for part in parts {
                let (taken, wait) = meter::waiting(pin!(client.take(part))).await;
                self.exclude_client_wait(wait);
                taken?;
            }
            return Ok(());
        }
    }

    /// Runs a statement on a worker and streams its result, which may be of any size. Returns the parts that are still
    /// unsent.
    async fn stream<F: RowFormat>(
        &mut self,
        text: Text,
        params: Arc<Params>,
        grants: Grants,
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
                ExecutionMode::Blocking,
                |session, cached| {
                    if cached.statement.needs_write_lock() {
                        return session.held_rows::<F>(cached);
                    }
                    let mut stream = Stream::<F, _> {
                        parts,
                        workers,
                        working: Arc::clone(&session.working),
                        observed: Some(observed),
                        release: session.observed(session.needs_confirmation()),
                        client_wait: Cell::default(),
                    };
                    let last = F::make(session, cached, &mut stream);
                    session.meter.exclude(stream.client_wait.get());
                    Ok(vec![last?])
                },
            )
        });
        let job = async { (job.await, Instant::now()) };
        let mut released = None;
        let stream = async {
            // For a result that fits in one part, the sender is dropped unused.
            if let Ok(release) = observes.await {
                let committed = attachments::wait_for_commits(links).await;
                committed.map_err(|_| Failure::not_leader())?;
                wait_for_commit(&handle, &database, release).await?;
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
    pub(super) async fn release<T>(&mut self, ended: Ended<T>) -> Result<T, Failure> {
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
        if !release.is_met(&self.handle, database) {
            Box::pin(wait_for_commit(&self.handle, database, release)).await?;
        }
        self.session()?.released(release);
        Ok(ended.result?)
    }
}
