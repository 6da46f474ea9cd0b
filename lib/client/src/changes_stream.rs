//! What changes in a database, as a stream that survives the servers which tell it.
//!
//! Any server can tell the changes, and a position means the same to all of them. So when a connection is lost the stream goes on
//! from where it was, with the leader if there is one, and with any other server that has what comes next. Nothing is left out; what
//! was on its way when a connection broke may come twice.
//!
//! Positions carry their [`History`], so a stream that reaches a restored or cloned cluster fails and skips nothing.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ferrolite_wire::changes::json::{FullLine, Line};
use ferrolite_wire::changes::{Change, Changes, FullPosition, History, Position};
use ferrolite_wire::{ChangesFrom, ErrorCode, Request, Response};
use tokio::time::{Instant, timeout};

use crate::client::Client;
use crate::connection::{Connection, check, unexpected};
use crate::discovery::Backoff;
use crate::error::CallError;
use crate::pool::Pool;
use crate::{Error, Result};

/// A server that has nothing to tell says so every second. One that does not is given up after this.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a leader is looked for before any other server will do.
const LEADER_WAIT: Duration = Duration::from_secs(3);

/// Which changes are wanted.
///
/// ```
/// use ferrolite_client::ChangesOptions;
///
/// let mut options = ChangesOptions::after("1234@3fa2c81b.9d04e7aa".parse()?);
/// options.tables = vec!["user".to_owned()];
/// # Ok::<(), ferrolite_client::changes::InvalidPosition>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChangesOptions {
    /// Where the stream begins: with the next transaction by default.
    pub from: ChangesFrom,
    /// The history of the position in `from`. Without it, a position of another cluster may go undetected.
    pub history: Option<History>,
    /// Whether it ends with what is committed when it begins. By default it goes on for ever.
    pub until_now: bool,
    /// The tables whose rows are told of; all of them if none is named.
    pub tables: Vec<String>,
    /// The columns that are told, as `COLUMN` or `TABLE.COLUMN`; all of them if none is named. What has changed none of them is not told.
    pub columns: Vec<String>,
}

impl Default for ChangesOptions {
    fn default() -> Self {
        Self {
            from: ChangesFrom::Now,
            history: None,
            until_now: false,
            tables: Vec::new(),
            columns: Vec::new(),
        }
    }
}

impl ChangesOptions {
    /// Resumes after a position that a [change](ChangeEvent::full_position), a [stream](ChangeStream::full_position) or an
    /// [export](crate::Export::position) has reported.
    #[must_use]
    pub fn after(position: FullPosition) -> Self {
        Self {
            from: ChangesFrom::After(position.position),
            history: position.history,
            ..Self::default()
        }
    }
}

/// A change, and how far the stream is with it.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct ChangeEvent {
    /// Its place in the order of changes. Store the [`full_position`](Self::full_position) to resume after it.
    pub position: Position,
    /// The history of that position; none from a server of an earlier release.
    pub history: Option<History>,
    /// When it was committed, in microseconds since 1970, by the leader's clock.
    pub time: u64,
    /// The user who has made it. None if nobody was logged in, or the servers have not kept it.
    pub user: Option<Arc<str>>,
    /// The change.
    pub change: Change,
}

impl ChangeEvent {
    /// The position to [resume](ChangesOptions::after) from after this change.
    #[must_use]
    pub fn full_position(&self) -> FullPosition {
        FullPosition {
            position: self.position,
            history: self.history,
        }
    }

    /// The change as [JSON](ferrolite_wire::changes::json), with its full position.
    #[must_use]
    pub fn full_line(&self) -> FullLine<'_> {
        self.line().with_history(self.history)
    }

    /// The change as [JSON](ferrolite_wire::changes::json), with its bare position.
    #[must_use]
    pub fn line(&self) -> Line<'_> {
        Line {
            position: self.position,
            time: self.time,
            user: self.user.as_deref(),
            change: &self.change,
        }
    }
}

/// What changes in a database. See [`Client::changes`].
#[derive(Debug)]
pub struct ChangeStream {
    pool: Arc<Pool>,
    options: ChangesOptions,
    /// How far the stream is, once a server has said it.
    position: Option<FullPosition>,
    connection: Option<Connection>,
    /// The messages of that connection begin with their history.
    has_history: bool,
    /// Changes that were received and not handed out.
    ready: VecDeque<ChangeEvent>,
    has_ended: bool,
}

impl Client {
    /// What changes in the client's database: rows, as they were and as they are, and the schema, in the order of commits.
    ///
    /// The servers keep the changes of a database from when somebody first asks for them, for as long as their settings say. To ask for
    /// them first takes the right to write. A Ferrolite extension.
    ///
    /// ```no_run
    /// use ferrolite_client::{ChangesOptions, Client, Result};
    ///
    /// # async fn example(client: Client) -> Result<()> {
    /// let mut changes = client.with_database("shop").changes(ChangesOptions::default()).await?;
    /// while let Some(event) = changes.next().await? {
    ///     println!("{} {:?} {:?}", event.full_position(), event.user, event.change);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`ChangeStream::next`], and [`Error::Server`] if there is no such database, or the client may not read it.
    pub async fn changes(&self, options: ChangesOptions) -> Result<ChangeStream> {
        let mut stream = ChangeStream {
            pool: Arc::clone(&self.pool),
            options,
            position: None,
            connection: None,
            has_history: false,
            ready: VecDeque::new(),
            has_ended: false,
        };
        stream.connect().await?;
        Ok(stream)
    }

    /// Has the servers no longer keep the changes of the client's database. Streams of them end with an error.
    ///
    /// # Errors
    /// [`Error::Server`] if the server refuses.
    pub async fn end_changes(&self) -> Result<()> {
        let name = self.database().to_owned();
        self.change(Request::EndChanges { name }).await
    }
}

impl ChangeStream {
    /// The bare position after all changes that the stream has returned.
    #[must_use]
    pub fn position(&self) -> Option<Position> {
        self.position.map(|full| full.position)
    }

    /// The position to [resume](ChangesOptions::after) from after all changes that the stream has returned.
    #[must_use]
    pub fn full_position(&self) -> Option<FullPosition> {
        self.position
    }

    /// The next change, or none if the stream [ends](ChangesOptions::until_now). This future may be dropped, and nothing is lost.
    ///
    /// # Errors
    /// [`Error::Server`] where [`Error::are_changes_gone`]: no server has all changes since the position, or the position belongs to
    /// another cluster or history. Otherwise what keeps
    /// the client from all servers for longer than its retry deadline; then the next call goes on.
    pub async fn next(&mut self) -> Result<Option<ChangeEvent>> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                self.position = Some(event.full_position());
                return Ok(Some(event));
            }
            if self.has_ended {
                return Ok(None);
            }
            let connection = match &mut self.connection {
                Some(connection) => connection,
                None => {
                    self.connect().await?;
                    continue;
                }
            };
            match timeout(IDLE_TIMEOUT, connection.next_answer()).await {
                Ok(Ok(answer @ Response::Changes { .. })) => self.take(answer)?,
                // Whatever the reason is, the next server says whether it has another.
                Ok(Ok(Response::Failure { .. }) | Err(_)) | Err(_) => self.connection = None,
                Ok(Ok(other)) => return Err(unexpected(&self.request(), &other)),
            }
        }
    }

    /// Goes on with a server that has what comes next.
    async fn connect(&mut self) -> Result<()> {
        let (connection, has_history, first) = Search::new(self).run().await?;
        self.has_history = has_history;
        self.connection = Some(connection);
        self.take(first)
    }

    fn request(&self) -> Request {
        let options = &self.options;
        Request::Changes {
            name: self.pool.open_params.database.clone(),
            from: self.position().map_or(options.from, ChangesFrom::After),
            until_now: options.until_now,
            with_users: true,
            tables: options.tables.clone(),
            columns: options.columns.clone(),
        }
    }

    /// Takes a message of the feed.
    fn take(&mut self, answer: Response) -> Result<()> {
        let Response::Changes { more, mut changes } = answer else {
            return Err(unexpected(&self.request(), &answer));
        };
        let history = match self.has_history {
            true => History::take(&mut changes).map_err(Error::Encode)?,
            false => None,
        };
        let some = Changes::decode(&changes).map_err(Error::Encode)?;
        let position = some.position();
        if some.changes.is_empty() && self.position() < Some(position) {
            self.position = Some(FullPosition { position, history });
        }
        let positions: Vec<_> = some
            .changes
            .iter()
            .map(|(nth, _)| some.position_of(*nth))
            .collect();
        let events = some.changes.into_iter().zip(positions);
        self.ready
            .extend(events.map(|((_, change), position)| ChangeEvent {
                position,
                history,
                time: some.time,
                user: some.user.clone(),
                change,
            }));
        self.has_ended = !more;
        Ok(())
    }
}

/// A search for a server that has what comes next.
struct Search<'a> {
    stream: &'a ChangeStream,
    deadline: Instant,
    backoff: Backoff,
    /// Servers that do not have it, and what the first of them has said.
    tried: HashSet<String>,
    first_error: Option<Error>,
}

impl<'a> Search<'a> {
    fn new(stream: &'a ChangeStream) -> Self {
        Self {
            stream,
            deadline: Instant::now() + stream.pool.config.retry_deadline,
            backoff: Backoff::new(),
            tried: HashSet::new(),
            first_error: None,
        }
    }

    /// Returns the connection, whether its messages have a history, and the first of them.
    async fn run(mut self) -> Result<(Connection, bool, Response)> {
        loop {
            let mut connection = self.connect().await?;
            let error = match self.begin(&mut connection).await {
                Ok((has_history, first)) => return Ok((connection, has_history, first)),
                // Final: a server of an earlier release would accept the position without a check.
                Err(Error::Server { code, message }) if code == ErrorCode::RANGE_HISTORY => {
                    let code = ErrorCode::RANGE_CHANGES;
                    return Err(Error::Server { code, message });
                }
                Err(error) => error,
            };
            let address = connection.address().to_owned();
            match error.server_code() {
                Some(ErrorCode::IOERR_NOT_LEADER) if self.tried.is_empty() => {
                    self.stream.pool.servers.not_leader(&address);
                }
                Some(ErrorCode::RANGE_CHANGES | ErrorCode::PARSE | ErrorCode::IOERR_NOT_LEADER) => {
                    self.tried.insert(address);
                    self.first_error.get_or_insert(error);
                    continue;
                }
                _ if error.is_retryable() => {}
                _ => return Err(error),
            }
            if !self.backoff.pause(self.deadline).await {
                return Err(error);
            }
        }
    }

    /// Requests the feed from one server.
    async fn begin(&self, connection: &mut Connection) -> Result<(bool, Response)> {
        let stream = self.stream;
        let from = stream
            .position
            .map_or(stream.options.history, |full| full.history);
        let answer = connection.call(&Request::History { from }).await;
        let has_history = match answer.map_err(CallError::into_read_error)? {
            Response::Position(_) => true,
            // A server of an earlier release does not know the request.
            Response::Failure { code, message } if code != ErrorCode::PARSE => {
                return Err(Error::Server { code, message });
            }
            _ => false,
        };
        let first = connection.call(&stream.request()).await;
        Ok((
            has_history,
            check(first.map_err(CallError::into_read_error)?)?,
        ))
    }

    /// A connection with the leader if it was not tried, or else with another server.
    async fn connect(&mut self) -> Result<Connection> {
        let pool = &self.stream.pool;
        if self.tried.is_empty() {
            let soon = self.deadline.min(Instant::now() + LEADER_WAIT);
            match pool.servers.find_leader(&pool.config, soon).await {
                Err(Error::NoLeader { .. }) => {}
                found => return found,
            }
        }
        let found = pool
            .servers
            .find_reader(&pool.config, None, &self.tried, self.deadline);
        found.await.map_err(|error| match self.first_error.take() {
            Some(first_error) if first_error.server_code() == Some(ErrorCode::PARSE) => Error::Misuse(
                "the servers are of an earlier release, which does not tell changes; update them",
            ),
            Some(first_error) => first_error,
            None => error,
        })
    }
}
