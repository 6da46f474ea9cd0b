//! The sessions of a client: a few, each used by one call at a time.
//!
//! A session that comes back is kept unless its connection is closed. It may come back with an answer still
//! owed (a dropped stream, a rolled back transaction); the next user waits for that first. The session used last is
//! the first to be used again, so what a dropped transaction held is given back before the same client goes on.
//!
//! The sessions are with the leader, or, in the pool of a client whose reads may be [`stale`](crate::stale), with any server.

use std::collections::HashSet;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use crate::config::Config;
use crate::discovery::Servers;
use crate::session::OpenParams;
use crate::stale::PreferredServer;
use crate::{Error, Result, Session};

#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) config: Config,
    pub(crate) servers: Arc<Servers>,
    pub(crate) open_params: Arc<OpenParams>,
    /// Where it is read, if that may be stale.
    pub(crate) preferred: PreferredServer,
    idle: Mutex<Vec<Session>>,
    permits: Arc<Semaphore>,
}

impl Pool {
    pub(crate) fn new(config: Config, servers: Arc<Servers>, open_params: OpenParams) -> Arc<Self> {
        let permits = Arc::new(Semaphore::new(config.max_connections));
        Arc::new(Self {
            config,
            servers,
            open_params: Arc::new(open_params),
            preferred: PreferredServer::default(),
            idle: Mutex::new(Vec::new()),
            permits,
        })
    }

    /// A session with the leader, as far as is known: one that is idle, or a new one.
    ///
    /// # Errors
    /// [`Error::NoLeader`] once the deadline has passed.
    pub(crate) async fn checkout(self: &Arc<Self>, deadline: Instant) -> Result<PooledSession> {
        self.checkout_excluding(&HashSet::new(), deadline).await
    }

    /// The same, or one with any server but these, if reads may be stale.
    ///
    /// # Errors
    /// [`Error::NoLeader`], or [`Error::NoServer`], once the deadline has passed or no server is left.
    pub(crate) async fn checkout_excluding(
        self: &Arc<Self>,
        tried: &HashSet<String>,
        deadline: Instant,
    ) -> Result<PooledSession> {
        let permit = match timeout_at(deadline, self.permits.clone().acquire_owned()).await {
            Ok(Ok(permit)) => permit,
            Ok(Err(_)) | Err(_) => {
                return Err(Error::NoLeader {
                    waited: self.config.retry_deadline,
                    attempts: vec![format!(
                        "all {} connections are in use",
                        self.config.max_connections
                    )],
                });
            }
        };
        while let Some(mut session) = self.pop_idle() {
            if tried.contains(session.address()) || session.connection.looks_dead() {
                continue;
            }
            let connection = &mut session.connection;
            if connection.drain().await.is_ok()
                && connection.is_alive(self.config.connect_timeout).await
            {
                return Ok(PooledSession {
                    session,
                    pool: self.clone(),
                    _permit: permit,
                });
            }
            self.close_idle(session.address());
        }
        let connection = if self.open_params.staleness.is_none() {
            self.servers.find_leader(&self.config, deadline).await?
        } else {
            let preferred = self.preferred.server();
            let preferred = preferred.filter(|server| !tried.contains(server));
            let servers = &self.servers;
            let found = servers.find_reader(&self.config, preferred, tried, deadline);
            let found = found.await?;
            self.preferred.moved_to(found.address());
            found
        };
        let session = Session::new(connection, self.open_params.clone());
        Ok(PooledSession {
            session,
            pool: self.clone(),
            _permit: permit,
        })
    }

    fn pop_idle(&self) -> Option<Session> {
        self.idle.lock().pop()
    }

    /// Forgets that a server leads, and every idle session with it.
    pub(crate) fn not_leader(&self, address: &str) {
        self.servers.not_leader(address);
        self.close_idle(address);
    }

    /// Closes every idle session with a server. When one has gone silent, each of the others would cost another timeout.
    fn close_idle(&self, address: &str) {
        self.idle
            .lock()
            .retain(|session| session.address() != address);
    }
}

/// A session out of a pool; it goes back when this is dropped.
#[derive(Debug)]
pub(crate) struct PooledSession {
    /// A closed one takes its place when it goes back or is detached.
    session: Session,
    pool: Arc<Pool>,
    _permit: OwnedSemaphorePermit,
}

impl PooledSession {
    /// Takes the session out of the pool for good.
    pub(crate) fn detach(mut self) -> Session {
        std::mem::replace(&mut self.session, Session::closed())
    }
}

impl Deref for PooledSession {
    type Target = Session;

    fn deref(&self) -> &Session {
        &self.session
    }
}

impl DerefMut for PooledSession {
    fn deref_mut(&mut self) -> &mut Session {
        &mut self.session
    }
}

impl Drop for PooledSession {
    fn drop(&mut self) {
        self.session.connection.abandon();
        if self.session.connection.is_reusable() {
            let session = std::mem::replace(&mut self.session, Session::closed());
            self.pool.idle.lock().push(session);
        } else if self.session.connection.has_timed_out() {
            self.pool.close_idle(self.session.address());
        }
    }
}
