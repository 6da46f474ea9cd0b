//! The continuous backup and the settings on which nodes disagree, on the status page.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::findings::{Finding, warning};
use crate::node::report::Protection;

/// The reports by node ID.
pub(super) type Protections = BTreeMap<u64, Protection>;

/// The cluster's backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "state", rename_all = "lowercase")]
pub(super) enum Backup {
    /// There is no leader, or it has not responded.
    Unknown,
    None,
    Running {
        behind_seconds: u64,
    },
    Stopped {
        behind_seconds: u64,
        reason: String,
    },
}

impl Backup {
    /// Only the leader knows the state of the uploads, but a follower may be the only node that expects a backup.
    pub(super) fn of(leader: Option<u64>, nodes: &Protections) -> Self {
        let leading = leader.and_then(|leader| nodes.get(&leader));
        let all = leading.into_iter().chain(nodes.values());
        let stopped = all
            .filter_map(|node| node.backup.clone())
            .find_map(|backup| {
                Some(Self::Stopped {
                    behind_seconds: backup.behind_seconds,
                    reason: backup.stopped?,
                })
            });
        stopped.unwrap_or(match leading {
            None => Self::Unknown,
            Some(leader) => match &leader.backup {
                Some(backup) => {
                    let behind_seconds = backup.behind_seconds;
                    Self::Running { behind_seconds }
                }
                None => Self::None,
            },
        })
    }
}

/// The findings for a stopped backup and for disputed settings.
pub(super) fn findings(backup: &Backup, nodes: &Protections) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Backup::Stopped { reason, .. } = backup {
        findings.push(warning(
            format!("The backup has stopped: {reason}"),
            "New writes are not backed up. Every node needs --backup; ferrolite status shows the object store's error.",
        ));
    }
    let disputed: BTreeSet<_> = nodes.values().flat_map(|it| &it.missing_settings).collect();
    for name in disputed {
        findings.push(warning(
            format!("The nodes disagree on the setting {name}"),
            "The cluster's behavior depends on which node leads. ferrolite settings shows the values.",
        ));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::report::BackupState;

    fn node(stopped: Option<&str>, missing: &[&str]) -> Protection {
        Protection {
            backup: Some(BackupState {
                behind_seconds: 3,
                stopped: stopped.map(str::to_owned),
            }),
            missing_settings: missing.iter().map(|&name| name.to_owned()).collect(),
        }
    }

    /// A backup counts as running only if the leader reports that, and as stopped if any node does.
    #[test]
    fn the_state_of_the_cluster() {
        let mut nodes = Protections::from([
            (1, node(None, &[])),
            (2, Protection::default()),
            (3, node(None, &["keep", "backup"])),
        ]);
        let states = [Some(1), Some(2), Some(3), Some(4), None].map(|it| Backup::of(it, &nodes));
        let running = Backup::Running { behind_seconds: 3 };
        let expected = [
            running.clone(),
            Backup::None,
            running,
            Backup::Unknown,
            Backup::Unknown,
        ];
        assert_eq!(states, expected);
        nodes.insert(1, node(Some("no uploads"), &["keep"]));
        let found = findings(&Backup::of(Some(2), &nodes), &nodes);
        let texts: Vec<_> = found.iter().map(|finding| &finding.text).collect();
        assert_eq!(
            texts,
            [
                "The backup has stopped: no uploads",
                "The nodes disagree on the setting backup",
                "The nodes disagree on the setting keep",
            ]
        );
    }
}
