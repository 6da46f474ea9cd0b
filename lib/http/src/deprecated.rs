//! Former names of public types, kept for compatibility.

pub use crate::access::AccessLevel as Extent;
pub use crate::node::{
    ChangeSink as Follower, ExecSummary as Done, ReadConsistency as Reads, ResultHeader as Head,
    Subscription as Following,
};
pub use crate::status_page::MemberInfo as Seat;
