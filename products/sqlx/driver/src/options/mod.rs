//! The settings of a connection.

mod sqlite;
mod throwaway;
mod url;

use std::borrow::Cow;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_client::{Builder, Client};
use log::LevelFilter;
use sqlx_core::connection::{ConnectOptions, LogSettings};
use sqlx_core::executor::Executor;
use sqlx_core::sql_str::AssertSqlSafe;
use sqlx_core::{Error, Result, Url};

pub use self::sqlite::{AutoVacuum, JournalMode, LockingMode, Synchronous};
pub(crate) use self::throwaway::{PREFIX, Throwaway, cluster};
use crate::FerroliteConnection;
use crate::error::convert;

const DEFAULT_CACHE_CAPACITY: usize = 100;

/// Where a database is, and how its connections are set up.
///
/// Parse it from `ferrolite://[USER:PASSWORD@]HOST:PORT,…/DATABASE?OPTIONS`, or use [`from_client`](Self::from_client).
#[derive(Clone)]
pub struct FerroliteConnectOptions {
    source: Source,
    database: String,
    throwaway: Option<Arc<Throwaway>>,
    filename: PathBuf,
    pragmas: Vec<(Cow<'static, str>, Cow<'static, str>)>,
    is_read_only: bool,
    cache_capacity: usize,
    pub(crate) log_settings: LogSettings,
}

#[derive(Clone)]
enum Source {
    Servers(Vec<String>, Box<Builder>),
    Client(Client),
    /// Why the options name no database.
    Invalid(String),
}

impl FerroliteConnectOptions {
    /// Connects like `client`, to its database. Pass `node.client("app")` for an embedded node.
    pub fn from_client(client: Client) -> Self {
        Self::with_source(client.database().to_owned(), Source::Client(client))
    }

    fn with_source(database: String, source: Source) -> Self {
        Self {
            source,
            database,
            throwaway: None,
            filename: PathBuf::new(),
            pragmas: Vec::new(),
            is_read_only: false,
            cache_capacity: DEFAULT_CACHE_CAPACITY,
            log_settings: LogSettings::default(),
        }
    }

    /// Selects another database of the same cluster.
    #[must_use]
    pub fn database(mut self, name: impl Into<String>) -> Self {
        (self.database, self.throwaway) = (name.into(), None);
        self
    }

    /// The name of the database.
    pub fn get_database(&self) -> &str {
        &self.database
    }

    /// Runs `PRAGMA name = value` on each connection. Neither part is quoted.
    #[must_use]
    pub fn pragma(
        mut self,
        name: impl Into<Cow<'static, str>>,
        value: impl Into<Cow<'static, str>>,
    ) -> Self {
        let name = name.into();
        self.pragmas.retain(|(other, _)| *other != name);
        self.pragmas.push((name, value.into()));
        self
    }

    /// Sets whether foreign keys are enforced. By default they are.
    #[must_use]
    pub fn foreign_keys(self, are_enforced: bool) -> Self {
        self.pragma("foreign_keys", are_enforced.to_string())
    }

    /// Sets whether writes are rejected.
    #[must_use]
    pub fn read_only(self, is_read_only: bool) -> Self {
        Self {
            is_read_only,
            ..self
        }
    }

    /// Sets how long a statement waits for the write lock. The default is the server's.
    #[must_use]
    pub fn busy_timeout(self, timeout: Duration) -> Self {
        let milliseconds = timeout.as_millis().min(i32::MAX.unsigned_abs().into());
        self.pragma("busy_timeout", milliseconds.to_string())
    }

    /// Sets how many queries a connection keeps in their parsed form. Default: 100.
    #[must_use]
    pub fn statement_cache_capacity(mut self, capacity: usize) -> Self {
        self.cache_capacity = capacity;
        self
    }

    /// Returns a client without opening its database.
    pub(crate) async fn client(&self) -> Result<Client> {
        match &self.source {
            Source::Client(client) => Ok(client.with_database(&self.database)),
            Source::Servers(_, builder) => {
                let builder = builder.clone().database(&self.database);
                builder.connect().await.map_err(convert)
            }
            Source::Invalid(reason) => Err(Error::Configuration(reason.as_str().into())),
        }
    }
}

impl ConnectOptions for FerroliteConnectOptions {
    type Connection = FerroliteConnection;

    fn from_url(url: &Url) -> Result<Self> {
        url.as_str().parse()
    }

    fn to_url_lossy(&self) -> Url {
        match &self.source {
            Source::Servers(servers, _) => url::format(servers, &self.database),
            Source::Client(client) => url::format(&client.servers(), &self.database),
            Source::Invalid(_) => url::format(&[], &self.database),
        }
    }

    async fn connect(&self) -> Result<FerroliteConnection> {
        let client = Box::pin(self.client()).await?;
        let client = if self.is_read_only {
            client.read_only()
        } else {
            client
        };
        let driver = Box::pin(client.driver()).await.map_err(convert)?;
        let log_settings = self.log_settings.clone();
        let mut connection = FerroliteConnection::new(driver, log_settings, self.cache_capacity);
        connection.throwaway = self.throwaway.clone().inspect(|it| it.note_use());
        for (name, value) in &self.pragmas {
            let pragma = AssertSqlSafe(format!("PRAGMA {name} = {value}"));
            connection.execute(pragma).await?;
        }
        Ok(connection)
    }

    fn log_statements(mut self, level: LevelFilter) -> Self {
        self.log_settings.log_statements(level);
        self
    }

    fn log_slow_statements(mut self, level: LevelFilter, duration: Duration) -> Self {
        self.log_settings.log_slow_statements(level, duration);
        self
    }
}

impl std::str::FromStr for FerroliteConnectOptions {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        url::parse(text).map_err(Error::Configuration)
    }
}

/// Omits the credentials.
impl fmt::Debug for FerroliteConnectOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FerroliteConnectOptions")
            .field("url", &self.to_url_lossy().as_str())
            .field("pragmas", &self.pragmas)
            .finish_non_exhaustive()
    }
}
