//! The request with which a node's [queue](crate::rqlite::queue) writes a batch. Like any other write, it has a ticket.

use std::sync::Arc;
use std::time::Duration;

use hyper::Request;
use tokio::time::Instant;

use super::outcomes::{self, Resolved};
use super::{AuthorizedRequest, Service};
use crate::body::upload::BufferedBody;
use crate::forward::Losses;
use crate::forward::tickets::Ticketing;
use crate::query_string::QueryString;
use crate::refusal::Refusal;
use crate::route;
use crate::rqlite::queue::outcome::Outcome;
use crate::rqlite::queue::{BatchRequest, BatchWriter};
use crate::task::Boxed;

const ROUTE: &str = "/db/execute";
/// The writes have been acknowledged, so the wait for a leader has no practical limit.
const LEADER_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

impl BatchWriter for Service {
    fn write<'a>(&'a self, request: BatchRequest<'a>) -> Boxed<'a, Result<Outcome, Refusal>> {
        Box::pin(self.write_batch(request))
    }
}

impl Service {
    /// Runs the request once on the leader, and asks for its outcome if the response is lost.
    async fn write_batch(&self, batch: BatchRequest<'_>) -> Result<Outcome, Refusal> {
        let path = route::path(batch.database, ROUTE);
        let request = Request::post(format!("{path}?{}", batch.query)).body(());
        let request = request.map_err(|error| Refusal::bad_request(error.to_string()))?;
        let (mut head, ()) = request.into_parts();
        head.headers = batch.headers;
        let authorized = &AuthorizedRequest {
            route: ROUTE,
            database: batch.database,
            permit: &batch.permit,
            parameters: QueryString::new(Some(batch.query)),
        };
        let body = &BufferedBody {
            bytes: batch.json.into(),
            held: Arc::new(self.context.body_budget.reserve(0)?),
        };
        let leader = self.leader(LEADER_TIMEOUT, &head).await?;
        let (losses, ticketing) = (&mut Losses::default(), &mut Ticketing::Wanted);
        let sent = self.attempt(authorized, leader, head.clone(), body, losses, ticketing);
        let mut answer = sent.await;
        if outcomes::is_unknown(&mut answer) {
            answer = Err(Refusal::lost("leadership lost"));
        }
        loop {
            match async { Outcome::receive(answer?, &self.context.memory).await }.await {
                Err(refusal) if refusal.is_lost() => {}
                received => return received,
            }
            let Ticketing::Issued(ticket) = *ticketing else {
                break;
            };
            let until = Instant::now() + LEADER_TIMEOUT;
            answer = match self.resolve(authorized, &head, body, ticket, until).await {
                Resolved::Committed(response) => Ok(response),
                Resolved::NotCommitted => return Err(Refusal::no_leader()),
                Resolved::Unknown => break,
            };
        }
        let message = "leadership lost: whether the request took effect is unknown";
        Err(Refusal::internal(message))
    }
}
