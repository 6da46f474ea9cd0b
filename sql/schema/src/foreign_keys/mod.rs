//! Foreign key enforcement that the engine lacks or miscounts.

pub mod action_order;
pub mod action_transactions;
pub mod child_index;
pub(crate) mod conflicting_rows;
pub mod defer_pragma;
pub(crate) mod deferred_violations;
pub mod deleted_child;
pub mod hazards;
pub mod mismatch;
pub mod orphan_queries;
mod own_old_key;
pub mod parent_affinity;
pub mod parent_keys;
pub mod partial_indexes;
pub mod quoted_names;
pub(crate) mod replace_orphans;
pub mod replace_reinsert;
pub mod restrict_code;
pub mod returning;
pub mod returning_before_actions;
pub mod self_referencing;
