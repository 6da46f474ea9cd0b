//! Cluster diagnostics: health findings with advice for the operator.

use std::time::Duration;

use serde::Serialize;

use super::overview::NodeView;
use crate::node::Role;
use crate::node::report::Report;

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Level {
    /// Healthy.
    Good,
    /// Needs attention, but clients are still served.
    Warning,
    /// Client requests are failing.
    Bad,
}

/// A diagnostic message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    pub(super) level: Level,
    pub(super) text: String,
    /// The recommended action.
    pub(super) advice: String,
}

/// Replication lag above which a node is reported.
const MAX_LAG_SECONDS: u64 = 10;
/// The same threshold in log entries, used when the lag in seconds is unknown.
const MAX_LAG_ENTRIES: u64 = 10_000;
const DAY: i64 = 24 * 3600;
/// A certificate that expires within this many seconds is due for renewal.
const RENEWAL: i64 = 14 * DAY;
/// How many seconds a transaction may hold the write lock without a warning, if no writer is waiting at the moment.
const LONG_WRITE_SECONDS: u64 = 10;
/// A sync latency above this causes elections.
const SLOW_SYNC: Duration = Duration::from_millis(250);
/// This many leader changes within an hour are reported.
const FREQUENT_ELECTIONS: u64 = 4;

/// Returns the findings for a cluster, most severe first. `nodes` lists all members.
pub(super) fn of(leader: Option<u64>, nodes: &[NodeView]) -> Vec<Finding> {
    let mut findings = vec![quorum(leader, nodes)];
    for node in nodes {
        match &node.report {
            Some(report) => of_node(leader, node, report, &mut findings),
            None => {
                let why = node.problem.as_deref().unwrap_or("no response");
                findings.push(warning(
                    format!("No status from node {}: {why}", node.id),
                    format!(
                        "Check that the node is running and that {} is reachable. It catches up automatically.",
                        node.address
                    ),
                ));
            }
        }
    }
    findings.extend(even_voters(nodes));
    findings.extend(versions(nodes));
    // The sort is stable.
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.level));
    findings
}

pub(super) fn warning(text: impl Into<String>, advice: impl Into<String>) -> Finding {
    Finding {
        level: Level::Warning,
        text: text.into(),
        advice: advice.into(),
    }
}

fn bad(text: impl Into<String>, advice: impl Into<String>) -> Finding {
    Finding {
        level: Level::Bad,
        ..warning(text, advice)
    }
}

/// Reports whether there is a leader, and how many more failures the quorum tolerates.
fn quorum(leader: Option<u64>, nodes: &[NodeView]) -> Finding {
    let answers = |node: &&NodeView| node.report.is_some();
    let voters = || nodes.iter().filter(|node| node.role == Role::Voter);
    let (here, voting) = (nodes.iter().filter(answers).count(), voters().count());
    let voting_here = voters().filter(answers).count();
    let needed = voting / 2 + 1;
    let all = nodes.len();
    if voting_here < needed {
        return bad(
            format!("No quorum: {voting_here} of {voting} voters reachable, {needed} required"),
            "Writes are blocked; stale reads still work. Start the unreachable nodes.",
        );
    }
    let Some(leader) = leader else {
        return bad(
            format!("No leader: {here} of {all} nodes reachable"),
            "An election normally takes a second or two. If this persists, check the nodes' logs for connection errors.",
        );
    };
    if all == 1 {
        return Finding {
            level: Level::Good,
            text: "The only node is up".to_owned(),
            advice: "Add two more nodes to tolerate one failure.".to_owned(),
        };
    }
    let spare = voting_here - needed;
    let plural = if spare == 1 { "" } else { "s" };
    let tolerance = match spare {
        0 => "no fault tolerance".to_owned(),
        _ if voting < all => format!("tolerates {spare} voter failure{plural}"),
        _ => format!("tolerates {spare} failure{plural}"),
    };
    Finding {
        level: if spare == 0 {
            Level::Warning
        } else {
            Level::Good
        },
        text: format!("{here} of {all} nodes up, leader is node {leader}, {tolerance}"),
        advice: match spare {
            0 if here == all => "Three voters tolerate one failure; five tolerate two.".to_owned(),
            0 => "One more voter failure will stop all writes.".to_owned(),
            _ => String::new(),
        },
    }
}

fn of_node(leader: Option<u64>, node: &NodeView, report: &Report, findings: &mut Vec<Finding>) {
    let id = node.id;
    let leads = leader == Some(id);
    if leader.is_some() && report.leader.is_none() {
        findings.push(warning(
            format!("Node {id} has no contact with the leader"),
            "Check that the leader's address is reachable from this node.",
        ));
    }
    if node.is_late {
        findings.push(warning(
            format!("Node {id} has high replication lag"),
            "The node catches up automatically. If the lag grows, its disk or network is too slow.",
        ));
    }
    if let Some(disk) = &report.disk {
        let free = bytes(disk.free_bytes);
        let advice = "Free disk space or delete data: DELETE, DROP and VACUUM still work.";
        if disk.free_bytes < disk.reserve_bytes && leads {
            let text = format!("Writes are refused: the leader's disk has {free} left");
            findings.push(bad(text, advice));
        } else if disk.free_bytes < disk.reserve_bytes.max(disk.total_bytes / 20) {
            let refused = bytes(disk.reserve_bytes);
            findings.push(warning(
                format!("Node {id} is low on disk space: {free} left"),
                format!("Free disk space. Below {refused}, the node refuses writes."),
            ));
        }
    }
    if report
        .syncs
        .is_some_and(|times| Duration::from_micros(times.p99_micros) > SLOW_SYNC)
    {
        findings.push(warning(
            format!("Node {id} has high disk sync latency"),
            "Each write waits for a majority of voters to sync. Check for other load on this disk.",
        ));
    }
    let writers = report.transactions.iter().filter(|open| open.writes);
    let blockers = writers.filter(|open| open.waiting > 0 || open.seconds > LONG_WRITE_SECONDS);
    if let Some(worst) = blockers.max_by_key(|open| (open.waiting, open.seconds)) {
        // Writers give up after their busy timeout, so there are moments when none is waiting.
        let text = match worst.waiting {
            0 => format!(
                "A transaction has held the write lock for {} s",
                worst.seconds
            ),
            1 => "A transaction is blocking 1 writer".to_owned(),
            waiting => format!("A transaction is blocking {waiting} writers"),
        };
        findings.push(warning(
            text,
            "If its client does not commit, roll it back under Long-running transactions.",
        ));
    }
    if leads && report.leader_changes >= FREQUENT_ELECTIONS {
        findings.push(warning(
            format!(
                "The leader changed {} times within an hour",
                report.leader_changes
            ),
            "Check the sync latency and round-trip times: late heartbeats cause elections.",
        ));
    }
    match report.certificate_seconds {
        Some(left) if left <= 0 => findings.push(bad(
            format!("The certificate of node {id} has expired"),
            "Clients and other nodes reject it. Renew it with ferrolite certificate DIR --renew.",
        )),
        Some(left) if left < RENEWAL => findings.push(warning(
            format!("The certificate of node {id} expires in {} days", left / DAY),
            "Renew it with ferrolite certificate DIR --renew. The node reloads it without a restart.",
        )),
        _ => {}
    }
    if report.damaged_pages > report.repaired_pages {
        let pages = report.damaged_pages - report.repaired_pages;
        findings.push(bad(
            format!("Unrepaired corrupt pages on node {id}: {pages}"),
            "Check the node's disk. If no other node has intact copies, restore the database from a backup.",
        ));
    }
}

/// Whether a node's replication lag should be reported.
pub(super) fn is_late(role: Role, lacks: Option<u64>, behind_seconds: Option<u64>) -> bool {
    let is_far = behind_seconds.map_or_else(
        || lacks.is_some_and(|lacks| lacks > MAX_LAG_ENTRIES),
        |behind| behind > MAX_LAG_SECONDS,
    );
    is_far && role != Role::Spare
}

/// Reports an even number of voters, which needs a larger quorum than one voter fewer.
fn even_voters(nodes: &[NodeView]) -> Option<Finding> {
    let voters = nodes.iter().filter(|node| node.role == Role::Voter).count();
    (voters > 0 && voters.is_multiple_of(2)).then(|| {
        warning(
            format!("The cluster has an even number of voters: {voters}"),
            format!(
                "It tolerates no more failures than with {}. Add a voter, or make one a standby.",
                voters - 1
            ),
        )
    })
}

/// Reports mixed versions, which indicate a running or unfinished upgrade.
fn versions(nodes: &[NodeView]) -> Option<Finding> {
    let known = || {
        nodes
            .iter()
            .filter_map(|node| Some((node.id, node.version.as_ref()?)))
    };
    let (_, first) = known().next()?;
    known().find(|(_, version)| *version != first)?;
    let each: Vec<_> = known()
        .map(|(id, version)| format!("{id} has {version}"))
        .collect();
    Some(warning(
        format!("Nodes have different versions: {}", each.join(", ")),
        "This is expected during a rolling upgrade. Complete the upgrade soon.",
    ))
}

/// Formats a size in human-readable units.
fn bytes(bytes: u64) -> String {
    let units = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
    let unit = units.into_iter().find(|(_, size)| bytes >= *size);
    let Some((unit, size)) = unit else {
        return format!("{bytes} bytes");
    };
    let (whole, tenth) = (bytes / size, bytes % size * 10 / size);
    if whole < 10 {
        format!("{whole}.{tenth} {unit}")
    } else {
        format!("{whole} {unit}")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;
    use crate::node::report::{Disk, Transaction};

    fn voter(id: u64, is_here: bool) -> NodeView {
        let report = Report {
            id,
            leader: Some(2),
            ..Report::default()
        };
        NodeView {
            id,
            address: format!("h{id}:1"),
            role: Role::Voter,
            version: Some("1".to_owned()),
            lacks: is_here.then_some(0),
            is_late: false,
            behind_seconds: None,
            report: is_here.then_some(report),
            problem: (!is_here).then(|| "refused".to_owned()),
        }
    }

    #[test]
    fn an_unreachable_node_of_another_version_is_reported() {
        let mut nodes = [voter(1, true), voter(2, true), voter(3, false)];
        assert!(versions(&nodes).is_none());
        nodes[2].version = Some("2".to_owned());
        let found = versions(&nodes).map(|found| (found.level, found.text));
        let text = "Nodes have different versions: 1 has 1, 2 has 1, 3 has 2";
        assert_eq!(found, Some((Level::Warning, text.to_owned())));
    }

    fn first(leader: Option<u64>, here: &[bool]) -> (Level, String) {
        let nodes: Vec<_> = (1..).zip(here).map(|(id, here)| voter(id, *here)).collect();
        let finding = of(leader, &nodes).swap_remove(0);
        (finding.level, finding.text)
    }

    /// The first finding gives the reachable nodes, the leader and the remaining fault tolerance.
    #[test]
    fn the_first_sentence() {
        for (leader, here, level, text) in [
            (
                Some(2),
                &[true; 3][..],
                Level::Good,
                "3 of 3 nodes up, leader is node 2, tolerates 1 failure",
            ),
            (
                Some(2),
                &[true; 5],
                Level::Good,
                "5 of 5 nodes up, leader is node 2, tolerates 2 failures",
            ),
            (
                Some(2),
                &[true, true, false],
                Level::Warning,
                "2 of 3 nodes up, leader is node 2, no fault tolerance",
            ),
            (
                Some(2),
                &[true, true],
                Level::Warning,
                "2 of 2 nodes up, leader is node 2, no fault tolerance",
            ),
            (Some(1), &[true], Level::Good, "The only node is up"),
            (
                None,
                &[true; 3],
                Level::Bad,
                "No leader: 3 of 3 nodes reachable",
            ),
            (
                None,
                &[true, false, false],
                Level::Bad,
                "No quorum: 1 of 3 voters reachable, 2 required",
            ),
            // The node was the leader when it was queried, and has since lost contact with the others.
            (
                Some(1),
                &[true, false, false],
                Level::Bad,
                "No quorum: 1 of 3 voters reachable, 2 required",
            ),
        ] {
            assert_eq!(first(leader, here), (level, text.to_owned()));
        }
    }

    /// Only voters count.
    #[test]
    fn an_even_number_of_voters() {
        let mut nodes: Vec<_> = (1..=4).map(|id| voter(id, true)).collect();
        let texts = |nodes: &[NodeView]| of(Some(2), nodes).into_iter().map(|it| it.text);
        let is_even = |text: String| text == "The cluster has an even number of voters: 4";
        assert!(texts(&nodes).any(is_even));
        nodes[3].role = Role::Standby;
        assert_eq!(texts(&nodes).count(), 1);
    }

    /// Lag is judged in seconds, or else in entries. A spare never lags.
    #[test]
    fn late_nodes() {
        for (role, lacks, behind, late) in [
            (Role::Voter, Some(50_000), Some(10), false),
            (Role::Voter, Some(5), Some(15), true),
            (Role::Standby, Some(50_000), None, true),
            (Role::Standby, None, None, false),
            (Role::Spare, Some(50_000), None, false),
        ] {
            assert_eq!(is_late(role, lacks, behind), late);
        }
        let mut nodes: Vec<_> = (1..=3).map(|id| voter(id, true)).collect();
        nodes[0].is_late = true;
        assert_eq!(
            of(Some(2), &nodes)[0].text,
            "Node 1 has high replication lag"
        );
    }

    /// Each problem on a node is reported, and those that affect clients come first.
    #[test]
    fn what_is_wrong_on_a_node() {
        type Change = fn(&mut Report);
        let changes: [(Change, Level, &str); 9] = [
            (
                |r| {
                    r.transactions = vec![Transaction {
                        seconds: 60,
                        writes: true,
                        ..Transaction::default()
                    }]
                },
                Level::Warning,
                "A transaction has held the write lock for 60 s",
            ),
            (
                |r| r.leader = None,
                Level::Warning,
                "Node 2 has no contact with the leader",
            ),
            (
                |r| {
                    r.disk = Some(Disk {
                        free_bytes: 900_000_000,
                        reserve_bytes: 1 << 30,
                        total_bytes: 1 << 40,
                        ..Disk::default()
                    })
                },
                Level::Bad,
                "Writes are refused: the leader's disk has 858 MiB left",
            ),
            (
                |r| {
                    r.disk = Some(Disk {
                        free_bytes: 2_560_000_000,
                        reserve_bytes: 1 << 30,
                        total_bytes: 1 << 40,
                        ..Disk::default()
                    })
                },
                Level::Warning,
                "Node 2 is low on disk space: 2.3 GiB left",
            ),
            (
                |r| r.leader_changes = 4,
                Level::Warning,
                "The leader changed 4 times within an hour",
            ),
            (
                |r| r.certificate_seconds = Some(-1),
                Level::Bad,
                "The certificate of node 2 has expired",
            ),
            (
                |r| r.certificate_seconds = Some(3 * DAY + 1),
                Level::Warning,
                "The certificate of node 2 expires in 3 days",
            ),
            (
                |r| r.damaged_pages = 2,
                Level::Bad,
                "Unrepaired corrupt pages on node 2: 2",
            ),
            (
                |r| {
                    r.transactions = vec![Transaction {
                        seconds: 60,
                        writes: true,
                        waiting: 3,
                        ..Transaction::default()
                    }]
                },
                Level::Warning,
                "A transaction is blocking 3 writers",
            ),
        ];
        for (change, level, text) in changes {
            let mut nodes: Vec<_> = (1..=3).map(|id| voter(id, true)).collect();
            assert_eq!(of(Some(2), &nodes).len(), 1);
            change(nodes[1].report.as_mut().unwrap());
            let findings = of(Some(2), &nodes);
            let found = findings.iter().find(|finding| finding.text == text);
            assert_eq!(
                found.map(|found| found.level),
                Some(level),
                "{text}: {findings:?}"
            );
            assert!(findings.is_sorted_by(|a, b| a.level >= b.level));
        }
    }
}
