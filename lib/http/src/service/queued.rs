//! The request with which a node's [queue](crate::rqlite::Queue) writes a batch. Like any other write, it has a ticket.

use std::sync::Arc;
use std::time::Duration;

use hyper::http::request;
use hyper::{HeaderMap, Request, Response};
use tokio::time::Instant;

use super::outcomes::{self, Resolved};
use super::{AuthorizedRequest, Service};
use crate::access::Rights;
use crate::access::permit::Permit;
use crate::body::Body;
use crate::body::upload::BufferedBody;
use crate::forward::Losses;
use crate::forward::tickets::Ticketing;
use crate::query_string::QueryString;
use crate::refusal::Refusal;
use crate::route;

const ROUTE: &str = "/db/execute";
/// The writes have been acknowledged, so the wait for a leader has no practical limit.
const LEADER_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

/// See the [module](self).
pub(crate) struct QueuedRequest<'a> {
    service: &'a Service,
    database: &'a str,
    permit: Permit,
    head: request::Parts,
    body: BufferedBody,
    ticketing: Ticketing,
}

impl<'a> QueuedRequest<'a> {
    pub(crate) fn new(
        service: &'a Service,
        database: &'a str,
        permit: &Permit,
        query: &str,
        headers: HeaderMap,
        json: String,
    ) -> Result<Self, Refusal> {
        let request = Request::post(format!("{}?{query}", route::path(database, ROUTE))).body(());
        let request = request.map_err(|error| Refusal::bad_request(error.to_string()))?;
        let (mut head, ()) = request.into_parts();
        head.headers = headers;
        Ok(Self {
            service,
            database,
            permit: permit.with_rights(Rights::WRITE),
            head,
            body: BufferedBody {
                bytes: json.into(),
                held: Arc::new(service.body_budget.reserve(0)?),
            },
            ticketing: Ticketing::Wanted,
        })
    }

    fn authorized(&self) -> AuthorizedRequest<'_> {
        AuthorizedRequest {
            route: ROUTE,
            database: self.database,
            permit: &self.permit,
            parameters: QueryString::new(self.head.uri.query()),
        }
    }

    /// Runs the request once on the leader. After a [lost](Refusal::is_lost) response, it can be [resolved](Self::resolve).
    pub(crate) async fn send(&mut self) -> Result<Response<Body>, Refusal> {
        let leader = self.service.leader(LEADER_TIMEOUT, &self.head).await?;
        let (head, mut losses, mut ticketing) =
            (self.head.clone(), Losses::default(), Ticketing::Wanted);
        let authorized = self.authorized();
        let sent = self.service.attempt(
            &authorized,
            leader,
            head,
            &self.body,
            &mut losses,
            &mut ticketing,
        );
        let mut answer = sent.await;
        self.ticketing = ticketing;
        if outcomes::is_unknown(&mut answer) {
            return Err(Refusal::lost("leadership lost"));
        }
        answer
    }

    /// Asks the leader whether the request has committed.
    pub(crate) async fn resolve(&self) -> Resolved {
        let Ticketing::Issued(ticket) = self.ticketing else {
            return Resolved::Unknown;
        };
        let (authorized, deadline) = (self.authorized(), Instant::now() + LEADER_TIMEOUT);
        self.service
            .resolve(&authorized, &self.head, &self.body, ticket, deadline)
            .await
    }
}
