//! Client connections, statements, transactions and read consistency.

pub mod connections;
mod follower_reads;
mod group_commit;
mod large_values;
mod outcomes;
mod protocol;
mod reads;
mod rebuilds;
mod shell;
mod stale_reads;
mod statements;
mod succession;
mod transactions;
mod values;
