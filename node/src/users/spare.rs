//! The users on a spare, which has no current users database.
//!
//! A spare keeps a copy of the leader's users in memory, and confirms it before it authenticates a request. The leader answers with the
//! changes since the spare's version, or with all rows if it does not know them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ferrolite_consensus::{Configuration, Index, NodeId};
use ferrolite_users::{Credentials, Directory};
use tokio::sync::{Notify, watch};

use super::cache::Update;
use super::rows::{Change, Row};
use super::{LoadedUsers, Origin, Users};
use crate::messages::PeerMessage;
use crate::messages::spare::{SpareMessage, UsersAnswer, UsersQuestion};
use crate::replica::event::Event;

/// How long a request waits for the confirmation before it uses the copy as it is. Health checks are anonymous.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
const ANONYMOUS_CONFIRM_TIMEOUT: Duration = Duration::from_millis(250);

/// The confirmations of the copy. One is in progress at a time, and the requests that arrive meanwhile share the next.
#[derive(Debug, Default)]
pub(crate) struct Confirmations {
    /// A request is waiting for the next one.
    pub(crate) wanted: Notify,
    begun: AtomicU64,
    ended: watch::Sender<u64>,
}

impl Confirmations {
    /// Runs one confirmation.
    pub(crate) async fn run<T>(&self, confirm: impl Future<Output = T>) -> T {
        let number = self.begun.fetch_add(1, Ordering::SeqCst) + 1;
        let result = confirm.await;
        self.ended.send_replace(number);
        result
    }
}

/// Returns `None` if the users are not loaded. Only a spare that `takes_changes` gets a partial answer.
fn answer(
    known: &LoadedUsers,
    question: UsersQuestion,
    takes_changes: bool,
) -> Option<UsersAnswer> {
    known.directory.as_ref()?;
    let changes = || known.rows.since(question.version).filter(|_| takes_changes);
    let (is_partial, rows) = if question.version == known.version {
        (false, Vec::new())
    } else if let Some(changes) = changes() {
        (true, postcard::to_allocvec(&changes).ok()?)
    } else {
        (false, postcard::to_allocvec(&known.rows.all()).ok()?)
    };
    Some(UsersAnswer {
        number: question.number,
        version: known.version,
        changed: known.changed,
        is_partial,
        rows: Bytes::from(rows),
    })
}

fn decode(answer: &UsersAnswer) -> postcard::Result<Vec<Change>> {
    if answer.is_partial {
        return postcard::from_bytes(&answer.rows);
    }
    let rows: Vec<Row> = postcard::from_bytes(&answer.rows)?;
    Ok(rows.into_iter().map(Change::Added).collect())
}

impl Users {
    pub(super) fn is_spare(&self) -> bool {
        self.handle.status.borrow().is_spare
    }

    /// On a spare that has a leader, waits until the copy has every change from before this call.
    pub(super) async fn confirm_copy(&self, credentials: &Credentials) {
        let has_source = self
            .handle
            .with_status(|it| it.is_spare && it.leader.is_some());
        if !has_source {
            return;
        }
        let limit = match credentials {
            Credentials::Nobody => ANONYMOUS_CONFIRM_TIMEOUT,
            _ => CONFIRM_TIMEOUT,
        };
        let begun = self.confirmations.begun.load(Ordering::SeqCst);
        let mut ended = self.confirmations.ended.subscribe();
        self.confirmations.wanted.notify_one();
        let confirmed = ended.wait_for(|ended| *ended > begun);
        drop(tokio::time::timeout(limit, confirmed).await);
    }

    /// As the leader, answers the spares' questions for as long as the node runs.
    pub(super) async fn answer_spares(&self) {
        let inbox = &self.handle.spare_inbox;
        loop {
            inbox.has_questions.notified().await;
            let questions = std::mem::take(&mut *inbox.questions.lock());
            let takes_changes = self.handle.with_status(|it| {
                it.cluster_version() > Some(Configuration::FIRST_CLUSTER_VERSION)
            });
            let answer_all = |known: &LoadedUsers| {
                let answer =
                    |(spare, question)| Some((spare, answer(known, question, takes_changes)?));
                Vec::from_iter(questions.into_iter().filter_map(answer))
            };
            for (spare, answer) in self.with_known(answer_all).await {
                let answer = SpareMessage::Answer(answer);
                self.handle
                    .send(Event::Send(spare, PeerMessage::Spare(answer)));
            }
        }
    }

    /// Updates the copy from the leader. Does not time out.
    pub(crate) async fn copy_from(&self, leader: NodeId) -> Option<()> {
        let (number, version) = (self.next_number(), self.known.borrow().version);
        let mut answers = self.handle.spare_inbox.answer.subscribe();
        let question = SpareMessage::Question(UsersQuestion { number, version });
        self.handle
            .send(Event::Send(leader, PeerMessage::Spare(question)));
        let answer = answers.wait_for(|it| it.as_ref().is_some_and(|it| it.number == number));
        let answer = answer.await.ok()?.clone()?;
        if !answer.rows.is_empty() {
            let update = Update {
                base: answer.is_partial.then_some(version),
                changes: decode(&answer).ok()?,
                version: answer.version,
                changed: answer.changed,
                origin: Origin::Copy,
            };
            let mut previous = self.reading.lock().await;
            *previous = None;
            self.install(update).then_some(())?;
        }
        Some(())
    }

    /// Discards the users that this spare has read from its own files. Without a copy, it authenticates no client.
    pub(crate) fn distrust_files(&self) {
        let is_from_files = {
            let known = self.known.borrow();
            known.origin == Origin::Files && known.directory.is_some()
        };
        if is_from_files {
            self.forget(Origin::Files);
        }
    }

    /// Begins on a node that was a spare when it stopped, in a cluster with or without users.
    pub(crate) fn resume_as_spare(&self, had_users: bool) {
        self.known.send_replace(LoadedUsers {
            directory: (!had_users).then(Directory::default),
            changed: self.applied(),
            origin: if had_users {
                Origin::Files
            } else {
                Origin::Copy
            },
            ..LoadedUsers::default()
        });
    }

    fn forget(&self, origin: Origin) {
        self.known.send_replace(LoadedUsers {
            origin,
            ..LoadedUsers::default()
        });
    }

    /// The last entry of this node's own log that has changed the users.
    fn applied(&self) -> Index {
        *self.handle.store.users_changed.borrow()
    }
}
