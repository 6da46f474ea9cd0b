//! Cluster diagnostics: health findings with advice for the operator.

use std::time::Duration;

use serde::Serialize;

use super::overview::NodeView;
use super::report::Report;
use crate::node::Role;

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
                let why = node.problem.as_deref().unwrap_or("no answer");
                findings.push(warning(
                    format!("Node {} does not answer: {why}", node.id),
                    format!(
                        "See whether it runs, and whether {} can be reached from here. It catches up by itself.",
                        node.address
                    ),
                ));
            }
        }
    }
    findings.extend(versions(nodes));
    // The sort is stable.
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.level));
    findings
}

fn warning(text: impl Into<String>, advice: impl Into<String>) -> Finding {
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
            format!("No quorum: {voting_here} of {voting} voters answer, {needed} are needed"),
            "Writes wait, and reads that may be stale go on. Start the nodes that do not answer.",
        );
    }
    let Some(leader) = leader else {
        return bad(
            format!("No leader, with {here} of {all} nodes here"),
            "An election takes a second or two. If it goes on, see in the nodes' logs why they do not hear each other.",
        );
    };
    if all == 1 {
        return Finding {
            level: Level::Good,
            text: "The one node is up".to_owned(),
            advice: "Add two more, and the cluster survives the loss of any.".to_owned(),
        };
    }
    let spare = voting_here - needed;
    let can_lose = match spare {
        0 => "cannot lose another".to_owned(),
        _ if voting < all => format!("can lose {spare} of its voters"),
        _ => format!("can lose {spare}"),
    };
    Finding {
        level: if spare == 0 {
            Level::Warning
        } else {
            Level::Good
        },
        text: format!("{here} of {all} nodes, leader is {leader}, {can_lose}"),
        advice: match spare {
            0 if here == all => {
                "Three voters survive the loss of one, five that of two.".to_owned()
            }
            0 => "The next node that fails stops all writes.".to_owned(),
            _ => String::new(),
        },
    }
}

fn of_node(leader: Option<u64>, node: &NodeView, report: &Report, findings: &mut Vec<Finding>) {
    let id = node.id;
    let leads = leader == Some(id);
    if leader.is_some() && report.leader.is_none() {
        findings.push(warning(
            format!("Node {id} hears of no leader"),
            "See whether the leader's address can be reached from it.",
        ));
    }
    if node.is_late {
        findings.push(warning(
            format!("Node {id} is behind the others"),
            "It catches up by itself. If the distance grows, its disk or network is too slow.",
        ));
    }
    if let Some(disk) = &report.disk {
        let free = bytes(disk.free_bytes);
        let advice = "Make room, or delete rows: DELETE, DROP and VACUUM go on.";
        if disk.free_bytes < disk.reserve_bytes && leads {
            let text = format!("Writes are refused: the leader's disk has {free} left");
            findings.push(bad(text, advice));
        } else if disk.free_bytes < disk.reserve_bytes.max(disk.total_bytes / 20) {
            let refused = bytes(disk.reserve_bytes);
            findings.push(warning(
                format!("The disk of node {id} has {free} left"),
                format!("Make room. Below {refused} it takes no more writes."),
            ));
        }
    }
    if report
        .syncs
        .is_some_and(|times| Duration::from_micros(times.p99_micros) > SLOW_SYNC)
    {
        findings.push(warning(
            format!("The disk of node {id} is slow"),
            "Writes wait for the faster half of the nodes. See what else uses that disk.",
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
            1 => "A transaction keeps 1 other from writing".to_owned(),
            waiting => format!("A transaction keeps {waiting} others from writing"),
        };
        findings.push(warning(
            text,
            "It is among the long transactions. Its client should commit; else end it there.",
        ));
    }
    if leads && report.leader_changes >= FREQUENT_ELECTIONS {
        findings.push(warning(
            format!("The leader changed {} times within an hour", report.leader_changes),
            "Look at the sync times and the round trips: a leader that is not heard in time is replaced.",
        ));
    }
    match report.certificate_seconds {
        Some(left) if left <= 0 => findings.push(bad(
            format!("The certificate of node {id} has expired"),
            "Others refuse to connect to it. Renew it with ferrolite certificate --renew.",
        )),
        Some(left) if left < RENEWAL => findings.push(warning(
            format!("The certificate of node {id} expires in {} days", left / DAY),
            "Renew it with ferrolite certificate --renew. The node takes the new one without a restart.",
        )),
        _ => {}
    }
    if report.damaged_pages > report.repaired_pages {
        let pages = report.damaged_pages - report.repaired_pages;
        findings.push(bad(
            format!("Pages are damaged on node {id}, and not mended: {pages}"),
            "Look after its disk. If no other node has them, restore the database from a backup.",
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

/// Reports mixed versions, which indicate a running or unfinished upgrade.
fn versions(nodes: &[NodeView]) -> Option<Finding> {
    let known = || {
        nodes
            .iter()
            .filter_map(|node| Some((node.id, &node.report.as_ref()?.version)))
    };
    let (_, first) = known().next()?;
    known().find(|(_, version)| *version != first)?;
    let each: Vec<_> = known()
        .map(|(id, version)| format!("{id} has {version}"))
        .collect();
    Some(warning(
        format!("Nodes have different versions: {}", each.join(", ")),
        "That is right while you upgrade them one by one. Finish it soon.",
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
    use super::super::report::{Disk, Transaction};
    use super::*;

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
            lacks: is_here.then_some(0),
            is_late: false,
            behind_seconds: None,
            report: is_here.then_some(report),
            problem: (!is_here).then(|| "refused".to_owned()),
        }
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
                "3 of 3 nodes, leader is 2, can lose 1",
            ),
            (
                Some(2),
                &[true; 5],
                Level::Good,
                "5 of 5 nodes, leader is 2, can lose 2",
            ),
            (
                Some(2),
                &[true, true, false],
                Level::Warning,
                "2 of 3 nodes, leader is 2, cannot lose another",
            ),
            (
                Some(2),
                &[true, true],
                Level::Warning,
                "2 of 2 nodes, leader is 2, cannot lose another",
            ),
            (Some(1), &[true], Level::Good, "The one node is up"),
            (
                None,
                &[true; 3],
                Level::Bad,
                "No leader, with 3 of 3 nodes here",
            ),
            (
                None,
                &[true, false, false],
                Level::Bad,
                "No quorum: 1 of 3 voters answer, 2 are needed",
            ),
            // The node was the leader when it was queried, and has since lost contact with the others.
            (
                Some(1),
                &[true, false, false],
                Level::Bad,
                "No quorum: 1 of 3 voters answer, 2 are needed",
            ),
        ] {
            assert_eq!(first(leader, here), (level, text.to_owned()));
        }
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
        assert_eq!(of(Some(2), &nodes)[0].text, "Node 1 is behind the others");
    }

    /// Each problem on a node is reported, and those that affect clients come first.
    #[test]
    fn what_is_wrong_on_a_node() {
        type Change = fn(&mut Report);
        let changes: [(Change, Level, &str); 10] = [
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
                "Node 2 hears of no leader",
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
                "The disk of node 2 has 2.3 GiB left",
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
                "Pages are damaged on node 2, and not mended: 2",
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
                "A transaction keeps 3 others from writing",
            ),
            (
                |r| r.version = "2".into(),
                Level::Warning,
                "Nodes have different versions: 1 has , 2 has 2, 3 has ",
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
