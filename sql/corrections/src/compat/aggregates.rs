//! Aggregates and window functions in positions where the engine lacks them.
//!
//! [`split`] moves such calls into a subquery in FROM. The [workarounds](crate::workarounds::aggregates) use it too.

pub(crate) mod aggregate_in_update;
pub(crate) mod outer_aggregates;
pub(crate) mod outer_group_terms;
pub(crate) mod unused_windows;
