//! Authentication of passwords and tokens, with caching and throttling.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrolite_users::{Credentials, Directory, Principal, Throttled, password};

use super::{Caller, LoadedUsers, Users, now};
use crate::environment::machine::available_memory_bytes;

/// The name in a failed login is truncated to this length in the log.
const MAX_LOGGED_NAME_CHARS: usize = 64;

/// Why authentication failed. The client gets no further detail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refused {
    /// The name, the password or the token is wrong.
    Wrong,
    /// Logins are throttled after too many failures.
    Throttled,
    /// The node has not loaded the users yet, or cannot check the password.
    Unavailable,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Wrong => "wrong user name, password or token",
            Self::Throttled => "too many failed logins from this address; try again in a minute",
            Self::Unavailable => {
                "this node cannot read the cluster's users at the moment; use another node, or retry later"
            }
        })
    }
}

impl Users {
    /// Authenticates a caller. The check is delayed after earlier failures.
    pub(crate) async fn identify(
        &self,
        caller: &Caller,
        credentials: &Credentials,
    ) -> Result<Principal, Refused> {
        if *credentials == Credentials::Nobody {
            return Ok(caller.person());
        }
        let known = self.known().await;
        let Some(directory) = &known.directory else {
            return Err(Refused::Unavailable);
        };
        if directory.is_empty() {
            // A cluster without users ignores credentials.
            return Ok(caller.person());
        }
        if let Some(person) = self
            .credential_cache
            .lock()
            .get(credentials, Instant::now())
        {
            return Ok(person.clone());
        }
        match credentials {
            Credentials::Nobody => Ok(caller.person()),
            Credentials::Token(token) => match directory.check_token(token, now()) {
                Ok(person) => {
                    self.remember(&known, credentials, &person);
                    Ok(person)
                }
                Err(error) => {
                    self.wait(caller, "").await?;
                    self.throttle
                        .lock()
                        .record_failure(caller.address, "", Instant::now());
                    log::warn!(caller:%, reason:% = error; "rejected a token");
                    Err(Refused::Wrong)
                }
            },
            Credentials::Password { name, password } => {
                self.check(caller, credentials, &known, directory, name, password)
                    .await
            }
        }
    }

    async fn check(
        &self,
        caller: &Caller,
        credentials: &Credentials,
        known: &Arc<LoadedUsers>,
        directory: &Directory,
        name: &str,
        password: &str,
    ) -> Result<Principal, Refused> {
        let mut has_waited = false;
        let permit = loop {
            let permit = self.hashing.admit(directory.password(name)).await;
            // An application may open all its connections at once. Only the first needs a hash computation.
            if let Some(person) = self
                .credential_cache
                .lock()
                .get(credentials, Instant::now())
            {
                return Ok(person.clone());
            }
            if has_waited {
                break permit;
            }
            let wait = self.begin(caller, name)?;
            if wait.is_zero() {
                break permit;
            }
            drop(permit);
            tokio::time::sleep(wait).await;
            has_waited = true;
        };
        let hash = directory.password(name).map(str::to_owned);
        let bytes = password::memory_bytes(hash.as_deref());
        let is_large = bytes > password::memory_bytes(None);
        if is_large && available_memory_bytes().is_some_and(|available| bytes > available / 4 * 3) {
            log::warn!(user:? = name, bytes; "not enough memory to check this user's password hash; set a new password");
            return Err(Refused::Unavailable);
        }
        let given = password.to_owned();
        let checking = self.handle.workers.run(move || {
            let is_right = password::matches(hash.as_deref(), &given);
            (hash.filter(|_| is_right), permit)
        });
        match checking.await {
            // The permit is held until the outcome is recorded, so that the next check sees it.
            Ok((Some(password), _permit)) => {
                self.throttle.lock().record_success(caller.address, name);
                let name = name.to_owned();
                let person = Principal::User { name, password };
                self.remember(known, credentials, &person);
                Ok(person)
            }
            Ok((None, _permit)) => {
                self.throttle
                    .lock()
                    .record_failure(caller.address, name, Instant::now());
                let user: String = name.chars().take(MAX_LOGGED_NAME_CHARS).collect();
                log::warn!(user:?, caller:%; "rejected a wrong user name or password");
                Err(Refused::Wrong)
            }
            Err(panicked) => {
                log::error!(panicked:?; "cannot verify a password");
                Err(Refused::Unavailable)
            }
        }
    }

    fn begin(&self, caller: &Caller, name: &str) -> Result<Duration, Refused> {
        let begun = self
            .throttle
            .lock()
            .begin(caller.address, name, Instant::now());
        begun.map_err(|Throttled| Refused::Throttled)
    }

    async fn wait(&self, caller: &Caller, name: &str) -> Result<(), Refused> {
        let wait = self.begin(caller, name)?;
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
        Ok(())
    }

    /// Caches a successful authentication, unless the users have changed meanwhile.
    fn remember(&self, of: &Arc<LoadedUsers>, credentials: &Credentials, person: &Principal) {
        // A reload replaces the users first and clears this cache afterwards.
        let mut credential_cache = self.credential_cache.lock();
        if Arc::ptr_eq(of, &self.known.borrow()) {
            credential_cache.insert(credentials, person.clone(), Instant::now());
        }
    }
}
