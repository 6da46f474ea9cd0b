//! Requests that concern trust: a node that adds itself, and TRUST.

use std::collections::BTreeMap;

use ferrolite_consensus::{Change, Member, NodeId, Role};
use ferrolite_wire::{Response, TrustAction};

use super::Connection;
use crate::certificates::is_private;
use crate::sessions::failure::Failure;

impl Connection {
    /// Handles ADD, from an administrator or from the new node itself.
    pub(super) async fn add(&mut self, id: NodeId, address: String) -> Result<(), Failure> {
        if self.context.must_not_grow {
            return Err(Failure::misuse(
                "the leader was started with --bootstrap alone, so it would create a second cluster if it lost its data directory; \
                 restart it without --bootstrap, or add --join with the addresses of all nodes",
            ));
        }
        let Some(chain) = self.access.chain_of_joiner(&address) else {
            return self
                .change(Change::Add(Member::new(id, Role::Spare, address)), false)
                .await;
        };
        self.context.keeper.admit(id, address, &chain).await?;
        self.access.become_node();
        Ok(())
    }

    /// Revokes a member that was just removed. If this fails, the next leader does it.
    pub(super) async fn revoke_removed(&self) {
        drop(self.context.keeper.settle(&BTreeMap::new()).await);
    }

    /// Handles TRUST.
    pub(super) async fn trust(&self, action: TrustAction) -> Result<Response, Failure> {
        if action != TrustAction::Configuration {
            return Ok(Response::Status {
                json: self.context.keeper.perform(&action).await?,
            });
        }
        let configuration = self
            .context
            .handle
            .status()
            .configuration
            .ok_or_else(Failure::not_leader)?;
        let (mut records, is_node) = (configuration.records().clone(), self.access.is_member());
        records.retain(|_, name| is_node || !is_private(name));
        let bytes = configuration
            .with_records(records)
            .map(|it| it.encode())
            .unwrap_or_default();
        Ok(Response::Status {
            json: serde_json::to_string(&bytes[..]).unwrap_or_default(),
        })
    }
}
