//! Open databases: those of the [leader](live), and those that a follower reads ([`follower_reads`]) with bounded
//! staleness ([`freshness`]) or linearizably ([`read_index`]). [`checkpoint`] copies their pages from the log into the
//! files, and [`idle`] closes idle and surplus databases.

pub(crate) mod checkpoint;
pub(crate) mod follower_reads;
pub(crate) mod freshness;
pub(crate) mod idle;
pub(crate) mod live;
pub(crate) mod read_index;
