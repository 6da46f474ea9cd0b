//! Split-brain detection: nodes that do not form one cluster with one leader.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Error;
use crate::probe::ClusterProbe;

/// The error if the nodes report different cluster ids. A node that has not joined yet reports none.
pub(super) fn clusters(probe: &ClusterProbe) -> Option<Error> {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for answer in &probe.answers {
        if let Some(cluster) = answer.state("/cluster").and_then(|it| it.as_str()) {
            nodes.entry(cluster).or_default().push(&answer.address);
        }
    }
    let listed = nodes.iter();
    let listed = listed.map(|(cluster, nodes)| format!("{} in {cluster}", nodes.join(", ")));
    (nodes.len() > 1).then(|| Error::SeveralClusters(listed.collect::<Vec<_>>().join("; ")))
}

/// The error if several nodes report that they are the leader. A node that is probed under two addresses counts once.
pub(super) fn leaders(probe: &ClusterProbe) -> Option<Error> {
    let leaders = probe.answers.iter().filter_map(|answer| {
        let reported = answer.result.as_ref().ok()?;
        let leader = reported.leader.as_ref()?;
        reported.leads(&answer.address).then_some(&*leader.address)
    });
    let leaders = Vec::from_iter(leaders.collect::<BTreeSet<_>>());
    (leaders.len() > 1).then(|| Error::SeveralLeaders(leaders.join(", ")))
}

#[cfg(test)]
mod tests {
    use ferrolite_client::Leader;
    use serde_json::json;

    use super::*;
    use crate::probe::{NodeProbe, NodeReport};

    /// The errors for nodes 1, 2, … that name these leaders and clusters.
    fn errors(nodes: &[(u64, Option<&str>)]) -> [Option<String>; 2] {
        let answers = (1..).zip(nodes).map(|(id, (leader, cluster))| NodeProbe {
            address: format!("h:{id}"),
            member: None,
            result: Ok(NodeReport {
                leader: Some(Leader {
                    id: *leader,
                    address: format!("h:{leader}"),
                }),
                state: Some(json!({ "id": id, "cluster": cluster })),
                ..NodeReport::default()
            }),
        });
        let probe = ClusterProbe {
            leader: None,
            answers: answers.collect(),
        };
        [clusters(&probe), leaders(&probe)].map(|error| error.map(|error| error.to_string()))
    }

    #[test]
    fn two_leaders_or_clusters_are_errors() {
        assert_eq!(
            errors(&[(2, Some("a")), (2, Some("a")), (2, None)]),
            [None, None]
        );
        let [clusters, leaders] = errors(&[(1, Some("b")), (2, Some("a")), (2, Some("a"))]);
        assert_eq!(
            clusters.as_deref(),
            Some("the nodes belong to different clusters: h:2, h:3 in a; h:1 in b")
        );
        assert_eq!(
            leaders.as_deref(),
            Some("more than one node is the leader: h:1, h:2")
        );
    }
}
