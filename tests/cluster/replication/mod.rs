//! Replication, failover and membership.

mod catch_up;
mod crash_loop;
mod divergence;
mod failures;
mod membership;
mod pages;
mod silent_peers;
