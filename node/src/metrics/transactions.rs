//! Transactions that are open, as those see them who look after a node, and how they are ended.
//!
//! Whoever may have one registers once, and notes what it is at. A small statement that is a transaction of its own is over
//! before anybody could look: it is not noted, and costs nothing here.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tokio::time::Instant;

/// The most that is kept of a statement, in bytes.
const LONGEST: usize = 300;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    next_id: AtomicU64,
    all: Mutex<Vec<Weak<Client>>>,
}

/// Somebody who may have a transaction open in a database.
pub(crate) struct Client {
    pub(crate) id: u64,
    pub(crate) database: String,
    /// Who it is, once that is known.
    name: OnceLock<String>,
    open: Mutex<Option<Open>>,
    /// Ends its transaction, soon.
    end: Box<dyn Fn() + Send + Sync>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("id", &self.id)
            .field("database", &self.database)
            .finish_non_exhaustive()
    }
}

/// A transaction that is open.
#[derive(Debug, Clone)]
pub(crate) struct Open {
    pub(crate) since: Instant,
    /// The beginning of its last statement.
    pub(crate) sql: String,
    /// Whether it has the write lock.
    pub(crate) writes: bool,
    /// The statement was expected to be small, so its beginning was not noted and its end will not be.
    is_unexpected: bool,
}

impl Transactions {
    /// Somebody opens a database, whose transaction `end` ends.
    pub(crate) fn register(
        &self,
        database: String,
        end: impl Fn() + Send + Sync + 'static,
    ) -> Arc<Client> {
        let client = Arc::new(Client {
            id: self.next_id.fetch_add(1, Ordering::Relaxed),
            database,
            name: OnceLock::new(),
            open: Mutex::default(),
            end: Box::new(end),
        });
        let mut all = self.all.lock();
        if all.len() == all.capacity() {
            all.retain(|known| known.strong_count() > 0);
        }
        all.push(Arc::downgrade(&client));
        client
    }

    /// Those that are open, the oldest first.
    pub(crate) fn open(&self) -> Vec<(Arc<Client>, Open)> {
        let clients: Vec<_> = self.all.lock().iter().filter_map(Weak::upgrade).collect();
        let open = |client: Arc<Client>| {
            let open = client.open.lock().clone();
            Some((client, open?))
        };
        let mut open: Vec<_> = clients.into_iter().filter_map(open).collect();
        open.sort_by_key(|(_, open)| open.since);
        open
    }

    /// Ends one. Says whether it was open.
    pub(crate) fn end(&self, id: u64) -> bool {
        let mut open = self.open().into_iter();
        let Some((client, _)) = open.find(|(client, _)| client.id == id) else {
            return false;
        };
        log::warn!(
            client = client.name(),
            database = client.database.as_str();
            "a transaction is ended, as somebody has asked who may"
        );
        (client.end)();
        true
    }
}

impl Client {
    /// A statement begins, in a transaction that is open or one of its own.
    pub(crate) fn begins(&self, sql: &str) {
        let mut open = self.open.lock();
        let (since, writes) = match &*open {
            Some(open) => (open.since, open.writes),
            None => (Instant::now(), false),
        };
        *open = Some(Open {
            since,
            sql: beginning(sql),
            writes,
            is_unexpected: false,
        });
    }

    /// A statement that may take long is about to run, with or without the write lock.
    pub(crate) fn runs_long(&self, sql: &str, writes: bool) {
        let mut open = self.open.lock();
        let open = open.get_or_insert_with(|| Open {
            since: Instant::now(),
            sql: beginning(sql),
            writes,
            is_unexpected: true,
        });
        open.writes = writes;
    }

    /// That statement has ended.
    pub(crate) fn long_run_ends(&self) {
        self.open.lock().take_if(|open| open.is_unexpected);
    }

    /// A statement has ended. If its transaction goes on, it may have the write lock by now.
    pub(crate) fn ends(&self, in_transaction: bool, writes: bool) {
        let mut open = self.open.lock();
        if !in_transaction {
            *open = None;
        } else if let Some(open) = &mut *open {
            open.writes = writes;
        }
    }

    /// Says who it is.
    pub(crate) fn is(&self, name: String) {
        // Nobody becomes somebody else.
        let _ = self.name.set(name);
    }

    pub(crate) fn name(&self) -> &str {
        self.name.get().map_or("a client over HTTP", String::as_str)
    }
}

fn beginning(sql: &str) -> String {
    let end = sql.floor_char_boundary(LONGEST);
    sql.get(..end).unwrap_or(sql).to_owned()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// What is open is told with its last statement and since when; what has ended, or whose client has gone, is not, and ends nobody.
    #[test]
    fn what_is_open() {
        let (transactions, ended) = (Transactions::default(), Arc::new(AtomicU64::new(0)));
        let register = |name: &str| {
            let ended = Arc::clone(&ended);
            let end = move || {
                ended.fetch_add(1, Ordering::Relaxed);
            };
            transactions.register(name.to_owned(), end)
        };
        let (first, second, gone) = (register("a"), register("b"), register("c"));
        for client in [&first, &second, &gone] {
            client.begins("BEGIN");
            client.ends(true, false);
        }
        drop(gone);
        let since = transactions.open().first().unwrap().1.since;
        first.begins(&"é".repeat(LONGEST));
        first.ends(true, true);
        second.begins("COMMIT");
        second.ends(false, false);
        let open = transactions.open();
        let [(client, open)] = &*open else {
            panic!("{open:?}");
        };
        assert_eq!(
            (client.id, open.since, open.writes),
            (first.id, since, true)
        );
        assert_eq!(open.sql.len(), LONGEST);
        assert!(!transactions.end(second.id) && transactions.end(first.id));
        assert_eq!(ended.load(Ordering::Relaxed), 1);
    }
}
