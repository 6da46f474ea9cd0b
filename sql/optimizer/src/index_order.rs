//! Optimizations that use the order of an index, so that a query stops early or skips rows.
//!
//! [`redundant_sort_keys`] removes the terms that cannot affect the order. [`join_order_for_limit`] makes the engine read a
//! table in the requested order, and [`group_by_rowid`] and [`group_by_index`] let it form groups in that order. Where the
//! engine sorts nevertheless, [`mark_sort_keys`] and [`partial_sort`] end the scan once the first rows are known.
//! [`distinct_by_index`] skips duplicates. [`composite_index`] chooses among indexes with the same first columns, and
//! [`prefer_partial_index`] gives up the order for a small index. [`recursive_index`] has an index built for a recursive query.

mod access_path;
mod common_equality;
pub(crate) mod composite_index;
pub(crate) mod distinct_by_index;
pub(crate) mod group_by_index;
pub(crate) mod group_by_rowid;
pub(crate) mod join_order_for_limit;
mod leading_list;
pub(crate) mod mark_sort_keys;
pub(crate) mod partial_sort;
pub(crate) mod prefer_partial_index;
mod query;
pub(crate) mod recursive_index;
pub(crate) mod redundant_sort_keys;
pub(crate) mod scalar_subquery_limit;
pub(crate) mod scan;

pub(crate) use query::{lacks_index, may_apply};
