//! Writes that share transactions.
//!
//! An INSERT that is a transaction of its own costs far more than the row: the engine begins and commits, every session's
//! page cache is out of date after every other's commit, and each commit is an entry of the log, sent to every node and
//! written there. So writes outside of explicit transactions are handed to one session that all share, which runs those that
//! have gathered one after the other *in one transaction*. They share its pages, its entry and its commit.
//!
//! Nobody can tell. Each still succeeds or fails on its own, because an error undoes only the statement that it ended. They
//! appear to others together, which a writer that is answered afterwards cannot distinguish from one after the other. What
//! depends on the session that sent it stays there ([`Statement::is_shareable`](ferrolite_sql::Statement::is_shareable)), and
//! what a session is asked about its earlier writes, it answers as if they had been its own ([`counters`](crate::sessions::change_counters)).
//!
//! # When
//!
//! Whatever waits is run at once while little is on its way to a quorum. With [`MAX_IN_FLIGHT`] transactions on their way, more
//! gather: those could not be synced before the next sync anyway.
//!
//! Those who follow a database are told who has changed it. There a transaction has the writes of one user, and those of several
//! that have gathered go one after the other, without waiting in between.
//!
//! # What does not fit
//!
//! | a write | is |
//! |---|---|
//! | whose text is new here | run in a transaction by itself, within an allowance |
//! | that exceeds its allowance, alone or in a group, or was heavy when it was last run | given back: its own session runs it |
//! | that fails and ends the transaction, or whose transaction cannot be committed | answered with that error if it was alone; all others of that transaction are given back |

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrolite_sql::Error;
use ferrolite_wire::Value;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::session::{GroupCommitSession, Verdict};
use crate::databases::live::LiveDatabase;
use crate::replica::handle::Handle;
use crate::sessions::client_session::{MAX_BEHIND_BYTES, reopen_if_schema_inconsistent};
use crate::sessions::commit_wait::{CommitWait, wait_for_commit};
use crate::sessions::failure::Failure;
use crate::sessions::waiting::{RETRY_PAUSE, wait_for_write_lock};

/// Transactions that may be on their way to a quorum before writes gather.
const MAX_IN_FLIGHT: usize = 2;
/// The shared session waits for the write lock as long as anybody waits for it; each of those has a limit of its own.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3600);

/// A write whose session waits for its outcome.
#[derive(Debug)]
pub(crate) struct Write {
    number: u64,
    pub(in crate::sessions) request: WriteRequest,
    answer: oneshot::Sender<WriteOutcome>,
}

/// What a session wants to have written.
#[derive(Debug, Default)]
pub(crate) struct WriteRequest {
    pub(in crate::sessions) sql: Arc<str>,
    pub(in crate::sessions) params: Vec<Value>,
    /// Who its client is.
    pub(in crate::sessions) user: Option<Arc<str>>,
}

#[cfg(test)]
impl Write {
    /// One that nobody waits for.
    pub(in crate::sessions) fn unanswered(sql: &str) -> Self {
        Self {
            number: 0,
            request: WriteRequest {
                sql: sql.into(),
                ..WriteRequest::default()
            },
            answer: oneshot::channel().0,
        }
    }
}

/// The outcome of a write, as its session is told.
#[derive(Debug)]
pub(crate) enum WriteOutcome {
    /// It was run, and a quorum has what its outcome depends on.
    Done(Result<Changed, Error>),
    /// It was not run, or nothing of it was kept: its own session is to run it, with these parameters.
    Returned(Vec<Value>),
    /// Nothing can be said about it, or nothing can be written.
    Failed(Failure),
}

/// What a write that succeeded did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Changed {
    pub(in crate::sessions) rows: i64,
    /// The last row that it inserted, if it did.
    pub(in crate::sessions) rowid: Option<i64>,
    /// All rows that it changed, those by triggers among them.
    pub(in crate::sessions) total: i64,
}

/// The writes of a database that wait to be run together; see the [module](self).
#[derive(Debug, Default)]
pub(crate) struct GroupCommit {
    queue: Mutex<Queue>,
    /// Counted up when a statement may have changed the schema.
    schemas: AtomicU64,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<Write>,
    next_number: u64,
    /// A task runs them.
    running: bool,
    /// Here while no task has it.
    session: Option<Box<GroupCommitSession>>,
}

/// A place in the queue, given up when it is dropped.
pub(crate) struct QueuedWrite {
    shared: Arc<GroupCommit>,
    number: u64,
    answer: oneshot::Receiver<WriteOutcome>,
}

impl GroupCommit {
    /// Those of a database.
    pub(crate) fn of(database: &LiveDatabase) -> Result<Arc<Self>, Failure> {
        database.extension().ok_or_else(Failure::engine_failed)
    }

    /// A statement that may have changed the schema has ended, or is about to.
    pub(in crate::sessions) fn schema_changed(&self) {
        self.schemas.fetch_add(1, Ordering::AcqRel);
    }

    /// Which schema it is, for comparison with what this was before.
    pub(in crate::sessions) fn schema(&self) -> u64 {
        self.schemas.load(Ordering::Acquire)
    }
}

/// How many clients wait to write to the database.
pub(crate) fn waiting_writers(database: &LiveDatabase) -> usize {
    let (gathered, runners) = GroupCommit::of(database).map_or((0, 0), |shared| {
        let queue = shared.queue.lock();
        (queue.waiting.len(), usize::from(queue.running))
    });
    // The task that runs the gathered writes waits for the lock on their behalf.
    database.sql.write_queue().waiting().saturating_sub(runners) + gathered
}

/// Has a write run in a transaction that it may share, and waits for its outcome: at most for `busy_timeout` until it is begun.
pub(in crate::sessions) async fn run(
    handle: &Handle,
    database: &Arc<LiveDatabase>,
    request: WriteRequest,
    busy_timeout: Duration,
) -> WriteOutcome {
    let shared = match GroupCommit::of(database) {
        Ok(shared) => shared,
        Err(failure) => return WriteOutcome::Failed(failure),
    };
    let mut place = join(handle, database, shared, request);
    let answered = tokio::select! {
        biased;
        answered = &mut place.answer => answered,
        () = tokio::time::sleep(busy_timeout) => {
            if place.leave() {
                return WriteOutcome::Failed(Failure::from(Error::Busy));
            }
            // It is being run.
            (&mut place.answer).await
        }
    };
    // The task that runs them panicked inside the engine, or the node stops.
    answered.unwrap_or_else(|_| WriteOutcome::Failed(Failure::engine_failed()))
}

fn join(
    handle: &Handle,
    database: &Arc<LiveDatabase>,
    shared: Arc<GroupCommit>,
    request: WriteRequest,
) -> QueuedWrite {
    let (answer, answered) = oneshot::channel();
    let mut queue = shared.queue.lock();
    let number = queue.next_number;
    queue.next_number += 1;
    queue.waiting.push_back(Write {
        number,
        request,
        answer,
    });
    if !std::mem::replace(&mut queue.running, true) {
        let runner = Runner {
            handle: handle.clone(),
            database: Arc::clone(database),
            shared: Arc::clone(&shared),
            session: queue.session.take(),
            in_flight: VecDeque::new(),
            gathered: 0,
            done: false,
        };
        tokio::spawn(runner.run());
    }
    drop(queue);
    QueuedWrite {
        shared,
        number,
        answer: answered,
    }
}

impl Queue {
    /// Takes those out that are run next: the oldest, or `by_user` the oldest and all others of the same user. Which of two that wait comes
    /// first, neither can tell.
    fn take(&mut self, by_user: bool, limit: usize) -> Vec<Write> {
        if !by_user {
            let count = self.waiting.len().min(limit);
            return self.waiting.drain(..count).collect();
        }
        let user = self
            .waiting
            .front()
            .and_then(|first| first.request.user.clone());
        let (mut taken, mut left) = (Vec::new(), VecDeque::new());
        for write in self.waiting.drain(..) {
            if taken.len() < limit && write.request.user == user {
                taken.push(write);
            } else {
                left.push_back(write);
            }
        }
        self.waiting = left;
        taken
    }
}

/// Whose writes they are, if they are all of one.
fn user_of(writes: &[Write]) -> Option<Arc<str>> {
    let user = &writes.first()?.request.user;
    let are_all = writes.iter().all(|write| write.request.user == *user);
    user.clone().filter(|_| are_all)
}

impl QueuedWrite {
    /// Takes the write back. Says whether it was not begun.
    fn leave(&self) -> bool {
        let mut queue = self.shared.queue.lock();
        let waiting = &mut queue.waiting;
        let place = waiting.binary_search_by_key(&self.number, |write| write.number);
        place.is_ok_and(|place| waiting.remove(place).is_some())
    }
}

impl Drop for QueuedWrite {
    fn drop(&mut self) {
        // The client has vanished; where its write was begun, that makes no difference any more.
        self.leave();
    }
}

/// The task that runs them.
struct Runner {
    handle: Handle,
    database: Arc<LiveDatabase>,
    shared: Arc<GroupCommit>,
    session: Option<Box<GroupCommitSession>>,
    /// What is on its way to a quorum: up to which write it had gathered, and the number of its last transaction.
    in_flight: VecDeque<(u64, u64)>,
    /// Writes with lower numbers have gathered, and need not wait any more.
    gathered: u64,
    /// Nothing waits any more; the next write begins another task.
    done: bool,
}

impl Drop for Runner {
    fn drop(&mut self) {
        if self.done {
            return;
        }
        // The engine has panicked, or the runtime ends: nobody would run what waits.
        if std::thread::panicking() {
            self.handle
                .engine_failed(&self.database, "a group commit panicked");
        }
        let mut queue = self.shared.queue.lock();
        queue.running = false;
        queue.waiting.clear();
    }
}

impl Runner {
    async fn run(mut self) {
        loop {
            let oldest = {
                let queue = self.shared.queue.lock();
                queue.waiting.front().map(|write| write.number)
            };
            // Those of several users that have gathered are on their way together, though not in one transaction.
            let is_next = oldest.is_some_and(|oldest| oldest < self.gathered);
            if !is_next {
                self.wait_for_capacity().await;
                self.gathered = self.shared.queue.lock().next_number;
            }
            if let Err(failure) = self.round().await {
                self.refuse(&failure);
            }
            {
                let mut queue = self.shared.queue.lock();
                if queue.waiting.is_empty() {
                    queue.running = false;
                    queue.session = self.session.take();
                    self.done = true;
                    return;
                }
            }
            tokio::task::yield_now().await;
        }
    }

    /// Waits while enough is on its way to a quorum.
    async fn wait_for_capacity(&mut self) {
        while let Some((_, oldest)) = self.in_flight.front() {
            let wait = self.database.commits.wait(*oldest);
            if self.in_flight.len() >= MAX_IN_FLIGHT {
                // Where it is lost, its writers learn it; what comes next is told by the closed database.
                let _ = wait.await;
            } else if !self.database.commits.is_reached(*oldest) {
                return;
            }
            self.in_flight.pop_front();
        }
        // Writers that time out remove themselves.
        while self.handle.behind_bytes() > MAX_BEHIND_BYTES && !self.database.sql.is_closed() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Runs what waits, and puts it on its way.
    async fn round(&mut self) -> Result<(), Failure> {
        let lock = loop {
            let lock = wait_for_write_lock(&self.database, LOCK_TIMEOUT).await?;
            match self.handle.store.space.check(0) {
                Ok(()) => break lock,
                Err(short) if short.may_pass => drop(lock),
                Err(short) => return Err(short.into()),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        };
        let thresholds = self.handle.store.thresholds;
        // Before anything is taken out of the queue: what fails here is told to all that wait.
        let mut session = match self.session.take() {
            Some(session) => session,
            None => Box::new(GroupCommitSession::new(&self.database, thresholds)?),
        };
        let by_user = self.handle.logs_users(&self.database.name);
        let writes = self
            .shared
            .queue
            .lock()
            .take(by_user, thresholds.group_writes);
        let user = user_of(&writes);
        let occupied = self.handle.occupy();
        let verdicts = session.run(self.shared.schema(), lock, &writes);
        drop(occupied);
        for verdict in &verdicts {
            if let Verdict::Done(Err(error)) = verdict {
                reopen_if_schema_inconsistent(&self.handle, &self.database, error, false);
            }
        }
        if session.is_large() {
            // Its pages are put on their way one after the other, waiting for a quorum in between.
            let (handle, database) = (self.handle.clone(), Arc::clone(&self.database));
            let settle = self.handle.workers.run(move || {
                let submitted = session.settle(&handle, &database, user.as_ref());
                (session, submitted)
            });
            let (session, submitted) = settle.await.map_err(|_| Failure::engine_failed())?;
            self.session = Some(session);
            self.answer(writes, verdicts, submitted);
        } else {
            let submitted = session.settle(&self.handle, &self.database, user.as_ref());
            self.session = Some(session);
            self.answer(writes, verdicts, submitted);
        }
        Ok(())
    }

    /// Answers the writes once a quorum has what their outcomes depend on.
    fn answer(&mut self, writes: Vec<Write>, verdicts: Vec<Verdict>, submitted: bool) {
        let release = CommitWait {
            number: self.database.observable(),
            changed: submitted,
            confirm: !submitted,
        };
        if submitted {
            let is_same = |(gathered, _): &mut (u64, u64)| *gathered == self.gathered;
            self.in_flight.pop_back_if(is_same);
            self.in_flight.push_back((self.gathered, release.number));
        }
        self.handle.driver.drive();
        let (handle, database) = (self.handle.clone(), Arc::clone(&self.database));
        tokio::spawn(async move {
            let released = wait_for_commit(&handle, &database, release).await;
            for (write, verdict) in writes.into_iter().zip(verdicts) {
                let answer = match (verdict, &released) {
                    (Verdict::Returned, _) => WriteOutcome::Returned(write.request.params),
                    (Verdict::Done(result), Ok(())) => WriteOutcome::Done(result),
                    // It has changed nothing, whatever becomes of those that it shared a transaction with.
                    (Verdict::Done(Err(_)), Err(failure)) => {
                        WriteOutcome::Failed(failure.unchanged())
                    }
                    (Verdict::Done(Ok(_)), Err(failure)) => WriteOutcome::Failed(failure.clone()),
                };
                // Its sender may have left.
                let _ = write.answer.send(answer);
            }
        });
    }

    /// Nothing can be run now: says so to all that wait.
    fn refuse(&self, failure: &Failure) {
        let waiting = std::mem::take(&mut self.shared.queue.lock().waiting);
        for write in waiting {
            let _ = write.answer.send(WriteOutcome::Failed(failure.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const WRITES_AT_ONCE: usize = 8;

    fn queue(users: &str) -> Queue {
        let writes = users.chars().zip(0..).map(|(user, number)| {
            let mut write = Write::unanswered("");
            write.number = number;
            // Nobody is logged in.
            write.request.user = (user != '-').then(|| user.to_string().into());
            write
        });
        Queue {
            waiting: writes.collect(),
            ..Queue::default()
        }
    }

    /// Protects: no transaction that is told as one user's has a write of another. Each user's writes keep their order, and the oldest is
    /// always among the next.
    #[test]
    fn by_user() {
        let mut waiting = queue("ab-aab-b");
        let mut taken = Vec::new();
        while !waiting.waiting.is_empty() {
            let writes = waiting.take(true, WRITES_AT_ONCE);
            let numbers: Vec<_> = writes.iter().map(|write| write.number).collect();
            taken.push((user_of(&writes).as_deref().map(str::to_owned), numbers));
        }
        let user = |name: &str| Some(name.to_owned());
        let expected = [
            (user("a"), vec![0, 3, 4]),
            (user("b"), vec![1, 5, 7]),
            (None, vec![2, 6]),
        ];
        assert_eq!(taken, expected);
        let many = "a".repeat(WRITES_AT_ONCE + 1);
        assert_eq!(
            queue(&many).take(true, WRITES_AT_ONCE).len(),
            WRITES_AT_ONCE
        );

        // Where nobody is to be told, all go together, and are nobody's.
        for (users, whose) in [("ab", None), ("-a", None), ("aa", Some("a"))] {
            let writes = queue(users).take(false, WRITES_AT_ONCE);
            assert_eq!((writes.len(), user_of(&writes).as_deref()), (2, whose));
        }
    }
}
