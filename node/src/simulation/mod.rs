//! Nodes without threads, sockets, clocks and disks of their own, for a simulator that runs whole clusters in one thread.
//!
//! A [`SimNode`] is made of the same replica, log, page store, engine and gateway as a [`Node`](crate::Node). What a process
//! takes from the system comes from the simulator ([`Setup`]): a simulated disk, a clock, random numbers, and a network that
//! takes frames. What are threads in a process are tasks here: [`run_replica`](SimNode::run_replica),
//! [`run_log`](SimNode::run_log), [`run_pages`](SimNode::run_pages) and [`run_backup`](SimNode::run_backup), for an executor whose time is simulated.
//!
//! Only the sockets are left out, and with them the framing of messages, the protocol's decoding, imports and stale reads.

mod backup;
mod disk;
mod node;
mod session;
mod world;

pub use self::backup::{Restored, SimBackup, backup_settings};
pub use self::disk::{database_file, database_place, log_has, log_place};
pub use self::node::{Greeting, Network, Setup, SimNode, SimStatus};
pub use self::session::{Refused, Session as SimSession};
pub use self::world::{BEGINNING, SimClock};
pub use crate::liveness::{Liveness, Redial};
