//! The cluster overview, merged from the reports of all nodes.

use std::collections::BTreeMap;

use serde::Serialize;

use super::findings::{self, Finding, Level};
use super::protection::{self, Backup, Protections};
use crate::node::Role;
use crate::node::report::{Database, Load, Report, Times};

/// For each reporting node, the versions with which the others last connected to it.
pub(super) type PeerVersions = BTreeMap<u64, BTreeMap<u64, String>>;

/// The cluster, as one node sees it.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Overview {
    /// The ID of the reporting node.
    pub(super) id: u64,
    /// The ID of the leader.
    pub(super) leader: Option<u64>,
    /// The findings, most severe first. Never empty.
    pub(super) findings: Vec<Finding>,
    pub(super) backup: Backup,
    /// All members: the leader first, then by ID.
    pub(super) nodes: Vec<NodeView>,
    pub(super) databases: Vec<Database>,
    pub(super) database_count: u64,
    /// The combined load of all nodes.
    pub(super) load: Vec<Load>,
    pub(super) load_seconds: u64,
}

/// A member of the cluster.
#[derive(Debug, Clone, Serialize)]
pub(super) struct NodeView {
    pub(super) id: u64,
    pub(super) address: String,
    pub(super) role: Role,
    /// The version in the member's report, or else the one with which it last connected to a peer.
    pub(super) version: Option<String>,
    /// Replication lag in log entries.
    pub(super) lacks: Option<u64>,
    /// Replication lag in seconds. `None` if the leader's history does not reach back far enough.
    pub(super) behind_seconds: Option<u64>,
    /// Whether the lag exceeds the warning threshold.
    pub(super) is_late: bool,
    /// The member's report.
    pub(super) report: Option<Report>,
    /// Why the report is missing.
    pub(super) problem: Option<String>,
}

impl Overview {
    /// Merges this node's report with the responses of the others.
    pub(super) fn new(
        own: Report,
        mut answers: BTreeMap<u64, Result<Report, String>>,
        protections: &Protections,
        versions: &PeerVersions,
    ) -> Self {
        let (id, members, heard_of) = (own.id, own.members.clone(), own.leader);
        answers.insert(id, Ok(own));
        let reports = || answers.values().filter_map(|answer| answer.as_ref().ok());
        // A deposed leader that has not noticed yet has an older term.
        let leading = reports().filter(|report| report.leader == Some(report.id));
        let leading = leading.max_by_key(|report| report.term);
        let leader = leading.map(|report| report.id).or(heard_of);
        // Without a leader, lag is measured against the most advanced node.
        let most_advanced = || reports().map(|report| report.applied).max();
        let committed = leading
            .map(|report| report.committed)
            .or_else(most_advanced);
        let led = leading.map_or_else(Vec::new, |report| report.load.clone());
        let load = added(reports().map(|report| &*report.load));
        let most = reports().max_by_key(|report| report.database_count);
        let (databases, database_count) = most.map_or_else(Default::default, |most| {
            (most.databases.clone(), most.database_count)
        });
        let announced = |member| {
            let leaders = leader.and_then(|leader| versions.get(&leader));
            let mut witnesses = leaders.into_iter().chain(versions.values());
            witnesses.find_map(|known| known.get(&member))
        };
        let mut nodes: Vec<NodeView> = members
            .into_iter()
            .map(|member| {
                let (mut report, problem) = match answers.remove(&member.id) {
                    Some(Ok(report)) => (Some(report), None),
                    Some(Err(problem)) => (None, Some(problem)),
                    None => (None, Some("the node was not queried".to_owned())),
                };
                let lacks = report.as_mut().and_then(|report| {
                    // These are reported once for the whole cluster.
                    report.databases.clear();
                    report.load.clear();
                    Some(committed?.saturating_sub(report.applied))
                });
                let applied = report.as_ref().map(|report| report.applied);
                let behind_seconds = applied.and_then(|applied| behind(&led, applied));
                let reported = report.as_ref().map(|report| &report.version);
                NodeView {
                    version: reported.or_else(|| announced(member.id)).cloned(),
                    is_late: findings::is_late(member.role, lacks, behind_seconds),
                    behind_seconds,
                    id: member.id,
                    address: member.address,
                    role: member.role,
                    lacks,
                    report,
                    problem,
                }
            })
            .collect();
        nodes.sort_by_key(|node| (leader != Some(node.id), node.id));
        let backup = Backup::of(leader, protections);
        let mut findings = findings::of(leader, &nodes);
        // They come first among the warnings, because nothing else reveals them.
        let at = findings.partition_point(|finding| finding.level == Level::Bad);
        findings.splice(at..at, protection::findings(&backup, protections));
        Self {
            id,
            leader,
            findings,
            backup,
            nodes,
            databases,
            database_count,
            load,
            load_seconds: Load::SECONDS,
        }
    }
}

/// The seconds since the leader's commit index was at most `applied`, according to its `load` history.
fn behind(load: &[Load], applied: u64) -> Option<u64> {
    let has_had = |span: &Load| span.committed.is_some_and(|committed| committed <= applied);
    let since = load.iter().rev().position(has_had)?;
    Some(since as u64 * Load::SECONDS)
}

/// Sums the load of all nodes, aligned at the newest span, which is accurate to one span. Latencies are those of the
/// slowest node.
fn added<'r>(loads: impl Iterator<Item = &'r [Load]> + Clone) -> Vec<Load> {
    let spans = loads.clone().map(<[Load]>::len).max().unwrap_or_default();
    let mut sums = vec![Load::default(); spans.min(Load::SPANS)];
    for load in loads {
        for (sum, span) in sums.iter_mut().rev().zip(load.iter().rev()) {
            sum.reads = sum.reads.saturating_add(span.reads);
            sum.writes = sum.writes.saturating_add(span.writes);
            sum.errors = sum.errors.saturating_add(span.errors);
            sum.write_times = slower(sum.write_times, span.write_times);
        }
    }
    sums
}

fn slower(one: Option<Times>, other: Option<Times>) -> Option<Times> {
    let (Some(a), Some(b)) = (one, other) else {
        return one.or(other);
    };
    Some(Times {
        median_micros: a.median_micros.max(b.median_micros),
        p99_micros: a.p99_micros.max(b.p99_micros),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;
    use crate::node::report::MemberInfo;

    fn report(id: u64, leader: Option<u64>, term: u64, applied: u64) -> Report {
        let member = |id| MemberInfo {
            id,
            address: format!("h{id}"),
            role: Role::Voter,
        };
        Report {
            id,
            leader,
            term,
            applied,
            committed: applied,
            members: vec![member(1), member(2), member(3)],
            ..Report::default()
        }
    }

    /// A deposed leader that has not noticed yet is ignored, and lag is measured against the new leader.
    #[test]
    fn the_newest_leader_counts() {
        let answers = [
            (1, Ok(report(1, Some(1), 4, 70))),
            (3, Ok(report(3, Some(3), 5, 90))),
        ];
        let overview = Overview::new(
            report(2, Some(1), 4, 80),
            answers.into(),
            &Protections::new(),
            &PeerVersions::new(),
        );
        assert_eq!(overview.leader, Some(3));
        let order: Vec<_> = overview
            .nodes
            .iter()
            .map(|node| (node.id, node.lacks))
            .collect();
        assert_eq!(order, [(3, Some(0)), (1, Some(20)), (2, Some(10))]);
    }

    /// Another node may not have heard of a member since before its upgrade.
    #[test]
    fn the_leader_knows_the_version_of_an_unreachable_member() {
        let heard = |version: &str| BTreeMap::from([(1, version.to_owned())]);
        let answers = [
            (1, Err("refused".to_owned())),
            (3, Ok(report(3, Some(3), 5, 90))),
        ];
        let version = |versions: PeerVersions| {
            let own = report(2, Some(3), 5, 90);
            let overview =
                Overview::new(own, answers.clone().into(), &Protections::new(), &versions);
            overview.nodes[1].version.clone()
        };
        let both = [(2, heard("old")), (3, heard("new"))];
        assert_eq!(version(both.into()).as_deref(), Some("new"));
        assert_eq!(version([(2, heard("old"))].into()).as_deref(), Some("old"));
        assert_eq!(version(PeerVersions::new()), None);
    }

    /// Lag in seconds comes from the leader's commit history, and is unknown beyond that history.
    #[test]
    fn behind_in_time() {
        let load = [None, Some(10), Some(20), Some(30)].map(|committed| Load {
            committed,
            ..Load::default()
        });
        let behind = [31, 30, 29, 10, 9].map(|applied| behind(&load, applied));
        assert_eq!(behind, [Some(0), Some(0), Some(5), Some(10), None]);
    }

    /// Load histories of different lengths are aligned at the newest span.
    #[test]
    fn loads_end_together() {
        let span = |writes, median_micros| Load {
            writes,
            write_times: Some(Times {
                median_micros,
                p99_micros: 9,
            }),
            ..Load::default()
        };
        let (long, short) = ([span(1, 5), span(2, 5)], [span(10, 7)]);
        let sums = added([&long[..], &short[..]].into_iter());
        assert_eq!(sums, [span(1, 5), span(12, 7)]);
    }
}
