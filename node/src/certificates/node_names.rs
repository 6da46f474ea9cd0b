//! The names that identify nodes: those that the operator has listed, and those on the certificates of members.

use std::collections::{BTreeSet, HashMap};

use ferrolite_consensus::NodeId;
use parking_lot::Mutex;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct NodeNames {
    own: BTreeSet<String>,
    /// The node's own list, or else that of the cluster.
    listed: Mutex<BTreeSet<String>>,
    /// The name on the certificate that each node presented when this node last connected to it.
    observed: Mutex<HashMap<NodeId, String>>,
}

impl NodeNames {
    pub(super) fn new(listed: &[String]) -> Self {
        let own: BTreeSet<_> = listed.iter().map(|name| name.trim().to_owned()).collect();
        Self {
            listed: Mutex::new(own.clone()),
            own,
            observed: Mutex::default(),
        }
    }

    pub(super) fn own(&self) -> BTreeSet<String> {
        self.own.clone()
    }

    /// Uses the cluster's list, unless this node has its own.
    pub(super) fn inherit(&self, names: BTreeSet<String>) {
        if self.own.is_empty() {
            *self.listed.lock() = names;
        }
    }

    pub(super) fn has_list(&self) -> bool {
        !self.listed.lock().is_empty()
    }

    /// Whether a certificate with these names can be a node's. Without a list, every one can.
    pub(super) fn permits(&self, names: &[String]) -> bool {
        let listed = self.listed.lock();
        let is_listed = |name: &String| listed.iter().any(|entry| matches(entry, name));
        listed.is_empty() || names.iter().any(is_listed)
    }

    /// Whether the list contains this exact name, and not only a wildcard that covers it.
    pub(crate) fn lists(&self, name: &str) -> bool {
        self.listed
            .lock()
            .iter()
            .any(|entry| entry.eq_ignore_ascii_case(name))
    }

    /// Records the name on the certificate that this node found at another node's address.
    pub(super) fn observe(&self, id: NodeId, name: String) {
        self.observed.lock().insert(id, name);
    }

    /// The nodes whose certificates had this name.
    pub(crate) fn holders(&self, name: &str) -> Vec<NodeId> {
        let observed = self.observed.lock();
        let holders = observed.iter().filter(|(_, seen)| *seen == name);
        holders.map(|(id, _)| *id).collect()
    }
}

/// A leading `*` matches one label of a DNS name.
fn matches(entry: &str, name: &str) -> bool {
    match (entry.strip_prefix("*."), name.split_once('.')) {
        (Some(domain), Some((_, rest))) => domain.eq_ignore_ascii_case(rest),
        _ => entry.eq_ignore_ascii_case(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_without_case_and_wildcards_cover_one_label() {
        let names = NodeNames::new(&["db-1".to_owned(), " *.db.example.com".to_owned()]);
        for (name, is_permitted) in [
            ("DB-1", true),
            ("db-10", false),
            ("a.db.example.com", true),
            ("a.b.db.example.com", false),
            ("db.example.com", false),
            ("", false),
        ] {
            assert_eq!(names.permits(&[name.to_owned()]), is_permitted, "{name}");
        }
        assert!(names.lists("db-1") && !names.lists("a.db.example.com"));
        assert!(!names.permits(&[]) && NodeNames::new(&[]).permits(&[]));
    }
}
