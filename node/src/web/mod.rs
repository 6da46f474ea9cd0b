//! The HTTP front end.
//!
//! The crate `ferrolite-http` implements the APIs and reaches the node through [`node_adapter::NodeAdapter`].
//! [`session`] runs SQL in sessions that the [`pool`] keeps between requests. [`files`] transfers whole databases and
//! [`changes`] serves the change feed. [`metrics`] provides Prometheus metrics, and [`overview`] the report
//! for the status page.

mod admin;
mod changes;
mod drain;
mod files;
mod gate;
mod lost_pragmas;
mod metrics;
mod missing_table;
mod node_adapter;
mod overview;
mod permit;
mod pool;
mod probe;
mod readiness;
mod replicas;
mod session;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ferrolite_http::{Options, Server};
use ferrolite_socket::Socket;

use self::gate::Gate;
use self::node_adapter::NodeAdapter;
use self::overview::History;
use crate::context::Context;
use crate::replica::handle::Handle;
use crate::users::{Caller, Users};

/// The response to HTTP requests if the node has no server.
pub(crate) const DISABLED: &str =
    "HTTP is disabled by --no-http; use a dqlite client, or run `ferrolite settings unset no-http`";

/// The HTTP server of a node.
pub(crate) struct Web {
    server: Server<NodeAdapter>,
    handle: Handle,
    users: Arc<Users>,
    history: Arc<History>,
    /// The bytes written to all clients, by which the shutdown sees whether responses still make progress.
    written: Arc<AtomicU64>,
    is_enabled: AtomicBool,
}

impl fmt::Debug for Web {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Web")
    }
}

impl Web {
    /// Returns `None` only in a build without HTTP.
    #[allow(clippy::unnecessary_wraps)]
    pub(crate) fn new(context: Arc<Context>) -> Option<Arc<Self>> {
        let users = Arc::clone(&context.users);
        let (handle, history) = (context.handle.clone(), Arc::<History>::default());
        let mut options = Options::default();
        // An idle stream may block writers for as long as any other client.
        let idle = context.settings().idle_writer;
        if !idle.is_zero() {
            options.limits.stream = idle;
        }
        let pool = Arc::<pool::Pool>::default();
        let view = NodeAdapter::new(context, Arc::clone(&pool), Arc::clone(&history));
        let server = Server::new(Arc::new(view), options);
        pool.notice
            .get_or_init(|| Box::new(server.large_allocation_notice()));
        let web = Arc::new(Self {
            server,
            handle,
            users,
            history,
            written: Arc::default(),
            is_enabled: AtomicBool::new(false),
        });
        web.handle
            .store
            .settings
            .observe(&web, Self::follow_settings);
        Some(web)
    }

    fn follow_settings(&self) {
        let options = self.handle.store.settings.options();
        let applied = crate::settings::of_http(&options)
            .map(|(browsers, compatibility)| self.server.reconfigure(browsers, compatibility))
            .inspect_err(
                |reason| log::error!(reason:%; "cannot use the cluster's settings; disabling HTTP"),
            );
        self.is_enabled.store(
            applied.is_ok() && !options.is_http_disabled,
            Ordering::Relaxed,
        );
    }

    /// Whether the settings allow new connections.
    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }

    /// Records the recent history for the status page, for as long as the node runs.
    pub(crate) fn remember(&self) -> impl Future<Output = ()> + Send + 'static {
        let (handle, history) = (self.handle.clone(), Arc::clone(&self.history));
        async move { history.keep(&handle).await }
    }

    /// Serves a connection until it closes. `received` holds the bytes that were already read.
    pub(crate) async fn serve(&self, received: Bytes, socket: Socket, caller: Caller) {
        // Refusals during the shutdown are no progress. Clients that keep reconnecting would prolong it forever.
        let written = (!self.server.is_ending()).then(|| Arc::clone(&self.written));
        let (stream, caller) = Gate::new(&self.users, &received, socket, caller, written);
        let _present = self.handle.store.counters.http.enter();
        let reset = Arc::clone(&stream.reset);
        self.server
            .serve_with_reset(received, stream, caller, reset)
            .await;
    }

    /// Sends the heartbeats of blocked connections. Returns whether any connection has heartbeats.
    pub(crate) fn send_overdue_heartbeats(&self) -> bool {
        self.server.send_overdue_heartbeats()
    }

    /// The response to a cleartext request that begins with `head`, if it is a health [probe].
    pub(crate) fn probe(&self, head: &[u8]) -> Option<&'static [u8]> {
        let checks = || readiness::checks(&self.handle);
        probe::answer(head, || {
            !self.server.is_ending() && checks().iter().all(|it| it.problem.is_none())
        })
    }

    /// Shuts down gracefully, within the limits of [`drain::wait`]. Returns whether all responses and queued writes have finished.
    pub(crate) async fn end(&self, idle_timeout: Duration) -> bool {
        let sample = || drain::Sample {
            response_bytes: self.written.load(Ordering::Relaxed),
            queued_requests: self.server.queued_requests(),
            has_leader: self.handle.status().leader.is_some(),
        };
        let is_drained = drain::wait(self.server.end(), idle_timeout, sample).await;
        self.server.close_queue();
        let requests = self.server.queued_requests();
        if requests > 0 {
            log::error!(requests; "queued writes may be lost: they were not committed before the shutdown");
        }
        is_drained
    }
}
