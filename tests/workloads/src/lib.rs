//! Test workloads and consistency checkers in the style of [Jepsen](https://jepsen.io).
//!
//! A *workload* ([`work`]) is a kind of client. It creates tables, runs transactions on any [`Connection`], and records
//! its requests and responses in a [`History`]. A *checker* ([`check`]) knows nothing about SQL and decides whether a
//! correct database could have produced that history: each transaction takes effect at one point between its invocation
//! and its completion (strict serializability), no acknowledged write is lost, and no failed write is visible.
//!
//! The crate also generates random SQL from a [`grammar`].
//!
//! ```text
//!   World ──► Connection ◄── Workload ──► History ──► checker ──► Summary or Violation
//!   simulated or real            SQL        requests and outcomes
//! ```
//!
//! Both the cluster simulator, which uses virtual time, and the tests with real processes use this crate. It therefore
//! gets its runtime, clock and random numbers only from a [`World`] and from the caller, starts no threads, and never
//! depends on the iteration order of a hash table. The same seed in the same world yields the same history.
//!
//! A run consists of a setup, concurrent clients, and final reads after all clients have finished:
//!
//! ```
//! # use ferrolite_workloads::*;
//! async fn run<W: World>(world: &W, name: Name, seed: u64) -> Result<Scenario, Failure> {
//!     let scenario = Scenario::new(name);
//!     // On failure, retry on a new connection.
//!     scenario.setup(&mut world.connect(FINISH).await?).await?;
//!     // The clients run sequentially here. A real run spawns them as tasks on one thread.
//!     for number in 0..5 {
//!         let mut rng = fastrand::Rng::with_seed(seed ^ number);
//!         scenario.client(world, number, &mut rng, Length::Operations(100)).await;
//!     }
//!     // On failure, retry on a new connection.
//!     scenario.finish(world, &mut world.connect(FINISH).await?).await?;
//!     Ok(scenario) // Then call `scenario.check()`, and `println!("{scenario}")` to see the history.
//! }
//! ```
//!
//! Unknown outcomes must be classified exactly. A client whose connection breaks during COMMIT does not know whether it
//! committed, and a checker must allow for both from then on. Treating an unknown outcome as a failure reports false
//! violations, and treating a failure as unknown hides real ones. Each [`Failure`] therefore has a kind, and
//! [`Transaction`](transaction::Transaction) applies the rule that a transaction has not committed unless its COMMIT
//! was sent.

pub mod check;
pub mod connection;
pub mod grammar;
pub mod history;
pub mod ledger;
#[cfg(test)]
mod model;
pub mod transaction;
pub mod value;
pub mod work;

pub use check::{Anomaly, Violation};
pub use connection::{Connection, Failure, FailureKind, World};
pub use history::{FINISH, History, Moment, Operation, Outcome};
pub use value::Value;
pub use work::{Length, Name, Scenario, Summary, Workload};
