//! A client's session without a connection: what a simulated client has instead of the protocol.
//!
//! Everything after the protocol's decoding is the same as for real clients: where statements run, the queue of writers,
//! shared transactions, and what an answer waits for.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use ferrolite_users::Level;
use ferrolite_wire::{Header, Response, Value, decode_response};
use tokio::time::Instant;

use crate::gateway::rows::{BatchSink, Messages};
use crate::replica::handle::Handle;
use crate::sessions::client_database::{ClientDatabase, OpenOptions};
use crate::sessions::client_session::ClientSession;
use crate::sessions::failure::Failure;
use crate::sessions::interrupts::Interrupts;
use crate::sessions::text::Text;

/// Pause between two checks whether a node serves yet.
const LOOK: Duration = Duration::from_millis(2);

/// An answer that is no success, as a client is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// The protocol's code.
    pub code: u64,
    /// What was refused, and why.
    pub message: String,
    /// Whether the server hangs up.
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

/// A client's session with one database of one node. Dropped, it is as if the client's connection broke.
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
        // Looked at now and then: whom a watch wakes first is decided by chance, and not by that of the simulation.
        let deadline = Instant::now() + busy_timeout;
        loop {
            let (leads, serves) = {
                let status = handle.status.borrow();
                (status.leads, status.serves)
            };
            if serves {
                break;
            }
            if !leads || Instant::now() >= deadline {
                return Err(Failure::not_leader().into());
            }
            tokio::time::sleep(LOOK).await;
        }
        let (opener, wanted) = (handle.clone(), name.to_owned());
        let open = move || ClientSession::new(&opener, &wanted, || false);
        let session = handle.workers.run(open).await;
        let session = session.map_err(|_| Failure::engine_failed())??;
        let interrupts = Arc::new(Interrupts::default());
        let options = OpenOptions {
            name,
            level: Level::Admin,
            staleness: None,
            busy_timeout,
            interrupts,
        };
        let database = ClientDatabase::lazy(&handle, options);
        Ok(Self {
            database: database.with(session),
        })
    }

    /// Says which user the client is, as LOGIN does.
    pub fn log_in(&mut self, user: &str) {
        self.database.set_user(Some(user.into()));
    }

    /// Runs every statement of a text for its effect, as EXEC_SQL does, and returns how many rows the last one changed.
    ///
    /// # Errors
    /// What the client would be answered.
    pub async fn execute(&mut self, sql: &str, params: Vec<Value>) -> Result<i64, Refused> {
        let effect = self.database.exec_text(sql, params).await?;
        Ok(effect.rows_affected)
    }

    /// Runs a statement for its rows, as QUERY_SQL does.
    ///
    /// # Errors
    /// What the client would be answered.
    pub async fn query(
        &mut self,
        sql: &str,
        params: Vec<Value>,
    ) -> Result<Vec<Vec<Value>>, Refused> {
        let text = Text::Sql {
            sql: Arc::from(sql),
            at: 0,
        };
        self.database.expect_alone(&text).await?;
        let mut gathered = Gathered::default();
        self.database
            .query::<Messages>(text, params, &mut gathered)
            .await?;
        Ok(rows(gathered.0.freeze())?)
    }

    /// Whether a transaction is open.
    #[must_use]
    pub fn in_transaction(&self) -> bool {
        self.database.in_transaction()
    }
}

/// The rows in messages as they would go to a client.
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
