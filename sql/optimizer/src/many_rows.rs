//! Optimizations that lower the cost per row, by avoiding B-tree operations. The plan stays the same.

pub(crate) mod append_index_entries;
pub(crate) mod recursive_queue;
pub(crate) mod window_queues;
