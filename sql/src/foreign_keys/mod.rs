//! Foreign key enforcement that the engine lacks or miscounts.

pub(crate) mod action_order;
pub(crate) mod action_transactions;
pub(crate) mod child_index;
pub(crate) mod conflicting_rows;
pub(crate) mod defer_pragma;
pub(crate) mod deferred_violations;
pub(crate) mod deleted_child;
pub(crate) mod hazards;
pub(crate) mod mismatch;
pub(crate) mod orphan_queries;
mod own_old_key;
pub(crate) mod parent_affinity;
pub(crate) mod parent_keys;
pub(crate) mod partial_indexes;
pub(crate) mod quoted_names;
pub(crate) mod replace_orphans;
pub(crate) mod replace_reinsert;
pub(crate) mod restrict_code;
pub(crate) mod returning;
pub(crate) mod returning_before_actions;
pub(crate) mod self_referencing;
