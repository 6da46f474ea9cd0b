//! Memory ordering tests: `loom` models of a node's lock-free communication between threads.
//!
//! An emulator on x86-64 reproduces the instructions of ARM or POWER but not their weak memory models, in which a
//! thread may see another thread's writes out of order. The few atomics that are more than counters are therefore
//! modelled here in isolation, with the same operations and orderings. `loom` runs each model through every
//! interleaving and every value that the language allows a load to return. The protected data is modelled as a relaxed
//! atomic, which guarantees nothing by itself, so a model that holds with it also holds with the real data.
//!
//! Each model has a variant with the bug that it should detect. That variant must fail, because a model that cannot
//! fail proves nothing.
//!
//! | module | property | modelled code |
//! |---|---|---|
//! | `counted` | a commit is counted before a reader can see it | `WalView::commits`, below the engine |
//! | `line` | a waiter is woken or sees the commit, and sees the data published with it | `CommitWatermark` |
//! | `driver` | an event that is left to another thread is processed by that thread | `Driver` |
//! | `lease` | a thread that knows of a new leader does not see the old lease | `Lease` |
//! | `durable` | the durable position covers only synced data, and never decreases | `Log::durable` |
#![cfg(test)]
#![allow(clippy::unwrap_used)]

mod counted;
mod driver;
mod durable;
mod lease;
mod line;
