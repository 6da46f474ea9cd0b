//! Hrana over WebSocket, in versions 1, 2 and 3 with JSON encoding.
//!
//! A socket ends at the node that accepted it, and survives leader changes.
//!
//! The [`dispatcher`] receives [`protocol`] messages from the [`transport`], expands [`stored_sql`], and queues each
//! request for the [`worker`] of its [`stream`]. The stream runs it, whole or as a [`cursor`], as one call of the Rust
//! client's [`Driver`](ferrolite_client::driver::Driver), which guards a lost transaction and restores settings in a new session.
//!
//! The driver's link, [`upstream`], is Hrana over HTTP. Both variants therefore share authorization, forwarding, the resolution of
//! outcomes, and the code that runs a request on the leader.

mod cursor;
mod dispatcher;
mod fragmenter;
mod meter;
mod protocol;
mod stored_sql;
mod stream;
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
