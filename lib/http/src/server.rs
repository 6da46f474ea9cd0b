//! Connections, from the first request to a graceful end.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use hyper::http::HeaderValue;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;

use crate::connection::Connection;
use crate::cross_origin::Browsers;
use crate::heartbeat;
use crate::limits::Limits;
use crate::node::Node;
use crate::service::Service;

/// The most that the head of a request may take, in bytes.
const HEAD_BYTES: usize = 128 << 10;

/// How a server behaves.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// What clients may take.
    pub limits: Limits,
    /// The origin whose pages may use the node from a browser; `*` is any. The node's own always may.
    pub allowed_origin: Option<HeaderValue>,
}

/// Whether a connection that begins with this byte speaks HTTP: every method begins with a letter. Neither the versions of dqlite's protocol
/// nor TLS do.
pub fn is_http(first: u8) -> bool {
    first.is_ascii_uppercase()
}

/// The HTTP side of a node.
pub struct Server<N: Node> {
    service: Arc<Service<N>>,
    /// Every connection listens to it.
    is_ending: watch::Sender<bool>,
}

impl<N: Node> Server<N> {
    /// The HTTP side of `node`.
    pub fn new(node: Arc<N>, options: Options) -> Self {
        Self::with_browsers(node, options, Browsers::default())
    }

    /// The HTTP side of `node`, with further origins and host names for browsers.
    pub fn with_browsers(node: Arc<N>, options: Options, browsers: Browsers) -> Self {
        Self {
            service: Arc::new(Service::new(node, options, browsers)),
            is_ending: watch::Sender::new(false),
        }
    }

    /// Serves a connection of `caller` until it ends. What was `received` on it already, to tell that it [is HTTP](is_http), comes first.
    pub async fn serve(
        &self,
        received: Bytes,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        caller: N::Caller,
    ) {
        let limits = &self.service.options.limits;
        let has_heartbeats = Arc::new(AtomicBool::new(false));
        let stream = TokioIo::new(heartbeat::Sender::new(
            Connection::new(received, stream, limits.patience),
            Arc::clone(&has_heartbeats),
            self.is_ending.subscribe(),
        ));
        let foreign_keys = Arc::default();
        let service = service_fn(|request| {
            if heartbeat::is_requested(&request) {
                has_heartbeats.store(true, Ordering::Relaxed);
            }
            Arc::clone(&self.service).answer(request, caller.clone(), Arc::clone(&foreign_keys))
        });
        let mut connection = pin!(
            http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(limits.head)
                .max_buf_size(HEAD_BYTES)
                .serve_connection(stream, service)
        );
        let mut is_ending = self.is_ending.subscribe();
        let end = async { is_ending.wait_for(|is_ending| *is_ending).await.is_ok() };
        let ended = tokio::select! {
            ended = connection.as_mut() => Ok(ended),
            _ = end => {
                connection.as_mut().graceful_shutdown();
                tokio::time::timeout(limits.patience, connection).await
            }
        };
        match ended {
            Ok(Ok(())) => {}
            Ok(Err(error)) => log::debug!(error:%; "an HTTP connection ends"),
            Err(_) => log::debug!("an HTTP connection is broken off: the node ends"),
        }
    }

    /// Lets every connection finish the request that it is at, and no other, rolls back what waits for a next one, and writes what is queued. Returns when that is done; who
    /// has less time stops waiting.
    pub async fn end(&self) {
        self.is_ending.send_replace(true);
        self.is_ending.closed().await;
        self.service.streams.close();
        self.service.queue.drain().await;
    }
}
