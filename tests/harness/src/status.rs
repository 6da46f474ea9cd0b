//! The status that a node reports.

use std::time::Duration;

use ferrolite_client::Client;
use serde_json::Value;
use tokio::time::timeout;

/// The timeout for a status request. A suspended node never responds.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Selected fields of a node's response to STATUS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The node ID.
    pub id: u64,
    /// The node's role: `voter`, `standby` or `spare`.
    pub role: String,
    /// Whether the node is the leader.
    pub leads: bool,
    /// Whether the node is the leader and serves requests.
    pub serves: bool,
    /// The current term.
    pub term: u64,
    /// The first index in the log.
    pub first: u64,
    /// The last index in the log.
    pub last: u64,
    /// The commit index.
    pub committed: u64,
    /// The last applied index.
    pub applied: u64,
    /// The databases that are open for stale reads.
    pub open: Vec<String>,
}

impl Status {
    /// Requests a node's status. Returns `None` on timeout or if the response is incomplete.
    pub async fn ask(status_client: &Client, id: u64, address: &str) -> Option<Self> {
        let asked = timeout(TIMEOUT, async {
            status_client.node(address).await?.status().await
        });
        Self::parse(id, &asked.await.ok()?.ok()?)
    }

    fn parse(id: u64, printed: &str) -> Option<Self> {
        let printed: Value = serde_json::from_str(printed).ok()?;
        let log = printed.get("log")?;
        let open = printed.get("stale")?.get("open")?.as_array()?.iter();
        Some(Self {
            id,
            role: printed.get("role")?.as_str()?.to_owned(),
            leads: printed.get("leads")?.as_bool()?,
            serves: printed.get("serves")?.as_bool()?,
            term: printed.get("term")?.as_u64()?,
            first: log.get("first")?.as_u64()?,
            last: log.get("last")?.as_u64()?,
            committed: log.get("committed")?.as_u64()?,
            applied: log.get("applied")?.as_u64()?,
            open: open.filter_map(Value::as_str).map(str::to_owned).collect(),
        })
    }

    /// Returns whether the node is a voter.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.role == "voter"
    }

    /// Returns whether the node stores the databases.
    #[must_use]
    pub fn keeps_data(&self) -> bool {
        self.is_voter() || self.role == "standby"
    }
}
