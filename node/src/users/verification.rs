//! Verification of passwords and tokens, with caching and throttling.

mod hashing;

use std::time::{Duration, Instant};

use ferrolite_users::password::{self, HashError};
use ferrolite_users::{
    CredentialCache, Credentials, Directory, Key, LoginThrottle, Principal, Throttled, TokenError,
};
use ferrolite_wire::ErrorCode;
use parking_lot::Mutex;

use self::hashing::Hashing;
use super::authenticate::Refused;
use super::{Caller, Users, now};
use crate::environment::machine::available_memory_bytes;
use crate::error::Error;
use crate::sessions::failure::Failure;

/// Whether clients can log in.
pub(super) const IS_SUPPORTED: bool = true;
/// The name in a failed login is truncated to this length in the log.
const MAX_LOGGED_NAME_CHARS: usize = 64;

/// The state that all verifications share.
#[derive(Debug)]
pub(super) struct Verifier {
    credential_cache: Mutex<CredentialCache>,
    throttle: Mutex<LoginThrottle>,
    hashing: Hashing,
}

impl Verifier {
    pub(super) fn new() -> Result<Self, Error> {
        let credential_cache = CredentialCache::new()
            .map_err(|error| Error::io("generating random numbers", std::io::Error::from(error)))?;
        Ok(Self {
            credential_cache: Mutex::new(credential_cache),
            throttle: Mutex::default(),
            hashing: Hashing::new(),
        })
    }

    /// Forgets the verified credentials, because the accepted audiences may have changed.
    pub(super) fn clear(&self) {
        self.credential_cache.lock().clear();
    }
}

/// Parses a stored public key.
pub(super) fn key(stored: &[u8]) -> Option<Key> {
    Key::of(stored)
}

/// Whether `text` is a password hash that can be verified.
pub(super) fn is_hash(text: &str) -> bool {
    password::is_hash(text)
}

/// Refuses a new password hash that is too weak or too expensive.
pub(crate) fn check_new_hash(hash: &str) -> Result<(), Failure> {
    match password::check_new_hash(hash) {
        // A user is not authorized to store a malformed hash. An administrator may, which disables the password.
        Ok(()) | Err(HashError::Malformed) => Ok(()),
        Err(error) => Err(Failure::new(ErrorCode::CONSTRAINT, error.to_string())),
    }
}

impl Users {
    /// Verifies credentials against the loaded users.
    pub(super) async fn verify(
        &self,
        caller: &Caller,
        credentials: &Credentials,
    ) -> Result<Principal, Refused> {
        if let Some(person) = self.remembered(credentials) {
            return Ok(person);
        }
        match credentials {
            Credentials::Nobody => Ok(caller.person()),
            Credentials::Token(token) => {
                // The audiences cannot change between the check and the entry in the cache.
                let check = |directory: &Directory| {
                    let checked = directory.check_token(token, now());
                    // A random token is as quick to look up again.
                    if let Ok(person @ Principal::Bearer(_)) = &checked {
                        self.remember(credentials, person);
                    }
                    checked
                };
                let error = match self.with_directory(check)? {
                    Ok(person) => return Ok(person),
                    Err(error) => error,
                };
                self.wait(caller, "").await?;
                self.record_failure(caller, "");
                log::warn!(caller:%, reason:% = error; "rejected a token");
                Err(match error {
                    TokenError::Unscoped => Refused::Unscoped,
                    _ => Refused::Wrong,
                })
            }
            Credentials::Password { name, password } => {
                self.check(caller, credentials, name, password).await
            }
        }
    }

    fn with_directory<T>(&self, read: impl FnOnce(&Directory) -> T) -> Result<T, Refused> {
        self.known
            .borrow()
            .directory
            .as_ref()
            .map(read)
            .ok_or(Refused::Unavailable)
    }

    /// The result of a recent successful verification of these credentials, unless they have been revoked since.
    fn remembered(&self, credentials: &Credentials) -> Option<Principal> {
        let cache = &self.verifier.credential_cache;
        let person = cache.lock().get(credentials, Instant::now()).cloned()?;
        self.with_directory(|it| it.is_current(&person, now()))
            .ok()?
            .then_some(person)
    }

    async fn check(
        &self,
        caller: &Caller,
        credentials: &Credentials,
        name: &str,
        password: &str,
    ) -> Result<Principal, Refused> {
        let hash = self.with_directory(|it| it.password(name).map(str::to_owned))?;
        let mut has_waited = false;
        let permit = loop {
            let permit = self.verifier.hashing.admit(hash.as_deref()).await;
            // An application may open all its connections at once. Only the first needs a hash computation.
            if let Some(person) = self.remembered(credentials) {
                return Ok(person);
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
                let throttle = &self.verifier.throttle;
                throttle.lock().record_success(caller.address, name);
                let name = name.to_owned();
                let person = Principal::User { name, password };
                self.remember(credentials, &person);
                Ok(person)
            }
            Ok((None, _permit)) => {
                self.record_failure(caller, name);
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
        let throttle = &self.verifier.throttle;
        let begun = throttle.lock().begin(caller.address, name, Instant::now());
        begun.map_err(|Throttled| Refused::Throttled)
    }

    fn record_failure(&self, caller: &Caller, name: &str) {
        let mut throttle = self.verifier.throttle.lock();
        throttle.record_failure(caller.address, name, Instant::now());
    }

    async fn wait(&self, caller: &Caller, name: &str) -> Result<(), Refused> {
        let wait = self.begin(caller, name)?;
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
        Ok(())
    }

    fn remember(&self, credentials: &Credentials, person: &Principal) {
        let mut cache = self.verifier.credential_cache.lock();
        cache.insert(credentials, person.clone(), Instant::now());
    }
}
