//! What a node says about itself.

use std::time::Duration;

use ferrolite_client::Client;
use serde_json::Value;
use tokio::time::timeout;

/// How long a node may take to answer; a suspended one never does.
const TIMEOUT: Duration = Duration::from_secs(1);

/// A part of a node's answer to STATUS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// Its number.
    pub id: u64,
    /// Its role in the cluster: `voter`, `standby` or `spare`.
    pub role: String,
    /// Whether it leads.
    pub leads: bool,
    /// Whether it serves as the leader.
    pub serves: bool,
    /// Its term.
    pub term: u64,
    /// The first entry of its log.
    pub first: u64,
    /// The last entry of its log.
    pub last: u64,
    /// The last entry that it knows to be committed.
    pub committed: u64,
    /// The last entry that it has applied.
    pub applied: u64,
    /// Databases that are open for stale reads.
    pub open: Vec<String>,
}

impl Status {
    /// Asks a node. None if it does not answer in time, or its answer lacks something.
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

    /// Whether it votes.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.role == "voter"
    }

    /// Whether it keeps the databases.
    #[must_use]
    pub fn keeps_data(&self) -> bool {
        self.is_voter() || self.role == "standby"
    }
}
