//! The request pipeline: routing, authorization, dispatch to the leader, and error responses.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{HeaderValue, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use hyper::http::request;
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use tokio::time::Instant;

use crate::access::{Credentials, Forwarded, Rights};
use crate::body::Body;
use crate::body_budget::BodyBudget;
use crate::cross_origin::Browsers;
use crate::cross_origin::OriginGuard;
use crate::execution::retry_guard::RESENT;
use crate::forward::{self, FORWARDED, Forwarder, Sender, UNDONE};
use crate::metrics::Requests;
use crate::node::{Leader, Node};
use crate::permit::Permit;
use crate::query_string::QueryString;
use crate::refusal::Refusal;
use crate::reply::{self, reply};
use crate::route::Target;
use crate::rqlite::foreign_keys::ConnectionSettings;
use crate::server::Options;
use crate::upload::{BufferedBody, Upload};
use crate::{access, changes, health, hrana, rqlite, status_page};

/// Default timeout for waiting for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay before a request is retried on a node that was not the leader.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// State shared by all requests.
pub(crate) struct Service<N: Node> {
    pub(crate) node: Arc<N>,
    pub(crate) options: Options,
    pub(crate) forwarder: Arc<Forwarder>,
    pub(crate) queue: rqlite::Queue,
    pub(crate) streams: Arc<hrana::StreamTable<N::Session>>,
    /// The node's client URL.
    url: HeaderValue,
    pub(crate) body_budget: BodyBudget,
    pub(crate) page: status_page::Page,
    guard: OriginGuard,
    pub(crate) requests: Requests,
}

/// A request that is handled on this node.
pub(crate) struct Call {
    pub(crate) route: &'static str,
    pub(crate) method: Method,
    pub(crate) database: String,
    /// The sender's rights.
    pub(crate) rights: Rights,
    /// The authenticated user, if any.
    pub(crate) user: Option<Arc<str>>,
    /// Needed to open a session.
    pub(crate) permit: Permit,
    pub(crate) parameters: QueryString,
    pub(crate) headers: HeaderMap,
    pub(crate) upload: Upload,
}

/// A request that has passed authorization.
struct AuthorizedRequest<'a> {
    route: &'static str,
    database: &'a str,
    sender: Sender,
    permit: &'a Permit,
    parameters: QueryString,
}

impl AuthorizedRequest<'_> {
    /// How long the request waits for a leader.
    fn leader_timeout(&self) -> Result<Duration, Refusal> {
        Ok(self
            .parameters
            .duration("timeout")?
            .unwrap_or(LEADER_TIMEOUT))
    }

    fn call(&self, head: request::Parts, upload: Upload) -> Call {
        Call {
            route: self.route,
            method: head.method,
            database: self.database.to_owned(),
            rights: self.sender.rights,
            user: self.sender.user.clone(),
            permit: self.permit.clone(),
            parameters: self.parameters.clone(),
            headers: head.headers,
            upload,
        }
    }
}

impl<N: Node> Service<N> {
    pub(crate) fn new(node: Arc<N>, options: Options, browsers: Browsers) -> Self {
        let streams = hrana::StreamTable::new(options.limits.stream, options.limits.streams);
        let url = node.status().url;
        let has_tls = url.starts_with("https://");
        let url = HeaderValue::try_from(url);
        Self {
            guard: OriginGuard::new(browsers, options.allowed_origin.clone(), has_tls),
            url: url.unwrap_or_else(|_| HeaderValue::from_static("")),
            body_budget: BodyBudget::new(&options.limits),
            node,
            options,
            forwarder: Arc::default(),
            queue: rqlite::Queue::new(),
            streams: Arc::new(streams),
            page: status_page::Page::default(),
            requests: Requests::default(),
        }
    }

    /// Buffers a request body.
    pub(crate) async fn read_body(&self, upload: Upload) -> Result<BufferedBody, Refusal> {
        upload.read_to_end(&self.body_budget).await
    }

    pub(crate) async fn answer(
        self: Arc<Self>,
        mut request: Request<Incoming>,
        caller: N::Caller,
        foreign_keys: Arc<ConnectionSettings>,
    ) -> Result<Response<Body>, Infallible> {
        let uri = request.uri().clone();
        let mut target = Target::new(uri.path());
        target.or_namespace(request.headers());
        let scope = foreign_keys.apply(&target, &mut request);
        let parameters = QueryString::new(uri.query());
        let is_pretty = parameters.has("pretty");
        let cors = self.guard.cors(request.method(), request.headers());
        let answered = if request.method() == Method::OPTIONS {
            Ok(reply::empty(StatusCode::OK))
        } else {
            let route = target.route.unwrap_or_default();
            match self
                .guard
                .check(&*self.node, request.method(), route, request.headers())
            {
                Ok(()) => {
                    self.authorize_and_dispatch(&target, parameters, request, &caller)
                        .await
                }
                Err(refusal) => Err(refusal),
            }
        };
        let mut response = answered.unwrap_or_else(|refusal| {
            let mut response = match target.route {
                Some(route) if hrana::handles(route) => hrana::refused(&refusal),
                _ => refused(&refusal),
            };
            if refusal.is_undone() {
                let yes = HeaderValue::from_static("1");
                response.headers_mut().insert(UNDONE, yes);
            }
            response
        });
        if is_pretty {
            indent(&mut response);
        }
        self.requests.count(target.route, response.status());
        let headers = response.headers_mut();
        if let Some(scope) = scope {
            foreign_keys.update(scope, headers);
        }
        self.guard.add_headers(cors, headers);
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        headers.insert(
            rqlite::VERSION,
            HeaderValue::from_static(rqlite::API_VERSION),
        );
        // A forwarded response already has the leader's header.
        if !headers.contains_key(rqlite::SERVED_BY) {
            headers.insert(rqlite::SERVED_BY, self.url.clone());
        }
        Ok(response)
    }

    async fn authorize_and_dispatch(
        &self,
        target: &Target<'_>,
        parameters: QueryString,
        request: Request<Incoming>,
        caller: &N::Caller,
    ) -> Result<Response<Body>, Refusal> {
        let route = target
            .route
            .ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, ""))?;
        let credentials = Credentials::of(request.headers());
        let forwarded = Forwarded::of(request.headers());
        let permit = self
            .node
            .authorize(caller, &credentials, forwarded, &target.database);
        let permit = permit.await;
        let (rights, user) = (permit.rights(), permit.user().cloned());
        let needed =
            access::check(route, request.method(), rights).map_err(|refusal| {
                match self.node.login_error() {
                    Some(reason) if user.is_none() => {
                        Refusal::new(StatusCode::FORBIDDEN, format!("not authorized: {reason}"))
                    }
                    _ => refusal,
                }
            })?;
        // Retries are automatic, so the parameter is only validated.
        parameters.integer("retries")?;
        let (head, body) = request.into_parts();
        if matches!(route, "/overview" | "/metrics") {
            let viewer = status_page::Viewer {
                node: &*self.node,
                caller,
                credentials: &credentials,
                rights,
            };
            return status_page::disclose(self, route, &head, &parameters, viewer).await;
        }
        let authorized = AuthorizedRequest {
            route,
            database: &target.database,
            sender: Sender { rights, user },
            permit: &permit,
            parameters,
        };
        let response = {
            let answering = pin!(self.dispatch(authorized, head, body));
            permit.during(needed, answering).await?
        };
        Ok(response.map(|body| permit.guard(needed, body)))
    }

    /// Answers an authorized request, here or at the leader.
    async fn dispatch(
        &self,
        authorized: AuthorizedRequest<'_>,
        head: request::Parts,
        body: Incoming,
    ) -> Result<Response<Body>, Refusal> {
        let route = authorized.route;
        let pace = self.options.limits.patience;
        if !forward::needs_leader(route, &head.method, &authorized.parameters) {
            let again = (route == "/db/changes").then(|| head.clone());
            let call = authorized.call(head, Upload::new(body, pace));
            let answer = self.answer_here(call).await;
            return match again {
                Some(head) => self.or_leader(answer, head, &authorized.sender).await,
                None => answer,
            };
        }
        let leader_timeout = authorized.leader_timeout()?;
        if forward::is_streamed(route) {
            return self
                .stream_to_leader(&authorized, head, body, leader_timeout)
                .await;
        }
        let body = self.read_body(Upload::new(body, pace)).await?;
        let begun = Instant::now();
        if rqlite::is_follower_read(route, &head.method, &authorized.parameters)
            && self.leader(leader_timeout, &head).await?.is_some()
        {
            let call = authorized.call(head.clone(), Upload::whole(body.clone()));
            if let Ok(response) = rqlite::follower_read(self, call).await {
                return Ok(response);
            }
        }
        let leader_timeout = leader_timeout.saturating_sub(begun.elapsed());
        self.answer_at_leader(&authorized, head, body, leader_timeout)
            .await
    }

    /// Returns `answer`, unless it is 410 Gone. Then the request, which has no body, is forwarded, because the leader
    /// may still have the data.
    async fn or_leader(
        &self,
        answer: Result<Response<Body>, Refusal>,
        head: request::Parts,
        sender: &Sender,
    ) -> Result<Response<Body>, Refusal> {
        let is_gone = matches!(&answer, Err(refusal) if refusal.status == StatusCode::GONE);
        if !is_gone || head.headers.contains_key(FORWARDED) {
            return answer;
        }
        match self.node.leader(|_| true).await {
            Leader::At(leader) => {
                let request = Request::from_parts(head, Body::Whole(Bytes::new()));
                self.forwarder
                    .forward(&*self.node, leader, sender, request)
                    .await
            }
            Leader::Here | Leader::Unknown => answer,
        }
    }

    /// Waits for a leader. Returns `None` if it is this node, and fails if an already forwarded request would have to
    /// be forwarded again.
    async fn leader(
        &self,
        leader_timeout: Duration,
        head: &request::Parts,
    ) -> Result<Option<u64>, Refusal> {
        let known = self.node.leader(|leader| leader != Leader::Unknown);
        let known = tokio::time::timeout(leader_timeout, known).await;
        match known.unwrap_or(Leader::Unknown) {
            Leader::Here => Ok(None),
            Leader::At(leader) if !head.headers.contains_key(FORWARDED) => Ok(Some(leader)),
            Leader::At(_) | Leader::Unknown => Err(Refusal::no_leader()),
        }
    }

    /// Runs a request on the current leader. It is retried across a change of leader as long as it cannot have taken
    /// effect.
    async fn answer_at_leader(
        &self,
        authorized: &AuthorizedRequest<'_>,
        mut head: request::Parts,
        body: BufferedBody,
        leader_timeout: Duration,
    ) -> Result<Response<Body>, Refusal> {
        let mut deadline = Instant::now() + leader_timeout;
        let mut is_first = true;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let leader = self.leader(left, &head).await?;
            let sent = Instant::now();
            let answer = match leader {
                None => {
                    let upload = Upload::whole(body.clone());
                    self.answer_here(authorized.call(head.clone(), upload))
                        .await
                }
                Some(leader) if authorized.parameters.has("redirect") => {
                    forward::redirect(&self.node, leader, &head, leader_timeout).await
                }
                Some(leader) => {
                    let request = Body::Whole(body.bytes.clone());
                    let request = Request::from_parts(head.clone(), request);
                    self.forwarder
                        .forward(&*self.node, leader, &authorized.sender, request)
                        .await
                }
            };
            let answer = answer.map_err(|refusal| {
                if refusal.is_lost() && forward::only_reads(authorized.route, &body.bytes) {
                    head.headers.insert(RESENT, HeaderValue::from_static("1"));
                    Refusal::no_leader()
                } else {
                    refusal
                }
            });
            let is_undone = match &answer {
                Ok(response) => response.headers().contains_key(UNDONE),
                Err(refusal) => refusal.is_undone(),
            };
            // A long query that loses its leader still gets the whole wait for the next one.
            if std::mem::take(&mut is_first) {
                deadline += sent.elapsed();
            }
            // The forwarding node does the retries.
            let is_last = head.headers.contains_key(FORWARDED) || Instant::now() >= deadline;
            if !is_undone || is_last {
                return answer;
            }
            self.pause_after(leader).await;
        }
    }

    /// Runs a request whose body can be sent only once. Only the search for a reachable leader is retried.
    async fn stream_to_leader(
        &self,
        authorized: &AuthorizedRequest<'_>,
        head: request::Parts,
        body: Incoming,
        leader_timeout: Duration,
    ) -> Result<Response<Body>, Refusal> {
        let deadline = Instant::now() + leader_timeout;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let Some(leader) = self.leader(left, &head).await? else {
                let upload = Upload::new(body, self.options.limits.patience);
                return self.answer_here(authorized.call(head, upload)).await;
            };
            let refusal = if authorized.parameters.has("redirect") {
                match forward::redirect(&self.node, leader, &head, leader_timeout).await {
                    Ok(response) => return Ok(response),
                    Err(refusal) => refusal,
                }
            } else {
                match self.forwarder.connect(&*self.node, leader).await {
                    Ok(link) => {
                        let request = Request::from_parts(head, Body::Forwarded(body));
                        let sent =
                            self.forwarder
                                .send(&*self.node, link, &authorized.sender, request);
                        return sent.await;
                    }
                    Err(refusal) => refusal,
                }
            };
            if Instant::now() >= deadline {
                return Err(refusal);
            }
            self.pause_after(Some(leader)).await;
        }
    }

    /// Waits briefly for a leader other than the one that has just failed, which may also recover. `None` is this node.
    async fn pause_after(&self, failed: Option<u64>) {
        let failed = failed.map_or(Leader::Here, Leader::At);
        let changed = self.node.leader(|leader| leader != failed);
        let _ = tokio::time::timeout(RETRY_DELAY, changed).await;
    }

    async fn answer_here(&self, call: Call) -> Result<Response<Body>, Refusal> {
        let is_get = matches!(call.method, Method::GET | Method::HEAD);
        match call.route {
            "/livez" | "/readyz" | "/health" | "/version" if !is_get => {
                Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, ""))
            }
            "/livez" => Ok(reply::text(StatusCode::OK, "ok\n")),
            "/version" => Ok(reply::text(StatusCode::OK, self.node.status().version)),
            "/readyz" => {
                let (status, text) = health::readiness(&*self.node, &call.parameters);
                Ok(reply::text(status, text))
            }
            "/health" => {
                let (status, json) = health::health(&*self.node);
                Ok(reply(status, reply::JSON, Body::Whole(json.into())))
            }
            "/db/changes" => changes::answer(self, call).await,
            route if status_page::handles(route) => status_page::answer(self, call).await,
            route if hrana::handles(route) => hrana::answer(self, call).await,
            _ => rqlite::answer(self, call).await,
        }
    }
}

/// Builds a plain text error response.
fn refused(refusal: &Refusal) -> Response<Body> {
    if refusal.status == StatusCode::UNAUTHORIZED {
        let mut response = reply::empty(refusal.status);
        let how = HeaderValue::from_static("Basic realm=\"rqlite\"");
        response.headers_mut().insert(WWW_AUTHENTICATE, how);
        return response;
    }
    if refusal.message.is_empty() {
        return reply::empty(refusal.status);
    }
    reply::text(refusal.status, format!("{}\n", refusal.message))
}

fn indent(response: &mut Response<Body>) {
    let kind = response.headers().get(hyper::header::CONTENT_TYPE);
    if kind.is_some_and(|kind| kind == reply::JSON) {
        response.body_mut().indent();
    }
}
