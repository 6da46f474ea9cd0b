//! Workarounds for features that the engine implements incorrectly.

pub(crate) mod aggregates;
pub mod canonical_names;
pub(crate) mod case_affinity;
pub(crate) mod changed_table;
pub(crate) mod conflicts;
pub(crate) mod cte_scope;
pub(crate) mod ephemeral_counts;
pub mod evaluation;
pub(crate) mod expression_column_names;
pub(crate) mod expression_indexes;
pub mod generated_columns;
pub(crate) mod in_subquery_nulls;
pub(crate) mod nested_outer_rowid;
pub(crate) mod partial_index_rowid;
pub(crate) mod queries;
pub(crate) mod replace_index_entry;
pub(crate) mod rowid_auto_index;
pub mod strict_check_types;
pub mod table_from_query;
pub mod triggers;
pub(crate) mod upsert_replace_constraint;
