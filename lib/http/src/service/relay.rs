//! Requests that the server makes on behalf of a WebSocket client. They are authorized, forwarded and retried like the
//! requests of an HTTP client.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::{HeaderMap, Request, Response, StatusCode};

use super::{AuthorizedRequest, LEADER_TIMEOUT, Service};
use crate::access::permit::Permit;
use crate::access::{Credentials, Forwarded, Rights, unauthorized};
use crate::body::Body;
use crate::body::upload::BufferedBody;
use crate::node::erased::Caller;
use crate::query_string::QueryString;
use crate::refusal::Refusal;
use crate::route;

/// A client with its credentials, and the database that it uses.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) service: Arc<Service>,
    pub(crate) caller: Caller,
    pub(crate) database: String,
    /// The headers of each request, including `Authorization` if the client has credentials.
    pub(crate) headers: HeaderMap,
}

impl Client {
    /// Checks the credentials for a POST to `route`. Also returns the rights that the client must keep while it runs.
    pub(crate) async fn authorize(&self, route: &str) -> Result<(Permit, Rights), Refusal> {
        let credentials = Credentials::of(&self.headers);
        let permit = self
            .caller
            .authorize(&credentials, Forwarded::default(), &self.database);
        let permit = permit.await;
        let needed = self
            .service
            .check_access(route, &hyper::Method::POST, &permit)?;
        Ok((permit, needed))
    }

    /// Lets the leader check the credentials, with an empty pipeline. Other failures are left to the client's requests.
    pub(crate) async fn log_in_at_leader(&self, route: &'static str) -> Result<(), Refusal> {
        let body = BufferedBody {
            bytes: Bytes::from_static(br#"{"requests":[{"type":"close"}]}"#),
            held: Arc::new(self.service.context.body_budget.reserve(0)?),
        };
        match self.post(route, body, LEADER_TIMEOUT).await {
            Ok(response) if response.status() == StatusCode::UNAUTHORIZED => Err(unauthorized()),
            _ => Ok(()),
        }
    }

    /// Posts `body` to a route of the leader, which may be this node.
    pub(crate) async fn post(
        &self,
        route: &'static str,
        body: BufferedBody,
        leader_timeout: Duration,
    ) -> Result<Response<Body>, Refusal> {
        let (permit, needed) = self.authorize(route).await?;
        let request = Request::post(route::path(&self.database, route)).body(());
        let request = request
            .map_err(|error| Refusal::bad_request(format!("invalid database name: {error}")))?;
        let (mut head, ()) = request.into_parts();
        head.headers.clone_from(&self.headers);
        let authorized = AuthorizedRequest {
            route,
            database: &self.database,
            permit: &permit,
            parameters: QueryString::default(),
        };
        let response = {
            // Boxed, so that idle streams stay small.
            let mut answering =
                Box::pin(
                    self.service
                        .answer_at_leader(&authorized, head, body, leader_timeout),
                );
            permit.during(needed, answering.as_mut()).await?
        };
        Ok(response.map(|body| permit.guard(needed, body)))
    }
}
