//! Optimizations of subqueries and aggregates that need only a few rows.

pub(crate) mod adjacent_duplicates;
pub(crate) mod columns;
pub(crate) mod in_existing_index;
pub(crate) mod in_to_exists;
pub(crate) mod keep_correlated_exists;
pub(crate) mod keep_correlated_subquery;
pub(crate) mod min_max_seek;
pub(crate) mod subqueries_of_changes;
