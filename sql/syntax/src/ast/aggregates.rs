//! Analysis of aggregates and window functions: [where they are](contents), and [which query they belong to](ownership).

pub mod contents;
pub mod ownership;
