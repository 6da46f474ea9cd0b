//! Databases that an SQL engine has open: those of the [leader](live), and those that a follower reads ([`follower_reads`]),
//! with how old such a read may be ([`freshness`]). [`checkpoint`] brings their pages from the log into the files, and [`idle`]
//! closes those that are unused or too many.

pub(crate) mod checkpoint;
pub(crate) mod follower_reads;
pub(crate) mod freshness;
pub(crate) mod idle;
pub(crate) mod live;
