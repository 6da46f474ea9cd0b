//! Foreign key enforcement that the engine lacks or miscounts.

pub(crate) mod conflicting_rows;
pub(crate) mod defer_pragma;
pub(crate) mod deferred_violations;
pub(crate) mod hazards;
pub(crate) mod mismatch;
pub(crate) mod orphan_queries;
pub(crate) mod parent_affinity;
pub(crate) mod partial_indexes;
pub(crate) mod quoted_names;
pub(crate) mod replace_orphans;
pub(crate) mod replace_reinsert;
pub(crate) mod self_referencing;
