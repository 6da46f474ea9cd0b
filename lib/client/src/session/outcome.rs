//! Sends a request that may commit with a ticket, and asks the leader for its outcome if the response is lost.

use std::sync::Arc;

use ferrolite_wire::outcome::{Outcome, STALE_TICKET, Step, Ticket, read_transcript};
use ferrolite_wire::{ErrorCode, Request, Response, Value};
use tokio::time::{Instant, timeout_at};

use super::{OpenParams, Session};
use crate::Error;
use crate::config::Config;
use crate::discovery::{Backoff, Servers};
use crate::error::CallError;

/// What a session needs in order to find the leader.
#[derive(Debug)]
pub(crate) struct Resolver {
    pub(crate) config: Config,
    pub(crate) servers: Arc<Servers>,
}

/// Whether the server has refused only the ticket. Its response has brought the horizon for a new one.
pub(crate) fn is_stale(failure: &CallError) -> bool {
    matches!(failure, CallError::Sent(Error::Server { message, .. }) if message == STALE_TICKET)
}

impl Session {
    /// Returns the ticket of the next request, if its outcome can be resolved.
    pub(crate) async fn ticket(&mut self) -> Option<Ticket> {
        let (resolver, _) = (self.resolver.as_ref()?, self.connection.cluster()?);
        // The log may no longer reach back to the horizon of an idle connection.
        if !self
            .connection
            .is_alive(resolver.config.connect_timeout)
            .await
        {
            self.connection.close();
        }
        self.connection.tickets.issue()
    }

    /// Returns the result of a request that has committed after all, with the last of its `statements`. One that has not counts as not sent.
    pub(crate) async fn resolve(
        &self,
        ticket: Option<Ticket>,
        statements: usize,
        failure: CallError,
    ) -> Result<(Step, Vec<Value>), CallError> {
        let (CallError::Sent(error), Some(ticket), Some(resolver)) =
            (&failure, ticket, &self.resolver)
        else {
            return Err(failure);
        };
        if !self.is_closed() && !error.is_outcome_unknown() {
            return Err(failure);
        }
        let deadline = Instant::now() + resolver.config.retry_deadline;
        match timeout_at(
            deadline,
            Box::pin(resolver.ask(&self.open_params, ticket, deadline)),
        )
        .await
        {
            Ok(Some(Outcome::NotCommitted)) => Err(CallError::NotSent(
                failure.into_read_error().before_commit(),
            )),
            Ok(Some(Outcome::Committed(transcript))) => read_transcript(&transcript)
                .filter(|it| it.len() == statements)
                .and_then(|mut it| it.pop())
                .ok_or(failure),
            _ => Err(failure),
        }
    }
}

impl Resolver {
    async fn ask(
        &self,
        database: &Arc<OpenParams>,
        ticket: Ticket,
        deadline: Instant,
    ) -> Option<Outcome> {
        let mut backoff = Backoff::new();
        loop {
            let connection = self
                .servers
                .find_leader(&self.config, deadline)
                .await
                .ok()?;
            connection
                .cluster()
                .filter(|it| *it == ticket.horizon.cluster)?;
            let mut session = Session::new(connection, Arc::clone(database), None, None);
            let answer = match session.open().await {
                Ok(Ok(db)) => {
                    session
                        .connection
                        .call(&Request::Resolve {
                            db: db.into(),
                            ticket,
                        })
                        .await
                }
                Ok(Err(failure)) => Ok(failure),
                Err(error) => Err(error),
            };
            match answer {
                Ok(Response::Outcome(outcome)) => return Some(outcome),
                Ok(Response::Failure {
                    code: ErrorCode::AUTH,
                    ..
                }) => return None,
                _ => backoff.pause(deadline).await.then_some(())?,
            }
        }
    }
}
