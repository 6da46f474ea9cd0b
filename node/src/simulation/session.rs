//! A client session without a connection, which a simulated client uses instead of the wire protocol.
//!
//! Everything after protocol decoding is the same as for real clients: statement scheduling, the queue of writers,
//! group commit, and waiting for commits.

use std::pin::Pin;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use ferrolite_users::Level;
use ferrolite_wire::outcome::{Outcome, Ticket};
use ferrolite_wire::{Header, Response, Value, decode_response};
use tokio::time::Instant;

use crate::gateway::rows::{BatchSink, Messages};
use crate::replica::handle::Handle;
use crate::sessions::client_database::{ClientDatabase, Create, OpenOptions};
use crate::sessions::client_session::ClientSession;
use crate::sessions::client_session::attachments::ReadRights;
use crate::sessions::failure::Failure;
use crate::sessions::staleness::Staleness;
use crate::sessions::text::Text;

/// Interval between checks whether a node is serving yet.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A failure response, as a client receives it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// The protocol's error code.
    pub code: u64,
    /// The error message.
    pub message: String,
    /// Whether the server closes the connection.
    pub closes: bool,
}

impl From<Failure> for Refused {
    fn from(failure: Failure) -> Self {
        Self {
            code: failure.code.0,
            message: failure.message,
            closes: failure.close,
        }
    }
}

/// A client's session with one database of one node. Dropping it simulates a broken connection.
pub struct Session {
    database: ClientDatabase,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session")
            .field("database", &self.database.name)
            .finish_non_exhaustive()
    }
}

/// A simulated client may attach any database.
struct Administrator;

impl ReadRights for Administrator {
    fn may_read<'a>(&'a self, _: &'a str) -> Pin<Box<dyn Future<Output = bool> + Send + 'a>> {
        Box::pin(std::future::ready(true))
    }

    fn is_revoked(&self, _: &str) -> bool {
        false
    }
}

#[derive(Default)]
struct Gathered(BytesMut);

impl BatchSink for Gathered {
    async fn send(&mut self, batch: Bytes) -> Result<(), Failure> {
        self.0.extend_from_slice(&batch);
        Ok(())
    }
}

impl Session {
    /// Opens the database `name`, as OPEN does.
    pub(crate) async fn open(
        handle: Handle,
        name: &str,
        busy_timeout: Duration,
    ) -> Result<Self, Refused> {
        // Poll, because a watch channel wakes its receivers in a random order that the simulation does not control.
        let deadline = Instant::now() + busy_timeout;
        loop {
            let (leads, serves) = handle.with_status(|it| (it.leads, it.serves));
            if serves {
                break;
            }
            if !leads || Instant::now() >= deadline {
                return Err(Failure::not_leader().into());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let (opener, wanted) = (handle.clone(), name.to_owned());
        let options = OpenOptions::new(name, Level::Admin, None, busy_timeout);
        let interrupts = std::sync::Arc::clone(&options.interrupts);
        let open = move || ClientSession::new(&opener, &wanted, interrupts);
        let session = handle.workers.run(open).await;
        let session = session.map_err(|_| Failure::engine_failed())??;
        let mut database = ClientDatabase::lazy(&handle, options);
        database.set_read_rights(Some(std::sync::Arc::new(Administrator)));
        Ok(Self {
            database: database.with(session),
        })
    }

    /// Opens the database `name`, for reads on any node, as OPEN with the VFS `linearizable` or `stale` does.
    pub(crate) async fn open_for_reads(
        handle: &Handle,
        name: &str,
        staleness: Staleness,
        busy_timeout: Duration,
    ) -> Result<Self, Refused> {
        let options = OpenOptions::new(name, Level::Admin, Some(staleness), busy_timeout);
        let database = ClientDatabase::open(handle, options, Create::OnOpen).await?;
        Ok(Self { database })
    }

    /// Sets the client's user, as LOGIN does.
    pub fn log_in(&mut self, user: &str) {
        self.database.set_user(Some(user.into()));
    }

    /// Executes every statement in `sql`, as EXEC_SQL does, and returns the number of rows that the last one changed.
    ///
    /// # Errors
    /// Returns the failure that a client would receive.
    pub async fn execute(&mut self, sql: &str, params: Vec<Value>) -> Result<i64, Refused> {
        let effect = self.database.exec_text(sql, params).await?;
        Ok(effect.rows_affected)
    }

    /// Like [`execute`](Self::execute), for a request with a ticket.
    ///
    /// # Errors
    /// Returns the failure that a client would receive.
    pub async fn execute_with_ticket(&mut self, sql: &str, ticket: Ticket) -> Result<i64, Refused> {
        self.database.track(ticket)?;
        let result = self.execute(sql, Vec::new()).await;
        self.database.end_tracking();
        result
    }

    /// Returns a ticket for the next request.
    #[must_use]
    pub fn ticket(&self, token: u128) -> Ticket {
        Ticket {
            horizon: self.database.handle.horizon(),
            token,
        }
    }

    /// Does what RESOLVE does. Returns `None` if the client should ask again.
    pub async fn resolve(&self, ticket: Ticket) -> Option<Outcome> {
        self.database
            .handle
            .resolve(&self.database.name, ticket)
            .await
    }

    /// Runs a query and returns its rows, as QUERY_SQL does.
    ///
    /// # Errors
    /// Returns the failure that a client would receive.
    pub async fn query(
        &mut self,
        sql: &str,
        params: Vec<Value>,
    ) -> Result<Vec<Vec<Value>>, Refused> {
        let text = Text::sql(sql, 0);
        self.database.expect_alone(&text).await?;
        let mut gathered = Gathered::default();
        self.database
            .query::<Messages>(text, params, &mut gathered)
            .await?;
        Ok(rows(gathered.0.freeze())?)
    }

    /// Prepares a statement, as PREPARE does, and returns its ID.
    ///
    /// # Errors
    /// Returns the failure that a client would receive.
    pub async fn prepare(&mut self, sql: &str) -> Result<u32, Refused> {
        Ok(self.database.prepare(sql.into()).await?.0)
    }

    /// Runs a prepared statement without parameters, as EXEC does.
    ///
    /// # Errors
    /// Returns the failure that a client would receive.
    pub async fn execute_prepared(&mut self, id: u32) -> Result<(), Refused> {
        self.database.exec(Text::Prepared(id), Vec::new()).await?;
        Ok(())
    }

    /// Returns the names of a statement's columns, as Hrana's `describe` does.
    ///
    /// # Errors
    /// Returns the failure that a client would receive.
    pub async fn describe(&mut self, sql: &str) -> Result<Vec<String>, Refused> {
        let text = Text::sql(sql, 0);
        let (header, _) = self.database.describe(&text).await?;
        Ok(header.columns.names.clone())
    }

    /// Whether a transaction is open.
    #[must_use]
    pub fn in_transaction(&self) -> bool {
        self.database.in_transaction()
    }
}

/// Decodes the rows from encoded response messages.
fn rows(mut messages: Bytes) -> Result<Vec<Vec<Value>>, Failure> {
    let mut rows = Vec::new();
    while let Some(word) = messages.first_chunk() {
        let header = Header::decode(*word);
        messages.advance(Header::LEN_BYTES);
        let len = usize::try_from(header.words).unwrap_or(usize::MAX) * 8;
        let body = messages.split_to(len.min(messages.len()));
        if let Response::Rows(batch) = decode_response(header, body)? {
            rows.extend(batch.rows);
        }
    }
    Ok(rows)
}
