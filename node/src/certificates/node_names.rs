//! The names that identify nodes: those that the operator has listed, and those on the certificates of members.

use std::collections::HashMap;

use ferrolite_consensus::NodeId;
use parking_lot::Mutex;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct NodeNames {
    listed: Vec<String>,
    /// The name on the certificate that each node presented when this node last connected to it.
    observed: Mutex<HashMap<NodeId, String>>,
}

impl NodeNames {
    pub(super) fn new(listed: &[String]) -> Self {
        Self {
            listed: listed.iter().map(|name| name.trim().to_owned()).collect(),
            observed: Mutex::default(),
        }
    }

    /// Whether a certificate with these names can be a node's. Without a list, every one can.
    pub(super) fn permits(&self, names: &[String]) -> bool {
        let is_listed = |name: &String| self.listed.iter().any(|entry| matches(entry, name));
        self.listed.is_empty() || names.iter().any(is_listed)
    }

    /// Whether the list contains this exact name, and not only a wildcard that covers it.
    pub(crate) fn lists(&self, name: &str) -> bool {
        let mut listed = self.listed.iter();
        listed.any(|entry| entry.eq_ignore_ascii_case(name))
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
