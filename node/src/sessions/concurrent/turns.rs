//! Turns: transactions that would probably conflict run one after the other.
//!
//! After a statement has caused a conflict, transactions of the same kind queue for its parameters before they run it, and then move to
//! the newest snapshot. A transaction takes at most one turn, so none deadlocks. Turns are advisory: an idle holder loses its turn.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrolite_sql::ValueRef;
use ferrolite_wire::Value;
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, timeout};

use crate::sessions::values::value_ref;

/// A holder that sends no statement for this long loses its turn.
const IDLE_TIMEOUT: Duration = Duration::from_millis(100);
const IDLE_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// A statement needs no more turns after this many without a conflict or a wait.
const CREDIT: u16 = 256;
const MAX_STATEMENTS: usize = 1024;
/// Queues that nobody uses are removed when there are this many.
const MAX_QUEUES: usize = 256;

/// The turns of a database.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// The credit of each contended statement.
    contended: Mutex<BTreeMap<u64, u16>>,
    queues: Mutex<BTreeMap<TurnKey, Weak<Queue>>>,
}

/// The hashes of a statement in one kind of transaction, and of its parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TurnKey(u64, u64);

#[derive(Debug, Default)]
struct Queue {
    lock: Arc<tokio::sync::Mutex<()>>,
    holder: Mutex<Weak<Turn>>,
}

/// Dropping it admits the next transaction.
#[derive(Debug)]
pub(crate) struct Turn {
    /// The lock, and the time of the last statement.
    held: Mutex<Option<(OwnedMutexGuard<()>, Instant)>>,
    _queue: Arc<Queue>,
}

impl Turns {
    /// Records a conflict of `sql` in a transaction whose first statement is `opening`.
    pub(crate) fn note_conflict(&self, opening: &str, sql: &str) {
        self.renew(hash_of(opening, sql));
    }

    fn renew(&self, statement: u64) {
        let mut contended = self.contended.lock();
        if contended.len() >= MAX_STATEMENTS {
            contended.pop_first();
        }
        contended.insert(statement, CREDIT);
    }

    /// Returns the turn that a statement should take, if any.
    pub(crate) fn wanted(&self, opening: &str, sql: &str, parameters: &[Value]) -> Option<TurnKey> {
        let mut contended = self.contended.lock();
        let statement = (!contended.is_empty()).then(|| hash_of(opening, sql))?;
        let credit = contended.get_mut(&statement)?;
        *credit -= 1;
        if *credit == 0 {
            contended.remove(&statement);
        }
        drop(contended);
        let mut hasher = DefaultHasher::new();
        for value in parameters {
            match value_ref(value) {
                ValueRef::Integer(integer) => integer.hash(&mut hasher),
                ValueRef::Text(text) => text.hash(&mut hasher),
                ValueRef::Blob(blob) => blob.hash(&mut hasher),
                // These hardly ever identify a row.
                ValueRef::Null | ValueRef::Real(_) => {}
            }
        }
        Some(TurnKey(statement, hasher.finish()))
    }

    /// Waits for a turn, in order of arrival.
    pub(crate) async fn take(&self, key: TurnKey) -> Arc<Turn> {
        let queue = self.queue(key);
        let guard = match Arc::clone(&queue.lock).try_lock_owned() {
            Ok(guard) => guard,
            Err(_) => {
                self.renew(key.0);
                queue.wait().await
            }
        };
        let turn = Arc::new(Turn {
            held: Mutex::new(Some((guard, Instant::now()))),
            _queue: Arc::clone(&queue),
        });
        *queue.holder.lock() = Arc::downgrade(&turn);
        turn
    }

    fn queue(&self, key: TurnKey) -> Arc<Queue> {
        let mut queues = self.queues.lock();
        if queues.len() >= MAX_QUEUES {
            queues.retain(|_, queue| queue.strong_count() > 0);
        }
        let known = queues.entry(key).or_default();
        let queue = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&queue);
        queue
    }
}

impl Queue {
    async fn wait(&self) -> OwnedMutexGuard<()> {
        let mut locking = pin!(Arc::clone(&self.lock).lock_owned());
        loop {
            if let Ok(guard) = timeout(IDLE_CHECK_INTERVAL, &mut locking).await {
                return guard;
            }
            let holder = self.holder.lock().upgrade();
            if let Some(holder) = holder {
                (holder.held.lock()).take_if(|(_, since)| since.elapsed() >= IDLE_TIMEOUT);
            }
        }
    }
}

impl Turn {
    /// Records that the holder has run a statement.
    pub(crate) fn touch(&self) {
        if let Some((_, since)) = &mut *self.held.lock() {
            *since = Instant::now();
        }
    }
}

fn hash_of(opening: &str, sql: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    (opening, sql).hash(&mut hasher);
    hasher.finish()
}
