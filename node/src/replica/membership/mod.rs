//! Cluster membership: bootstrap, configuration changes, the cluster version, automatic role assignment, spares and leadership transfer.

pub(super) mod bootstrap;
pub(super) mod changes;
pub(super) mod cluster_version;
pub(super) mod leader_transfer;
mod majority;
pub(super) mod preference;
pub(super) mod roles;
pub(super) mod spares;
