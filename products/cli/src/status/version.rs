//! Each node's version: its own word, or else what it last announced to its peers.

use serde_json::Value as Json;

use crate::probe::{ClusterProbe, NodeProbe};

/// The version that a node reports.
pub(super) fn current(answer: &NodeProbe) -> Option<&str> {
    answer.state("/version")?.as_str()
}

/// The version with which a node last connected to the leader, or else to another node.
pub(super) fn announced<'a>(answer: &NodeProbe, probe: &'a ClusterProbe) -> Option<&'a str> {
    let id = answer.id()?.to_string();
    let of = |state: &'a Json| state.get("peer_versions")?.get(&id)?.as_str();
    let leaders = super::states(probe).filter(|state| state["leads"] == true);
    leaders.chain(super::states(probe)).find_map(of)
}

/// The text for the table.
pub(super) fn describe(answer: &NodeProbe, probe: &ClusterProbe) -> Option<String> {
    let announced = || match (announced(answer, probe)?, &answer.result) {
        (version, Ok(_)) => Some(version.to_owned()),
        (version, Err(_)) => Some(format!("was {version}")),
    };
    current(answer).map(str::to_owned).or_else(announced)
}
