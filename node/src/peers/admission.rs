//! Admission: tells a member that has restarted or moved from a copy of its data directory.
//!
//! A copy has the member's id, cluster and incarnation. It differs in that the member still runs, or has come further than
//! the copy. A node therefore makes these checks on the first connection of each process:
//!
//! | Finding | Answer |
//! |---|---|
//! | Another process answers as this member at its known address | [`Answer::Copy`] |
//! | The caller has a new address, and fewer starts or entries than the member had | [`Answer::Copy`] |
//! | The caller has the known address, and fewer starts | [`Answer::RolledBack`] |
//! | The caller has a new address, which the leader has not accepted | refused for now |
//! | The member is still connected, and does not answer | refused for now |
//!
//! A copy also [checks itself](is_running) when it starts, which covers a copy of every node.

use std::time::Duration;

use ferrolite_consensus::{NodeId, Position};
use ferrolite_wire::{Request, Response};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::handshake::{Answer, Hello};
use super::{Connector, Peering, foreign_cluster};
use crate::replica::event::Event;
use crate::replica::handle::Handle;
use crate::storage::proof::superblock::Run;

/// How long an address has to answer. Two of these fit into a handshake.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// A process that claims to be a member.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claimant {
    pub(crate) id: NodeId,
    pub(crate) incarnation: u64,
    /// Its run and the end of its log, once its start is recorded.
    pub(crate) standing: Option<(Run, Position)>,
}

/// What is at the known address of a member, in ascending order of precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Occupant {
    /// Nothing, or something unrelated.
    Absent,
    /// Something that accepts a connection and does not answer, such as a paused process.
    Silent,
    /// The claimant, under another name.
    Claimant,
    /// Another process with the member's data directory.
    Member,
}

impl Claimant {
    /// This node, as it presents itself to a peer. The first call blocks on the disk.
    pub(crate) fn own(handle: &Handle) -> Self {
        let is_counted = handle.store.proof.superblock.count_start();
        let mut own = Self::uncounted(handle);
        own.standing.take_if(|_| !is_counted);
        own
    }

    fn uncounted(handle: &Handle) -> Self {
        let (store, index) = (&handle.store, handle.store.log.last_index());
        let term = store.log.term(index).unwrap_or(0);
        // A node that knows of lost entries fetches them, so their absence says nothing about its directory.
        let index = if store.log.damaged().is_empty() {
            index
        } else {
            u64::MAX
        };
        Self {
            id: handle.id,
            incarnation: store.incarnation(),
            standing: Some((store.run(), Position::new(index, term))),
        }
    }

    /// Identifies the node that has reported this status.
    fn identify(self, status: &Value) -> Occupant {
        let number = |pointer| status.pointer(pointer).and_then(Value::as_u64);
        let directory = Run::directory_of(self.incarnation);
        let is_member = number("/instance/directory") == Some(directory.into());
        let process = self.standing.map(|(run, _)| run.process.into());
        match is_member && number("/id") == Some(self.id) {
            false => Occupant::Absent,
            true if number("/instance/process") == process => Occupant::Claimant,
            true => Occupant::Member,
        }
    }

    async fn probe(self, calls: &Connector, address: &str) -> Occupant {
        let deadline = Instant::now() + PROBE_TIMEOUT;
        let is_secured = calls.certificates().is_some();
        let socket = match timeout_at(deadline, calls.open(address)).await {
            Ok(Ok(socket)) => socket,
            // A paused process does not complete a TLS handshake.
            Err(_) if is_secured => return Occupant::Silent,
            _ => return Occupant::Absent,
        };
        let asked = foreign_cluster::request(&socket, &Request::Status);
        match timeout_at(deadline, asked).await {
            Ok(Ok(Response::Status { json })) => {
                self.identify(&serde_json::from_str(&json).unwrap_or_default())
            }
            Ok(_) => Occupant::Absent,
            Err(_) => Occupant::Silent,
        }
    }

    /// Decides on the first connection of this process. `has_moved` is set if it announces a new address.
    pub(crate) fn judge(self, handle: &Handle, has_moved: bool, occupant: Occupant) -> Answer {
        let id = self.id;
        let has_moved = has_moved && occupant != Occupant::Claimant;
        let evidence = &handle.store.proof.superblock.evidence;
        let known = evidence.lock().run_of(id);
        let (run, last) = self.standing.unzip();
        let later_start = known.zip(run).filter(|(known, run)| {
            known.directory == run.directory
                && known.process != run.process
                && known.starts >= run.starts
        });
        let status = handle.status();
        let acknowledged = status
            .peers
            .iter()
            .find(|it| it.id == id)
            .map_or(0, |it| it.matched);
        let is_known = known
            .zip(run)
            .is_some_and(|(known, run)| known.directory == run.directory);
        let lacks_entries =
            is_known && last.is_some_and(|it| it.index < acknowledged.min(status.committed));
        // Only the leader knows what the member has acknowledged. Entries of a later term come from another leader.
        let awaits_leader = match status.leads {
            true => last.is_some_and(|it| it.term > status.term),
            false => status.leader.is_some() && !status.is_spare,
        };
        match (occupant, later_start) {
            (Occupant::Member, _) => {
                Answer::Copy(format!("node {id} is running at its known address"))
            }
            _ if has_moved && (later_start.is_some() || lacks_entries) => Answer::Copy(format!(
                "node {id} has run since its data directory was copied"
            )),
            (Occupant::Silent, _) => {
                Answer::Refused(format!("another process is still connected as node {id}"))
            }
            (_, Some((known, _))) => Answer::RolledBack(known.starts),
            _ if has_moved && awaits_leader => Answer::Refused(format!(
                "the leader has not accepted the new address of node {id} yet"
            )),
            _ => {
                if let Some(run) = run.filter(|run| Some(*run) != known) {
                    evidence.lock().note_run(id, run);
                    handle.send(Event::PeerStarted);
                }
                Answer::Accepted
            }
        }
    }
}

/// Whether another process with this node's data directory answers at `address`.
pub(crate) async fn is_running(handle: &Handle, calls: &Connector, address: &str) -> bool {
    Claimant::uncounted(handle).probe(calls, address).await == Occupant::Member
}

/// Decides whether the caller at `address`, whose id and incarnation belong to the member at `configured`, is that member.
pub(super) async fn admit(
    peering: &Peering,
    configured: &str,
    hello: &Hello,
    address: &str,
) -> Answer {
    let (handle, addresses, calls) = (&peering.handle, &*peering.addresses, &*peering.calls);
    let claimant = Claimant {
        id: hello.from,
        incarnation: hello.incarnation,
        standing: hello.standing,
    };
    let caller = (
        address.to_owned(),
        hello.standing.map(|(run, _)| run.process),
    );
    let admitted = || addresses.admitted.lock().get(&hello.from).cloned();
    let mut known = vec![configured.to_owned()];
    known.extend(
        admitted()
            .map(|(address, _)| address)
            .filter(|it| it != configured),
    );
    let has_moved = address != configured;
    let mut occupant = Occupant::Absent;
    for known in known {
        let is_contested = has_moved || addresses.is_connected(hello.from);
        if is_contested && admitted().as_ref() != Some(&caller) {
            occupant = occupant.max(claimant.probe(calls, &known).await);
        }
    }
    // An overlapping attempt may have been admitted in the meantime.
    if admitted().as_ref() == Some(&caller) {
        return Answer::Accepted;
    }
    if occupant == Occupant::Silent && !addresses.is_connected(hello.from) {
        occupant = Occupant::Absent;
    }
    let answer = claimant.judge(handle, has_moved, occupant);
    if answer == Answer::Accepted {
        addresses.admitted.lock().insert(hello.from, caller);
    }
    match answer {
        Answer::Copy(reason) if hello.standing.is_none() => Answer::Refused(reason),
        answer => answer,
    }
}
