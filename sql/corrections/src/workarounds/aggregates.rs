//! Workarounds for aggregates and window functions.
//!
//! Most run after the optimizer, because flattening can move a subquery or an outer column into any of these positions.

pub(crate) mod aggregate_arguments;
pub(crate) mod grouped_subquery;
pub(crate) mod inner_aggregates;
pub(crate) mod repeated_group_term;
pub(crate) mod ungrouped_bare_columns;
pub(crate) mod window_collation;
pub(crate) mod window_subquery;
