//! Hrana over WebSocket, in versions 1, 2 and 3 with JSON encoding.
//!
//! A socket ends at the node that accepted it, which translates its requests to Hrana over HTTP. Both variants therefore
//! share authorization, forwarding, retries and the resolution of outcomes, and a socket survives leader changes.
//!
//! The Rust client's `Driver` cannot take that place. Its protocol cannot act for a client that a certificate or a local socket
//! identifies, cannot undo a write whose result JSON cannot encode, and needs a round trip for each step of a batch.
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

use tokio::sync::watch;
use tokio::time::timeout;

use self::dispatcher::Dispatcher;
use crate::hrana::handshake::Upgrade;
use crate::node::erased::Caller;
use crate::service::{Client, Service};

/// How long each step of closing a socket may take.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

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
        let (limits, budget) = (&service.context.limits, service.context.body_budget.clone());
        let (mut reader, mut writer, outbox) =
            transport::open(connection, limits, budget, service.context.memory.clone()).await;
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
