//! Optimizations of UNION, UNION ALL, INTERSECT and EXCEPT.
//!
//! The engine inserts all rows of all arms into ephemeral indexes before it returns the first. SQLite sorts each arm, if
//! possible by an index, and merges them. [`push_down_limit`] and [`sort_compound_arms`] move each arm into a
//! [sorted subquery](arms), and [`merge_compound`] edits the program so that it merges these subqueries.

mod arms;
mod columns;
pub(crate) mod merge_compound;
mod nesting;
pub(crate) mod push_down_limit;
pub(crate) mod sort_compound_arms;

use turso_parser::ast::{CompoundOperator, Select};

/// Whether a query is a compound query whose arms may be worth sorting.
pub(crate) fn may_apply(query: &Select) -> bool {
    let mut arms = query.body.compounds.iter();
    arms.any(|arm| !query.order_by.is_empty() || arm.operator != CompoundOperator::UnionAll)
        && (query.limit.is_some() || sort_compound_arms::may_be_large(query))
}
