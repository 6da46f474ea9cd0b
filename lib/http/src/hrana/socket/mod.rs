//! Hrana over WebSocket, in versions 1, 2 and 3 with JSON encoding.
//!
//! A socket ends at the node that accepted it, which translates its requests to Hrana over HTTP. Both variants therefore
//! share authorization, forwarding, retries and the resolution of outcomes, and a socket survives leader changes.
//!
//! The [`dispatcher`] receives [`protocol`] messages from the [`transport`], expands [`stored_sql`], and queues each
//! request for the [`worker`] of its stream. A worker runs requests and [`cursor`]s in a [`session`] on the leader, which
//! it reaches [`upstream`]. If that session is lost, a new one gets its [`settings`].

mod cursor;
mod dispatcher;
mod fragmenter;
mod meter;
mod protocol;
mod session;
mod settings;
mod stored_sql;
mod transport;
mod upstream;
mod worker;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{
    AUTHORIZATION, HeaderName, HeaderValue, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use hyper::upgrade::OnUpgrade;
use hyper::{HeaderMap, Request, Response, StatusCode};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;

use self::dispatcher::Dispatcher;
use crate::body::Body;
use crate::erased::Caller;
use crate::refusal::Refusal;
use crate::reply;
use crate::service::{Client, Service};

/// The subprotocols and their versions, in order of preference.
const SUBPROTOCOLS: [(&str, u8); 3] = [("hrana3", 3), ("hrana2", 2), ("hrana1", 1)];
/// How long each step of closing a socket may take.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// An accepted handshake. It is an extension of the response, and is served once that response has been sent.
#[derive(Clone)]
pub(crate) struct Upgrade {
    connection: OnUpgrade,
    version: u8,
    database: String,
    headers: HeaderMap,
}

/// Whether a header with a comma-separated list contains `item`.
fn lists(headers: &HeaderMap, name: HeaderName, item: &str) -> bool {
    let lists = headers
        .get_all(name)
        .iter()
        .filter_map(|list| list.to_str().ok());
    lists
        .flat_map(|list| list.split(','))
        .any(|listed| listed.trim().eq_ignore_ascii_case(item))
}

/// Whether a request is a WebSocket handshake.
pub(crate) fn is_handshake(headers: &HeaderMap) -> bool {
    lists(headers, UPGRADE, "websocket")
}

/// Responds to a handshake. The client authenticates in its first message.
pub(crate) fn accept(
    mut request: Request<Incoming>,
    database: &str,
) -> Result<Response<Body>, Refusal> {
    let mut response = match create_response_with_body(&request, || Body::Whole(Bytes::new())) {
        Ok(response) => response,
        Err(error) => {
            let mut response = reply::text(StatusCode::BAD_REQUEST, format!("{error}\n"));
            response
                .headers_mut()
                .insert(SEC_WEBSOCKET_VERSION, 13.into());
            return Ok(response);
        }
    };
    let headers = request.headers();
    let offered = SUBPROTOCOLS
        .into_iter()
        .find(|(name, _)| lists(headers, SEC_WEBSOCKET_PROTOCOL, name));
    if let Some((name, _)) = offered {
        response
            .headers_mut()
            .insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(name));
    } else if headers.contains_key(SEC_WEBSOCKET_PROTOCOL) {
        return Err(Refusal::bad_request(
            "unsupported WebSocket subprotocol: use hrana1, hrana2 or hrana3",
        ));
    }
    response.extensions_mut().insert(Upgrade {
        version: offered.map_or(1, |(_, version)| version),
        database: database.to_owned(),
        headers: [
            AUTHORIZATION,
            super::CONNECTION_ID,
            super::concurrency::HEADER,
        ]
        .into_iter()
        .filter_map(|name| Some((name.clone(), headers.get(name)?.clone())))
        .chain([(super::retraction::HEADER, 1.into())])
        .collect(),
        connection: hyper::upgrade::on(&mut request),
    });
    Ok(response)
}

impl Upgrade {
    /// Serves the socket until it is closed and its transactions are rolled back.
    pub(crate) async fn serve(
        self,
        service: Arc<Service>,
        caller: Caller,
        is_ending: watch::Receiver<bool>,
    ) {
        // The HTTP connection has finished, so the upgrade is complete or has failed.
        let Ok(Ok(connection)) = timeout(CLOSE_TIMEOUT, self.connection).await else {
            return;
        };
        let (limits, budget) = (&service.options.limits, service.body_budget.clone());
        let (mut reader, mut writer, outbox) =
            transport::open(connection, limits, budget, service.memory.clone()).await;
        let client = Client {
            service,
            caller,
            database: self.database,
            headers: self.headers,
        };
        let mut dispatcher = Dispatcher::new(client, self.version, outbox.clone());
        {
            let mut writing = pin!(writer.run());
            let close = tokio::select! {
                close = dispatcher.run(&mut reader, is_ending) => close,
                _ = &mut writing => return dispatcher.abort().await,
            };
            log::debug!(close:%; "closing a WebSocket");
            outbox.close(close);
            // Errors from here on mean that the client is gone.
            let flushing = async { timeout(CLOSE_TIMEOUT, writing).await.is_ok() };
            tokio::join!(dispatcher.abort(), flushing);
        }
        let _ = timeout(CLOSE_TIMEOUT, transport::linger(reader, writer)).await;
    }
}
