//! Database [deletion](crate::storage::deletion) on the leader.

pub(super) mod purge;

use ferrolite_consensus::{Error as Refusal, Index, Raft};

use super::leadership::{Leadership, Pending, Phase, Proposed};
use super::{Answer, Replica, reply};
use crate::error::Error;
use crate::storage::deletion;
use crate::storage::store::Store;

impl Replica {
    /// Proposes the deletion of a database, and closes it so that none of its transactions can follow.
    pub(super) fn delete_database(&mut self, now: u64, name: String, answer: Answer) {
        let serving = |leadership: &&mut Leadership| leadership.phase == Phase::Serving;
        let Some(leadership) = self.leadership.as_mut().filter(serving) else {
            let leader = self.leader;
            reply(answer, Err(Refusal::NotLeader { leader }.into()));
            return;
        };
        let proposed = if self.node.registry.is_blocked(&name) {
            // The database would be reopened as soon as the first of the two operations finished.
            Err(ferrolite_sql::Error::Busy.into())
        } else {
            propose(&mut self.raft, &self.node.store, now, &name)
        };
        match proposed {
            Ok(index) => {
                log::info!(database = name, index; "deleting a database");
                self.node.registry.condemn(&name);
                leadership.begun.remove(&name);
                // Remove its pages from memory. The pages of other databases are logged in full once, as after an
                // election.
                self.node.store.images.clear();
                leadership.await_commit(Pending {
                    first_index: index,
                    last_index: index,
                    // From here on it is handled as an import: the file is written without an engine, and then the
                    // database can be opened.
                    what: Proposed::Import {
                        name,
                        last: true,
                        answer,
                    },
                });
            }
            Err(error) => reply(answer, Err(error)),
        }
    }
}

/// Proposes the entry that deletes the database `name`.
fn propose(raft: &mut Raft, store: &Store, now: u64, name: &str) -> Result<Index, Error> {
    let id = store.next_transaction();
    let entry = deletion::entry(name, store.page_size, id)?;
    Ok(raft.propose(now, vec![entry])?.first)
}
