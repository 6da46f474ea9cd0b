//! What a node tells of itself, for the status page.
//!
//! Nodes gather this from each other, and not all have one version: what one does not tell is as if it were nothing, and what it
//! tells beyond this is passed over. Times are spans, since the clocks of nodes and browsers need not agree.

use serde::{Deserialize, Serialize};

use crate::node::{Role, Status};

/// What a node tells of itself.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Its number.
    pub id: u64,
    /// Where other nodes reach it.
    pub address: String,
    /// Ferrolite's version.
    pub version: String,
    /// How long it has run.
    pub up_seconds: u64,
    /// The members of its cluster.
    pub members: Vec<MemberInfo>,
    /// Who leads, if it hears of somebody.
    pub leader: Option<u64>,
    /// How long that one has led, as far as it has seen.
    pub leader_seconds: u64,
    /// How often another one began to lead in the last hour.
    pub leader_changes: u64,
    /// Raft's term.
    pub term: u64,
    /// Up to where a quorum has the log, as far as it knows.
    pub committed: u64,
    /// Up to where it has it.
    pub applied: u64,
    /// Its disk, if it can tell.
    pub disk: Option<Disk>,
    /// Its databases, the largest first. A response lists only the first thousand that its reader may read.
    pub databases: Vec<Database>,
    /// How many there are.
    pub database_count: u64,
    /// What it had to do in the last minutes, the oldest first.
    pub load: Vec<Load>,
    /// How long its log takes to be durable.
    pub syncs: Option<Times>,
    /// How long other nodes take to answer.
    pub round_trips: Vec<RoundTrip>,
    /// Transactions that have been open for long: the writers first, then the longest.
    pub transactions: Vec<Transaction>,
    /// How long its certificate is valid, if it has one. Below zero: it has expired.
    pub certificate_seconds: Option<i64>,
    /// How long ago somebody last took a whole copy of a database from it, if anybody has.
    pub backup_seconds: Option<u64>,
    /// Pages that were found damaged since it began.
    pub damaged_pages: u64,
    /// How many of them were mended.
    pub repaired_pages: u64,
    /// The last warnings of its log, the newest first.
    pub warnings: Vec<Warning>,
}

/// A member of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberInfo {
    /// Its number.
    pub id: u64,
    /// Where other nodes reach it.
    pub address: String,
    /// What it does.
    pub role: Role,
}

/// A node's disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Disk {
    /// How much it holds.
    pub total_bytes: u64,
    /// How much of that is free.
    pub free_bytes: u64,
    /// With less than this free, writes are refused.
    pub reserve_bytes: u64,
    /// What the log takes.
    pub log_bytes: u64,
    /// What all databases take.
    pub database_bytes: u64,
}

/// A database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Database {
    /// Its name, as a client chose it.
    pub name: String,
    /// What its file takes.
    pub bytes: u64,
}

/// What a node had to do in a span of [`Load::SECONDS`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Load {
    /// Statements that read.
    pub reads: u64,
    /// Statements that wrote.
    pub writes: u64,
    /// Statements that failed, of either kind.
    pub errors: u64,
    /// How long writes took.
    pub write_times: Option<Times>,
    /// Up to where a quorum had the log at its end, if the node has led then.
    pub committed: Option<u64>,
}

impl Load {
    /// How long each span is.
    pub const SECONDS: u64 = 5;
    /// How many a node remembers: ten minutes.
    pub const SPANS: usize = 120;
}

/// How long something takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Times {
    /// Half of them took no longer.
    pub median_micros: u64,
    /// 99 of 100 took no longer.
    pub p99_micros: u64,
}

/// The way to another node and back.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoundTrip {
    /// The other node.
    pub to: u64,
    /// How long it took lately.
    pub micros: u64,
}

/// A transaction that has been open for long.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Transaction {
    /// By this it can be [ended](crate::Node::end_transaction).
    pub id: u64,
    /// Its database.
    pub database: String,
    /// The beginning of its last statement.
    pub sql: String,
    /// Who has begun it.
    pub client: String,
    /// How long it has been open.
    pub seconds: u64,
    /// Whether it has the writer's turn.
    pub writes: bool,
    /// How many wait for that turn.
    pub waiting: u64,
}

/// A warning of the log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Warning {
    /// How long ago it was said.
    pub seconds_ago: u64,
    /// What it says.
    pub text: String,
    /// What to do, where that is known.
    pub advice: String,
}

impl From<Status> for Report {
    /// What a node's status has of it.
    fn from(status: Status) -> Self {
        let members = status.members.into_iter();
        Self {
            id: status.id,
            address: status.address,
            version: status.version,
            up_seconds: status.started.elapsed().unwrap_or_default().as_secs(),
            members: members
                .map(|(id, address, role)| MemberInfo { id, address, role })
                .collect(),
            leader: status.leader.map(|(id, _)| id),
            term: status.term,
            committed: status.committed,
            applied: status.applied,
            ..Self::default()
        }
    }
}
