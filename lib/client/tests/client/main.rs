//! Integration tests of the client against scripted servers.

mod access;
mod changes;
mod conversions;
mod driver;
mod follower_reads;
mod retries;
mod scripted;
mod sessions;
mod stale;
