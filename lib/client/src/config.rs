//! Client configuration: a builder whose defaults suit a cluster on a local network.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_wire::{Secret, heartbeat};

use crate::access::{Access, ClientCredentials, Login};
use crate::host::{Host, Successor};
use crate::identity::Identity;
use crate::stale::Staleness;
use crate::{Client, Error, Node, Result, StaleClient};

/// The name of the default database.
pub const DEFAULT_DATABASE: &str = "main";

/// Settings of a [`Client`].
#[derive(Debug, Clone)]
pub(crate) struct Config {
    pub(crate) connect_timeout: Duration,
    pub(crate) answer_timeout: Option<Duration>,
    pub(crate) silence_timeout: Duration,
    pub(crate) retry_deadline: Duration,
    pub(crate) retry_writes: bool,
    pub(crate) resolves_outcomes: bool,
    pub(crate) is_read_only: bool,
    pub(crate) identity: Identity,
    pub(crate) max_connections: usize,
    pub(crate) max_answer_bytes: u64,
    /// The SQL that each connection runs first.
    pub(crate) setup: Option<Arc<str>>,
    /// The TLS credentials, or `None` for plaintext.
    pub(crate) credentials: Option<Arc<ClientCredentials>>,
    pub(crate) login: Option<Login>,
    /// The embedded node that opens all connections, if any.
    pub(crate) host: Option<Arc<dyn Host>>,
    pub(crate) successor: Option<Arc<dyn Successor>>,
}

/// A builder that configures and connects a [`Client`].
#[derive(Debug, Clone)]
#[must_use = "a builder does nothing until `connect`"]
pub struct Builder {
    servers: Vec<String>,
    database: String,
    pub(crate) access: Access,
    pub(crate) config: Config,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            servers: Vec::new(),
            database: DEFAULT_DATABASE.to_owned(),
            access: Access::default(),
            config: Config {
                connect_timeout: Duration::from_secs(2),
                answer_timeout: None,
                silence_timeout: Duration::from_secs(3),
                retry_deadline: Duration::from_secs(10),
                retry_writes: false,
                resolves_outcomes: true,
                is_read_only: false,
                identity: Identity::default(),
                max_connections: 16,
                max_answer_bytes: 1024 * 1024 * 1024,
                setup: None,
                credentials: None,
                login: None,
                host: None,
                successor: None,
            },
        }
    }
}

impl Builder {
    /// Adds seed servers for leader discovery, as `HOST:PORT`, `unix:PATH`, or `@NAME` for an abstract Unix socket. One
    /// reachable server is enough; the client discovers the others.
    pub fn servers<S: Into<String>>(mut self, servers: impl IntoIterator<Item = S>) -> Self {
        self.servers.extend(servers.into_iter().map(Into::into));
        self.config.identity = Identity::default();
        self
    }

    /// Accepts only the cluster to which the clients of `other` belong. Not part of the stable API.
    #[doc(hidden)]
    pub fn same_cluster_as(mut self, other: &Self) -> Self {
        self.config.identity = other.config.identity.clone();
        self
    }

    /// The identity of that cluster, once it is known. Not part of the stable API.
    #[doc(hidden)]
    pub fn cluster_identity(&self) -> Option<u64> {
        self.config.identity.cluster()
    }

    /// Sets whether the client asks the next leader about a write whose response was lost, until the
    /// [retry deadline](Self::retry_deadline). Otherwise it reports an unknown outcome at once. Default: true.
    pub fn resolve_outcomes(mut self, resolves: bool) -> Self {
        self.config.resolves_outcomes = resolves;
        self
    }

    /// Sets the database, which is created when it is first opened. Default: [`DEFAULT_DATABASE`].
    pub fn database(mut self, name: impl Into<String>) -> Self {
        self.database = name.into();
        self
    }

    /// Logs in with a password.
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.access.login = Some(Login {
            name: name.into(),
            secret: Secret(password.into()),
        });
        self
    }

    /// Logs in with a token, which identifies its user. A client string is a token that also enables TLS and identifies the cluster. The
    /// cluster secret serves as one until there are users.
    pub fn token(self, token: impl Into<String>) -> Self {
        self.user("", token)
    }

    /// Sets the timeout for one server to accept a connection and report the leader. Default: 2 s.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.config.connect_timeout = timeout;
        self
    }

    /// Sets the timeout for a response, or for its next part. On expiry the connection is closed, so choose a value
    /// above the run time of the longest statement. Default: unlimited if the server sends
    /// [heartbeats](Self::silence_timeout), otherwise 60 s.
    pub fn answer_timeout(mut self, timeout: Duration) -> Self {
        self.config.answer_timeout = Some(timeout);
        self
    }

    /// Sets how long a connection may be silent before it is considered lost. This does not limit statements, because a
    /// busy server sends two heartbeats per second. With dqlite it applies to TCP keepalive.
    /// Minimum: 1 s. Default: 3 s.
    pub fn silence_timeout(mut self, timeout: Duration) -> Self {
        self.config.silence_timeout = timeout.max(2 * heartbeat::INTERVAL);
        self
    }

    /// Sets how long a call keeps searching for a leader and retrying safe requests. Default: 10 s.
    pub fn retry_deadline(mut self, deadline: Duration) -> Self {
        self.config.retry_deadline = deadline;
        self
    }

    /// Sets whether a single write with an unknown outcome is retried. The write may then be applied twice, so enable
    /// this only for idempotent writes. Transactions and scripts are never retried. Default: off.
    pub fn retry_writes(mut self, retry: bool) -> Self {
        self.config.retry_writes = retry;
        self
    }

    /// Sets SQL that each connection runs after it has opened its database, such as PRAGMAs, ATTACH or temporary views.
    /// It also applies to sessions, and to the clients that are derived from this one. If it fails, so does the call that
    /// needed the connection. It must not leave a transaction open. Creating a temporary object waits for the write lock.
    /// `PRAGMA busy_timeout` is not sent to dqlite.
    ///
    /// ```no_run
    /// # async fn example(builder: ferrolite_client::Builder) -> ferrolite_client::Result<()> {
    /// let db = builder.connection_setup("PRAGMA busy_timeout = 500; ATTACH 'archive' AS archive").connect().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn connection_setup(mut self, sql: impl Into<String>) -> Self {
        self.config.setup = Some(sql.into().into());
        self
    }

    /// Sets the maximum number of pooled connections, at least 1. Further calls wait for a free connection, and fail with
    /// [`Error::PoolExhausted`] at the [retry deadline](Self::retry_deadline). Default: 16.
    ///
    /// Unless the maximum is 1, writers that wait for the lock cannot block reads: an eighth of the connections, rounded
    /// up, is reserved for reads, and they may open one more while a deferred transaction runs a write.
    pub fn max_connections(mut self, connections: usize) -> Self {
        self.config.max_connections = connections.max(1);
        self
    }

    /// Sets the maximum size of one response message in bytes. This limits the size of a row, and of the whole database
    /// in a dump. Default: 1 GiB.
    pub fn max_answer_bytes(mut self, bytes: u64) -> Self {
        self.config.max_answer_bytes = bytes;
        self
    }

    /// Connects through an embedded node. Not part of the stable API.
    #[doc(hidden)]
    pub fn host(mut self, host: Arc<dyn Host>) -> Self {
        self.config.host = Some(host);
        self
    }

    /// Sets what happens when a server refuses the connection. Not part of the stable API.
    #[doc(hidden)]
    pub fn successor(mut self, successor: Arc<dyn Successor>) -> Self {
        self.config.successor = Some(successor);
        self
    }

    /// Returns the client of an embedded node without connecting it. Not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn embedded_client(mut self) -> Client {
        self.config.login = self.access.login;
        Client::new(self.servers, self.database, self.config)
    }

    /// Connects to one specific server. The cluster need not have a leader.
    ///
    /// # Errors
    /// Returns [`Error::Connect`] if the server is unreachable, and [`Error::Denied`] if it rejects the client or is
    /// not trusted.
    pub async fn node(&self, address: &str) -> Result<Node> {
        Node::connect(address, &self.config()?).await
    }

    fn config(&self) -> Result<Config> {
        let (credentials, login) = self.access.resolve()?;
        Ok(Config {
            credentials,
            login,
            ..self.config.clone()
        })
    }

    /// Finds the leader and connects to it.
    ///
    /// # Errors
    /// - [`Error::NoLeader`] if no leader is found within the retry deadline.
    /// - [`Error::Misuse`] if no server was given.
    /// - `Error::Certificates` if the client's certificates are unusable.
    /// - [`Error::Denied`] if all servers reject the client.
    pub async fn connect(self) -> Result<Client> {
        self.into_client()?.start().await
    }

    /// Connects to any server for stale reads. Unlike [`connect`](Self::connect) followed by [`Client::stale`], this
    /// needs no leader.
    ///
    /// # Errors
    /// Returns [`Error::NoServer`] if no server is found within the retry deadline. Otherwise the same as
    /// [`connect`](Self::connect).
    pub async fn connect_stale(self, staleness: impl Into<Staleness>) -> Result<StaleClient> {
        let client = self.into_client()?.stale(staleness);
        client.start().await
    }

    fn into_client(self) -> Result<Client> {
        if self.servers.is_empty() && self.config.host.is_none() {
            return Err(Error::Misuse("at least one server address is required"));
        }
        let config = self.config()?;
        Ok(Client::new(self.servers, self.database, config))
    }
}
