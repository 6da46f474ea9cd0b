//! Authentication and authorization.
//!
//! The cluster's users are rows in a [database](ferrolite_users::schema) that is replicated like any other. Each node
//! keeps them in memory and applies the changes of that database ([`cache`]), so they are available even without a
//! leader. A [spare] copies them from the leader. Credentials are [verified](verification) once and then cached for a few minutes.
//!
//! Without users and TLS, every client has all rights. Otherwise an anonymous client may only query the leader
//! and the members. A client on a Unix socket has all rights, because the file mode controls access. This also lets an
//! administrator recover from a lost password.
//!
//! A long-lived connection has an [`Access`], which detects changes of its rights.

mod access;
mod authenticate;
mod cache;
mod caller;
mod nodes;
mod pages;
mod rows;
mod spare;
#[cfg_attr(not(feature = "users"), path = "verification/disabled.rs")]
mod verification;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrolite_consensus::Index;
use ferrolite_users::{Credentials, Directory, Level, Principal, Rights};
use tokio::sync::watch;

pub(crate) use self::access::{Access, LOGIN_BYTES, LOGIN_TIMEOUT, Need, Subject};
pub(crate) use self::caller::Caller;
use self::rows::Rows;
use self::spare::Confirmations;
use self::verification::Verifier;
pub(crate) use self::verification::check_new_hash;
use crate::error::Error;
use crate::peers::Connector;
use crate::replica::handle::Handle;
use crate::sys::clock::unix_time;

/// How long a request waits for the node to reload users that have just changed.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Users {
    handle: Handle,
    /// Connects to other members, and has the node's certificates.
    calls: Arc<Connector>,
    /// Changed in place, so a borrow is short and never nested.
    known: watch::Sender<LoadedUsers>,
    /// Serializes reloads, so that the latest one wins.
    reading: tokio::sync::Mutex<Option<cache::Previous>>,
    verifier: Verifier,
    /// Numbers the versions of the users, and a spare's questions. Starts at random, so that processes do not collide.
    numbers: AtomicU64,
    pub(crate) confirmations: Confirmations,
}

/// The users as last loaded.
#[derive(Debug, Default)]
struct LoadedUsers {
    /// `None` until the first load.
    directory: Option<Directory>,
    /// The last log entry that had changed the users at that time.
    changed: Index,
    /// The rows that `directory` was built from.
    rows: Rows,
    /// Identifies these rows.
    version: u64,
    origin: Origin,
}

impl LoadedUsers {
    fn is_at(&self, version: u64) -> bool {
        self.directory.is_some() && self.version == version
    }

    /// Whether authentication is enabled, if that is known.
    fn has_users(&self) -> Option<bool> {
        self.directory.as_ref().map(|it| !it.is_empty())
    }
}

/// Where a node has its users from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Origin {
    /// Its own users database.
    #[default]
    Files,
    /// The leader, as a spare.
    Copy,
}

impl Users {
    pub(crate) fn new(handle: Handle, calls: Arc<Connector>) -> Result<Self, Error> {
        let changed = *handle.store.users_changed.borrow();
        let known = LoadedUsers {
            // A node without a users database need not wait to read it.
            directory: (changed == 0).then(Directory::default),
            changed,
            version: handle.store.process_id(),
            ..LoadedUsers::default()
        };
        Ok(Self {
            numbers: AtomicU64::new(known.version.wrapping_add(1)),
            confirmations: Confirmations::default(),
            known: watch::Sender::new(known),
            reading: tokio::sync::Mutex::default(),
            verifier: Verifier::new()?,
            calls,
            handle,
        })
    }

    /// Whether a client needs a certificate or the secret even if there are no users.
    fn requires_tls(&self) -> bool {
        self.calls
            .certificates()
            .is_some_and(|it| it.are_required())
    }

    fn next_number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the caller's rights on a database, and the user name that the change feed reports. Wrong credentials are
    /// treated like none, apart from the delay. `forwarded_user` is the user that a forwarding node has authenticated,
    /// and is trusted only if the caller is a node.
    pub(crate) async fn rights_and_name(
        &self,
        caller: &Caller,
        credentials: &Credentials,
        forwarded_user: Option<&str>,
        database: &str,
    ) -> (Rights, Option<Arc<str>>) {
        let person = self.identify(caller, credentials).await.unwrap_or_default();
        let read = |known: &LoadedUsers| {
            let name = match self.is_node(known, &person) {
                true => forwarded_user.map(Arc::from),
                false => name_in(known, &person),
            };
            (self.rights_in(known, &person, database), name)
        };
        self.with_known(read).await
    }

    /// Returns those of `databases` that the caller may read.
    pub(crate) async fn readable(
        &self,
        caller: &Caller,
        credentials: &Credentials,
        mut databases: BTreeSet<String>,
    ) -> BTreeSet<String> {
        let person = self.identify(caller, credentials).await.unwrap_or_default();
        self.with_known(|known| {
            databases.retain(|name| self.rights_in(known, &person, name).database >= Level::Read)
        })
        .await;
        databases
    }

    fn rights_in(&self, known: &LoadedUsers, person: &Principal, database: &str) -> Rights {
        match &known.directory {
            Some(directory) if directory.is_empty() && !self.requires_tls() => Rights::ALL,
            Some(_) if self.is_node(known, person) => Rights::ALL,
            Some(directory) => directory.rights(person, database, now()),
            None if *person == Principal::Local => Rights::ALL,
            None => Rights::default(),
        }
    }

    /// Reads the users, including every change that the node has applied, unless they cannot be reloaded in time.
    async fn with_known<T>(&self, read: impl FnOnce(&LoadedUsers) -> T) -> T {
        let changed = *self.handle.store.users_changed.borrow();
        let is_new = |known: &LoadedUsers| known.directory.is_some() && known.changed >= changed;
        {
            let known = self.known.borrow();
            if is_new(&known) || self.is_spare() {
                return read(&known);
            }
        }
        let mut sees = self.known.subscribe();
        let limit = self.handle.vitals.allow_for_syncs(RELOAD_TIMEOUT);
        drop(tokio::time::timeout(limit, sees.wait_for(is_new)).await);
        let known = self.known.borrow();
        // A stale empty directory would grant all rights, although users may exist now.
        match is_new(&known) || known.has_users() == Some(true) {
            true => read(&known),
            false => read(&LoadedUsers::default()),
        }
    }
}

/// The user name that the change feed reports for `person`.
fn name_in(known: &LoadedUsers, person: &Principal) -> Option<Arc<str>> {
    let directory = known.directory.as_ref()?;
    directory.name_of(person, now()).map(Arc::from)
}

/// The Unix time in seconds.
fn now() -> u64 {
    unix_time().as_secs()
}
