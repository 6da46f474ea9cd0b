//! How a spare follows its cluster.
//!
//! A node that has no leader, or was notified, [asks the leader](search) for its role. If it is a spare, it keeps
//! asking, and passes the result to its replica. It names the leader only after it has copied that leader's users, so it
//! never forwards a request with rights from its own outdated files. A [record] carries the role over a restart.

mod record;
mod search;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_client::Builder;
use ferrolite_consensus::{Configuration, Role};
use tokio::time::timeout;

use self::record::Record;
use self::search::Leader;
use crate::peers::Addresses;
use crate::replica::SpareView;
use crate::replica::event::{Event, Status};
use crate::replica::handle::Handle;
use crate::users::Users;

/// Interval between a spare's queries. Any other node, and a removed spare, doubles it up to the maximum.
const INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(8);
/// The minimum timeout of a query.
const MIN_TIMEOUT: Duration = Duration::from_millis(1500);

/// The record of a node that was a spare when it stopped.
pub(super) fn read_record(handle: &Handle) -> Option<Record> {
    Record::read(handle.store.directory()).unwrap_or_else(|error| {
        log::warn!(error:%; "cannot read the record of this node's role; asking the leader");
        None
    })
}

/// Restores that role. Must precede the first message and the first client.
pub(super) fn restore(handle: &Handle, record: &Record) {
    let view = SpareView {
        term: 0,
        leader: None,
        members: record.members.clone(),
    };
    handle.send(Event::Spare(view, 0));
}

/// See the [module](self).
pub(super) struct Spare {
    pub(super) handle: Handle,
    pub(super) users: Arc<Users>,
    pub(super) certificates: Option<Arc<crate::certificates::Certificates>>,
    pub(super) addresses: Arc<Addresses>,
    /// Further addresses at which members may be found.
    pub(super) servers: Vec<String>,
    /// Connects like a peer, and without a login.
    pub(super) clients: Builder,
    /// Whether the members' addresses may be used before the node has a reason to consider itself a spare.
    pub(super) may_ask_members: bool,
    /// The maximum election timeout.
    pub(super) election_timeout: Duration,
    /// The content of the file.
    pub(super) record: Option<Record>,
}

impl Spare {
    /// Runs until the node stops.
    pub(super) async fn run(mut self) {
        let (mut following, mut interval) = (None, INTERVAL);
        let mut is_notified = self.record.is_some();
        loop {
            let status = self.handle.status();
            let is_lost = status.leader.is_none() && self.may_ask_members;
            if status.halted.is_none() && (status.is_spare || is_notified || is_lost) {
                following = self.follow(following, &status).await;
            } else {
                following = None;
            }
            // The node may be promoted while it writes, and must not start as a spare after a crash.
            while self.save().await {}
            let is_spare = self.handle.role() == Some(Role::Spare);
            interval = match !is_spare && status.configuration.is_some() && status.leader.is_none()
            {
                true => (interval * 2).min(MAX_INTERVAL),
                false => INTERVAL,
            };
            // A notice holds until the node has a leader.
            is_notified &= self.handle.status.borrow().leader.is_none();
            let Some(notified) = self.pause(interval, is_notified, following.as_ref()).await else {
                return;
            };
            is_notified |= notified;
        }
    }

    /// Waits until the next query is due, and confirms the users meanwhile. Returns whether the node was notified, or
    /// `None` if it has stopped.
    async fn pause(
        &self,
        interval: Duration,
        is_notified: bool,
        following: Option<&Leader>,
    ) -> Option<bool> {
        let mut status = self.handle.status.clone();
        let was_spare = status.borrow().is_spare;
        let due = async move {
            if !was_spare && !is_notified && self.record.is_none() {
                // The interval follows, so that an ordinary election causes no query.
                let is_lost = |it: &Status| it.leader.is_none() && self.may_ask_members;
                status.wait_for(is_lost).await.ok()?;
            }
            let promoted = status.wait_for(|it| was_spare && !it.is_spare);
            match timeout(interval, promoted).await {
                Ok(Err(_)) => None,
                Ok(Ok(_)) | Err(_) => Some(false),
            }
        };
        let mut due = std::pin::pin!(due);
        loop {
            tokio::select! {
                biased;
                () = self.handle.spare_inbox.notice.notified() => return Some(true),
                due = &mut due => return due,
                () = self.users.confirmations.wanted.notified() => {}
            }
            if let Some(following) = following
                && !self.copy_users(following).await
            {
                return Some(false);
            }
        }
    }

    fn timeout(&self) -> Duration {
        self.election_timeout.max(MIN_TIMEOUT)
    }

    /// Asks for the leader and this node's role, and publishes the result. `before` is the status before that.
    async fn follow(&self, known: Option<Leader>, before: &Status) -> Option<Leader> {
        let publish = |term, leader, members: &Configuration| {
            let members = members.clone();
            let view = SpareView {
                term,
                leader,
                members,
            };
            self.handle.send(Event::Spare(view, before.leader_messages));
        };
        let Some(following) = self.find(known, before).await else {
            if let Some(members) = before.configuration.as_ref().filter(|_| before.is_spare) {
                publish(before.term, None, members);
            }
            return None;
        };
        let (id, term) = (following.id, following.term);
        let members = following.members.clone();
        if let Some(certificates) = &self.certificates {
            certificates.note_listed(&members);
        }
        let role = members.member(self.handle.id).map(|own| own.role);
        let is_unlisted = role.is_none() || self.is_replaced(&following).await;
        self.handle
            .spare_inbox
            .is_unlisted
            .send_replace(is_unlisted);
        match role {
            Some(Role::Spare) => {}
            // The node was removed, or it was promoted and is about to hear from the leader.
            _ if before.is_spare => {
                publish(term, None, &members);
                return None;
            }
            _ => return None,
        }
        let was_following = before.is_spare && before.leader_id() == Some(id);
        if !was_following {
            publish(term, None, &members);
        }
        let has_users = self.copy_users(&following).await;
        if !has_users && self.handle.status.borrow().is_spare {
            self.users.distrust_files();
        }
        publish(term, has_users.then_some(id), &members);
        if has_users && !was_following && self.handle.status.borrow().is_spare {
            log::info!(term, leader = id; "this node is a spare, and forwards requests to the leader");
        }
        Some(following)
    }

    /// Whether the voter with this node's ID runs on another data directory, because the ID was reused after a removal.
    async fn is_replaced(&self, leader: &Leader) -> bool {
        let directory = async {
            let voter = leader
                .members
                .member(self.handle.id)
                .filter(|it| it.role == Role::Voter)?;
            let mut node = self.clients.clone().node(&voter.address).await.ok()?;
            let status: serde_json::Value =
                serde_json::from_str(&node.status().await.ok()?).ok()?;
            // This node may have moved, and left its address to a node of another cluster.
            let follows = status.pointer("/leader/address")?.as_str()?;
            let is_member = status.get("id")?.as_u64()? == voter.id
                && follows == leader.members.member(leader.id)?.address;
            status
                .pointer("/instance/directory")?
                .as_u64()
                .filter(|_| is_member)
        };
        let own = u64::from(self.handle.store.run().directory);
        matches!(timeout(self.timeout(), directory).await, Ok(Some(other)) if other != own)
    }

    /// The current leader: the known one if it still leads, or else the result of a search.
    async fn find(&self, known: Option<Leader>, status: &Status) -> Option<Leader> {
        if let Some(leader) = known {
            let refreshed = tokio::select! {
                biased;
                refreshed = leader.refresh(self.timeout()) => refreshed,
                // The known leader may hang, and have a successor.
                () = self.handle.spare_inbox.notice.notified() => None,
            };
            if let Some(leader) = refreshed {
                return Some(leader);
            }
        }
        let members = status.members().iter();
        let members: Vec<_> = members.filter(|it| it.id != self.handle.id).collect();
        let mut addresses: BTreeSet<String> = members.iter().map(|it| it.address.clone()).collect();
        addresses.extend(self.addresses.announced());
        if status.configuration.is_some() {
            addresses.extend(self.servers.iter().cloned());
        }
        // Another cluster may have taken over an address.
        let is_ours = |leader: &Leader| {
            let is_listed = |id, address: &str| {
                let listed = leader.members.member(id);
                listed.is_some_and(|listed| listed.address == address)
            };
            let is_other = |cluster| ![0, cluster].contains(&status.cluster);
            let has_known_member = members.iter().any(|it| is_listed(it.id, &it.address));
            !leader.cluster.is_some_and(is_other)
                && (has_known_member
                    || leader.cluster == Some(status.cluster)
                    || leader.members.member(self.handle.id).is_some())
        };
        Leader::search(&self.clients, addresses, self.timeout(), is_ours).await
    }

    /// Updates the copy of the leader's users. Returns whether it has succeeded.
    async fn copy_users(&self, leader: &Leader) -> bool {
        let copy = self.users.copy_from(leader.id);
        let copied = self.users.confirmations.run(timeout(self.timeout(), copy));
        matches!(copied.await, Ok(Some(())))
    }

    /// Brings the file up to date, and returns whether that has changed it. After a failure, the next call tries again.
    async fn save(&mut self) -> bool {
        let status = self.handle.status();
        let members = status.configuration.filter(|_| status.is_spare);
        let record = members.map(|members| Record {
            has_users: self.users.may_have_users(),
            members,
        });
        if record == self.record {
            return false;
        }
        let store = Arc::clone(&self.handle.store);
        let write = move || Record::write(record.as_ref(), store.directory()).map(|()| record);
        match tokio::task::spawn_blocking(write).await {
            Ok(Ok(record)) => {
                self.record = record;
                return true;
            }
            Ok(Err(error)) => log::debug!(error:%; "cannot record this node's role"),
            Err(_) => {}
        }
        false
    }
}
