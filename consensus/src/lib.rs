//! The Raft consensus algorithm as a deterministic state machine without I/O.
//!
//! Raft replicates a log of commands so that every node applies the same commands in the same order. A cluster stays
//! available while a majority of its voters is running and connected. Comments in this crate cite "the paper" (Ongaro
//! and Ousterhout, *In Search of an Understandable Consensus Algorithm*, 2014) and "the dissertation" (Ongaro,
//! *Consensus: Bridging Theory and Practice*, 2014).
//!
//! The crate has no clock, threads, sockets, files or source of entropy. The caller, called the *driver*, passes
//! [`Event`]s and the current time to a [`Raft`] node and executes the [`Action`]s that it returns. A cluster is
//! therefore a function of its inputs and seeds, and any execution can be replayed. Commands are opaque bytes. The
//! crate is `no_std` and requires `alloc`.
//!
//! # Guarantees
//!
//! - **Safety.** All nodes apply the same entries in the same order, and a confirmed read observes every entry that was
//!   committed before the read began. This holds under crashes, arbitrary clocks, and loss, delay, duplication and
//!   reordering of messages. It rests on two assumptions: a write that the driver reported as durable either survives a
//!   crash or is reported as corrupt, and, for [`Lease`] reads only, clocks stay within the configured bounds.
//! - **Liveness.** If a quorum of voters with intact logs can communicate for a few election timeouts, they elect a
//!   leader and commit entries. Slow disks add the time of a few syncs, however long that is.
//! - **Robustness.** No message or event causes a panic, and every queue and cache is bounded (see [`Options`]).
//!
//! # The algorithm
//!
//! Time is divided into numbered *terms*, each with at most one leader. A node that sees a higher term adopts it. Term
//! and vote ([`HardState`]) are persisted before any message that depends on them is sent.
//!
//! A node grants one vote per term, and only to a candidate whose log is at least as up to date as its own
//! ([`Position`]). The leader appends commands to its log and replicates them. A follower accepts entries only after a
//! position that both logs share, so by induction the logs are identical up to that position. An entry of the leader's
//! own term is *committed*, together with all earlier entries, once a quorum has persisted it.
//!
//! Any two quorums that could decide the same question have a node in common. The log of every later leader therefore
//! contains all committed entries.
//!
//! | feature | reference | source |
//! |---|---|---|
//! | leader election with PreVote and CheckQuorum | paper §5.2; dissertation §9.6, §4.2.3 | `election.rs` |
//! | pipelined log replication with flow control | paper §5.3, §5.4.2 | `replication.rs`, `replication/progress.rs` |
//! | membership changes by joint consensus; learners | paper §6; dissertation §4.2.1 | `membership.rs`, [`Configuration`], [`quorum`] |
//! | linearizable reads by ReadIndex or [`Lease`] | paper §8; dissertation §6.4 | `reads.rs` |
//! | log compaction and streaming snapshots | paper §7 | `snapshot.rs` |
//! | leadership transfer | dissertation §3.10 | `transfer.rs` |
//! | batches for the peers that a quorum does not need | [`Raft::set_batching`] | `replication/batching.rs` |
//! | slow links | [`Raft::note_receiving`], [`Raft::note_in_transit`] | `replication/slow_links.rs` |
//! | asynchronous storage | | `storage.rs`, `log.rs` |
//! | recovery from log corruption or loss of quorum | [`Recovered::damaged_from`], [`force_configuration`] | `recovery.rs` |
//!
//! `raft.rs` holds the node's state and dispatches events. [`message`] defines the messages and their wire format.
//! `status.rs` and [`Metrics`] expose the state to the driver.
//!
//! # Glossary
//!
//! - A *standby* is a learner: it receives the log but does not count towards a quorum. A *spare* is a member that does
//!   not receive the log. See [`Role`].
//! - An [`Incarnation`] identifies a data directory, so that a wiped node is not mistaken for the node that had its ID.
//! - The *boundary* is the position just before the first entry that remains after compaction.
//! - A *claim* ([`HardState::claim`]) is the position at which a log ended before part of it became corrupt. The node
//!   votes as if it still held that log.
//!
//! # The path of an entry
//!
//! The leader writes an entry to its own disk and sends it to the followers in parallel. A follower acknowledges the
//! entry only after persisting it. The core withholds whatever depends on a pending write, so the driver does not have
//! to.
//!
//! ```text
//!   leader                                  follower
//!   propose ── Append ──► disk
//!      │                   │
//!      ├── Send ───────────┼───────────────► Append ──► disk
//!      │   (at once)       ▼                              │
//!      │               Persisted                      Persisted
//!      │                   │                              │
//!      └──────► durable on quorum ◄──── Send ─────────────┘
//!                          │            (only now)
//!                          ▼
//!                    Commit, Apply ─────── next message ───────────► Commit, Apply
//! ```
//!
//! # Writing a driver
//!
//! The driver runs a loop:
//!
//! 1. Wait for a message, an I/O completion, a client request or [`Raft::deadline`].
//! 2. Pass it to [`Raft::step`], [`Raft::propose`] or another method. Passing several inputs before the next step
//!    produces larger batches.
//! 3. Call [`Raft::take_actions`] and execute the actions.
//!
//! The driver must:
//!
//! - Start storage actions in order. Report each durable write with [`Event::Persisted`] or [`Event::HardStateSaved`],
//!   and any failure with [`Event::StorageFailed`].
//! - Atomically replace the log's suffix when an [`Action::Append`] starts at or before the last index.
//! - Send each message at most once, where possible, and drop messages that it cannot send instead of queueing them.
//! - Apply the entries of each [`Action::Apply`] in order, and report progress with [`Event::Applied`].
//! - Respond to [`Action::ReadLog`] and [`Action::ReadSnapshot`].
//! - Report log compaction with [`Event::LogPurged`]. The driver decides when to compact, guided by
//!   [`Raft::purge_limit`].
//!
//! # Example
//!
//! A single-node cluster with in-memory storage whose writes complete immediately:
//!
//! ```
//! use bytes::Bytes;
//! use ferrolite_consensus::{
//!     Action, Configuration, Entry, Event, Member, Options, Raft, Recovered, Role, bootstrap,
//! };
//!
//! # fn main() -> Result<(), ferrolite_consensus::Error> {
//! // Bootstrap the cluster. The configuration is the first log entry.
//! let voter = Member::new(1, Role::Voter, "127.0.0.1:9001").with_incarnation(77);
//! let (hard_state, first) = bootstrap(0xC1, &Configuration::new(vec![voter])?);
//! let mut disk: Vec<Entry> = vec![first];
//!
//! // Start the node from the persisted state.
//! let recovered = Recovered::from_entries(hard_state, &disk, 0)?;
//! let mut raft = Raft::new(0, Options::new(1, 77), recovered, 42)?;
//! let mut applied: Vec<Entry> = Vec::new();
//!
//! let mut run = |raft: &mut Raft, now: u64| {
//!     loop {
//!         let actions = raft.take_actions();
//!         if actions.is_empty() {
//!             break;
//!         }
//!         for action in actions {
//!             match action {
//!                 Action::SaveHardState { seq, .. } => raft.step(now, Event::HardStateSaved { seq }),
//!                 Action::Append { seq, entries } => {
//!                     let end = entries.last().map(Entry::position).unwrap_or_default();
//!                     disk.extend(entries);
//!                     raft.step(now, Event::Persisted { seq, index: end.index, term: end.term });
//!                 }
//!                 Action::Apply { first, last, .. } => {
//!                     applied.extend(disk.iter().filter(|e| (first..=last).contains(&e.index)).cloned());
//!                     raft.step(now, Event::Applied { index: last });
//!                 }
//!                 _ => {}
//!             }
//!         }
//!     }
//!     applied.len()
//! };
//!
//! // A sole voter becomes leader on the first tick.
//! raft.step(0, Event::Tick);
//! run(&mut raft, 0);
//! assert!(raft.is_serving());
//!
//! let proposed = raft.propose(1, [Bytes::from("hello")])?;
//! assert_eq!(run(&mut raft, 1), 3); // the configuration, the leader's no-op, and "hello"
//! assert_eq!(raft.commit(), proposed.last);
//! # Ok(())
//! # }
//! ```
#![no_std]

extern crate alloc;

mod action;
mod codec;
mod configuration;
mod election;
mod entry;
mod error;
mod event;
mod invariants;
mod log;
mod membership;
pub mod message;
mod metrics;
mod options;
pub mod quorum;
mod raft;
mod random;
mod reads;
mod records;
mod recovery;
mod replication;
mod snapshot;
mod status;
mod storage;
mod transfer;

pub use action::{Action, ReadError, RefusedReason, State, TransferOutcome};
pub use codec::DecodeError;
pub use configuration::{Change, Configuration, ConfigurationError, Member, Role};
pub use entry::{
    ClusterId, Entry, EntryKind, HardState, Incarnation, Index, NodeId, Position, Term, TermRun,
};
pub use error::Error;
pub use event::Event;
pub use message::{AppendOutcome, Body, Message, SnapshotMeta};
pub use metrics::Metrics;
pub use options::{Lease, Options};
pub use quorum::VoteResult;
pub use raft::Raft;
pub use reads::Standing;
pub use records::Records;
pub use recovery::{Recovered, bootstrap, force_configuration, force_members};
pub use replication::Proposed;
pub use replication::batching::Batching;
pub use replication::progress::{PeerMode, PeerStatus};
