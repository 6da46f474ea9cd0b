//! Workarounds for the engine's handling of conflicts.

pub(crate) mod action_conflicts;
pub(crate) mod check_order;
pub(crate) mod deleted_own_row;
pub(crate) mod do_update_aborts;
pub(crate) mod ignored_upsert;
pub(super) mod insert_program;
pub(crate) mod inserted_rowid;
pub(crate) mod replaced_parent;
pub(crate) mod resolution_program;
pub(crate) mod rollback_on_conflict;
pub(crate) mod strict_defaults;
pub(crate) mod unresolved_conflicts;
pub(crate) mod update_order;
pub(crate) mod upsert_resolution;
pub(crate) mod upsert_target;
pub(crate) mod written_clauses;
