//! Workarounds for subqueries, compound queries and name resolution.

pub(crate) mod compound_in;
pub(crate) mod compound_limit_counter;
pub(crate) mod compound_real_column;
pub(crate) mod correlated_cte;
pub(crate) mod deferred_exists;
pub(crate) mod exists_missing_function;
pub(crate) mod in_rows;
pub(crate) mod mirrored_comparisons;
pub(crate) mod number_literals;
pub(crate) mod outer_join_partial_index;
pub(crate) mod recursive_cte_cursor;
pub(crate) mod recursive_cte_types;
pub(crate) mod reused_cte;
pub(crate) mod right_join_cursors;
pub(crate) mod right_join_exits;
pub(crate) mod right_join_subquery;
pub(crate) mod rowid_scope;
pub(crate) mod shadowing_cte;
pub(crate) mod subquery_affinity;
pub(crate) mod union_all_limit;
pub(crate) mod update_derived_table;
pub(crate) mod volatile_cte;
