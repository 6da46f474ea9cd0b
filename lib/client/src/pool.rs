//! The connection pool. Each session is used by one call at a time.
//!
//! A returned session is kept unless its connection is closed. It may still have an outstanding response (from a
//! dropped stream or transaction), which the next call drains first. Sessions are reused in LIFO order, so the locks of
//! a dropped transaction are released before the same client continues.
//!
//! Sessions connect to the leader, or to any server in the pool of a [`stale`](crate::stale) client.

use std::collections::HashSet;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use crate::config::Config;
use crate::connection::Connection;
use crate::discovery::{Servers, connect_to};
use crate::session::OpenParams;
use crate::stale::PreferredServer;
use crate::{Error, Result, Session};

#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) config: Config,
    pub(crate) servers: Arc<Servers>,
    pub(crate) open_params: Arc<OpenParams>,
    /// The server that stale reads are sent to.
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

    /// Returns an idle or new session with the last known leader.
    ///
    /// # Errors
    /// Returns [`Error::NoLeader`] once the deadline has passed.
    pub(crate) async fn checkout(self: &Arc<Self>, deadline: Instant) -> Result<PooledSession> {
        self.checkout_excluding(&HashSet::new(), deadline).await
    }

    /// Like [`checkout`](Self::checkout). For stale reads, uses any server that is not in `tried`.
    ///
    /// # Errors
    /// Returns [`Error::NoLeader`] or [`Error::NoServer`] once the deadline has passed or no server is left.
    pub(crate) async fn checkout_excluding(
        self: &Arc<Self>,
        tried: &HashSet<String>,
        deadline: Instant,
    ) -> Result<PooledSession> {
        let permit = self.acquire(deadline).await?;
        let replica = self.local_replica(tried);
        while let Some(mut session) = self.pop_idle(replica) {
            if tried.contains(session.address()) || session.connection.looks_dead() {
                continue;
            }
            if self.is_ready(&mut session).await {
                return Ok(PooledSession {
                    session,
                    pool: self.clone(),
                    _permit: permit,
                });
            }
            self.close_idle(session.address());
        }
        let connection = Box::pin(self.connect(replica, tried, deadline)).await?;
        let session = Session::new(connection, self.open_params.clone());
        Ok(PooledSession {
            session,
            pool: self.clone(),
            _permit: permit,
        })
    }

    /// Returns an idle or new session with one server. The inner error is the failure to connect to it.
    ///
    /// # Errors
    /// Returns [`Error::NoLeader`] if all connections are in use until the deadline.
    pub(crate) async fn checkout_at(
        self: &Arc<Self>,
        address: &str,
        deadline: Instant,
    ) -> Result<Result<PooledSession>> {
        let permit = self.acquire(deadline).await?;
        let pooled = |session| PooledSession {
            session,
            pool: self.clone(),
            _permit: permit,
        };
        if let Some(mut session) = self.pop_idle(Some(address)) {
            if !session.connection.looks_dead() && self.is_ready(&mut session).await {
                return Ok(Ok(pooled(session)));
            }
            self.close_idle(address);
        }
        let connection = Box::pin(connect_to(address, &self.config)).await;
        Ok(connection.map(|it| pooled(Session::new(it, self.open_params.clone()))))
    }

    /// Discards the outstanding responses of an idle session, and returns whether it can be used.
    async fn is_ready(&self, session: &mut Session) -> bool {
        let connection = &mut session.connection;
        connection.drain().await.is_ok() && connection.is_alive(self.config.connect_timeout).await
    }

    async fn acquire(&self, deadline: Instant) -> Result<OwnedSemaphorePermit> {
        if let Err(stopped) = self.servers.check_host() {
            self.idle.lock().clear();
            return Err(stopped);
        }
        match self.permits.clone().try_acquire_owned() {
            Ok(permit) => Ok(permit),
            Err(_) => Box::pin(self.wait_for_permit(deadline)).await,
        }
    }

    async fn wait_for_permit(&self, deadline: Instant) -> Result<OwnedSemaphorePermit> {
        match timeout_at(deadline, self.permits.clone().acquire_owned()).await {
            Ok(Ok(permit)) => Ok(permit),
            Ok(Err(_)) | Err(_) => Err(Error::NoLeader {
                waited: self.config.retry_deadline,
                attempts: vec![format!(
                    "all {} connections are in use",
                    self.config.max_connections
                )],
            }),
        }
    }

    /// The address of the embedded node, if it is the first choice for this pool's reads.
    fn local_replica(&self, tried: &HashSet<String>) -> Option<&str> {
        self.open_params.staleness?;
        let replica = self.config.host.as_ref()?.replica();
        replica.filter(|address| !tried.contains(*address))
    }

    /// Takes the most recently used idle session, with this server if one is given.
    fn pop_idle(&self, server: Option<&str>) -> Option<Session> {
        let mut idle = self.idle.lock();
        let is_wanted = |session: &Session| server.is_none_or(|it| it == session.address());
        let position = idle.iter().rposition(is_wanted)?;
        Some(idle.remove(position))
    }

    async fn connect(
        &self,
        replica: Option<&str>,
        tried: &HashSet<String>,
        deadline: Instant,
    ) -> Result<Connection> {
        if self.open_params.staleness.is_none() {
            return self.servers.find_leader(&self.config, deadline).await;
        }
        let found = match replica {
            Some(address) => Connection::open_monitored(address, &self.config).await?,
            None => {
                let preferred = self.preferred.server();
                let preferred = preferred.filter(|server| !tried.contains(server));
                let servers = &self.servers;
                let found = servers.find_reader(&self.config, preferred, tried, deadline);
                found.await?
            }
        };
        self.preferred.moved_to(found.address());
        Ok(found)
    }

    /// Records that a server is not the leader, and closes its idle sessions.
    pub(crate) fn not_leader(&self, address: &str) {
        self.servers.not_leader(address);
        self.close_idle(address);
    }

    /// Closes all idle sessions with a server. If one of them has timed out, each of the others would cost another
    /// timeout.
    fn close_idle(&self, address: &str) {
        self.idle
            .lock()
            .retain(|session| session.address() != address);
    }
}

/// A session that returns to its pool when it is dropped.
#[derive(Debug)]
pub(crate) struct PooledSession {
    /// Replaced by a closed session when it is returned or detached.
    session: Session,
    pool: Arc<Pool>,
    _permit: OwnedSemaphorePermit,
}

impl PooledSession {
    /// Removes the session from the pool permanently.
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
