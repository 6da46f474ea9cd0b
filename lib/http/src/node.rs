//! What the HTTP side wants of a node.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use ferrolite_wire::changes::{Changes, FullPosition, History};
use ferrolite_wire::{ChangesFrom, ErrorCode, Value};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::access::{AccessLevel, Credentials, Forwarded, Rights};
use crate::metrics::Family;
use crate::permit::Permit;
use crate::refusal::Refusal;
use crate::status_page::Report;
use crate::upload::Upload;

/// Why something failed: SQLite's (extended) result code, and its text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The code, or one of those that dqlite and Ferrolite add.
    pub code: ErrorCode,
    /// What went wrong, as SQLite says it, without the code.
    pub message: String,
}

impl Failure {
    /// A failure with this code and text.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }

    /// Whether it failed because this node does not lead, or not any more.
    pub(crate) fn is_leadership_error(&self) -> bool {
        matches!(
            self.code,
            ErrorCode::IOERR_NOT_LEADER | ErrorCode::IOERR_LEADERSHIP_LOST
        )
    }
}

/// How new what a session reads has to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadConsistency {
    /// All that was committed before: only the leader can tell.
    Newest,
    /// What this node has, whatever it is.
    Any,
    /// All that was committed longer ago than this; else [`ErrorCode::BUSY_TOO_STALE`].
    Within(Duration),
}

/// Who leads, as far as a node knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leader {
    /// This node, and its databases are open.
    Here,
    /// Another member.
    At(u64),
    /// Nobody, or this node is about to.
    Unknown,
}

/// A node of a cluster, as the HTTP side sees it.
pub trait Node: Send + Sync + 'static {
    /// A session with one of its databases.
    type Session: Session;
    /// A connection with another node.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;
    /// What a connection itself tells of who has made it. By default nothing.
    type Caller: Clone + Default + Send + Sync + 'static;

    /// What somebody may do, with a database and with the cluster. Who has given a wrong password or token may do nothing.
    fn rights(
        &self,
        caller: &Self::Caller,
        credentials: &Credentials,
        database: &str,
    ) -> impl Future<Output = Rights> + Send;

    /// The same, and the name of the user who has logged in, for those who are told who has changed a database. `forwarded_user` is the name
    /// that another node has found, if one has passed the request on; whoever is no node may say what they like. By default nobody has a
    /// name.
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

    /// Opens a database for the holder of `permit`. The server opens every session this way. No statement may exceed the permit or
    /// its own [extent](Statement::extent). By default this calls [`Node::open`] and [`Session::renew`].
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

    /// Opens a database. One that does not exist is made by its first write. [`ErrorCode::IOERR_NOT_LEADER`] if only the leader
    /// can do that. Only the default [`Node::open_for`] calls this.
    fn open(
        &self,
        database: &str,
        reads: ReadConsistency,
    ) -> impl Future<Output = Result<Self::Session, Failure>> + Send;

    /// Waits until what is known of the leader is as wanted, and says it. [`Leader::Unknown`] also if the node ends.
    fn leader(
        &self,
        is_wanted: impl Fn(Leader) -> bool + Send + Sync,
    ) -> impl Future<Output = Leader> + Send;

    /// What the node knows of itself and its cluster, without asking anybody.
    fn status(&self) -> Status;

    /// Connects to the HTTP side of another member.
    fn dial(&self, member: u64) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Takes a member out of the cluster. Only the leader can.
    fn remove(&self, member: u64) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Has another member lead, this one if it is named. Only the leader can.
    fn transfer(&self, to: Option<u64>) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Hands out a database as an SQLite file, in one state.
    fn export(
        &self,
        database: &str,
        reads: ReadConsistency,
        file: &mut impl Chunks,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Replaces a database by an SQLite file. The old one stays until all of the new one is there, and sound.
    fn import(
        &self,
        database: &str,
        file: &mut Upload,
    ) -> impl Future<Output = Result<(), Refusal>> + Send;

    /// The same for a user. By default it does not matter who that is.
    fn import_for(
        &self,
        database: &str,
        file: &mut Upload,
        user: Option<Arc<str>>,
    ) -> impl Future<Output = Result<(), Refusal>> + Send {
        let _ = user;
        self.import(database, file)
    }

    /// Tells what changes in a database, until `sink` takes no more, or all is told that was wanted. By default nothing is.
    fn changes(
        &self,
        database: &str,
        subscription: Subscription,
        sink: &mut impl ChangeSink,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        let _ = (database, subscription, sink);
        async { Err(Failure::new(ErrorCode::ERROR, "this node tells no changes")) }
    }

    /// What has to be in order for the node to serve: first whether there is a leader that it hears of.
    fn checks(&self) -> Vec<Check>;

    /// Its counters.
    fn metrics(&self) -> Vec<Family>;

    /// Returns those of `databases` that the caller may read. By default [`Node::rights`] is asked for each.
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

    /// What it tells of itself for the status page. Not more than what [`Node::status`] has, if it keeps no more.
    fn report(&self) -> Report {
        self.status().into()
    }

    /// Rolls back one of the [transactions](Report::transactions) that it has told of, with [`ErrorCode::INTERRUPT`] for its client.
    /// Says whether it was still open.
    fn end_transaction(&self, id: u64) -> impl Future<Output = bool> + Send {
        let _ = id;
        async { false }
    }
}

/// A session with a database: its transaction, its temporary tables, its last rowid.
///
/// It may be dropped at any time, also while a future of it is under way: what runs is ended then, what is open rolled back, and
/// the writer's turn given back.
pub trait Session: Send + 'static {
    /// Runs a statement, and returns when a quorum has all that its outcome says.
    fn run(
        &mut self,
        statement: Statement,
        rows: &mut impl Rows,
    ) -> impl Future<Output = Result<ExecSummary, Failure>> + Send;

    /// What the first statement of a text is, without running it.
    fn describe(&mut self, sql: &str) -> impl Future<Output = Result<Description, Failure>> + Send;

    /// Says for whom statements run from now on: the user who has logged in, if one has. By default that does not matter.
    fn run_for(&mut self, user: Option<Arc<str>>) {
        let _ = user;
    }

    /// Continues with the permit of a later request. By default only its user matters.
    fn renew(&mut self, permit: &Permit) {
        self.run_for(permit.user().cloned());
    }

    /// Announces that the current request may write. A node that is about to hand over leadership holds the request here, before its
    /// first statement. By default this returns at once.
    fn prepare_to_write(&mut self) -> impl Future<Output = Result<(), Failure>> + Send {
        async { Ok(()) }
    }

    /// The current request has ended, and the session is kept until it is [renewed](Session::renew). By default nothing happens.
    fn suspend(&mut self) {}

    /// Whether a transaction is open.
    fn in_transaction(&self) -> bool;

    /// Ends the statement that runs, with [`ErrorCode::INTERRUPT`], and none that comes later.
    fn interrupter(&self) -> Interrupter;
}

/// See [`Session::interrupter`].
pub type Interrupter = Arc<dyn Fn() + Send + Sync>;

/// A statement to run.
#[derive(Debug, Clone)]
pub struct Statement {
    /// The text that it stands in.
    pub sql: Arc<str>,
    /// Where it begins there.
    pub at: usize,
    /// Its parameters, by their numbers.
    pub parameters: Vec<Value>,
    /// How far it may go.
    pub extent: AccessLevel,
    /// It is refused if the text has another statement after it.
    pub alone: bool,
}

/// What a statement has done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExecSummary {
    /// How many rows it has changed itself: none, if it is no INSERT, UPDATE or DELETE.
    pub changes: u64,
    /// The rowid that was inserted last in this session.
    pub last_rowid: i64,
    /// How many parameters it has.
    pub parameters: usize,
    /// Where the text's next statement begins, if there is one.
    pub next: Option<usize>,
}

/// What is known of a statement when it begins to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResultHeader {
    /// The columns of its result.
    pub columns: Arc<[Column]>,
    /// Whether it does not change the database, as `sqlite3_stmt_readonly` says it.
    pub is_readonly: bool,
    /// Whether it is an EXPLAIN.
    pub is_explain: bool,
}

/// A column of a result.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// The type that the schema declares, if it is a column of a table.
    pub declared: Option<String>,
    /// The table, if it is known.
    pub table: Option<String>,
}

/// What a statement is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    /// What it will say when it runs.
    pub head: ResultHeader,
    /// Where the text's next statement begins, if there is one.
    pub next: Option<usize>,
}

/// Where the rows of a statement go.
pub trait Rows: Send {
    /// The statement begins. It may begin again as long as no rows have come.
    fn begin(&mut self, head: &ResultHeader);

    /// Takes rows, one after the other, and waits while their reader is slow. Values are of the five classes that SQLite stores.
    fn take(&mut self, values: Vec<Value>) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// Where the parts of a file go.
pub trait Chunks: Send {
    /// Takes the next part, and waits while its reader is slow.
    fn take(&mut self, chunk: Bytes) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Receives the change feed position of an export, before its first part. By default it is ignored.
    fn set_position(&mut self, position: FullPosition) {
        let _ = position;
    }
}

/// Which changes somebody wants to be told.
#[derive(Debug, Clone)]
pub struct Subscription {
    /// Where that begins.
    pub from: ChangesFrom,
    /// Whether it ends with what is committed by now.
    pub until_now: bool,
    /// Only changes of these tables, if any are named.
    pub tables: Vec<String>,
    /// Only these columns, and only changes of them, if any are named.
    pub columns: Vec<String>,
    /// Whether changes may be kept from now on that are not so far.
    pub may_begin: bool,
}

/// Whom a node tells what changes.
pub trait ChangeSink: Send {
    /// Takes the next changes. None at all say how far the node is.
    fn take(&mut self, changes: &Changes) -> impl Future<Output = Result<(), Failure>> + Send;

    /// The history of the position in [`Subscription::from`], which the node checks. By default there is none.
    fn history(&self) -> Option<History> {
        None
    }

    /// Receives the history of the changes that come next. By default it is ignored.
    fn set_history(&mut self, history: Option<History>) {
        let _ = history;
    }
}

/// What a member does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It counts for the quorum.
    Voter,
    /// It has a copy.
    Standby,
    /// It has nothing.
    Spare,
}

/// What a node knows of itself and its cluster.
#[derive(Debug, Clone)]
pub struct Status {
    /// Its number.
    pub id: u64,
    /// Where other nodes reach it.
    pub address: String,
    /// Where its HTTP clients reach it, `http://HOST:PORT`.
    pub url: String,
    /// Ferrolite's version.
    pub version: String,
    /// When the node began.
    pub started: SystemTime,
    /// Who leads, if it has heard of that: the number and the address.
    pub leader: Option<(u64, String)>,
    /// Whether it stands for election now.
    pub is_candidate: bool,
    /// Raft's term.
    pub term: u64,
    /// The first index of its log: what is before stands in the databases alone.
    pub first: u64,
    /// The last index of its log.
    pub last: u64,
    /// Up to where a quorum has the log.
    pub committed: u64,
    /// Up to where its databases have it.
    pub applied: u64,
    /// The members: number, address, role.
    pub members: Vec<(u64, String, Role)>,
    /// Where its files are.
    pub directory: String,
    /// How many bytes they take.
    pub directory_bytes: u64,
}

/// Something that has to be in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// One word for it.
    pub name: &'static str,
    /// What is wrong with it, if anything is.
    pub problem: Option<String>,
}
