//! Stale reads (follower reads) with an optional staleness bound.
//!
//! A [`Client`] reads from the leader, which confirms its leadership. Any server can serve a read that tolerates
//! slightly old data. This takes load off the leader, avoids the round trip to it, and works while there is no leader.
//! A server either meets the staleness bound or returns an error.
//!
//! All connections of a [`StaleClient`] go to one server, preferably a follower, for as long as it responds. Reads are
//! therefore monotonic unless the client has to switch servers.
//!
//! | failure | retry |
//! |---|---|
//! | the server is unreachable, or the connection was lost | on another server |
//! | the server is too stale, lacks the database, or is temporarily unreadable | on each other server once |
//! | the query [may have ended the server](crate::losses) | no |
//! | a batch of the result was already returned | no |
//! | any other failure | no |
//!
//! Linearizable reads are monotonic on any server, so [`Client::follower_reads`] can [`spread`] them.

mod spread;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_wire::{DatabaseInfo, ErrorCode, Request, Response};
use tokio::time::Instant;

use self::spread::Spread;
use crate::connection::{check, is_not_leader, unexpected};
use crate::discovery::Backoff;
use crate::pool::{Pool, PooledSession, Purpose};
use crate::session::Call;
use crate::session_ref::SessionRef;
use crate::sql::Effect;
use crate::{Client, Error, Export, FromRow, IntoParams, Result, RowStream, Session};

/// The staleness bound of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Staleness {
    /// No bound: the read sees the server's current state.
    Unlimited,
    /// The read sees everything that was committed at least this long before the server received the statement. The
    /// bound is in whole milliseconds, up to 49 days. Zero makes the read linearizable, at the cost of a request to the
    /// leader; see also [`Client::follower_reads`].
    Within(Duration),
}

impl From<Duration> for Staleness {
    fn from(bound: Duration) -> Self {
        Self::Within(bound)
    }
}

impl Staleness {
    /// Encodes the bound for the `vfs` field of OPEN.
    pub(crate) fn vfs(self) -> String {
        match self {
            Self::Unlimited => "stale".to_owned(),
            Self::Within(bound) => {
                let milliseconds = u32::try_from(bound.as_millis()).unwrap_or(u32::MAX);
                format!("stale:{milliseconds}")
            }
        }
    }

    /// Encodes the bound as an option that follows a database name.
    fn option(self) -> String {
        self.vfs().replace(':', "=")
    }
}

/// A read-only client for any server; see [`Client::stale`] and [`Client::follower_reads`].
///
/// ```no_run
/// # async fn example() -> ferrolite_client::Result<()> {
/// use std::time::Duration;
/// use ferrolite_client::{Client, Staleness};
///
/// let client = Client::connect(["127.0.0.1:9001", "127.0.0.1:9002"]).await?.with_database("app");
/// let recent = client.stale(Duration::from_millis(500));
/// let warm: Vec<(String, f64)> = recent.query("SELECT * FROM sensor WHERE value > ?", (70,)).await?;
///
/// // Several queries on one state of the database:
/// let mut session = client.stale(Staleness::Unlimited).session().await?;
/// session.execute("BEGIN", ()).await?;
/// let count: u64 = session.query_one("SELECT count(*) FROM sensor", ()).await?;
/// let sum: f64 = session.query_one("SELECT total(value) FROM sensor", ()).await?;
/// session.execute("COMMIT", ()).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct StaleClient {
    pool: Arc<Pool>,
    /// Selects the servers of linearizable follower reads.
    spread: Option<Arc<Spread>>,
}

/// The client that [`Client::follower_reads`] returns. Its reads are never stale.
pub type ReadClient = StaleClient;

impl Client {
    /// Returns a client for stale reads of the same database. Reads go to any server, preferably a follower.
    #[must_use]
    pub fn stale(&self, staleness: impl Into<Staleness>) -> StaleClient {
        let (config, servers) = (self.pool.config.clone(), self.pool.servers.clone());
        let database = self.database().to_owned();
        let pool = Pool::new(config, servers, database, Some(staleness.into()));
        StaleClient { pool, spread: None }
    }

    /// Returns a client for linearizable reads of the same database that are spread over the voters and standbys.
    ///
    /// Like the reads of this client, each sees every write that was acknowledged before it began. A follower asks the
    /// leader for its commit index, in one request for all waiting reads, and runs the query on its own files. If a
    /// server cannot do that, the leader serves the read, as it does with dqlite. The client of an embedded node reads
    /// that node's files whenever it can.
    ///
    /// The result has its own connections, so keep it for further reads. It is cheap to clone.
    ///
    /// ```no_run
    /// # async fn example(client: ferrolite_client::Client) -> ferrolite_client::Result<()> {
    /// let reads = client.follower_reads();
    /// client.execute("UPDATE sensor SET value = 72 WHERE name = 'boiler'", ()).await?;
    /// let value: f64 = reads.query_one("SELECT value FROM sensor WHERE name = 'boiler'", ()).await?;
    /// assert_eq!(value, 72.0);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn follower_reads(&self) -> ReadClient {
        let StaleClient { pool, .. } = self.stale(Duration::ZERO);
        let spread = Some(Arc::new(Spread::new(Arc::clone(&pool), self.clone())));
        StaleClient { pool, spread }
    }
}

impl StaleClient {
    pub(crate) async fn start(self) -> Result<Self> {
        // Fail early if the cluster is unreachable. The connection stays in the pool.
        drop(Search::new(&self.pool).checkout().await?);
        Ok(self)
    }

    /// The name of the database.
    pub fn database(&self) -> &str {
        &self.pool.open_params.database
    }

    /// Returns a client for the leader of the same cluster and database.
    pub(crate) fn leader_client(&self) -> Client {
        let pool = Arc::clone(&self.pool);
        Client { pool }.with_database(self.database())
    }

    /// Returns the staleness bound.
    pub fn staleness(&self) -> Staleness {
        self.pool
            .open_params
            .staleness
            .unwrap_or(Staleness::Unlimited)
    }

    /// Returns the address of the server that was most recently selected for reads.
    pub fn server(&self) -> Option<String> {
        self.pool.preferred.lock().clone()
    }

    /// Opens a dedicated session, for example to run several queries on one snapshot inside a transaction. The session
    /// never changes servers; if it is [closed](Session::is_closed), open another. It supports only queries: a follower
    /// rejects other statements with an error for which [`Error::is_not_leader`] is true.
    ///
    /// # Errors
    /// Returns [`Error::NoServer`] if no server is readable within the retry deadline, or the error that a server
    /// returned when the database was opened.
    pub async fn session(&self) -> Result<Session> {
        if let Some(spread) = &self.spread {
            return spread.session().await;
        }
        let mut search = Search::new(&self.pool);
        loop {
            let mut session = search.checkout().await?;
            match session.open().await {
                Ok(Ok(_)) => return Ok(session.detach()),
                Ok(Err(failure)) => {
                    search.refused(&mut session, failure)?;
                }
                Err(error) => search.lost(error.into_read_error()).await?,
            }
        }
    }

    /// Exports the client's database as a stream of pages, preferably from a follower.
    ///
    /// # Errors
    /// Returns [`Error::Server`] if the database does not exist or if no server meets the staleness bound
    /// ([`Error::is_too_stale`]). Returns [`Error::NoServer`] if no server is readable within the retry deadline.
    pub async fn export(&self) -> Result<Export> {
        let request = Request::Export {
            name: format!("{}?{}", self.database(), self.staleness().option()),
        };
        let mut search = Search::new(&self.pool);
        loop {
            let mut session = search.checkout().await?;
            match session.connection.call(&request).await {
                Ok(answer) => {
                    if let Some(first) = search.refused(&mut session, answer)? {
                        return Ok(Export::new(session, first));
                    }
                }
                Err(error) => search.lost(error.into_read_error()).await?,
            }
        }
    }

    /// Lists the databases on a server that this client may read. This needs no leader, and the staleness bound does
    /// not apply. For [`Client::follower_reads`], the leader lists them.
    ///
    /// # Errors
    /// Returns [`Error::NoServer`] if no server responds within the retry deadline.
    pub async fn databases(&self) -> Result<Vec<DatabaseInfo>> {
        if let Some(spread) = &self.spread {
            return spread.leader.databases().await;
        }
        let request = Request::StaleDatabases;
        let mut search = Search::new(&self.pool);
        loop {
            let mut session = search.checkout().await?;
            match session.connection.call(&request).await {
                Ok(Response::Databases(databases)) => return Ok(databases),
                Ok(answer) if is_not_leader(&answer) => {
                    search.tried.insert(session.address().to_owned());
                    search.last_error = check(answer).err();
                    session.connection.close();
                }
                Ok(other) => return Err(unexpected(&request, &other)),
                Err(error) => search.lost(error.into_read_error()).await?,
            }
        }
    }

    /// Runs a query and collects its rows.
    ///
    /// # Errors
    /// - [`Error::Server`] if the query fails or no server meets the staleness bound ([`Error::is_too_stale`]).
    /// - [`Error::NoServer`] if no server is readable within the retry deadline.
    /// - [`Error::Misuse`] if the statement is not a query.
    /// - The errors of [`FromRow`].
    pub async fn query<T: FromRow>(&self, sql: &str, params: impl IntoParams) -> Result<Vec<T>> {
        let mut call = only_read(Call::query(sql, params.try_into_params(sql)?))?;
        if let Some(spread) = &self.spread {
            return spread.collect(call).await;
        }
        let mut search = Search::new(&self.pool);
        loop {
            let (session, first) = search.run(&mut call).await?;
            let rows = RowStream::new(SessionRef::Pooled(Box::new(session)), &call, first)?
                .collect_attempt(&mut call.losses)
                .await;
            match rows {
                // The caller has not received any rows, so a retry is safe.
                Err(error @ Error::ConnectionLost { .. }) => search.lost(error).await?,
                other => return other,
            }
        }
    }

    /// Runs a query and returns its first row.
    ///
    /// # Errors
    /// Returns [`Error::NoRow`] if the result is empty. Otherwise the same as [`query`](Self::query).
    pub async fn query_one<T: FromRow>(&self, sql: &str, params: impl IntoParams) -> Result<T> {
        self.query_optional(sql, params).await?.ok_or(Error::NoRow)
    }

    /// Runs a query and returns its first row, if any.
    ///
    /// # Errors
    /// Same as [`query`](Self::query).
    pub async fn query_optional<T: FromRow>(
        &self,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<Option<T>> {
        self.query_stream(sql, params).await?.next_as().await
    }

    /// Runs a query and streams its rows, which all come from one snapshot.
    ///
    /// # Errors
    /// Same as [`query`](Self::query). The query is not retried if the connection is lost after the first batch.
    pub async fn query_stream(
        &self,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<RowStream<'static>> {
        let mut call = only_read(Call::query(sql, params.try_into_params(sql)?))?;
        if let Some(spread) = &self.spread {
            return spread.stream(call).await;
        }
        let (session, first) = Search::new(&self.pool).run(&mut call).await?;
        RowStream::new(SessionRef::Pooled(Box::new(session)), &call, first)
    }
}

/// Rejects a call that is not certainly a read.
fn only_read(call: Call) -> Result<Call> {
    if call.effect != Effect::Read {
        return Err(Error::Misuse(
            "a client for stale or follower reads is read-only: use the original client for other requests",
        ));
    }
    Ok(call)
}

/// The retry state of one call. See the table in the module documentation.
struct Search<'a> {
    pool: &'a Arc<Pool>,
    deadline: Instant,
    backoff: Backoff,
    /// The servers that could not serve the call, and the last error from them.
    tried: HashSet<String>,
    last_error: Option<Error>,
}

impl<'a> Search<'a> {
    fn new(pool: &'a Arc<Pool>) -> Self {
        Self {
            pool,
            deadline: Instant::now() + pool.config.retry_deadline,
            backoff: Backoff::new(),
            tried: HashSet::new(),
            last_error: None,
        }
    }

    /// Returns a session with a server that has not been tried.
    async fn checkout(&mut self) -> Result<PooledSession> {
        let session = self
            .pool
            .checkout_for(Purpose::Read, &self.tried, self.deadline)
            .await;
        session.map_err(|error| match error {
            // A server's own error is more informative than "no server".
            Error::NoServer { .. } => self.last_error.take().unwrap_or(error),
            error => error,
        })
    }

    /// Retries a call and returns the first message of the final response.
    async fn run(&mut self, call: &mut Call) -> Result<(PooledSession, Response)> {
        loop {
            let mut session = self.checkout().await?;
            match session.start(call).await {
                Ok(answer) => {
                    if let Some(answer) = self.refused(&mut session, answer)? {
                        return Ok((session, answer));
                    }
                }
                Err(error) => self.lost(error.into_read_error()).await?,
            }
        }
    }

    /// Examines a response. Closes the session and returns `None` if the call should be retried on another server.
    fn refused(&mut self, session: &mut Session, answer: Response) -> Result<Option<Response>> {
        let Response::Failure { code, .. } = &answer else {
            return Ok(Some(answer));
        };
        let elsewhere = match *code {
            ErrorCode::BUSY | ErrorCode::BUSY_TOO_STALE | ErrorCode::DQLITE_NOTFOUND => true,
            // A server without stale reads returns this error on OPEN. After OPEN, it means that a write was attempted.
            ErrorCode::IOERR_NOT_LEADER => !session.is_open(),
            _ => false,
        };
        let error = check(answer);
        if !elsewhere {
            return error.map(Some);
        }
        self.tried.insert(session.address().to_owned());
        self.last_error = error.err();
        session.connection.close();
        Ok(None)
    }

    /// Handles a connection failure: waits before the next attempt, or returns the error.
    async fn lost(&mut self, error: Error) -> Result<()> {
        let is_transient = matches!(
            error,
            Error::ConnectionLost { .. } | Error::Connect { .. } | Error::Closed
        );
        if is_transient && self.backoff.pause(self.deadline).await {
            Ok(())
        } else {
            Err(error)
        }
    }
}
