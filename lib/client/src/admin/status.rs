//! A server's status as a struct.

use serde::{Deserialize, Deserializer};

use crate::{Client, Error, Leader, Node, Result, Role};

/// The status of one server.
///
/// An optional field is `None` if the client has not logged in and may see only the server's identity and the leader.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct Status {
    /// The node id.
    pub id: u64,
    /// The node's role, or `None` if it is not a member.
    #[serde(default, deserialize_with = "role")]
    pub role: Option<Role>,
    /// Whether the node is the leader.
    #[serde(rename = "leads")]
    pub is_leader: bool,
    /// Whether the node is the leader and ready to run statements.
    #[serde(rename = "serves")]
    pub is_serving: bool,
    /// The current Raft term.
    pub term: u64,
    /// The leader that the node knows, if any.
    #[serde(default, deserialize_with = "leader")]
    pub leader: Option<Leader>,
    /// The server's version.
    pub version: Option<String>,
    /// The cluster id, in hexadecimal.
    pub cluster: Option<String>,
    /// The positions in the Raft log.
    pub log: Option<LogStatus>,
    /// The space on the file system of the data directory.
    pub disk: Option<DiskStatus>,
    /// The reason why the node has halted, if it has.
    pub halted: Option<String>,
    /// All other fields, such as `raft`, `backup` and `webhook`, and those of later releases.
    #[serde(flatten)]
    pub other: serde_json::Map<String, serde_json::Value>,
}

/// The positions in a node's Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct LogStatus {
    /// The index of the oldest retained entry.
    pub first: u64,
    /// The index of the newest entry.
    pub last: u64,
    /// The index up to which entries are committed.
    pub committed: u64,
    /// The index up to which entries are applied.
    pub applied: u64,
}

/// The space on the file system of a node's data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct DiskStatus {
    /// The size of the file system.
    pub total_bytes: u64,
    /// The free space.
    pub free_bytes: u64,
    /// The free space below which a leader rejects writes.
    pub reserve_bytes: u64,
}

fn role<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Role>, D::Error> {
    let name = Option::<String>::deserialize(input)?;
    let mut roles = [Role::Voter, Role::Standby, Role::Spare].into_iter();
    Ok(roles.find(|role| Some(role.name()) == name.as_deref()))
}

fn leader<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Leader>, D::Error> {
    #[derive(Deserialize)]
    struct Reported {
        id: u64,
        address: String,
    }
    let reported = Option::<Reported>::deserialize(input)?.filter(|leader| leader.id != 0);
    Ok(reported.map(|Reported { id, address }| Leader { id, address }))
}

impl std::str::FromStr for Status {
    type Err = Error;

    /// Parses the result of [`Client::status`] or [`Node::status`].
    fn from_str(json: &str) -> Result<Self> {
        serde_json::from_str(json).map_err(|error| Error::InvalidStatus(error.to_string()))
    }
}

impl Client {
    /// Returns the leader's [`status`](Self::status) as a struct.
    ///
    /// # Errors
    /// Same as [`status`](Self::status), and [`Error::InvalidStatus`].
    pub async fn typed_status(&self) -> Result<Status> {
        self.status().await?.parse()
    }
}

impl Node {
    /// Returns the server's [`status`](Self::status) as a struct.
    ///
    /// # Errors
    /// Same as [`status`](Self::status), and [`Error::InvalidStatus`].
    pub async fn typed_status(&mut self) -> Result<Status> {
        self.status().await?.parse()
    }
}
