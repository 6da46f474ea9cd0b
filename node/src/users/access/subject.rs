//! An identified client, whose rights can be read at any time and awaited as they change.
//!
//! Rights change for two reasons: the users are reloaded, or a token expires. Waiting needs one watch channel and at most one timer,
//! so nothing polls.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_users::schema::DATABASE;
use ferrolite_users::{Credentials, Level, Principal, Rights};
use tokio::sync::watch;

use crate::sessions::client_session::attachments::ReadRights;
use crate::sys::clock::unix_time;
use crate::users::authenticate::Refused;
use crate::users::{Caller, LoadedUsers, Users, name_in, now};

/// How long a connection may remain unauthenticated on a cluster that requires authentication.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest LOGIN request or HTTP request head before authentication. It accommodates the largest JWT, which has 16
/// KiB.
pub(crate) const LOGIN_BYTES: usize = 32 << 10;
/// How long work on the users database, or on a deleted one, continues after revocation. The revocation may be that work's own commit, which must still
/// be acknowledged.
const OWN_COMMIT_GRACE: Duration = Duration::from_millis(500);
/// Expiry is wall-clock time, and timers are not: the clock is read again at least this often.
const MAX_SLEEP: Duration = Duration::from_secs(3600);

/// See the [module](self).
#[derive(Debug, Clone)]
pub(crate) struct Subject {
    pub(super) users: Arc<Users>,
    pub(super) person: Principal,
}

impl Subject {
    /// A client that has presented no credentials other than its connection.
    pub(crate) fn of_connection(users: Arc<Users>, caller: &Caller) -> Self {
        let person = caller.person();
        Self { users, person }
    }

    /// The sender of a request. With wrong credentials it is anonymous. Also returns whether they could not be checked at the moment.
    pub(crate) async fn of_request(
        users: Arc<Users>,
        caller: &Caller,
        credentials: &Credentials,
    ) -> (Self, bool) {
        let identified = users.identify(caller, credentials).await;
        let is_unchecked = matches!(identified, Err(Refused::Throttled | Refused::Unavailable));
        let person = identified.unwrap_or_default();
        (Self { users, person }, is_unchecked)
    }

    /// The [rights](Self::rights) on a database, and whether they are provisional because the users are not loaded.
    pub(crate) async fn provisional_rights(&self, database: &str) -> (Rights, bool) {
        let read = |known: &LoadedUsers| {
            (
                self.users.rights_in(known, &self.person, database),
                known.directory.is_none(),
            )
        };
        self.users.with_known(read).await
    }

    /// If this is a node, the client for which it forwards a request: `user`, or an anonymous one.
    pub(crate) fn forwarding_for(&self, user: Option<&str>) -> Option<Self> {
        if !self.users.is_node(&self.loaded(), &self.person) {
            return None;
        }
        let person = user.map_or(Principal::Stranger, |name| Principal::Holder {
            name: Some(name.to_owned()),
            is_node: false,
        });
        let users = Arc::clone(&self.users);
        Some(Self { users, person })
    }

    /// The rights on a database, with every change that the node has applied.
    pub(crate) async fn rights(&self, database: &str) -> Rights {
        self.provisional_rights(database).await.0
    }

    /// The user name under which changes are recorded.
    pub(crate) async fn name(&self) -> Option<Arc<str>> {
        self.users
            .with_known(|known| name_in(known, &self.person))
            .await
    }

    fn loaded(&self) -> watch::Ref<'_, LoadedUsers> {
        self.users.known.borrow()
    }

    /// The rights according to the users as last loaded.
    fn loaded_rights(&self, database: &str) -> Rights {
        self.users.rights_in(&self.loaded(), &self.person, database)
    }

    /// Whether the client is authenticated, or the cluster does not require that.
    pub(crate) fn is_admitted(&self) -> bool {
        self.loaded_rights("").status
    }

    /// When the client's token expires, as Unix time in seconds, if that is in the future.
    pub(super) fn expiry(&self) -> Option<u64> {
        let expiry = self.loaded().directory.as_ref()?.expiry(&self.person)?;
        (expiry > now()).then_some(expiry)
    }

    /// Waits until `find` returns something. It is called again whenever rights may have changed.
    async fn until<T>(&self, find: impl Fn() -> Option<T>) -> T {
        let mut reloads = self.users.known.subscribe();
        loop {
            // Read first: a token that expires after `find` must still set the timer.
            let expiry = self.expiry();
            if let Some(found) = find() {
                return found;
            }
            tokio::select! {
                biased;
                // The sender lives as long as `self.users`.
                _ = reloads.changed() => {}
                () = reached(expiry) => {}
            }
        }
    }

    /// Waits until the client has less than the given level on one of these databases, and returns that entry.
    pub(crate) async fn loses<'a>(&self, needed: &'a [(String, Level)]) -> &'a (String, Level) {
        let is_lost = |(name, level): &&(String, Level)| self.loaded_rights(name).database < *level;
        let lost = self.until(|| needed.iter().find(is_lost)).await;
        // A deletion begins by revoking the grants, which must not cancel it.
        let mut deleting = self.users.handle.store.deleting.subscribe();
        let is_deleted = deleting.borrow().contains(&lost.0);
        drop(deleting.wait_for(|names| !names.contains(&lost.0)).await);
        if is_deleted || needed.iter().any(|(name, _)| name == DATABASE) {
            tokio::time::sleep(OWN_COMMIT_GRACE).await;
        }
        lost
    }

    /// Waits until the client is not [admitted](Self::is_admitted).
    pub(crate) async fn loses_admission(&self) {
        self.until(|| (!self.is_admitted()).then_some(())).await;
    }

    /// Waits until the client has gone without admission for [`LOGIN_TIMEOUT`].
    pub(crate) async fn misses_login(&self) {
        loop {
            self.loses_admission().await;
            tokio::time::sleep(LOGIN_TIMEOUT).await;
            if !self.is_admitted() {
                return;
            }
        }
    }
}

impl ReadRights for Subject {
    fn may_read<'a>(&'a self, name: &'a str) -> Pin<Box<dyn Future<Output = bool> + Send + 'a>> {
        Box::pin(async { self.rights(name).await.database >= Level::Read })
    }

    fn is_revoked(&self, name: &str) -> bool {
        self.loaded_rights(name).database < Level::Read
    }
}

/// Sleeps until about this Unix time, or forever if there is none.
async fn reached(second: Option<u64>) {
    let Some(second) = second else {
        return std::future::pending().await;
    };
    let left = Duration::from_secs(second).saturating_sub(unix_time());
    tokio::time::sleep(left.min(MAX_SLEEP)).await;
}
