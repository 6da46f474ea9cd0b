//! How a client behaves: a builder with defaults that suit a cluster on a local network.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_tls::{ClientCredentials, Files};
use ferrolite_wire::{Secret, heartbeat};

use crate::access::{Access, Encryption, Login};
use crate::stale::Staleness;
use crate::{Client, Error, Node, Result, StaleClient};

/// The database that a client uses unless told otherwise.
pub const DEFAULT_DATABASE: &str = "main";

/// Settings of a [`Client`].
#[derive(Debug, Clone)]
pub(crate) struct Config {
    pub(crate) connect_timeout: Duration,
    pub(crate) answer_timeout: Option<Duration>,
    pub(crate) silence_timeout: Duration,
    pub(crate) retry_deadline: Duration,
    pub(crate) retry_writes: bool,
    pub(crate) max_connections: usize,
    pub(crate) max_answer_bytes: u64,
    /// For TLS; without them the client speaks in clear text.
    pub(crate) credentials: Option<Arc<ClientCredentials>>,
    pub(crate) login: Option<Login>,
}

/// Collects the settings of a [`Client`] and connects it.
#[derive(Debug, Clone)]
#[must_use = "a builder does nothing until `connect`"]
pub struct Builder {
    servers: Vec<String>,
    database: String,
    access: Access,
    config: Config,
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
                max_connections: 16,
                max_answer_bytes: 1024 * 1024 * 1024,
                credentials: None,
                login: None,
            },
        }
    }
}

impl Builder {
    /// Adds servers to ask for the leader, as `HOST:PORT`, or on their machine by a Unix socket: `unix:PATH`, or `@NAME` for an
    /// abstract one. One that lives is enough: the others are learned.
    pub fn servers<S: Into<String>>(mut self, servers: impl IntoIterator<Item = S>) -> Self {
        self.servers.extend(servers.into_iter().map(Into::into));
        self
    }

    /// The database to use; it is created when it is first opened. Default: [`DEFAULT_DATABASE`].
    pub fn database(mut self, name: impl Into<String>) -> Self {
        self.database = name.into();
        self
    }

    /// Speaks TLS with servers whose certificates are in this PEM file, or signed by one of them. Without it, and without
    /// [`certificates`](Self::certificates), the client speaks in clear text.
    pub fn trusted(mut self, file: impl Into<PathBuf>) -> Self {
        self.access.encryption = Encryption::Trusted(file.into());
        self
    }

    /// Speaks TLS, and shows a certificate of the client's own. The files are read again when they change.
    pub fn certificates(mut self, files: Files) -> Self {
        self.access.encryption = Encryption::Own(files, None);
        self
    }

    /// Like [`certificates`](Self::certificates), and rejects servers whose certificates are listed in the file `revoked`, which holds
    /// certificates or certificate revocation lists.
    pub fn certificates_with_revocations(
        mut self,
        files: Files,
        revoked: impl Into<PathBuf>,
    ) -> Self {
        self.access.encryption = Encryption::Own(files, Some(revoked.into()));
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

    /// Logs in with a token, which says itself whose it is.
    pub fn token(self, token: impl Into<String>) -> Self {
        self.user("", token)
    }

    /// How long one server may take to accept a connection and to say who leads. Default: 2 s.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.config.connect_timeout = timeout;
        self
    }

    /// How long an answer, or its next part, may take. The connection is then closed, so set it above the longest statement.
    /// Default: no limit with a server that sends [heartbeats](Self::silence_timeout), otherwise 60 s.
    pub fn answer_timeout(mut self, timeout: Duration) -> Self {
        self.config.answer_timeout = Some(timeout);
        self
    }

    /// How long a connection may deliver nothing before it counts as lost. This does not limit statements: a server sends two
    /// heartbeats a second while it works. With dqlite and older releases it applies to TCP keepalive. At least 1 s. Default: 3 s.
    pub fn silence_timeout(mut self, timeout: Duration) -> Self {
        self.config.silence_timeout = timeout.max(2 * heartbeat::INTERVAL);
        self
    }

    /// How long a call goes on looking for a leader and retrying what is safe to retry. Default: 10 s.
    pub fn retry_deadline(mut self, deadline: Duration) -> Self {
        self.config.retry_deadline = deadline;
        self
    }

    /// Whether a single write whose outcome is unknown is sent again. It may then take effect twice: for
    /// writes that are idempotent. Transactions and scripts are never sent again. Default: no.
    pub fn retry_writes(mut self, retry: bool) -> Self {
        self.config.retry_writes = retry;
        self
    }

    /// How many connections the client may hold at once, at least 1; further calls wait for one. Default: 16.
    pub fn max_connections(mut self, connections: usize) -> Self {
        self.config.max_connections = connections.max(1);
        self
    }

    /// The largest single message that is accepted from a server, in bytes: a bound for a row, and for the whole
    /// database in a dump. Default: 1 GiB.
    pub fn max_answer_bytes(mut self, bytes: u64) -> Self {
        self.config.max_answer_bytes = bytes;
        self
    }

    /// Connects to one server, whether it leads or not, and whether or not anybody does.
    ///
    /// # Errors
    /// [`Error::Connect`] if it cannot be reached, [`Error::Denied`] if it does not let this client in, or is not believed.
    pub async fn node(&self, address: &str) -> Result<Node> {
        Node::connect(address, &self.config()?).await
    }

    fn config(&self) -> Result<Config> {
        Ok(Config {
            credentials: self.access.encryption.credentials()?,
            login: self.access.login.clone(),
            ..self.config.clone()
        })
    }

    /// Finds the leader and connects to it.
    ///
    /// # Errors
    /// [`Error::NoLeader`] if none is found within the retry deadline, [`Error::Misuse`] without any server,
    /// [`Error::Certificates`] if there is something wrong with the client's own, [`Error::Denied`] if it is let in nowhere.
    pub async fn connect(self) -> Result<Client> {
        if self.servers.is_empty() {
            return Err(Error::Misuse("name at least one server to connect to"));
        }
        let config = self.config()?;
        Client::start(self.servers, self.database, config).await
    }

    /// Connects to any server, for reads that may be stale. That takes no leader, unlike [`Client::stale`] of a client that
    /// had to find one first.
    ///
    /// # Errors
    /// [`Error::NoServer`] if none is found within the retry deadline; otherwise as [`connect`](Self::connect).
    pub async fn connect_stale(self, staleness: impl Into<Staleness>) -> Result<StaleClient> {
        if self.servers.is_empty() {
            return Err(Error::Misuse("name at least one server to connect to"));
        }
        let config = self.config()?;
        StaleClient::start(self.servers, self.database, config, staleness.into()).await
    }
}
