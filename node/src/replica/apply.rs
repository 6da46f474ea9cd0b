//! Applies committed log entries, and tracks their effect on the databases.

pub(super) mod settings;

use std::sync::Arc;

use ferrolite_consensus::{Entry, EntryKind, Event as Input, Index};
use ferrolite_wal::frames::PartHeader;

use super::Replica;
use super::leadership::Imported;
use crate::databases::checkpoint::Job;
use crate::error::Error;
use crate::storage::deletion;
use crate::storage::log_writer::Work;
use crate::storage::snapshot;

impl Replica {
    pub(super) fn apply(&mut self, now: u64, first: Index, last: Index, entries: Vec<Entry>) {
        debug_assert!(
            first <= self.applied.saturating_add(1),
            "no entry is left out"
        );
        let noted = if entries.is_empty() {
            let store = Arc::clone(&self.node.store);
            store.scan(first, last.saturating_add(1), |entry| {
                self.note_entry(now, &entry)
            })
        } else {
            entries
                .iter()
                .try_for_each(|entry| self.note_entry(now, entry))
        };
        if let Err(error) = noted {
            self.halt(now, format!("cannot apply a committed entry: {error}"));
            return;
        }
        self.applied = self.applied.max(last);
        self.answer_committed();
        self.node.following.applied(self.applied);
        if self.node.journal.applied(self.applied) {
            self.send_job(Job::CatchUp(Arc::clone(&self.node.journal)));
        }
        self.step(now, Input::Applied { index: last });
        self.bind();
        self.write_imports();
        self.reopen_failed();
        self.checkpoint_if_due(now);
    }

    /// Records the effect of an applied entry on the files. Its pages stay in the log until a checkpoint.
    fn note_entry(&mut self, now: u64, entry: &Entry) -> Result<(), Error> {
        self.files.count(entry.payload.len());
        match entry.kind {
            EntryKind::Noop => {
                self.files.open.new_leader();
                // The previous leader named no states. A checkpoint measures them, so that the new one can be checked.
                let chain = &self.node.store.proof.chain;
                if chain.lock().unmeasured(entry.index).next().is_some() {
                    self.files.want_checkpoint();
                }
            }
            EntryKind::Normal => {
                let part = PartHeader::decode(&entry.payload)?;
                let committed = self.files.open.take(entry.index, &part);
                self.files.note_dirty(&part.database);
                let has_committed = committed.is_some();
                if has_committed && part.database == ferrolite_users::schema::DATABASE {
                    self.node.store.users_changed.send_replace(entry.index);
                    // A starting node reads the users from their file, before it knows what else is committed.
                    self.files.want_prompt_checkpoint();
                }
                if has_committed {
                    let only_part = (part.number == 0).then_some(&entry.payload);
                    self.node
                        .journal
                        .committed(&part.database, entry.index, only_part);
                }
                debug_assert!(
                    committed
                        .is_none_or(|it| !it.whole || it.earlier.len() == part.number as usize),
                    "a transaction of {} has committed without one of its parts",
                    part.database
                );
                let is_deletion = deletion::is_deletion_entry(&entry.payload)?;
                if has_committed {
                    let pages = if is_deletion { 0 } else { part.db_size };
                    let bytes = u64::from(pages) * u64::from(part.page_size);
                    let counters = &self.node.store.counters;
                    counters.sizes.note(&part.database, entry.index, bytes);
                }
                if is_deletion {
                    self.node.store.counters.statements.forget(&part.database);
                    // Remove the database's file soon, even if little else is written.
                    self.files.want_prompt_checkpoint();
                    self.pending_purge.note(now, entry.index);
                }
            }
            EntryKind::Config => {}
        }
        Ok(())
    }

    /// Schedules the redo of imports that are now applied, so that their databases can be opened.
    fn write_imports(&mut self) {
        let Some(leadership) = &mut self.leadership else {
            return;
        };
        let mut jobs = Vec::new();
        while let Some(Imported {
            index: to,
            name,
            answer,
        }) = leadership
            .imported
            .pop_front_if(|imported| imported.index <= self.applied)
        {
            let token = self.requests.token();
            leadership.imports.insert(token, answer);
            jobs.push(Job::RedoOne { name, to, token });
        }
        for job in jobs {
            self.send_job(job);
        }
    }

    /// Restarts the log after a completely received snapshot.
    pub(super) fn reset_log(&mut self, token: u64, install: Box<snapshot::Install>) {
        self.applied = self.applied.max(install.index());
        self.committed = self.committed.max(install.index());
        self.files.reset(install.index(), install.configuration());
        // The entries that the snapshot replaces may have deleted any database.
        self.node.store.counters.statements.clear();
        self.send_work(Work::Reset { token, install });
    }
}
