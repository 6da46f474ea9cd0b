//! Change data capture: change feeds, and enabling capture for a database.
//!
//! A [`Feed`] reads this node's [journal](crate::journal). When it reaches the end, it makes the journal decode the
//! newly committed entries. A change is therefore delivered within milliseconds of its commit, and without subscribers
//! no work is done before the next checkpoint.
//!
//! A [replicated database](FEED) lists the captured databases. The first subscription to a database adds it there.
//! Positions are log indexes with a [history](crate::journal::history). A subscriber can [resume] on any node that has
//! all changes after its position.

mod filter;
mod lag_check;
pub(crate) mod remote;
pub(crate) mod resume;
#[cfg_attr(not(feature = "webhook"), path = "webhook/disabled.rs")]
pub(crate) mod webhook;

use std::time::Duration;

use bytes::Bytes;
use ferrolite_consensus::Index;
use ferrolite_memory::{Charge, Purpose};
use ferrolite_wire::changes::{Changes, FullPosition, History, Position};
use ferrolite_wire::{ChangesFrom, ErrorCode, Value};
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) use self::filter::Filter;
use self::lag_check::LagCheck;
use crate::journal::{Cursor, FOLLOWED, ReadError, Stored};
use crate::replica::handle::Handle;
use crate::sessions::client_database::require_database;
use crate::sessions::deletion::FEED;
use crate::sessions::export::run_blocking;
use crate::sessions::failure::Failure;

/// The interval between heartbeats on an idle feed.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for the journal to start capturing, and for this node to reach a subscriber's position.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The memory for one read of the journal, unless a single change is larger.
const READ_BYTES: usize = 512 << 10;

/// A request for a change feed.
#[derive(Debug, Clone)]
pub(crate) struct Subscription {
    /// The database.
    pub(crate) name: String,
    pub(crate) from: ChangesFrom,
    /// The history of the position in `from`, if the subscriber knows it.
    pub(crate) history: Option<History>,
    /// The feed ends after the changes that are committed now.
    pub(crate) until_now: bool,
    pub(crate) filter: Filter,
    /// Whether the subscription may enable capture for the database.
    pub(crate) may_enable: bool,
}

/// The change feed of one subscriber. See the [module](self).
#[derive(Debug)]
pub(crate) struct Feed {
    handle: Handle,
    name: String,
    cursor: Cursor,
    until: Option<Index>,
    filter: Filter,
    progress: watch::Receiver<Index>,
    /// The subscriber has not yet received the start position.
    is_new: bool,
    /// The feed begins with the oldest change that is retained when it first reads.
    is_from_first: bool,
    /// When the subscriber last received a message.
    last_sent: Instant,
    lag_check: LagCheck,
    /// The last message without changes, and its index.
    heartbeat: Option<(Index, Batch)>,
    /// Covers the last item until the subscriber asks for the next.
    charge: Charge,
}

/// Some changes of one transaction. An empty batch reports the position of the feed.
#[derive(Debug, Clone)]
pub(crate) struct Batch {
    /// The encoded [`Changes`].
    pub(crate) changes: Bytes,
    pub(crate) history: Option<History>,
}

/// The next output of a feed.
#[derive(Debug)]
pub(crate) struct FeedItem {
    pub(crate) changes: Vec<Batch>,
    /// The feed ends after this item.
    pub(crate) is_last: bool,
}

impl Feed {
    pub(crate) async fn begin(
        handle: &Handle,
        subscription: Subscription,
    ) -> Result<Self, Failure> {
        let Subscription { name, from, .. } = subscription;
        let progress = handle.journal.progress();
        // The node that issued the position knew that capture is enabled. This node knows it too once it has reached
        // the position.
        if let ChangesFrom::After(position) = from {
            let history = subscription.history;
            resume::check(handle, FullPosition { position, history }).await?;
        }
        if first(handle, &name).await?.is_none() {
            match from {
                ChangesFrom::After(_) => return Err(unread(&name, &ReadError::Off)),
                ChangesFrom::Now | ChangesFrom::First => {
                    keep(handle, &name, subscription.may_enable).await?;
                }
            }
        }
        let committed = handle.committed();
        let leads = handle.status.borrow().leads;
        let position = match from {
            ChangesFrom::Now => Position::after(committed),
            ChangesFrom::First => Position::after(handle.journal.first(&name).unwrap_or(committed)),
            ChangesFrom::After(position) => position,
        };
        // A deposed leader may not know the latest commits.
        if subscription.until_now && leads {
            handle.confirm().await?;
        }
        Ok(Self {
            until: subscription.until_now.then(|| handle.committed()),
            handle: handle.clone(),
            name,
            cursor: Cursor::new(position),
            filter: subscription.filter,
            progress,
            is_new: true,
            is_from_first: from == ChangesFrom::First,
            last_sent: Instant::now(),
            lag_check: LagCheck::new(),
            heartbeat: None,
            charge: handle.store.memory.account.charge(Purpose::Responses),
        })
    }

    /// Waits for the next changes, or for a heartbeat that only reports the position.
    pub(crate) async fn next(&mut self) -> Result<FeedItem, Failure> {
        loop {
            if self.handle.journal.is_ending() {
                let message = "this node is shutting down; use another node";
                return Err(Failure::new(ErrorCode::BUSY, message));
            }
            self.charge.settle(0);
            let applied = *self.progress.borrow_and_update();
            // Reading wakes another thread, which is avoided on an idle cluster.
            let has_all = !self.is_new && self.cursor.position.whole() >= applied;
            let read = match has_all {
                true => Vec::new(),
                false => self.read().await?,
            };
            let has_read = !read.is_empty();
            let mut changes = Vec::with_capacity(read.len());
            for some in read {
                let history = Some(self.handle.journal.history(some.fingerprint));
                let wanted = self.filter.apply(some.changes)?;
                changes.extend(wanted.map(|changes| Batch { changes, history }));
            }
            let position = self.cursor.position;
            let is_last = self.until.is_some_and(|until| position.whole() >= until);
            let is_quiet = self.is_new || self.last_sent.elapsed() >= HEARTBEAT_INTERVAL;
            if is_last || (is_quiet && changes.is_empty()) {
                changes.push(self.heartbeat(position.whole()).await?);
            }
            if !changes.is_empty() {
                self.is_new = false;
                self.last_sent = Instant::now();
                return Ok(FeedItem { changes, is_last });
            }
            if !has_read {
                // The loop checks for changes after both progress and a timeout.
                let rest = HEARTBEAT_INTERVAL.saturating_sub(self.last_sent.elapsed());
                let _ = tokio::time::timeout(rest, self.progress.changed()).await;
                self.lag_check.check(&self.handle)?;
            }
        }
    }

    async fn read(&mut self) -> Result<Vec<Stored>, Failure> {
        let (handle, name, mut cursor) = (self.handle.clone(), self.name.clone(), self.cursor);
        let may_advance = self.is_new && self.is_from_first;
        let read = move || {
            // Catching up can push the oldest changes out.
            handle.journal.catch_up(&handle.store);
            loop {
                match handle.journal.read(&name, &mut cursor) {
                    Err(ReadError::Gone(first))
                        if may_advance && first > cursor.position.whole() =>
                    {
                        cursor = Cursor::new(Position::after(first));
                    }
                    read => return (cursor, read),
                }
            }
        };
        self.charge.grow(READ_BYTES)?;
        let (cursor, read) = run_blocking(read).await?;
        let stored = read.iter().flatten();
        // Filtering makes a copy.
        let bytes = 2 * stored.map(|it| it.changes.len()).sum::<usize>();
        self.charge.grow_to(bytes)?;
        self.charge.settle(bytes);
        self.cursor = cursor;
        read.map_err(|reason| unread(&self.name, &reason))
    }

    /// The message that reports that the feed has reached the end of an entry.
    async fn heartbeat(&mut self, index: Index) -> Result<Batch, Failure> {
        if let Some((_, batch)) = self.heartbeat.as_ref().filter(|(at, _)| *at == index) {
            return Ok(batch.clone());
        }
        let nothing = Changes {
            index,
            is_last: true,
            ..Changes::default()
        };
        let batch = Batch {
            changes: nothing.encode()?,
            history: resume::position_after(&self.handle, index).await?.history,
        };
        self.heartbeat = Some((index, batch.clone()));
        Ok(batch)
    }
}

fn leaderless() -> Failure {
    let message = "this node has no leader and may miss changes; use another node";
    Failure::new(ErrorCode::BUSY, message)
}

fn unread(name: &str, reason: &ReadError) -> Failure {
    let message = match reason {
        ReadError::Off => format!(
            "change capture is not enabled for {name:?} on this node, or has ended with `--off` or the database; subscribe without a position to enable it"
        ),
        ReadError::Gone(first) => format!(
            "this node no longer keeps all changes of {name:?} since that position; export the database again, or resume from the oldest available position, {first}"
        ),
        ReadError::Failed(error) => {
            log::error!(database = name, error:%; "cannot read the change journal");
            format!("cannot read the changes of {name:?} on this node: {error}")
        }
    };
    Failure::new(ErrorCode::RANGE_CHANGES, message)
}

/// The index after which this node has the changes of a database, taking all applied entries into account.
async fn first(handle: &Handle, name: &str) -> Result<Option<Index>, Failure> {
    let (handle, name) = (handle.clone(), name.to_owned());
    let look = move || {
        handle.journal.catch_up(&handle.store);
        handle.journal.first(&name)
    };
    run_blocking(look).await
}

/// Enables capture for an existing database on all nodes.
async fn keep(handle: &Handle, name: &str, may: bool) -> Result<(), Failure> {
    if !handle.status.borrow().leads {
        return Err(Failure::not_leader());
    }
    if !may {
        return Err(Failure::new(
            ErrorCode::AUTH,
            format!(
                "not authorized: change capture is not enabled for {name:?}, and enabling it requires write access"
            ),
        ));
    }
    require_database(handle, name).await?;
    follow(handle, name).await
}

/// Enables capture for a database that need not exist yet.
async fn follow(handle: &Handle, name: &str) -> Result<(), Failure> {
    if name.starts_with("ferrolite.") {
        let message = format!("{name:?} is a system database and has no change feed");
        return Err(Failure::misuse(message));
    }
    let mut switch = FEED.open(handle);
    switch.exec_text(FOLLOWED, Vec::new()).await?;
    let insert = "INSERT INTO followed VALUES (?) ON CONFLICT DO NOTHING";
    switch
        .exec_text(insert, vec![Value::Text(name.to_owned())])
        .await?;
    let mut progress = handle.journal.progress();
    let begun = async {
        while first(handle, name).await?.is_none() {
            if progress.changed().await.is_err() {
                break;
            }
        }
        Ok(())
    };
    tokio::time::timeout(WAIT_TIMEOUT, begun)
        .await
        .unwrap_or_else(|_| {
            let message = "this node cannot capture changes at the moment; see its log";
            Err(Failure::new(ErrorCode::RANGE_CHANGES, message))
        })
}

/// Disables capture for a database. Every node erases its changes, this one before the call returns.
pub(crate) async fn end(handle: &Handle, name: &str) -> Result<(), Failure> {
    FEED.end(handle, name).await?;
    // A deposed leader may not know of the feed.
    handle.confirm().await?;
    resume::reach(handle, handle.committed()).await;
    first(handle, name).await.map(drop)
}
