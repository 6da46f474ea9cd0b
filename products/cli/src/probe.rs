//! Cluster probing: collects each node's own view, with or without a leader.
//!
//! All given servers are probed concurrently, and so is each member as soon as any node reports it. All probes share
//! one deadline, after which a node counts as unresponsive. The result describes the cluster even when it has no
//! leader, which is when an operator needs it most.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use ferrolite_client::{Builder, Leader, NodeInfo, Role};
use serde_json::Value as Json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::servers::{Access, Servers};

/// The deadline for all requests of a probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long to repeat the probe if there is no leader, because an election may be in progress.
const ELECTION_WAIT: Duration = Duration::from_millis(1000);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The timeout of the status request: at least this duration, or this multiple of the node's round-trip time.
const STATUS_TIMEOUT: (Duration, u32) = (Duration::from_millis(300), 5);
/// The delay before a waiting user is told why the cluster is unavailable.
const NOTICE_DELAY: Duration = Duration::from_secs(1);

/// The information that a node reported.
#[derive(Debug, Clone, Default)]
pub(crate) struct NodeReport {
    pub(crate) round_trip: Duration,
    /// The leader according to this node.
    pub(crate) leader: Option<Leader>,
    /// The members according to this node.
    pub(crate) members: Vec<NodeInfo>,
    /// The node's status, if it is a Ferrolite node and the status was requested.
    pub(crate) state: Option<Json>,
}

/// The result of probing one node.
#[derive(Debug, Clone)]
pub(crate) struct NodeProbe {
    /// The address at which the node was found or expected.
    pub(crate) address: String,
    /// The node's entry in the member list, if any.
    pub(crate) member: Option<NodeInfo>,
    pub(crate) result: Result<NodeReport, String>,
}

impl NodeProbe {
    /// The value at this JSON pointer in the node's status.
    pub(crate) fn state(&self, pointer: &str) -> Option<&Json> {
        self.result.as_ref().ok()?.state.as_ref()?.pointer(pointer)
    }

    /// Whether the node is a standby, and reports that it has joined as a permanent non-voter.
    pub(crate) fn is_non_voter(&self) -> bool {
        self.has_role(Role::Standby) && self.state("/non_voter") == Some(&Json::Bool(true))
    }

    pub(crate) fn has_role(&self, role: Role) -> bool {
        self.member.as_ref().is_some_and(|it| it.role == role)
    }

    /// Returns the node id, from the member list or from the node itself.
    pub(crate) fn id(&self) -> Option<u64> {
        let known = self.member.as_ref().map(|member| member.id);
        known.or_else(|| own_id(&self.result))
    }
}

impl NodeReport {
    /// Returns the id that the node reported for itself.
    fn id(&self) -> Option<u64> {
        self.state.as_ref()?.get("id")?.as_u64()
    }

    /// Whether the node that was probed at `address` reports itself as the leader.
    pub(crate) fn leads(&self, address: &str) -> bool {
        let is_it = |leader: &Leader| leader.address == address || self.id() == Some(leader.id);
        self.leader.as_ref().is_some_and(is_it)
    }

    /// Whether this report comes from `member`, reached under an alias such as `localhost` or a Unix socket.
    fn is_of(&self, member: &NodeInfo) -> bool {
        let mut known = self.members.iter();
        self.id() == Some(member.id)
            && known.any(|other| (other.id, &other.address) == (member.id, &member.address))
    }
}

/// Returns the id that a node reported for itself.
fn own_id(result: &Result<NodeReport, String>) -> Option<u64> {
    result.as_ref().ok()?.id()
}

/// The combined result of probing all nodes.
#[derive(Debug, Clone)]
pub(crate) struct ClusterProbe {
    /// The node that reports itself as the leader and that the most nodes follow.
    pub(crate) leader: Option<Leader>,
    /// Sorted by node id. Nodes without an id come last.
    pub(crate) answers: Vec<NodeProbe>,
}

/// Probes all nodes, and retries briefly if there is no leader. Takes less than two seconds.
///
/// # Errors
/// Fails if the login credentials are unavailable.
pub(crate) async fn run(servers: &Servers, wants_state: bool) -> crate::Result<ClusterProbe> {
    let builder = servers.access.builder()?;
    let started = Instant::now();
    let end = started + PROBE_TIMEOUT;
    loop {
        let probe = merge_reports(probe_all(&builder, &servers.addresses, wants_state, end).await);
        if probe.leader.is_some() || started.elapsed() > ELECTION_WAIT {
            return Ok(probe);
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Runs alongside a connection attempt: after one second, prints why no leader is available. Never completes.
pub(crate) async fn report_unreachable_nodes(addresses: &[String], access: &Access) -> Infallible {
    sleep(NOTICE_DELAY).await;
    if let Ok(builder) = access.builder() {
        let reported = probe_all(&builder, addresses, false, Instant::now() + NOTICE_DELAY).await;
        eprintln!(
            "-- {}; retrying for 20 s, press Ctrl-C to cancel",
            no_leader_reason(&reported)
        );
    }
    std::future::pending().await
}

fn no_leader_reason(reported: &BTreeMap<String, Result<NodeReport, String>>) -> String {
    let mut told: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (address, result) in reported {
        let node_report = result.as_ref().err().map_or("running", String::as_str);
        told.entry(node_report).or_default().push(address);
    }
    let told = told.into_iter();
    let told =
        told.map(|(node_report, addresses)| format!("{}: {node_report}", addresses.join(", ")));
    let told = told.collect::<Vec<_>>().join("; ");
    match reported.values().any(Result::is_ok) {
        true => format!("no leader yet ({told})"),
        false => format!("no node is reachable ({told})"),
    }
}

async fn probe_all(
    builder: &Builder,
    servers: &[String],
    wants_state: bool,
    end: Instant,
) -> BTreeMap<String, Result<NodeReport, String>> {
    let (mut asked, mut asking) = (BTreeSet::new(), JoinSet::new());
    let mut ask_once = |asking: &mut JoinSet<_>, address: &String| {
        if asked.insert(address.clone()) {
            asking.spawn(ask(builder.clone(), address.clone(), wants_state, end));
        }
    };
    for address in servers {
        ask_once(&mut asking, address);
    }
    let mut answers = BTreeMap::new();
    while let Some(joined) = asking.join_next().await {
        let Ok((address, result)) = joined else {
            continue;
        };
        for member in result.iter().flat_map(|reported| &reported.members) {
            ask_once(&mut asking, &member.address);
        }
        answers.insert(address, result);
    }
    answers
}

async fn ask(
    builder: Builder,
    address: String,
    wants_state: bool,
    end: Instant,
) -> (String, Result<NodeReport, String>) {
    let started = Instant::now();
    let greeting = async {
        let mut node = builder.node(&address).await?;
        let leader = node.leader().await?;
        Ok::<_, ferrolite_client::Error>((node, leader))
    };
    let (mut node, leader) = match timeout_at(end, greeting).await {
        Ok(Ok(greeted)) => greeted,
        Ok(Err(error)) => return (address, Err(short_reason(&error))),
        Err(_) => return (address, Err("no answer".to_owned())),
    };
    let round_trip = started.elapsed();
    let mut reported = NodeReport {
        round_trip,
        leader,
        ..NodeReport::default()
    };
    // A leader without a quorum does not respond to this request. Its first response is enough.
    let members = timeout_at(end, node.cluster()).await;
    let is_in_order = members.is_ok();
    reported.members = members.ok().and_then(Result::ok).unwrap_or_default();
    let is_member = reported
        .members
        .iter()
        .any(|member| member.address == address);
    if is_in_order && (wants_state || !is_member) {
        // A dqlite node does not respond to this request.
        let (least, times) = STATUS_TIMEOUT;
        let time_limit = round_trip.saturating_mul(times).max(least);
        let state = timeout_at(end.min(Instant::now() + time_limit), node.status()).await;
        let text = state.ok().and_then(Result::ok);
        reported.state = text.and_then(|text| serde_json::from_str(&text).ok());
    }
    (address, Ok(reported))
}

/// Returns why a node did not respond, without its address and the error code.
fn short_reason(error: &ferrolite_client::Error) -> String {
    let reason = reason(error);
    let (words, code) = reason.rsplit_once(" [").unwrap_or((&reason, ""));
    let words = if code.ends_with(")]") { words } else { &reason };
    words.to_owned()
}

fn reason(error: &ferrolite_client::Error) -> String {
    match error {
        // Windows has a long sentence for this.
        ferrolite_client::Error::Connect { source, .. }
            if source.raw_os_error().is_some()
                && source.kind() == std::io::ErrorKind::ConnectionRefused =>
        {
            "Connection refused".to_owned()
        }
        ferrolite_client::Error::Connect { source, .. }
        | ferrolite_client::Error::ConnectionLost { source, .. } => {
            let text = source.to_string();
            let reason = text.split(" (os error").next();
            reason.unwrap_or_default().to_owned()
        }
        ferrolite_client::Error::Denied { reason, .. } => reason.clone(),
        other => other.to_string(),
    }
}

/// Combines the nodes' reports.
fn merge_reports(reported: BTreeMap<String, Result<NodeReport, String>>) -> ClusterProbe {
    let all = || {
        reported
            .iter()
            .filter_map(|(address, result)| Some((address, result.as_ref().ok()?)))
    };
    let followers = |leader: &Leader| {
        all()
            .filter(|(_, reported)| reported.leader.as_ref() == Some(leader))
            .count()
    };
    let leader = all()
        .filter(|(address, reported)| reported.leads(address))
        .filter_map(|(_, reported)| reported.leader.as_ref())
        .max_by_key(|leader| followers(leader))
        .cloned();
    let from_leader = leader
        .as_ref()
        .and_then(|leader| reported.get(&leader.address)?.as_ref().ok())
        .map(|reported| reported.members.clone())
        .filter(|members| !members.is_empty());
    let mut members: BTreeMap<u64, NodeInfo> = BTreeMap::new();
    match from_leader {
        Some(known) => members.extend(known.into_iter().map(|member| (member.id, member))),
        // Without a leader no report is authoritative. If they differ, a node's entry for itself takes precedence.
        None => {
            for (address, reported) in all() {
                for member in &reported.members {
                    if member.address == *address || !members.contains_key(&member.id) {
                        members.insert(member.id, member.clone());
                    }
                }
            }
        }
    }
    let mut rest = reported;
    let mut answers: Vec<NodeProbe> = members
        .into_values()
        .map(|member| {
            let expected = rest.remove(&member.address);
            let moved = match expected {
                Some(Ok(_)) => None,
                _ => rest
                    .iter()
                    .find(|(_, result)| own_id(result) == Some(member.id))
                    .map(|(address, _)| address.clone()),
            };
            if moved.is_none() {
                rest.retain(|_, result| {
                    !result
                        .as_ref()
                        .is_ok_and(|reported| reported.is_of(&member))
                });
            }
            let found = moved.and_then(|address| rest.remove_entry(&address));
            let (address, result) = found.unwrap_or_else(|| {
                let result = expected.unwrap_or_else(|| Err("not contacted".to_owned()));
                (member.address.clone(), result)
            });
            NodeProbe {
                address,
                member: Some(member),
                result,
            }
        })
        .collect();
    answers.extend(rest.into_iter().map(|(address, result)| NodeProbe {
        address,
        member: None,
        result,
    }));
    ClusterProbe { leader, answers }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;
    use ferrolite_client::Role;

    fn members(addresses: &[(u64, &str)]) -> Vec<NodeInfo> {
        let member = |(id, address): &(u64, &str)| NodeInfo {
            id: *id,
            address: (*address).to_owned(),
            role: Role::Voter,
        };
        addresses.iter().map(member).collect()
    }

    fn node_report(
        leader: Option<(u64, &str)>,
        known: &[(u64, &str)],
    ) -> Result<NodeReport, String> {
        Ok(NodeReport {
            leader: leader.map(|(id, address)| Leader {
                id,
                address: address.to_owned(),
            }),
            members: members(known),
            ..NodeReport::default()
        })
    }

    fn probe(reported: Vec<(&str, Result<NodeReport, String>)>) -> ClusterProbe {
        let reported = reported.into_iter();
        merge_reports(
            reported
                .map(|(address, result)| (address.to_owned(), result))
                .collect(),
        )
    }

    /// Without a leader, every node is listed with what is known about it, including non-members and unresponsive
    /// nodes.
    #[test]
    fn without_a_leader() {
        let known = [(1, "a"), (2, "b"), (3, "c")];
        let found = probe(vec![
            ("a", node_report(None, &known)),
            ("b", Err("refused".to_owned())),
            ("c", node_report(Some((2, "b")), &known)),
            ("d", Err("refused".to_owned())),
        ]);
        assert_eq!(found.leader, None, "b does not say so itself");
        let ids: Vec<_> = found.answers.iter().map(NodeProbe::id).collect();
        assert_eq!(ids, [Some(1), Some(2), Some(3), None]);
        assert_eq!(found.answers[3].address, "d");
    }

    /// Nodes that have moved are identified by the ids that they report.
    #[test]
    fn members_elsewhere() {
        let mut moved = node_report(None, &[(1, "a"), (2, "b")]);
        if let Ok(reported) = &mut moved {
            reported.state = Some(serde_json::json!({ "id": 1 }));
        }
        let refused = || Err("refused".to_owned());
        let found = probe(vec![("a", refused()), ("b", refused()), ("c", moved)]);
        let addresses: Vec<_> = found.answers.iter().map(|a| a.address.as_str()).collect();
        assert_eq!(addresses, ["c", "b"]);
    }

    /// A node that is probed under an alias is listed once, with the correct role.
    #[test]
    fn a_node_by_another_name() {
        let known = [(1, "a"), (2, "b")];
        let asked_itself = || {
            let mut reported = node_report(Some((1, "a")), &known);
            if let Ok(reported) = &mut reported {
                reported.state = Some(serde_json::json!({ "id": 1 }));
            }
            reported
        };
        let leads = || node_report(Some((1, "a")), &known);
        let found = probe(vec![
            ("a", leads()),
            ("b", leads()),
            ("unix:a", asked_itself()),
        ]);
        let addresses: Vec<_> = found.answers.iter().map(|a| a.address.as_str()).collect();
        assert_eq!(addresses, ["a", "b"]);

        let refused = || Err("refused".to_owned());
        let found = probe(vec![
            ("a", refused()),
            ("b", refused()),
            ("unix:a", asked_itself()),
        ]);
        let addresses: Vec<_> = found.answers.iter().map(|a| a.address.as_str()).collect();
        assert_eq!(addresses, ["unix:a", "b"]);
        assert_eq!(found.leader.unwrap().id, 1);
    }

    /// If two nodes claim leadership, the one with more followers is chosen and its member list is used.
    #[test]
    fn the_leader_that_others_follow() {
        let old = [(1, "a"), (2, "b"), (3, "c")];
        let new = [(2, "b"), (3, "c"), (4, "d")];
        let found = probe(vec![
            ("a", node_report(Some((1, "a")), &old)),
            ("b", node_report(Some((2, "b")), &new)),
            ("c", node_report(Some((2, "b")), &old)),
        ]);
        assert_eq!(found.leader.unwrap().id, 2);
        let addresses: Vec<_> = found.answers.iter().map(|a| a.address.as_str()).collect();
        assert_eq!(addresses, ["b", "c", "d", "a"]);
        assert!(found.answers[3].member.is_none());
    }

    /// The message distinguishes stopped nodes from a pending election.
    #[test]
    fn silence_has_a_reason() {
        let refused = || Err("Connection refused".to_owned());
        let reported = |answers: Vec<(&str, Result<NodeReport, String>)>| {
            let answers = answers.into_iter();
            no_leader_reason(&answers.map(|(a, result)| (a.to_owned(), result)).collect())
        };
        assert_eq!(
            reported(vec![("a:1", refused()), ("b:1", refused())]),
            "no node is reachable (a:1, b:1: Connection refused)"
        );
        assert_eq!(
            reported(vec![("a:1", node_report(None, &[])), ("b:1", refused())]),
            "no leader yet (b:1: Connection refused; a:1: running)"
        );
    }
}
