//! Who has connected, and what that one may do.
//!
//! The cluster's users are rows of a [database](ferrolite_users::schema) that is replicated like any other. Each node has them in
//! memory, and reads them again when that database has changed ([`cache`]); so a node that finds no leader knows them as well.
//! What somebody claims is [checked](authenticate) once and remembered for some minutes.
//!
//! Where there are neither users nor certificates, everybody may do everything. Otherwise who is not known may ask who leads and who
//! the members are, and nothing else. A program that comes by a socket in the file system may do everything: the file's mode says
//! who that can be, and so an administrator gets in who has lost the password.
//!
//! A connection that lasts has an [`Access`], which notices when rights change.

mod access;
mod authenticate;
mod cache;
mod caller;
mod hashing;
mod nodes;
mod public_addresses;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ferrolite_consensus::Index;
use ferrolite_users::{
    CredentialCache, Credentials, Directory, Level, LoginThrottle, Principal, Rights,
};
use parking_lot::Mutex;
use tokio::sync::watch;

pub(crate) use self::access::{Access, LOGIN_BYTES, LOGIN_TIMEOUT, Need, Subject};
pub(crate) use self::caller::Caller;
use self::hashing::Hashing;
use crate::error::Error;
use crate::peers::Connector;
use crate::replica::handle::Handle;

/// How long a request waits until the node has read users that have just changed.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Users {
    handle: Handle,
    /// Connects to other members, and has the node's certificates.
    calls: Arc<Connector>,
    /// Accepted values of a signed token's `aud` claim.
    audiences: Vec<String>,
    /// Who is no user has to show a certificate.
    requires_certificates: bool,
    /// An address at which others than this machine reach the node.
    exposed: Option<String>,
    known: watch::Sender<Arc<LoadedUsers>>,
    /// Held while the users are read, so that what was read last is what is known.
    reading: tokio::sync::Mutex<()>,
    credential_cache: Mutex<CredentialCache>,
    throttle: Mutex<LoginThrottle>,
    hashing: Hashing,
}

/// What a node has read of the users.
#[derive(Debug, Default)]
struct LoadedUsers {
    /// Nothing before they were read for the first time.
    directory: Option<Directory>,
    /// The last entry of the log that had changed them then.
    changed: Index,
}

impl Users {
    /// The users of the cluster that the node belongs to. It listens on `addresses`.
    pub(crate) fn new<'a>(
        handle: Handle,
        calls: Arc<Connector>,
        audiences: Vec<String>,
        addresses: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, Error> {
        let credential_cache = CredentialCache::new()
            .map_err(|error| Error::io("asking for random numbers", std::io::Error::from(error)))?;
        let changed = *handle.store.users_changed.borrow();
        let known = LoadedUsers {
            // A node that has none need not wait until it can read them.
            directory: (changed == 0).then(Directory::default),
            changed,
        };
        Ok(Self {
            requires_certificates: calls.certificates().is_some_and(|it| it.are_required()),
            exposed: public_addresses::find(addresses),
            known: watch::Sender::new(Arc::new(known)),
            reading: tokio::sync::Mutex::default(),
            credential_cache: Mutex::new(credential_cache),
            throttle: Mutex::default(),
            hashing: Hashing::new(),
            calls,
            audiences,
            handle,
        })
    }

    /// What the caller may do with a database, and by which name others may be told of them. A claim that is wrong is as good as none,
    /// but for the time that it takes. `forwarded_user` is the one that another node has found, for whom it
    /// speaks: that is believed of nodes alone.
    pub(crate) async fn rights_and_name(
        &self,
        caller: &Caller,
        credentials: &Credentials,
        forwarded_user: Option<&str>,
        database: &str,
    ) -> (Rights, Option<Arc<str>>) {
        let known = self.known().await;
        let person = match self.identify(caller, credentials).await {
            Ok(person) => person,
            Err(_) => Principal::Stranger,
        };
        let name = if self.is_node(&known, &person) {
            forwarded_user.map(Arc::from)
        } else {
            name_in(&known, &person)
        };
        (self.rights_in(&known, &person, database), name)
    }

    /// Returns those of `databases` that the caller may read.
    pub(crate) async fn readable(
        &self,
        caller: &Caller,
        credentials: &Credentials,
        mut databases: BTreeSet<String>,
    ) -> BTreeSet<String> {
        let person = self.identify(caller, credentials).await.unwrap_or_default();
        let known = self.known().await;
        databases.retain(|name| self.rights_in(&known, &person, name).database >= Level::Read);
        databases
    }

    fn rights_in(&self, known: &LoadedUsers, person: &Principal, database: &str) -> Rights {
        match &known.directory {
            Some(directory) if directory.is_empty() && !self.requires_certificates => Rights::ALL,
            Some(_) if self.is_node(known, person) => Rights::ALL,
            Some(directory) => directory.rights(person, database, now()),
            None if *person == Principal::Local => Rights::ALL,
            None => Rights::default(),
        }
    }

    /// The users, with every change that the node has applied, unless it cannot read them in time.
    async fn known(&self) -> Arc<LoadedUsers> {
        let changed = *self.handle.store.users_changed.borrow();
        let is_new =
            |known: &Arc<LoadedUsers>| known.directory.is_some() && known.changed >= changed;
        {
            let known = self.known.borrow();
            if is_new(&known) {
                return Arc::clone(&known);
            }
        }
        let mut sees = self.known.subscribe();
        if let Ok(Ok(known)) = tokio::time::timeout(RELOAD_TIMEOUT, sees.wait_for(is_new)).await {
            return Arc::clone(&known);
        }
        let known = Arc::clone(&self.known.borrow());
        let had_users = known.directory.as_ref().is_some_and(|had| !had.is_empty());
        // Where there were none there may be some now.
        if had_users { known } else { Arc::default() }
    }
}

/// By which name others may be told of somebody.
fn name_in(known: &LoadedUsers, person: &Principal) -> Option<Arc<str>> {
    let directory = known.directory.as_ref()?;
    directory.name_of(person, now()).map(Arc::from)
}

/// The time, in seconds since 1970.
fn now() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs())
}
