//! Resolves requests whose outcome is unknown.
//!
//! The node that has received such a request sends it to the leader again, marked as a question. If the first attempt has committed, the
//! leader handles the request as usual, but its statements return [the results in the log](crate::execution::retry_guard).

use ferrolite_wire::outcome::{Outcome, Ticket, read_transcript};
use hyper::header::HeaderName;
use hyper::http::request;
use hyper::{Response, StatusCode};
use tokio::time::Instant;

use super::{AuthorizedRequest, Service, response_to};
use crate::body::upload::BufferedBody;
use crate::body::{Body, reply};
use crate::call::Call;
use crate::forward::Losses;
use crate::forward::tickets::{self, RESOLVE, Ticketing};
use crate::headers::{UNDONE, put};
use crate::refusal::Refusal;
use crate::route;

/// In the leader's response, with one of the following values.
const OUTCOME: HeaderName = HeaderName::from_static("x-ferrolite-outcome");
const UNKNOWN: &str = "unknown";
const NOT_COMMITTED: &str = "none";
const COMMITTED: &str = "committed";

pub(super) enum Resolved {
    Unknown,
    NotCommitted,
    Committed(Response<Body>),
}

impl AuthorizedRequest<'_> {
    /// Whether the request may write, and only in a session of its own.
    pub(super) fn is_resolvable(&self) -> bool {
        self.permit.rights().write
            && (route::is_hrana(self.route)
                || matches!(self.route, "/db/execute" | "/db/request")
                    && !self.parameters.has("queue"))
    }
}

/// Whether the outcome of an attempt with a ticket is unknown.
pub(super) fn is_unknown(answer: &mut Result<Response<Body>, Refusal>) -> bool {
    match answer {
        Ok(response) => response.headers_mut().remove(OUTCOME).is_some(),
        Err(refusal) => refusal.is_lost(),
    }
}

fn marked(mut response: Response<Body>, outcome: &str) -> Response<Body> {
    put(response.headers_mut(), OUTCOME, outcome);
    response
}

impl Service {
    /// Answers a request on the leader.
    pub(super) async fn answer_or_resolve(&self, call: Call) -> Result<Response<Body>, Refusal> {
        if let Some(ticket) = tickets::ticket(&call.headers, RESOLVE) {
            return Box::pin(self.replay(call, ticket)).await;
        }
        let (attempt, route) = (call.attempt.clone(), call.route);
        let answer = self.answer_here(call).await;
        match answer {
            Err(refusal) if refusal.is_undone() => Err(refusal),
            _ if attempt.ticket.is_some() && attempt.is_unknown() => Ok(marked(
                answer.unwrap_or_else(|it| response_to(route, &it)),
                UNKNOWN,
            )),
            _ => answer,
        }
    }

    async fn replay(&self, call: Call, ticket: Ticket) -> Result<Response<Body>, Refusal> {
        let only = |outcome| Ok(marked(reply::empty(StatusCode::CONFLICT), outcome));
        if !call.rights.write {
            return only(UNKNOWN);
        }
        let steps = match self
            .context
            .node
            .resolve(&call.database, ticket)
            .await
            .ok_or_else(Refusal::no_leader)?
        {
            Outcome::NotCommitted => return only(NOT_COMMITTED),
            Outcome::Committed(transcript) if let Some(steps) = read_transcript(&transcript) => {
                steps
            }
            _ => return only(UNKNOWN),
        };
        let attempt = call.attempt.clone();
        attempt.replay(steps);
        let response = self.answer_here(call).await?;
        if attempt.is_unknown() {
            only(UNKNOWN)
        } else {
            Ok(marked(response, COMMITTED))
        }
    }

    /// Asks the leader about an attempt, until it answers or the deadline passes.
    pub(super) async fn resolve(
        &self,
        authorized: &AuthorizedRequest<'_>,
        head: &request::Parts,
        body: &BufferedBody,
        ticket: Ticket,
        deadline: Instant,
    ) -> Resolved {
        while let Some(left) = deadline.checked_duration_since(Instant::now())
            && let Ok(leader) = self.leader(left, head).await
        {
            let (losses, ticketing) = (&mut Losses::default(), &mut Ticketing::Resolving(ticket));
            match self
                .attempt(authorized, leader, head.clone(), body, losses, ticketing)
                .await
            {
                Ok(mut response) => match response.headers_mut().remove(OUTCOME) {
                    Some(outcome) if outcome == COMMITTED => return Resolved::Committed(response),
                    Some(outcome) if outcome == NOT_COMMITTED => return Resolved::NotCommitted,
                    _ if response.headers().contains_key(UNDONE)
                        || response.status() == StatusCode::SERVICE_UNAVAILABLE => {}
                    _ => break,
                },
                Err(refusal) if refusal.status == StatusCode::SERVICE_UNAVAILABLE => {}
                Err(_) => break,
            }
            self.pause_after(leader).await;
        }
        Resolved::Unknown
    }
}
