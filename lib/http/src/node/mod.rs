//! The interface between the HTTP server and a node.

pub(crate) mod administration;
pub(crate) mod discard_rows;
pub(crate) mod erased;
pub(crate) mod report;

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use ferrolite_health::{NodeHealth, StatementStats};
use ferrolite_memory::Account;
use ferrolite_sql_text::settings::ForeignKeyActions;
use ferrolite_wire::changes::{FullPosition, History};
use ferrolite_wire::outcome::{Horizon, Outcome, Ticket};
use ferrolite_wire::{ChangesFrom, ErrorCode, Value};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};

use self::administration::Administration;
use self::discard_rows::DiscardRows;
use self::report::{AttachedActivity, Report, Rollback};
use crate::access::permit::Permit;
use crate::access::{AccessLevel, Credentials, Forwarded, Rights};
use crate::body::Output;
use crate::body::upload::Upload;
use crate::failure::Failure;
use crate::metrics::Family;
use crate::refusal::Refusal;

/// The read consistency of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadConsistency {
    /// Linearizable: reads see every earlier commit. Requires the leader.
    Newest,
    /// Reads see this node's data, however stale.
    Any,
    /// Bounded staleness: reads see every commit older than this, or fail with [`ErrorCode::BUSY_TOO_STALE`]. With a
    /// bound of zero, reads are linearizable on any node.
    Within(Duration),
}

/// The leader, as known to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leader {
    /// This node is the leader and is serving its databases.
    Here,
    /// The member with this ID is the leader.
    At(u64),
    /// No leader is known, or this node was elected and is not serving yet.
    Unknown,
}

/// A cluster node, as seen by the HTTP server.
pub trait Node: Send + Sync + 'static {
    /// A session on one of the node's databases.
    type Session: Session;
    /// A connection to another node.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;
    /// The identity that the transport establishes for a client. The default value is anonymous.
    type Caller: Clone + Default + Send + Sync + 'static;

    /// Returns a client's rights on `database` and on the cluster. A wrong password or token gives no rights.
    fn rights(
        &self,
        caller: &Self::Caller,
        credentials: &Credentials,
        database: &str,
    ) -> impl Future<Output = Rights> + Send;

    /// Like [`Node::rights`], and also returns the authenticated user's name, which the change feed reports.
    /// `forwarded_user` is the name that a forwarding node has authenticated, and must be trusted only if the caller is
    /// a node. By default no name is returned.
    fn rights_and_name(
        &self,
        caller: &Self::Caller,
        credentials: &Credentials,
        forwarded_user: Option<&str>,
        database: &str,
    ) -> impl Future<Output = (Rights, Option<Arc<str>>)> + Send {
        let _ = forwarded_user;
        async move { (self.rights(caller, credentials, database).await, None) }
    }

    /// Authenticates a request. The server calls this once for each request, and ends the request if the permit is
    /// [revoked](Permit::revocable_by). By default the permit has the result of [`Node::rights_and_name`], and is never revoked.
    fn authorize(
        &self,
        caller: &Self::Caller,
        credentials: &Credentials,
        forwarded: Forwarded<'_>,
        database: &str,
    ) -> impl Future<Output = Permit> + Send {
        async move {
            let found = self.rights_and_name(caller, credentials, forwarded.user, database);
            let (rights, user) = found.await;
            Permit::new(credentials, user, forwarded.limit(rights))
        }
    }

    /// Returns the client for which `caller` forwards a request, from its [description](Permit::with_caller). Anyone can
    /// send a description, so it must be trusted only if `caller` has all rights. By default it is ignored.
    fn forwarded_caller(
        &self,
        caller: &Self::Caller,
        description: &str,
    ) -> impl Future<Output = Option<Self::Caller>> + Send {
        let _ = (caller, description);
        async { None }
    }

    /// Returns the reason why no client can log in on this node, if there is one. An anonymous client that lacks a right
    /// then receives it with status 403, instead of a request for credentials. By default there is none.
    fn login_error(&self) -> Option<String> {
        None
    }

    /// Opens a database for the holder of `permit`. The server opens every session this way. No statement may exceed
    /// the permit or its own [access level](Statement::extent). By default this calls [`Node::open`] and
    /// [`Session::renew`].
    fn open_for(
        &self,
        permit: &Permit,
        database: &str,
        reads: ReadConsistency,
    ) -> impl Future<Output = Result<Self::Session, Failure>> + Send {
        async move {
            let rights = permit.rights();
            if !rights.read && !rights.write {
                return Err(Failure::new(ErrorCode::AUTH, "not authorized"));
            }
            let mut session = self.open(database, reads).await?;
            session.renew(permit);
            Ok(session)
        }
    }

    /// Opens a database. A database that does not exist is created by its first write. Fails with
    /// [`ErrorCode::IOERR_NOT_LEADER`] if the leader is required and this node is not the leader. Only the default
    /// [`Node::open_for`] calls this.
    fn open(
        &self,
        database: &str,
        reads: ReadConsistency,
    ) -> impl Future<Output = Result<Self::Session, Failure>> + Send;

    /// Waits until the known leader satisfies `is_wanted`, and returns it. Returns [`Leader::Unknown`] if the node
    /// shuts down.
    fn leader(
        &self,
        is_wanted: impl Fn(Leader) -> bool + Send + Sync,
    ) -> impl Future<Output = Leader> + Send;

    /// Returns the node's local view of itself and its cluster, without contacting other nodes.
    fn status(&self) -> Status;

    /// Connects to the HTTP server of another member.
    fn dial(&self, member: u64) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Like [`dial`](Self::dial), for a caller that gives up after `timeout`. All of the member's addresses should be tried
    /// by then.
    fn dial_within(
        &self,
        member: u64,
        _timeout: Duration,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        self.dial(member)
    }

    /// Returns the expected one-way latency between the members, which lengthens timeouts. By default it is negligible.
    fn latency(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the account to which requests and responses are charged. The server calls this once. By default only
    /// the [limits](crate::Limits) bound them.
    fn memory(&self) -> Account {
        Account::default()
    }

    /// Removes a member from the cluster. Requires the leader.
    fn remove(&self, member: u64) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Like [`remove`](Self::remove), even if no majority of the remaining voters is reachable.
    fn force_remove(&self, member: u64) -> impl Future<Output = Result<(), Failure>> + Send {
        self.remove(member)
    }

    /// Transfers leadership to the member `to`, or to any other member if `to` is `None`. Requires the leader.
    fn transfer(&self, to: Option<u64>) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Carries out a request of the administrative API, and returns its JSON result, if it has one. Requires the leader.
    fn administer(
        &self,
        _permit: &Permit,
        _request: Administration,
    ) -> impl Future<Output = Result<Option<String>, Failure>> + Send {
        async {
            Err(Failure::new(
                ErrorCode::DQLITE_NOTFOUND,
                "this node has no administrative API",
            ))
        }
    }

    /// Streams a consistent snapshot of a database as an SQLite file.
    fn export(
        &self,
        database: &str,
        reads: ReadConsistency,
        file: &mut impl Chunks,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Replaces a database with an SQLite file. The old database is kept until the new one is complete and validated.
    fn import(
        &self,
        database: &str,
        file: &mut Upload,
    ) -> impl Future<Output = Result<(), Refusal>> + Send;

    /// Like [`Node::import`], on behalf of `user`. By default the user is ignored.
    fn import_for(
        &self,
        database: &str,
        file: &mut Upload,
        user: Option<Arc<str>>,
    ) -> impl Future<Output = Result<(), Refusal>> + Send {
        let _ = user;
        self.import(database, file)
    }

    /// Streams the changes of a database until `sink` fails or the subscription is complete. The default implementation
    /// returns an error.
    fn changes(
        &self,
        database: &str,
        subscription: Subscription,
        sink: &mut impl ChangeSink,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        let _ = (database, subscription, sink);
        async {
            Err(Failure::new(
                ErrorCode::ERROR,
                "this node does not support change data capture",
            ))
        }
    }

    /// Begins to watch for the commits that may change the result of `sql`. The default implementation returns an error.
    fn watch(
        &self,
        _database: &str,
        _sql: &str,
    ) -> impl Future<Output = Result<Box<dyn Watch>, Failure>> + Send {
        async {
            Err(Failure::new(
                ErrorCode::ERROR,
                "this node does not support live queries",
            ))
        }
    }

    /// Returns a generation that starts with the current state of a database, for a new embedded replica. The database
    /// need not exist if the client `may_create` it. By default there are no replicas.
    fn replica_generation(
        &self,
        _database: &str,
        _may_create: bool,
    ) -> impl Future<Output = Result<u32, Failure>> + Send {
        async { Err(no_replicas()) }
    }

    /// Streams the SQLite file at the start of a [generation](Self::replica_generation).
    fn replica_export(
        &self,
        _database: &str,
        _generation: u32,
        _file: &mut impl Chunks,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        async { Err(no_replicas()) }
    }

    /// Returns the first of these frames of a generation, which are counted from 1, and perhaps the following ones.
    fn replica_frames(
        &self,
        _database: &str,
        _generation: u32,
        _frames: Range<u32>,
    ) -> impl Future<Output = Result<ReplicaFrames, Failure>> + Send {
        async { Err(no_replicas()) }
    }

    /// Returns the horizon for new [tickets](Session::set_ticket). By default the node belongs to no cluster.
    fn horizon(&self) -> Horizon {
        Horizon::default()
    }

    /// Whether an earlier leader has [stored](Self::store_lost_pragma) a loss of this user that has not ended.
    fn inherits_lost_pragma(
        &self,
        _database: &str,
        _user: &str,
    ) -> impl Future<Output = Result<bool, Failure>> + Send {
        async { Ok(false) }
    }

    /// Stores for later leaders whether a user's `PRAGMA foreign_keys = OFF` has ended with its stream. Requires the leader.
    fn store_lost_pragma(
        &self,
        _database: &str,
        _user: &str,
        _is_lost: bool,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        async { Ok(()) }
    }

    /// Returns what has become of the request with a ticket, or `None` if the caller should ask the leader again.
    fn resolve(
        &self,
        _database: &str,
        _ticket: Ticket,
    ) -> impl Future<Output = Option<Outcome>> + Send {
        async { Some(Outcome::Unknown) }
    }

    /// Returns the readiness checks. The first is whether a leader is known.
    fn checks(&self) -> Vec<Check>;

    /// Returns the node's metrics.
    fn metrics(&self) -> Vec<Family>;

    /// Returns those of `databases` that the caller may read. By default this calls [`Node::rights`] for each.
    fn readable(
        &self,
        caller: &Self::Caller,
        credentials: &Credentials,
        databases: BTreeSet<String>,
    ) -> impl Future<Output = BTreeSet<String>> + Send {
        async move {
            let mut readable = BTreeSet::new();
            for database in databases {
                if self.rights(caller, credentials, &database).await.read {
                    readable.insert(database);
                }
            }
            readable
        }
    }

    /// Returns the node's report for the status page. By default it contains only the data of [`Node::status`].
    fn report(&self) -> Report {
        self.status().into()
    }

    /// Returns the node's health, without its write locks. Only an administrator may see messages that can name a database.
    /// By default it is derived from the [report](Self::report).
    fn health(&self, is_admin: bool) -> Option<NodeHealth> {
        let _ = is_admin;
        None
    }

    /// Returns whether the node has the cluster's databases, as it does by default. If not, it forwards even the
    /// requests that any node could serve.
    fn stores_data(&self) -> bool {
        true
    }

    /// Returns whether this is a [proxy](crate::Proxy) instead of a member. By default it is not.
    fn is_proxy(&self) -> bool {
        false
    }

    /// Returns, for each database, at least the [`StatementStats::LISTED`] statements with the most total time on this
    /// node. By default there are none.
    fn statements(&self) -> Vec<StatementStats> {
        Vec::new()
    }

    /// Returns the statements and transactions that may use attached databases. [`statements`](Self::statements) and
    /// the report must omit them. By default there are none.
    fn attached_activity(&self) -> AttachedActivity {
        AttachedActivity::default()
    }

    /// Rolls back one of the reported [transactions](Report::transactions), and waits a few seconds for the outcome.
    fn end_transaction(&self, id: u64) -> impl Future<Output = Rollback> + Send {
        let _ = id;
        async { Rollback::AlreadyEnded }
    }
}

fn no_replicas() -> Failure {
    Failure::new(
        ErrorCode::DQLITE_NOTFOUND,
        "this node does not support embedded replicas",
    )
}

/// A database session, which owns a transaction, temporary tables and the last rowid.
///
/// A session may be dropped at any time, even while one of its futures is pending. That must interrupt the running
/// statement, roll back the open transaction and release the write lock.
pub trait Session: Send + 'static {
    /// Runs a statement. Returns once a quorum has stored everything that the outcome depends on.
    fn run(
        &mut self,
        statement: Statement,
        rows: &mut impl Rows,
    ) -> impl Future<Output = Result<ExecSummary, Failure>> + Send;

    /// Describes the first statement in `sql` without running it.
    fn describe(&mut self, sql: &str) -> impl Future<Output = Result<Description, Failure>> + Send;

    /// Sets the authenticated user on whose behalf later statements run. By default the user is ignored.
    fn run_for(&mut self, user: Option<Arc<str>>) {
        let _ = user;
    }

    /// Continues with the permit of a later request. By default only its user matters.
    fn renew(&mut self, permit: &Permit) {
        self.run_for(permit.user().cloned());
    }

    /// Sets the ticket by which the current request can be [resolved](Node::resolve). Its statements must fail with
    /// [`ErrorCode::IOERR_NOT_LEADER`] if the ticket has expired.
    fn set_ticket(&mut self, _ticket: Option<Ticket>) {}

    /// Announces that the current request may write. A node that is about to hand over leadership holds the request here, before its
    /// first statement. By default this returns at once.
    fn prepare_to_write(&mut self) -> impl Future<Output = Result<(), Failure>> + Send {
        async { Ok(()) }
    }

    /// Limits the wait for the write lock until the session is dropped. By default this runs `PRAGMA busy_timeout`.
    fn set_busy_timeout(
        &mut self,
        timeout: Duration,
    ) -> impl Future<Output = Result<(), Failure>> + Send
    where
        Self: Sized,
    {
        let milliseconds = timeout.as_millis().clamp(1, i32::MAX.unsigned_abs().into());
        let statement = Statement::control(&format!("PRAGMA busy_timeout = {milliseconds}"));
        async move { self.run(statement, &mut DiscardRows).await.map(drop) }
    }

    /// Sets which foreign key actions later statements may run, until one sets `PRAGMA foreign_keys`. A new session must
    /// [refuse](ForeignKeyActions::Refuse) them. By default the setting is ignored.
    fn set_foreign_key_actions(&mut self, _actions: ForeignKeyActions) {}

    /// Runs the next statement without foreign keys, also inside a transaction, unless the actions are set again before it. By default
    /// nothing happens.
    fn skip_foreign_keys(&mut self) {}

    /// The current request has ended, and the session is kept until it is [renewed](Session::renew). By default nothing happens.
    fn suspend(&mut self) {}

    /// Whether a transaction is open.
    fn in_transaction(&self) -> bool;

    /// Returns a function that reports whether another writer is waiting for the open transaction. By default one always is.
    fn contention(&self) -> Box<dyn Fn() -> bool + Send + Sync> {
        Box::new(|| true)
    }

    /// Completes when an operator [ends](Node::end_transaction) the open transaction. An idle session must then be dropped.
    /// By default that never happens.
    fn termination(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(std::future::pending())
    }

    /// Returns a function that interrupts the running statement with [`ErrorCode::INTERRUPT`]. Later statements are not
    /// affected.
    fn interrupter(&self) -> Interrupter;
}

/// See [`Session::interrupter`].
pub type Interrupter = Arc<dyn Fn() + Send + Sync>;

/// A statement to run.
#[derive(Debug, Clone)]
pub struct Statement {
    /// The SQL that contains the statement.
    pub sql: Arc<str>,
    /// The byte offset of the statement in `sql`.
    pub at: usize,
    /// The parameter values, ordered by parameter number.
    pub parameters: Vec<Value>,
    /// The highest access level that the statement may use.
    pub extent: AccessLevel,
    /// If true, the statement is rejected when another one follows it in `sql`.
    pub alone: bool,
}

impl Statement {
    /// The only statement of `sql`.
    pub(crate) fn single(sql: Arc<str>, parameters: Vec<Value>, extent: AccessLevel) -> Self {
        Self {
            sql,
            at: 0,
            parameters,
            extent,
            alone: true,
        }
    }

    /// A statement of the server's own that returns no rows.
    pub(crate) fn control(sql: &str) -> Self {
        Self::single(sql.into(), Vec::new(), AccessLevel::Writes)
    }
}

/// The outcome of a successful statement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExecSummary {
    /// The number of rows that the statement changed directly. Zero unless it is an INSERT, UPDATE or DELETE.
    pub changes: u64,
    /// The last rowid inserted in this session.
    pub last_rowid: i64,
    /// The number of parameters of the statement.
    pub parameters: usize,
    /// The offset of the next statement in the SQL, if there is one.
    pub next: Option<usize>,
}

/// The metadata that is available when a statement starts to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResultHeader {
    /// The result columns.
    pub columns: Arc<[Column]>,
    /// Whether the statement is read-only, as defined by `sqlite3_stmt_readonly`.
    pub is_readonly: bool,
    /// Whether the statement is an EXPLAIN.
    pub is_explain: bool,
}

/// A column of a result.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Column {
    /// The column name.
    pub name: String,
    /// The declared type, if this is a column of a table.
    pub declared: Option<String>,
    /// The table, if it is known.
    pub table: Option<String>,
}

/// The description of a statement that has not been run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    /// The header that its result would have.
    pub head: ResultHeader,
    /// The offset of the next statement in the SQL, if there is one.
    pub next: Option<usize>,
}

/// A sink for the rows of a statement.
pub trait Rows: Send {
    /// Called when the statement starts. It is called again if the statement restarts before any row was delivered.
    fn begin(&mut self, head: &ResultHeader);

    /// Receives whole rows in row-major order, and may wait to apply backpressure. Values have one of SQLite's five
    /// storage classes.
    fn take(&mut self, values: Vec<Value>) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Whether infinite reals can be encoded, as they can by default. If not, a write that returns one must be undone
    /// and fail with [`ErrorCode::MISMATCH`].
    fn accepts_infinity(&self) -> bool {
        true
    }
}

/// A sink for the chunks of a file.
pub trait Chunks: Send {
    /// Receives the next chunk, and may wait to apply backpressure.
    fn take(&mut self, chunk: Bytes) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Receives the change feed position of an export, before its first chunk. By default it is ignored.
    fn set_position(&mut self, position: FullPosition) {
        let _ = position;
    }

    /// Receives the size of the file, before its first chunk. By default it is ignored.
    fn set_length(&mut self, bytes: u64) {
        let _ = bytes;
    }
}

impl Chunks for Output {
    async fn take(&mut self, chunk: Bytes) -> Result<(), Failure> {
        self.send(chunk).await
    }
}

/// A subscription to the change feed of a database.
#[derive(Debug, Clone)]
pub struct Subscription {
    /// The start position.
    pub from: ChangesFrom,
    /// Whether the feed ends after the changes that are committed now.
    pub until_now: bool,
    /// If not empty, only changes to these tables are delivered.
    pub tables: Vec<String>,
    /// If not empty, only these columns, and only changes to them, are delivered.
    pub columns: Vec<String>,
    /// Whether the subscription may enable change capture for the database.
    pub may_begin: bool,
}

/// See [`Node::watch`].
pub trait Watch: Send {
    /// Waits for about a second at most, and returns whether the result may have changed since the previous call.
    fn changed(&mut self) -> crate::access::permit::Pending<'_, Result<bool, Failure>>;
}

/// A sink for a change feed.
pub trait ChangeSink: Send {
    /// Receives the next piece of the [events](crate::write_events) that end at `end`.
    fn take_events(
        &mut self,
        text: Bytes,
        end: FullPosition,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Receives the current position.
    fn take_position(
        &mut self,
        position: FullPosition,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    /// The history of the position in [`Subscription::from`], which the node checks.
    fn history(&self) -> Option<History>;
}

/// The role of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Counts towards the quorum.
    Voter,
    /// Replicates the data but does not vote.
    Standby,
    /// Holds no data.
    Spare,
}

/// A node's view of itself and its cluster.
#[derive(Debug, Clone)]
pub struct Status {
    /// The node ID.
    pub id: u64,
    /// The address for other nodes.
    pub address: String,
    /// The URL for HTTP clients, `http://HOST:PORT`.
    pub url: String,
    /// Ferrolite's version.
    pub version: String,
    /// When the node started.
    pub started: SystemTime,
    /// The ID and address of the leader, if known.
    pub leader: Option<(u64, String)>,
    /// Whether the node is a candidate in an election.
    pub is_candidate: bool,
    /// The Raft term.
    pub term: u64,
    /// The first log index. Earlier entries exist only as database contents.
    pub first: u64,
    /// The last log index.
    pub last: u64,
    /// The commit index.
    pub committed: u64,
    /// The applied index.
    pub applied: u64,
    /// The ID, address and role of each member.
    pub members: Vec<(u64, String, Role)>,
    /// The data directory.
    pub directory: String,
    /// The size of the node's files, in bytes.
    pub directory_bytes: u64,
}

/// The result of a readiness check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// A one-word name.
    pub name: &'static str,
    /// The reason why the check failed, or `None` if it passed.
    pub problem: Option<String>,
    /// Whether a failure makes the node unready. Otherwise it is only listed.
    pub is_required: bool,
}

/// The response to a replica's request for frames.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicaFrames {
    /// One or more frames in the format of SQLite's WAL, in chunks that responses may share.
    Some(Vec<Bytes>),
    /// The generation has no more frames.
    End {
        /// The client continues with the next generation until it has reached this one.
        newest: u32,
    },
}
