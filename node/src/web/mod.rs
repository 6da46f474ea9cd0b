//! HTTP: what a node answers to those who speak it.
//!
//! The crate `ferrolite-http` has the APIs. It asks this room, whose [`node_adapter::NodeAdapter`] shows it the node: [`session`] runs its SQL, with sessions
//! that the [`pool`] keeps between requests, [`files`] moves whole databases, [`changes`] tells what changes in them, [`metrics`], [`counter_metrics`] and [`process`]
//! tell how busy the node is, and [`overview`] what the status page shows of it.

mod backup;
mod changes;
mod counter_metrics;
mod files;
mod gate;
mod metrics;
mod node_adapter;
mod overview;
mod permit;
mod pool;
mod probe;
mod process;
mod progress;
mod readiness;
mod session;
mod webhook;

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrolite_http::{Browsers, Options, Server};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

pub(crate) use self::gate::Gate;
use self::gate::HttpCaller;
use self::node_adapter::NodeAdapter;
use self::overview::History;
pub(crate) use self::probe::PROBE_BYTES;
use self::progress::Written;
use crate::context::Context;
use crate::peers::{Addresses, Connector, Identity};
use crate::replica::handle::Handle;

/// What the HTTP side is made of.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) context: Arc<Context>,
    pub(crate) identity: Arc<Identity>,
    /// Where the other nodes are.
    pub(crate) addresses: Arc<Addresses>,
    /// Connects to them.
    pub(crate) calls: Arc<Connector>,
}

/// The HTTP side of a node.
pub(crate) struct Web {
    server: Server<NodeAdapter>,
    handle: Handle,
    history: Arc<History>,
    written: Written,
}

impl fmt::Debug for Web {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Web")
    }
}

impl Web {
    pub(crate) fn new(parts: Parts, browsers: Browsers) -> Self {
        let (handle, history) = (parts.context.handle.clone(), Arc::new(History::new()));
        let mut options = Options::default();
        // As long as any other client may keep others from writing.
        let idle = parts.context.idle_writer;
        if !idle.is_zero() {
            options.limits.stream = idle;
        }
        let view = NodeAdapter::new(parts, Arc::clone(&history));
        Self {
            server: Server::with_browsers(Arc::new(view), options, browsers),
            handle,
            history,
            written: Written::default(),
        }
    }

    /// Remembers what the status page shows of the last minutes, for as long as the node runs.
    pub(crate) fn remember(&self) -> impl Future<Output = ()> + Send + 'static {
        let (handle, history) = (self.handle.clone(), Arc::clone(&self.history));
        async move { history.keep(&handle).await }
    }

    /// Serves a connection until it ends. What was `received` on it already comes first.
    pub(crate) async fn serve(
        &self,
        received: Bytes,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        caller: HttpCaller,
    ) {
        let _present = self.handle.store.counters.http.enter();
        let stream = self.written.on(stream);
        self.server.serve(received, stream, caller).await;
    }

    /// The answer to a request in clear text that begins with `head`, if it is a health [probe].
    pub(crate) fn probe(&self, head: &[u8]) -> Option<&'static [u8]> {
        let checks = || readiness::checks(&self.handle);
        probe::answer(head, || checks().iter().all(|it| it.problem.is_none()))
    }

    /// Lets every connection finish what it is at, unless nothing at all is written to any of them for as long as `idle_timeout`. Says whether
    /// all have finished.
    pub(crate) async fn end(&self, idle_timeout: Duration) -> bool {
        // Whoever follows a database would never come to an end.
        self.handle.journal.end();
        let mut ended = pin!(self.server.end());
        loop {
            let before = self.written.bytes();
            if timeout(idle_timeout, ended.as_mut()).await.is_ok() {
                return true;
            }
            if self.written.bytes() == before {
                return false;
            }
        }
    }
}
