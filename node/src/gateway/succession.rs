//! The clusters that this one replaces, according to an operator. Their clients may move to it.
//!
//! Each declaration is a record that names both clusters. `recover` copies the records under a new cluster ID, which none of them names.
//! A copy thus replaces nothing until it is declared a successor, and then it replaces the whole chain.

use ferrolite_consensus::{Change, Records};
use ferrolite_wire::Response;

use super::Connection;
use crate::sessions::failure::Failure;

/// A record's name is this and the predecessor's identity. Its value is the successor's identity.
const PREFIX: &str = "successor-of/";

impl Connection {
    /// Handles SUCCEED.
    pub(super) async fn succeed(
        &self,
        predecessor: u64,
        is_declared: bool,
    ) -> Result<Response, Failure> {
        let handle = &self.context.handle;
        let own = handle.horizon().cluster;
        if predecessor == own {
            return Err(Failure::misuse(
                "a cluster cannot be its own successor; give the ID of the old cluster, and the address of the new one",
            ));
        }
        let change = Change::SetRecord {
            owner: Records::CLUSTER,
            name: format!("{PREFIX}{predecessor:016x}"),
            value: is_declared.then(|| format!("{own:016x}")),
        };
        handle.change_with_force(change, false).await?;
        Ok(Response::Empty)
    }

    /// Returns the direct and indirect predecessors of a cluster.
    pub(super) fn predecessors(&self, cluster: u64) -> Vec<u64> {
        let mut declarations: Vec<_> = self.context.handle.with_status(|status| {
            let records = status
                .configuration
                .iter()
                .flat_map(|it| it.records().iter());
            let identity = |text| u64::from_str_radix(text, 16).ok();
            records
                .filter_map(|(_, name, value)| {
                    identity(name.strip_prefix(PREFIX)?).zip(identity(value))
                })
                .collect()
        });
        let mut found = Vec::new();
        while let Some(at) = declarations
            .iter()
            .position(|(_, new)| *new == cluster || found.contains(new))
        {
            found.push(declarations.swap_remove(at).0);
        }
        found
    }
}
