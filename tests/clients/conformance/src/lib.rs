//! A black-box test, in the style of [Jepsen](https://jepsen.io), of the outcomes that real clients report.
//!
//! ```text
//!   workload ──► load ──► adapter processes ──► three nodes ◄── faults
//!                  │      one per client
//!                  ▼
//!               history ──► check
//! ```
//!
//! The driver chooses the SQL. An adapter (`adapters/`) only passes it to its client library, and classifies the result as
//! *ok*, *failed* or *unknown* by what the documentation promises for it ([`protocol`]). The checks then require each
//! report to be true, and the whole history to be strictly serializable.
//!
//! A run advances by counts of calls and by observed states, never by time. The seed determines the faults and each
//! caller's choices, but not the scheduling. `tests/clients/conformance/history` installs the clients and starts the driver.

mod adapter;
mod check;
mod clients;
mod driver;
mod faults;
mod load;
pub mod protocol;
pub mod serve;
mod workload;

pub use driver::{Options, run};
