//! Analysis of aggregates and window functions: [where they are](contents), and [which query they belong to](ownership).

pub(crate) mod contents;
pub(crate) mod ownership;
