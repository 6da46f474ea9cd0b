//! The clients under test, from `clients.json`.

use std::sync::LazyLock;

use serde::Deserialize;
use tokio::process::Command;

use crate::protocol::Method;

#[allow(clippy::expect_used, reason = "a test parses the same text")]
pub(crate) static CLIENTS: LazyLock<Vec<Description>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../clients.json")).expect("invalid clients.json")
});

pub(crate) type Client = &'static Description;

/// A client library, or a way to use one.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct Description {
    pub(crate) name: String,
    runtime: String,
    pub(crate) protocol: String,
    /// Its names in the table of docs/clients.md.
    listed: Vec<String>,
    /// The number of concurrent callers, which use different nodes.
    pub(crate) tasks: usize,
    /// The parts of its API that the history uses.
    pub(crate) methods: Vec<Method>,
    traits: Vec<Trait>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Trait {
    /// It asks the next leader for the outcome of a write.
    Resolves,
    /// Its calls can be cancelled.
    Cancels,
    /// Its connection or pool stays usable after a failure of the cluster.
    Reconnects,
    /// It fails the rest of a transaction that a statement has rolled back, and a script that leaves its transaction
    /// open. The others behave like SQLite.
    TracksTransactions,
    /// It refuses several statements in one string, or runs them in a transaction.
    AtomicScripts,
    /// It silently sends a request again, to the same node, when its connection breaks.
    Resends,
    /// Its URL or database name takes the option `concurrent`.
    Concurrent,
}

pub(crate) fn named(name: &str) -> Result<Client, String> {
    CLIENTS
        .iter()
        .find(|it| it.name == name)
        .ok_or_else(|| format!("clients.json has no '{name}'"))
}

impl Description {
    pub(crate) fn has(&self, property: Trait) -> bool {
        self.traits.contains(&property)
    }

    /// Whether calls continue on the next leader while the previous one is paused.
    pub(crate) fn leaves_paused_leader(&self) -> bool {
        self.has(Trait::Resolves) || self.protocol != "dqlite" && self.tasks > 1
    }

    /// Returns the command that starts the adapter.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/adapters/start"));
        command.args([&self.runtime, &self.name]);
        command
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_client_in_the_manual_has_an_adapter() {
        let manual = include_str!("../../../../docs/clients.md").lines();
        let table = manual
            .skip_while(|it| !it.starts_with("|---"))
            .skip(1)
            .take_while(|it| !it.is_empty());
        let mut listed = BTreeSet::new();
        for row in table {
            assert!(row.contains('`'), "a client's name must be code: {row}");
            listed.extend(row.split('`').skip(1).step_by(2));
        }
        assert_eq!(
            listed,
            CLIENTS
                .iter()
                .flat_map(|it| &it.listed)
                .map(String::as_str)
                .collect()
        );
    }
}
