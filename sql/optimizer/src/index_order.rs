//! Optimizations that use the order of an index, so that a query stops early or skips rows.
//!
//! [`redundant_sort_keys`] removes the terms that cannot affect the order, and [`group_by_rowid`] and [`group_by_index`]
//! let the engine form groups in the order of an index. Where it sorts nevertheless, [`partial_sort`] ends the scan once the
//! first rows are known. [`distinct_by_index`] skips duplicates.

pub(crate) mod distinct_by_index;
pub(crate) mod group_by_index;
pub(crate) mod group_by_rowid;
pub(crate) mod partial_sort;
pub(crate) mod redundant_sort_keys;
pub(crate) mod scalar_subquery_limit;
pub(crate) mod scan;
