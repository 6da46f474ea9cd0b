//! The user directory: a node's in-memory copy of the users, tokens, keys and grants of its cluster.

use std::collections::HashMap;

use crate::bearer::{Bearer, Key, Scope};
use crate::rights::{Grants, Level, Rights};
use crate::schema::EVERY;
#[cfg(feature = "authentication")]
use crate::{InvalidToken, TokenError, TokenHash, jwt};

/// The identity of a client after authentication.
///
/// Permissions can change at any time, so they are looked up in the [`Directory`] on each use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Principal {
    /// An anonymous or unknown client.
    #[default]
    Stranger,
    /// A process on the node's machine, whose access the operating system controls.
    Local,
    /// A client with a certificate that the cluster trusts.
    Holder {
        /// The certificate's subject.
        name: Option<String>,
        /// Whether the key usages and names are those of a node. A node gets all rights unless it has a
        /// [user's name](Directory::is_user_name).
        is_node: bool,
    },
    /// A user who has authenticated by password. The login is valid until the password changes.
    User {
        /// The user name.
        name: String,
        /// The password hash at the time of the login.
        password: String,
    },
    /// A client with a random token, identified by the token's hash, or with a key of its own, identified by its fingerprint.
    Token([u8; 32]),
    /// A client with a signed token.
    Bearer(Bearer),
}

/// What one row of the [users database](crate::schema) means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// A user.
    User {
        /// The user name.
        name: String,
        /// The password hash.
        password: Option<String>,
    },
    /// A permission. If its name is not in use, it records a removed user.
    Grant {
        /// A user name, or [all clients](EVERY).
        user: String,
        /// A database name or a [prefix](crate::schema::prefix).
        database: String,
        /// The access level.
        level: Level,
    },
    /// A random token.
    Token {
        /// The token's hash.
        hash: [u8; 32],
        /// The user whom it authenticates.
        user: String,
        /// The expiry, in seconds since the Unix epoch.
        until: Option<u64>,
    },
    /// A public key for verifying signed tokens.
    Key {
        /// The name of the user whose grants apply to tokens that name no database.
        name: String,
        /// The key.
        key: Key,
    },
    /// A user or a key that cannot be read. It keeps authentication enabled.
    Unreadable,
}

#[derive(Debug)]
struct IssuedToken {
    user: String,
    until: Option<u64>,
}

/// The in-memory copy of a cluster's users.
#[derive(Debug, Default)]
pub struct Directory {
    /// The password hashes, by user name.
    users: HashMap<String, Option<String>>,
    grants: HashMap<String, Grants>,
    tokens: HashMap<[u8; 32], IssuedToken>,
    keys: Vec<(String, Key)>,
    /// Accepted values of a signed token's `aud` claim.
    audiences: Vec<String>,
    unreadable: usize,
}

impl Directory {
    /// Adds an entry. The order of entries does not matter.
    pub fn insert(&mut self, entry: Entry) {
        match entry {
            Entry::User { name, password } => drop(self.users.insert(name, password)),
            Entry::Grant {
                user,
                database,
                level,
            } => {
                self.grants
                    .entry(user)
                    .or_default()
                    .allow_by_prefix(database, level);
            }
            Entry::Token { hash, user, until } => {
                drop(self.tokens.insert(hash, IssuedToken { user, until }))
            }
            Entry::Key { name, key } => self.keys.push((name, key)),
            Entry::Unreadable => self.unreadable += 1,
        }
    }

    /// Removes an entry that was inserted, and any other of the same user, of the same user and database, or of the same token.
    pub fn remove(&mut self, entry: &Entry) {
        match entry {
            Entry::User { name, .. } => drop(self.users.remove(name)),
            Entry::Grant { user, database, .. } => {
                let is_last = self
                    .grants
                    .get_mut(user)
                    .is_some_and(|it| it.revoke(database));
                if is_last {
                    self.grants.remove(user);
                }
            }
            Entry::Token { hash, .. } => drop(self.tokens.remove(hash)),
            Entry::Key { name, key } => {
                if let Some(at) = self
                    .keys
                    .iter()
                    .position(|it| (&it.0, &it.1) == (name, key))
                {
                    self.keys.remove(at);
                }
            }
            Entry::Unreadable => self.unreadable = self.unreadable.saturating_sub(1),
        }
    }

    /// Sets the audiences that signed tokens may name. By default a token that names one is rejected.
    pub fn accept_audiences(&mut self, audiences: Vec<String>) {
        self.audiences = audiences;
    }

    /// Whether this is the name of a user or of a removed user. Removing a user must not turn the user's certificate into a node's.
    #[must_use]
    pub fn is_user_name(&self, name: &str) -> bool {
        self.users.contains_key(name)
            || !self.is_empty() && name != EVERY && self.grants.contains_key(name)
    }

    fn is_node(&self, name: Option<&str>) -> bool {
        name.is_none_or(|name| !self.is_user_name(name))
    }

    /// Returns whether there are no users and no keys, and none failed to load.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.keys.is_empty() && self.unreadable == 0
    }

    /// Returns a user's password hash, if the user exists and has a password.
    #[must_use]
    pub fn password(&self, name: &str) -> Option<&str> {
        self.users.get(name)?.as_deref()
    }

    /// Authenticates a bearer token.
    ///
    /// # Errors
    /// Returns the reason why the token is rejected.
    #[cfg(feature = "authentication")]
    pub fn bearer(&self, token: &str, now: u64) -> Result<Principal, InvalidToken> {
        self.check_token(token, now).map_err(|error| match error {
            TokenError::Invalid(why) => why,
            TokenError::Audience | TokenError::Unscoped => InvalidToken::Unknown,
        })
    }

    /// Like [`bearer`](Self::bearer), but with a more precise error.
    ///
    /// # Errors
    /// Returns the reason why the token is rejected.
    #[cfg(feature = "authentication")]
    pub fn check_token(&self, token: &str, now: u64) -> Result<Principal, TokenError> {
        let hash = *TokenHash::of(token).as_bytes();
        match self.tokens.get(&hash) {
            Some(issued) if issued.is_valid_at(now) => Ok(Principal::Token(hash)),
            Some(_) => Err(InvalidToken::Expired.into()),
            None => {
                let keys = self.keys.iter().map(|(_, key)| key);
                let bearer = jwt::check(token, keys, &self.audiences, now)?;
                match self.has_scope(&bearer) {
                    true => Ok(Principal::Bearer(bearer)),
                    false => Err(TokenError::Unscoped),
                }
            }
        }
    }

    /// Returns whether the credentials that have authenticated the principal would still do so at `now`, in seconds since the Unix
    /// epoch. The audience of a signed token is not checked again.
    #[must_use]
    pub fn is_current(&self, principal: &Principal, now: u64) -> bool {
        match principal {
            Principal::User { name, password } => self.password(name) == Some(password),
            Principal::Token(hash) => self.tokens.get(hash).is_some_and(|it| it.is_valid_at(now)),
            Principal::Bearer(bearer) => {
                bearer.is_valid_at(now)
                    && self.keys.iter().any(|(_, key)| *key == bearer.key)
                    && self.has_scope(bearer)
            }
            Principal::Stranger | Principal::Local | Principal::Holder { .. } => true,
        }
    }

    /// The users that have the name of this key.
    fn users_of<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a str> {
        let named = self
            .keys
            .iter()
            .filter(move |(name, own)| own == key && self.users.contains_key(name));
        named.map(|(name, _)| name.as_str())
    }

    fn has_scope(&self, bearer: &Bearer) -> bool {
        matches!(bearer.scope, Scope::Named(_)) || self.users_of(&bearer.key).next().is_some()
    }

    fn bearer_rights(&self, bearer: &Bearer, database: &str) -> Rights {
        match &bearer.scope {
            Scope::Named(grants) => grants.rights(database),
            Scope::OfKey(most) => {
                let levels = self
                    .users_of(&bearer.key)
                    .map(|name| self.grants_of(name).on(database));
                let mut grants = Grants::default();
                grants.allow(database, levels.max().unwrap_or_default().min(*most));
                grants.rights(database)
            }
        }
    }

    /// Returns the principal's rights on a database at `now`, in seconds since the Unix epoch.
    #[must_use]
    pub fn rights(&self, principal: &Principal, database: &str, now: u64) -> Rights {
        match principal {
            Principal::Local => Rights::ALL,
            Principal::Holder {
                name,
                is_node: true,
            } if self.is_node(name.as_deref()) => Rights::ALL,
            Principal::Stranger => self.public_rights(database),
            Principal::Holder { .. } if self.is_empty() => Rights::ALL,
            Principal::Holder { name, .. } => {
                self.user_rights(name.as_deref().unwrap_or_default(), database)
            }
            Principal::User { name, password } if self.password(name) == Some(password) => {
                self.user_rights(name, database)
            }
            Principal::User { .. } => self.public_rights(database),
            Principal::Token(hash) => match self.tokens.get(hash) {
                Some(issued) if issued.is_valid_at(now) => self.user_rights(&issued.user, database),
                _ => self.public_rights(database),
            },
            Principal::Bearer(bearer) if self.is_current(principal, now) => {
                self.with_public_rights(self.bearer_rights(bearer, database), database)
            }
            Principal::Bearer(_) => self.public_rights(database),
        }
    }

    /// Returns the name under which a principal may be shown to others at `now`, in seconds since the Unix epoch: the
    /// user name or the certificate's subject. Signed tokens, nodes and local processes have no name, and neither has a
    /// user whose password or token is no longer valid.
    #[must_use]
    pub fn name_of<'a>(&'a self, principal: &'a Principal, now: u64) -> Option<&'a str> {
        match principal {
            Principal::User { name, password } if self.password(name) == Some(password) => {
                Some(name)
            }
            Principal::Holder {
                name: Some(name),
                is_node,
            } if !is_node || self.is_user_name(name) => Some(name),
            Principal::Token(hash) => {
                let issued = self
                    .tokens
                    .get(hash)
                    .filter(|issued| issued.is_valid_at(now))?;
                self.users
                    .contains_key(&issued.user)
                    .then_some(&*issued.user)
            }
            _ => None,
        }
    }

    /// Returns the first second since the Unix epoch at which the principal's token has expired, if it ever expires.
    #[must_use]
    pub fn expiry(&self, principal: &Principal) -> Option<u64> {
        match principal {
            Principal::Token(hash) => self.tokens.get(hash)?.until,
            Principal::Bearer(bearer) => bearer.expiry(),
            _ => None,
        }
    }

    fn grants_of(&self, name: &str) -> &Grants {
        self.grants.get(name).unwrap_or(Grants::NONE)
    }

    /// The grants that apply to all clients, including anonymous ones. A user of that name does not share its own.
    fn public(&self) -> &Grants {
        match self.users.contains_key(EVERY) {
            true => Grants::NONE,
            false => self.grants_of(EVERY),
        }
    }

    fn user_rights(&self, name: &str, database: &str) -> Rights {
        match self.users.contains_key(name) {
            true => self.with_public_rights(self.grants_of(name).rights(database), database),
            false => self.public_rights(database),
        }
    }

    fn public_rights(&self, database: &str) -> Rights {
        Rights {
            // Read access to all databases includes listing them.
            status: self.public().on(EVERY) > Level::None,
            ..self.public().rights(database)
        }
    }

    fn with_public_rights(&self, own: Rights, database: &str) -> Rights {
        let all = self.public().rights(database);
        Rights {
            database: own.database.max(all.database),
            status: own.status,
            cluster: own.cluster || all.cluster,
        }
    }
}

impl IssuedToken {
    fn is_valid_at(&self, now: u64) -> bool {
        self.until.is_none_or(|until| now < until)
    }
}

#[cfg(all(test, feature = "authentication"))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::schema::DATABASE;
    use crate::token::Token;

    fn account(name: &str, password: &str) -> Entry {
        let (name, password) = (name.into(), Some(password.into()));
        Entry::User { name, password }
    }

    fn grant(user: &str, database: &str, level: Level) -> Entry {
        let (user, database) = (user.into(), database.into());
        Entry::Grant {
            user,
            database,
            level,
        }
    }

    fn directory() -> Directory {
        let mut directory = Directory::default();
        for entry in [
            account("root", "the hash of root"),
            grant("root", EVERY, Level::Admin),
            grant("bob", "shop", Level::Write),
            account("bob", "the hash of bob"),
            grant(EVERY, "news", Level::Read),
            grant("eve", "shop", Level::Admin),
        ] {
            directory.insert(entry);
        }
        directory
    }

    fn user(name: &str) -> Principal {
        Principal::User {
            name: name.into(),
            password: format!("the hash of {name}"),
        }
    }

    fn level(directory: &Directory, principal: &Principal, database: &str) -> Level {
        directory.rights(principal, database, 0).database
    }

    /// Each user has their own grants plus the public ones, and nothing else.
    #[test]
    fn users() {
        let mut directory = directory();
        let [root, bob, eve] = ["root", "bob", "eve"].map(user);
        assert_eq!(directory.rights(&root, DATABASE, 0), Rights::ALL);
        assert_eq!(level(&directory, &bob, "shop"), Level::Write);
        assert_eq!(level(&directory, &bob, "news"), Level::Read);
        assert_eq!(level(&directory, &bob, "other"), Level::None);
        let rights = directory.rights(&bob, DATABASE, 0);
        assert!(rights.status && !rights.cluster && rights.database == Level::None);
        for nobody in [eve, Principal::Stranger] {
            assert_eq!(level(&directory, &nobody, "shop"), Level::None);
            assert_eq!(level(&directory, &nobody, "news"), Level::Read);
            let rights = directory.rights(&nobody, "news", 0);
            assert!(!rights.status && !rights.cluster);
        }
        assert_eq!(
            directory.rights(&Principal::Local, DATABASE, 0),
            Rights::ALL
        );
        assert_eq!(directory.name_of(&bob, 0), Some("bob"));
        // A login becomes invalid when the password changes.
        assert!(directory.is_current(&bob, 0));
        directory.insert(account("bob", "another"));
        assert!(!directory.is_current(&bob, 0));
        assert_eq!(level(&directory, &bob, "shop"), Level::None);
        for nobody in [&bob, &Principal::Stranger, &Principal::Local] {
            assert_eq!(directory.name_of(nobody, 0), None);
        }
    }

    /// A cluster whose users cannot be read does not become open to all clients.
    #[test]
    fn corrupt_directory_is_not_empty() {
        let mut directory = Directory::default();
        directory.insert(Entry::Unreadable);
        assert!(!directory.is_empty());
    }

    /// A signed token that names no database has the grants of the user with its key's name, but never administers.
    #[test]
    fn signed_tokens_need_a_scope() {
        use crate::jwt::tests::{ALL, ONE, RAW};

        let mut directory = directory();
        let key = |name: &str| Entry::Key {
            name: name.into(),
            key: Key::read(RAW).unwrap(),
        };
        // A removed user lends no grants.
        directory.insert(key("eve"));
        assert_eq!(directory.check_token(ALL, 0), Err(TokenError::Unscoped));
        let named = directory.check_token(ONE, 0).unwrap();
        assert_eq!(level(&directory, &named, "shop"), Level::Read);

        directory.insert(key("bob"));
        let bearer = directory.check_token(ALL, 0).unwrap();
        let levels =
            |it: &Directory| ["shop", "other", DATABASE].map(|name| level(it, &bearer, name));
        assert_eq!(levels(&directory), [Level::Write, Level::None, Level::None]);
        directory.remove(&key("bob"));
        assert_eq!(levels(&directory), [Level::None; 3]);
        assert!(!directory.is_current(&bearer, 0));
        directory.insert(key("root"));
        assert_eq!(
            levels(&directory),
            [Level::Write, Level::Write, Level::None]
        );
        assert!(!directory.rights(&bearer, EVERY, 0).cluster);
    }

    /// A certificate authenticates the user of the same name. Nodes have all rights, as has every trusted certificate
    /// if there are no users.
    #[test]
    fn holders() {
        let holder = |name: &str, is_node| Principal::Holder {
            name: Some(name.into()),
            is_node,
        };
        let none = Directory::default();
        assert!(none.is_empty());
        assert_eq!(none.rights(&holder("x", false), DATABASE, 0), Rights::ALL);
        assert_eq!(none.name_of(&holder("x", false), 0), Some("x"));
        assert_eq!(none.name_of(&holder("x", true), 0), None);
        assert_eq!(
            none.rights(&Principal::Stranger, "shop", 0),
            Rights::default()
        );
        let some = directory();
        assert_eq!(level(&some, &holder("bob", false), "shop"), Level::Write);
        assert_eq!(
            some.rights(&holder("x", false), "shop", 0),
            Rights::default()
        );
        assert_eq!(some.rights(&holder("x", true), "shop", 0), Rights::ALL);
        // Key usages add nothing to a user's rights, or to those of a removed user.
        for name in ["bob", "eve"] {
            let rights = |is_node| some.rights(&holder(name, is_node), "shop", 0);
            assert_eq!(rights(true), rights(false), "{name}");
            assert!(!rights(true).cluster, "{name}");
        }
        assert_eq!(some.name_of(&holder("bob", true), 0), Some("bob"));
    }

    /// A token authenticates its user until it expires or is revoked, which also affects clients that presented it
    /// earlier.
    #[test]
    fn tokens() {
        let mut directory = directory();
        let token = Token::random().unwrap();
        let hash = *TokenHash::of(token.as_str()).as_bytes();
        let (user, until) = ("bob".into(), Some(100));
        let entry = Entry::Token { hash, user, until };
        directory.insert(entry.clone());
        let bearer = directory.bearer(token.as_str(), 99).unwrap();
        let level = |now| directory.rights(&bearer, "shop", now).database;
        assert_eq!((level(99), level(100)), (Level::Write, Level::None));
        let name = |now| directory.name_of(&bearer, now);
        assert_eq!((name(99), name(100)), (Some("bob"), None));
        assert_eq!(
            directory.bearer(token.as_str(), 100),
            Err(InvalidToken::Expired)
        );
        assert_eq!(directory.bearer("guessed", 0), Err(InvalidToken::Unknown));
        directory.remove(&entry);
        assert_eq!(directory.rights(&bearer, "shop", 0).database, Level::None);
    }
}
