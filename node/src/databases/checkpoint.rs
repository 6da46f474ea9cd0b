//! The thread that brings pages from the log into the database files.
//!
//! There are two ways, and at any moment only one of them is used for a database:
//!
//! - On a node that does not lead, no engine has the files open. The pages of the committed entries are
//!   written over the old ones: [*redo*](crate::storage::redo). Doing it twice changes nothing, so a crash in the middle needs no
//!   other answer than to do it again.
//! - On the leader, sessions read old snapshots, and only the engine knows which pages they still need. So
//!   the engine checkpoints, as far as its readers let it. It is the same with a database that is open for
//!   [stale reads](crate::databases::follower_reads) on a node that follows.
//!
//! Either way the order is the same: the mark says how far the files may get (`begin`), the pages are
//! written and synced, the mark says how far they have got (`finish`), and only then may the log let go of
//! the entries, back to the last [anchor](crate::storage::anchors). All jobs of a node run here, one at a time, so the two ways
//! never meet.

mod engine;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use ferrolite_consensus::{Index, NodeId, Term};

pub(crate) use self::engine::checkpoint;
use crate::databases::follower_reads::{self, Follow, FollowerReads};
use crate::databases::idle::Idle;
use crate::databases::live::{LiveDatabase, Registry};
use crate::error::Error;
use crate::messages::{PageCopy, PageId};
use crate::storage::repair;
use crate::storage::scrub::Scrub;
use crate::storage::snapshot::{self, ChunkRead, ChunkWritten};
use crate::storage::store::Store;
use crate::storage::{Completions, FULL_PAUSE, Next};

/// A job for the checkpointer.
#[derive(Debug)]
pub(crate) enum Job {
    /// No engine is open: write everything committed up to `to` into the files, and move the mark.
    Redo { to: Index },
    /// The same, faster, because clients wait: the files are complete but not synced, and a later checkpoint moves the mark.
    /// `term` comes back with the result.
    TakeOver { to: Index, term: Term },
    /// These engines are open: have them checkpoint. They, and the files, have everything up to `applied`;
    /// nothing from `open_from` on may be counted as done, because its transaction is not complete.
    Checkpoint {
        databases: Vec<Arc<LiveDatabase>>,
        applied: Index,
        open_from: Option<Index>,
    },
    /// Write what is committed up to `to` of one database, which no engine has open.
    RedoOne { name: String, to: Index, token: u64 },
    /// Close databases, because too many are open.
    Evict,
    /// Find out how much of the log is needed for the files as they are.
    Retain,
    /// Read a chunk of a snapshot for a peer.
    ReadSnapshot(snapshot::Read),
    /// Read a chunk of a snapshot for the backup.
    CopySnapshot(snapshot::CopyChunk),
    /// Write a chunk of a snapshot from the leader.
    WriteSnapshot(snapshot::Write),
    /// A peer needs no more of a snapshot.
    CloseSnapshot(u64),
    /// Remove an incomplete snapshot from before this entry: it is no longer useful, and may hold deleted databases.
    ForgetSnapshot { before: Index },
    /// Open a database for stale reads.
    Follow(Follow),
    /// Read a page of this node's files, for a peer whose own has rotted.
    ReadPage {
        to: NodeId,
        page: PageId,
        applied: Index,
    },
    /// Put back a page of this node that a peer has sent.
    RepairPage { from: NodeId, page: PageCopy },
}

/// Result of a [`Job`].
#[derive(Debug)]
pub(crate) enum Outcome {
    /// The files hold everything up to `done`; the log must be kept from `keep` on.
    Redone { done: Index, keep: Index },
    /// The files are complete.
    TakenOver { term: Term },
    /// The same on the leader.
    Checkpointed { done: Index, keep: Index },
    /// The files are as they were: they hold everything up to `done`, and the log must be kept from `keep` on.
    Retained { done: Index, keep: Index },
    /// The one database's file is complete.
    RedoneOne { name: String, token: u64 },
    /// A chunk for a peer.
    Read(ChunkRead),
    /// The snapshot cannot be read now.
    Unavailable { token: u64 },
    /// A chunk from the leader.
    Written(ChunkWritten),
    /// A page has rotted, and this node's log does not have it: peers are to be asked.
    Wanted(PageId),
    /// Copies of a page for a peer, from the log and the file.
    Given { to: NodeId, pages: Vec<PageCopy> },
    /// The files cannot be written any more.
    Failed(String),
}

/// Does the jobs; see the [module](self).
pub(crate) struct Checkpointer {
    store: Arc<Store>,
    jobs: Receiver<Job>,
    /// What was taken out of the queue and is not done yet.
    job: Option<Job>,
    following: Arc<FollowerReads>,
    registry: Arc<Registry>,
    snapshots: snapshot::Snapshots,
    scrub: Scrub,
    idle: Idle,
}

impl Checkpointer {
    pub(crate) fn new(
        store: Arc<Store>,
        following: Arc<FollowerReads>,
        registry: Arc<Registry>,
        jobs: Receiver<Job>,
    ) -> Self {
        Self {
            jobs,
            job: None,
            snapshots: snapshot::Snapshots::new(Arc::clone(&store)),
            scrub: Scrub::new(),
            idle: Idle::new(Arc::clone(&registry), following.idle()),
            registry,
            store,
            following,
        }
    }

    /// The thread: works until the replica is gone, or the files cannot be written any more.
    pub(crate) fn run(mut self, replica: &impl Completions<Outcome>) {
        loop {
            match self.jobs.recv_timeout(self.maintenance_due_in()) {
                Ok(job) => self.job = Some(job),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    self.idle.remove_blank(&self.store);
                    return;
                }
            }
            if !Next::work_off(|| self.step(replica)) {
                return;
            }
        }
    }

    /// The job that the next [`step`](Self::step) does.
    #[cfg(feature = "simulation")]
    pub(crate) fn next_job(&mut self) -> Option<&Job> {
        if self.job.is_none() {
            self.job = self.jobs.try_recv().ok();
        }
        self.job.as_ref()
    }

    /// Does the job that was taken out of the queue, if there is one, and then the regular tasks that are due.
    pub(crate) fn step(&mut self, replica: &impl Completions<Outcome>) -> Next {
        if let Some(job) = self.job.take() {
            let next = self.attempt(job, replica);
            if next != Next::Wait {
                return next;
            }
        }
        self.tidy(replica);
        Next::Wait
    }

    /// Does a job, and sends the replica its result. One that finds no room on the disk is kept: every job can be done
    /// again.
    fn attempt(&mut self, job: Job, replica: &impl Completions<Outcome>) -> Next {
        let job = match job {
            Job::Follow(follow) => {
                self.following.evict(&self.store, &self.registry);
                follow.answer(&self.store, &self.following, &self.registry);
                return Next::Wait;
            }
            Job::Evict => {
                self.idle.evict(&self.store);
                return Next::Wait;
            }
            Job::CopySnapshot(copy) => {
                copy.answer(&mut self.snapshots);
                return Next::Wait;
            }
            job => job,
        };
        match work(&self.store, &self.following, &mut self.snapshots, &job) {
            Ok(outcome) => {
                self.store.note_owed();
                if self.store.is_stalled.swap(false, Ordering::Relaxed) {
                    log::info!("there is room on the disk for the database files again");
                }
                if let Some(outcome) = outcome {
                    replica.send(outcome);
                }
                Next::Wait
            }
            Err(error) if error.is_full() => {
                if !self.store.is_stalled.swap(true, Ordering::Relaxed) {
                    log::error!(error:%; "waiting for room on the disk for the database files");
                }
                if self.store.capacity.is_tight() {
                    self.following.evict(&self.store, &self.registry);
                    self.idle.evict(&self.store);
                }
                // What was done before may have left log that nobody needs: room enough, perhaps.
                if let Some(retained) = retain(&self.store) {
                    replica.send(retained);
                }
                self.job = Some(job);
                if replica.has_stopped() {
                    log::warn!(
                        "there is no room to write all into the database files; the next start goes on with that"
                    );
                    return Next::End;
                }
                Next::Retry(FULL_PAUSE)
            }
            Err(error) => {
                log::error!(
                    error:%;
                    "the database files cannot be written; this node takes no further part"
                );
                replica.send(Outcome::Failed(error.to_string()));
                Next::End
            }
        }
    }

    /// What looks for rot.
    #[cfg(feature = "simulation")]
    pub(crate) fn rounds(&mut self) -> (&mut Scrub, &Store) {
        (&mut self.scrub, &self.store)
    }

    /// How long until the next regular task: a look for rot, or for databases that nobody uses.
    pub(crate) fn maintenance_due_in(&self) -> Duration {
        self.scrub.due_in().min(self.idle.due_in())
    }

    /// Looks at some pages for rot, and closes databases that nobody uses, if it is time.
    fn tidy(&mut self, replica: &impl Completions<Outcome>) {
        let is_idle_due = self.idle.due_in().is_zero();
        if is_idle_due {
            self.idle.step(&self.store);
        }
        // What is not urgent is done together.
        if is_idle_due || self.scrub.due_in().is_zero() {
            for wanted in self.scrub.step(&self.store, replica.is_quiet()) {
                replica.send(Outcome::Wanted(wanted));
            }
        }
    }
}

fn work(
    store: &Store,
    following: &FollowerReads,
    snapshots: &mut snapshot::Snapshots,
    job: &Job,
) -> Result<Option<Outcome>, Error> {
    Ok(match job {
        Job::Redo { to } => {
            let done = follower_reads::redo(store, following, *to)?;
            // An incomplete transaction may hold the mark back; what was interrupted has been repeated all the same.
            store.mark.settle_through(*to);
            match store.examine(done) {
                // It will be put back, and the databases looked at once more.
                Err(error) if error.is_rot() => {
                    log::error!(error:%; "the databases of the snapshot are not sound yet");
                }
                examined => examined?,
            }
            let keep = kept_from(store, done)?;
            Some(Outcome::Redone { done, keep })
        }
        Job::TakeOver { to, term } => {
            store.awaits_takeover.store(false, Ordering::Relaxed);
            begin(store, *to)?;
            store.write_pages(store.mark.done(), *to, |_| true)?;
            // That has also repeated what an interrupted checkpoint had left, even if it failed earlier for lack of space.
            store.mark.settle_through(*to);
            Some(Outcome::TakenOver { term: *term })
        }
        Job::Checkpoint {
            databases,
            applied,
            open_from,
        } => {
            let done = checkpoint(store, databases, *applied, *open_from)?;
            let keep = kept_from(store, done)?;
            for database in databases {
                database.usage.checkpoint_done();
            }
            Some(Outcome::Checkpointed { done, keep })
        }
        Job::Retain => retain(store),
        Job::RedoOne { name, to, token } => {
            begin(store, *to)?;
            store.write_pages(store.mark.done(), *to, |written| written == name)?;
            Some(Outcome::RedoneOne {
                name: name.clone(),
                token: *token,
            })
        }
        Job::ReadSnapshot(read) => Some(match snapshots.read(read) {
            Ok(Some(chunk)) => Outcome::Read(chunk),
            Ok(None) => Outcome::Unavailable { token: read.token },
            // A page has rotted, or an entry: it will be put back, and the snapshot started over.
            Err(error) if error.is_rot() || matches!(error, Error::NoAnchor { .. }) => {
                log::error!(error:%; "a snapshot cannot be sent now");
                Outcome::Unavailable { token: read.token }
            }
            Err(error) => return Err(error),
        }),
        Job::WriteSnapshot(write) => {
            if write.done {
                // The files are about to be replaced.
                following.close_all();
            }
            Some(Outcome::Written(snapshots.write(write)?))
        }
        Job::CloseSnapshot(id) => {
            snapshots.close(*id);
            None
        }
        Job::ForgetSnapshot { before } => {
            snapshots.forget(*before)?;
            None
        }
        Job::ReadPage { to, page, applied } => Some(Outcome::Given {
            to: *to,
            pages: repair::read(store, page, *applied),
        }),
        Job::RepairPage { from, page } => {
            repair::from_peer(store, *from, page)?;
            None
        }
        Job::Follow(_) | Job::CopySnapshot(_) | Job::Evict => {
            return Err(Error::Bug("`attempt` answers these itself"));
        }
    })
}

/// Says that pages of the entries up to `to` are written, which are applied, and so in the log.
fn begin(store: &Store, to: Index) -> Result<(), Error> {
    let may = store.begin(to)?;
    may.then_some(())
        .ok_or(Error::Bug("the log lacks entries that are applied"))
}

/// What is needed of the log as long as the files stay as they are; nothing if that cannot be told.
fn retain(store: &Store) -> Option<Outcome> {
    let done = store.mark.done();
    match kept_from(store, done) {
        Ok(keep) => Some(Outcome::Retained { done, keep }),
        Err(error) => {
            log::warn!(error:%; "it cannot be told how much of the log is needed");
            None
        }
    }
}

/// The entry from which on the log must be kept when the files hold everything up to `done`.
fn kept_from(store: &Store, done: Index) -> Result<Index, Error> {
    Ok(store.anchors.last(done)?.unwrap_or(0))
}
