//! What the nodes of a cluster say, each for itself, whether or not one of them leads.
//!
//! All servers that were named are asked at the same time, and so is every member that any of them names, as soon as it
//! does. There is one end for all: who has not answered by then is silent. What comes out is a picture of the cluster even when
//! it has no leader, which is when somebody wants to see one.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use ferrolite_client::{Builder, Leader, NodeInfo};
use serde_json::Value as Json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::servers::{Access, Servers};

/// How long the nodes have to answer, whatever they are asked.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);
/// So long the nodes are asked again if none of them leads: they may be electing one.
const ELECTION_WAIT: Duration = Duration::from_millis(1000);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// A node that knows how to tell its state does so within this, and as many of its other answers as there are.
const STATUS_TIMEOUT: (Duration, u32) = (Duration::from_millis(300), 5);
/// Who waits for a cluster is told after this why.
const NOTICE_DELAY: Duration = Duration::from_secs(1);

/// What a node answered.
#[derive(Debug, Clone, Default)]
pub(crate) struct NodeReport {
    pub(crate) round_trip: Duration,
    /// Who leads, by this node's word.
    pub(crate) leader: Option<Leader>,
    /// The members, by this node's word.
    pub(crate) members: Vec<NodeInfo>,
    /// Its state, where it is a Ferrolite node and was asked for that.
    pub(crate) state: Option<Json>,
}

/// One node, and what became of asking it.
#[derive(Debug, Clone)]
pub(crate) struct NodeProbe {
    /// Where it was found, or expected.
    pub(crate) address: String,
    /// Its entry in the list of the members, if it is in one.
    pub(crate) member: Option<NodeInfo>,
    pub(crate) result: Result<NodeReport, String>,
}

impl NodeProbe {
    /// The node's number, from whoever tells it.
    pub(crate) fn id(&self) -> Option<u64> {
        let known = self.member.as_ref().map(|member| member.id);
        known.or_else(|| own_id(&self.result))
    }
}

impl NodeReport {
    /// The number that the node has by its own word.
    fn id(&self) -> Option<u64> {
        self.state.as_ref()?.get("id")?.as_u64()
    }

    /// Whether the node that was asked at `address` says that it leads.
    pub(crate) fn leads(&self, address: &str) -> bool {
        let is_it = |leader: &Leader| leader.address == address || self.id() == Some(leader.id);
        self.leader.as_ref().is_some_and(is_it)
    }

    /// Whether this is what a member says, asked under a name that the others do not know: `localhost`, or a socket of its
    /// machine.
    fn is_of(&self, member: &NodeInfo) -> bool {
        let mut known = self.members.iter();
        self.id() == Some(member.id)
            && known.any(|other| (other.id, &other.address) == (member.id, &member.address))
    }
}

/// The number that a node has by its own word.
fn own_id(result: &Result<NodeReport, String>) -> Option<u64> {
    result.as_ref().ok()?.id()
}

/// What all nodes say together.
#[derive(Debug, Clone)]
pub(crate) struct ClusterProbe {
    /// The node that says of itself that it leads, and that most others name.
    pub(crate) leader: Option<Leader>,
    /// By their numbers; those without one come last.
    pub(crate) answers: Vec<NodeProbe>,
}

/// Asks all nodes, and for a moment again if none of them leads. It takes less than two seconds.
///
/// # Errors
/// When it is not clear who asks.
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

/// For who waits until there is a leader: tells after a second why that takes so long, and then nothing more.
pub(crate) async fn report_unreachable_nodes(addresses: &[String], access: &Access) -> Infallible {
    sleep(NOTICE_DELAY).await;
    if let Ok(builder) = access.builder() {
        let reported = probe_all(&builder, addresses, false, Instant::now() + NOTICE_DELAY).await;
        eprintln!(
            "-- {}; trying for 20 s, Ctrl-C ends",
            no_leader_reason(&reported)
        );
    }
    std::future::pending().await
}

fn no_leader_reason(reported: &BTreeMap<String, Result<NodeReport, String>>) -> String {
    let mut told: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (address, result) in reported {
        let node_report = result.as_ref().err().map_or("runs", String::as_str);
        told.entry(node_report).or_default().push(address);
    }
    let told = told.into_iter();
    let told =
        told.map(|(node_report, addresses)| format!("{}: {node_report}", addresses.join(", ")));
    let told = told.collect::<Vec<_>>().join("; ");
    match reported.values().any(Result::is_ok) {
        true => format!("no node leads yet ({told})"),
        false => format!("no node answers ({told})"),
    }
}

async fn probe_all(
    builder: &Builder,
    servers: &[String],
    wants_state: bool,
    end: Instant,
) -> BTreeMap<String, Result<NodeReport, String>> {
    let mut asked: BTreeSet<String> = servers.iter().cloned().collect();
    let mut asking = JoinSet::new();
    for address in &asked {
        asking.spawn(ask(builder.clone(), address.clone(), wants_state, end));
    }
    let mut answers = BTreeMap::new();
    while let Some(joined) = asking.join_next().await {
        let Ok((address, result)) = joined else {
            continue;
        };
        for member in result
            .iter()
            .flat_map(|reported: &NodeReport| &reported.members)
        {
            if asked.insert(member.address.clone()) {
                asking.spawn(ask(
                    builder.clone(),
                    member.address.clone(),
                    wants_state,
                    end,
                ));
            }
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
    // A leader without a quorum does not answer this; that it has answered the first is enough.
    let members = timeout_at(end, node.cluster()).await;
    let is_in_order = members.is_ok();
    reported.members = members.ok().and_then(Result::ok).unwrap_or_default();
    let is_member = reported
        .members
        .iter()
        .any(|member| member.address == address);
    if is_in_order && (wants_state || !is_member) {
        // Nor does a dqlite node answer this.
        let (least, times) = STATUS_TIMEOUT;
        let time_limit = round_trip.saturating_mul(times).max(least);
        let state = timeout_at(end.min(Instant::now() + time_limit), node.status()).await;
        let text = state.ok().and_then(Result::ok);
        reported.state = text.and_then(|text| serde_json::from_str(&text).ok());
    }
    (address, Ok(reported))
}

/// Why a node does not answer, for a line in which its address stands already. The error's code would not help.
fn short_reason(error: &ferrolite_client::Error) -> String {
    let reason = reason(error);
    let (words, code) = reason.rsplit_once(" [").unwrap_or((&reason, ""));
    let words = if code.ends_with(")]") { words } else { &reason };
    words.to_owned()
}

fn reason(error: &ferrolite_client::Error) -> String {
    match error {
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

/// Puts together what was heard.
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
        // Nobody knows better than the others; where they differ, a node's own word on itself counts.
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
                let result = expected.unwrap_or_else(|| Err("it was not asked".to_owned()));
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

    /// Protects: the picture when nobody leads. Every node is there with what is known of it, also one that no member
    /// knows, and one that does not answer.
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

    /// Protects: nodes that have moved are found by what they say of themselves.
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

    /// Protects: a node that is asked by another name than the others know is one node, and known for what it does.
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

    /// Protects: whom to believe. Of two that say they lead it is the one that others follow, and its list of the members
    /// counts.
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

    /// Protects: who waits for a cluster learns whether to start a node or to wait.
    #[test]
    fn silence_has_a_reason() {
        let refused = || Err("Connection refused".to_owned());
        let reported = |answers: Vec<(&str, Result<NodeReport, String>)>| {
            let answers = answers.into_iter();
            no_leader_reason(&answers.map(|(a, result)| (a.to_owned(), result)).collect())
        };
        assert_eq!(
            reported(vec![("a:1", refused()), ("b:1", refused())]),
            "no node answers (a:1, b:1: Connection refused)"
        );
        assert_eq!(
            reported(vec![("a:1", node_report(None, &[])), ("b:1", refused())]),
            "no node leads yet (b:1: Connection refused; a:1: runs)"
        );
    }
}
