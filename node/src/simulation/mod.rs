//! Deterministic simulation: nodes without their own threads, sockets, clocks and disks, for a simulator that runs
//! whole clusters on one thread.
//!
//! A [`SimNode`] consists of the same replica, log, page store, engine and gateway as a [`Node`](crate::Node). The
//! simulator provides what a process gets from the operating system ([`Setup`]): a disk, a clock, random numbers, and a
//! network that carries frames. The node's threads become tasks for an executor with simulated time:
//! [`run_replica`](SimNode::run_replica), [`run_log`](SimNode::run_log), [`run_pages`](SimNode::run_pages),
//! [`run_feed`](SimNode::run_feed) and [`run_backup`](SimNode::run_backup).
//!
//! Only the sockets are left out, and with them message framing, protocol decoding, imports and bounded staleness.

mod backup;
mod disk;
mod formats;
mod network;
mod node;
mod session;
mod settings;
mod world;

pub use self::backup::{Restored, SimBackup, backup_settings};
pub use self::disk::{database_file, database_place, log_has, log_place};
pub use self::formats::Format;
pub use self::network::Network;
pub use self::node::{Greeting, Original, Setup, SimNode, SimStatus};
pub use self::session::{Refused, Session as SimSession};
pub use self::settings::SimSettings;
pub use self::world::{BEGINNING, SimClock};
pub use crate::liveness::{Liveness, Redial};
