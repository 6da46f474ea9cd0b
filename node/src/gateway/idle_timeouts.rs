//! How long a client may be silent with what it keeps from others.

use std::future::pending;
use std::task::Poll;
use std::time::Duration;

use tokio::time::error::Elapsed;
use tokio::time::timeout;

use super::Connection;
use super::inbox::{Inbox, Received};
use crate::sessions::client_database::ClientDatabase;
use crate::sessions::snapshots;

/// A client that has sent nothing for this long keeps no pages in memory.
const TRIM_AFTER: Duration = Duration::from_secs(10);
/// A client that has sent nothing for this long releases its database if the node requests that.
const RELEASE_AFTER: Duration = Duration::from_millis(250);

impl Connection {
    /// The next message; none when there will be no more, or none came for too long while others may be waiting for what
    /// this client keeps from them.
    pub(super) async fn next_message(&mut self, inbox: &mut Inbox) -> Option<Received> {
        // A busy client with many databases must not keep them all open.
        if self.databases.len() > 1 {
            self.release_databases();
        }
        loop {
            let held: Vec<_> = self
                .databases
                .iter()
                .filter_map(ClientDatabase::held)
                .collect();
            if held.is_empty() {
                return self.next_in_time(inbox).await;
            }
            tokio::select! {
                biased;
                message = self.next_in_time(inbox) => return message,
                () = snapshots::any_revoked(held) => {}
            }
            self.databases
                .iter_mut()
                .for_each(ClientDatabase::end_if_revoked);
        }
    }

    async fn next_in_time(&mut self, inbox: &mut Inbox) -> Option<Received> {
        if !self.blocks_others() {
            return self.next_of_idle(inbox).await;
        }
        tokio::select! {
            biased;
            () = self.interrupts.ended() => None,
            message = inbox.next_soon() => message,
            () = self.idle_timeout_expires() => None,
        }
    }

    /// Waits until the client has been silent for longer than it may, in the middle of what it has begun.
    async fn idle_timeout_expires(&self) {
        let (limit, for_writers) = (self.context.idle_transaction, self.context.idle_writer);
        if !for_writers.is_zero() && (limit.is_zero() || for_writers < limit) {
            // One after the other: in the ordinary case the client goes on at once, and none of it is needed.
            tokio::time::sleep(for_writers).await;
            tokio::select! {
                name = self.keeps_writers_waiting() => {
                    log::warn!(
                        limit_ms = for_writers.as_millis(),
                        database = name;
                        "a client was silent for too long in a transaction while others waited to write; it is rolled back and the connection closed"
                    );
                    return;
                }
                () = sleep_unless_zero(limit.saturating_sub(for_writers)) => {}
            }
        } else {
            sleep_unless_zero(limit).await;
        }
        log::warn!(
            limit_ms = limit.as_millis();
            "a client left a transaction open for too long; it is rolled back and the connection closed"
        );
    }

    /// Waits until somebody wants to write to a database whose write lock the client has, and returns the database's name.
    async fn keeps_writers_waiting(&self) -> String {
        let kept = self
            .databases
            .iter()
            .filter_map(ClientDatabase::keeps_write_lock_of);
        let mut wanted: Vec<_> = kept
            .map(|database| {
                Box::pin(async move {
                    database.wanted().await;
                    database.name.clone()
                })
            })
            .collect();
        std::future::poll_fn(|context| {
            let mut ready = wanted
                .iter_mut()
                .map(|wanted| wanted.as_mut().poll(context));
            ready.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await
    }

    /// The next message of a client that keeps nothing from others. If it takes long, what is open here only for this client
    /// is not to stay open.
    async fn next_of_idle(&mut self, inbox: &mut Inbox) -> Option<Received> {
        if self.databases.iter().any(ClientDatabase::is_idle_follower) {
            let idle = self.context.handle.following.idle();
            if let Ok(message) = self.next_within(idle, inbox).await {
                return message;
            }
            for database in &mut self.databases {
                if database.is_idle_follower() {
                    database.park();
                }
            }
        }
        if let Ok(message) = self.next_within(TRIM_AFTER, inbox).await {
            return message;
        }
        for database in &mut self.databases {
            database.rest();
        }
        self.next_releasing(inbox).await
    }

    async fn next_within(
        &mut self,
        limit: Duration,
        inbox: &mut Inbox,
    ) -> Result<Option<Received>, Elapsed> {
        match timeout(limit.min(RELEASE_AFTER), inbox.next()).await {
            Err(_) => {
                timeout(
                    limit.saturating_sub(RELEASE_AFTER),
                    self.next_releasing(inbox),
                )
                .await
            }
            message => message,
        }
    }

    /// The next message. Until it arrives, databases are released when the node requests that.
    async fn next_releasing(&mut self, inbox: &mut Inbox) -> Option<Received> {
        let mut requests = self.context.handle.registry.release_requests();
        loop {
            self.release_databases();
            let can_release = self.databases.iter().any(ClientDatabase::can_release);
            tokio::select! {
                biased;
                message = inbox.next() => return message,
                Ok(()) = requests.changed(), if can_release => {}
            }
        }
    }

    fn release_databases(&mut self) {
        for database in &mut self.databases {
            database.release_if_requested();
        }
    }

    /// Whether a transaction is open, or an import under way.
    fn blocks_others(&self) -> bool {
        self.import.is_some()
            || self.preparing.is_some()
            || self.databases.iter().any(ClientDatabase::in_transaction)
    }
}

/// Waits for the time `limit`; for ever if that is zero.
async fn sleep_unless_zero(limit: Duration) {
    if limit.is_zero() {
        pending().await
    } else {
        tokio::time::sleep(limit).await;
    }
}
