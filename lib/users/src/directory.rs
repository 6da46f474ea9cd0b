//! The users of a cluster, as a node has them in memory.

use std::collections::{HashMap, HashSet};

use crate::jwt::{self, Bearer, InvalidToken, Key, TokenError};
use crate::rights::{Grants, Level, Rights};
use crate::schema::EVERY;
use crate::token::TokenHash;

/// Who somebody has turned out to be.
///
/// What they may do is asked of the [`Directory`] each time: it may have changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Principal {
    /// Nobody that the cluster knows.
    #[default]
    Stranger,
    /// A program on the machine of the node, which the system lets in.
    Local,
    /// Who has shown a certificate that the cluster trusts.
    Holder {
        /// Whose it is.
        name: Option<String>,
        /// Its key usages and names are those of a node. It gets all rights unless it has a [user's name](Directory::is_user_name).
        is_node: bool,
    },
    /// Who knows a user's password, for as long as it is the one with this hash.
    User {
        /// The user.
        name: String,
        /// The hash.
        password: String,
    },
    /// Who has a random token, of which this is the hash.
    Token([u8; 32]),
    /// Who has a signed one.
    Bearer(Bearer),
}

#[derive(Debug, Default)]
struct User {
    password: Option<String>,
    grants: Grants,
}

#[derive(Debug)]
struct IssuedToken {
    user: String,
    until: Option<u64>,
}

/// The users of a cluster, as a node has them in memory.
#[derive(Debug, Default)]
pub struct Directory {
    users: HashMap<String, User>,
    /// What everybody may do.
    public: Grants,
    tokens: HashMap<[u8; 32], IssuedToken>,
    keys: Vec<Key>,
    /// Accepted values of a signed token's `aud` claim.
    audiences: Vec<String>,
    /// The names of removed users.
    removed: HashSet<String>,
    is_corrupt: bool,
}

impl Directory {
    /// Adds a user, with the hash of the password if there is one.
    pub fn add_user(&mut self, name: String, password: Option<String>) {
        self.users.entry(name).or_default().password = password;
    }

    /// Allows a user something, if there is one of that name [already](Self::add_user); or [everybody](EVERY).
    /// Any other name is recorded as that of a removed user.
    pub fn allow(&mut self, user: &str, database: String, level: Level) {
        let grants = match self.users.get_mut(user) {
            Some(user) => &mut user.grants,
            None if user == EVERY => &mut self.public,
            None => {
                self.removed.insert(user.to_owned());
                return;
            }
        };
        grants.allow(database, level);
    }

    /// Adds a user's token, and when it ends, in seconds since 1970.
    pub fn add_token(&mut self, hash: [u8; 32], user: String, until: Option<u64>) {
        self.tokens.insert(hash, IssuedToken { user, until });
    }

    /// Adds a key with which tokens are signed.
    pub fn add_key(&mut self, key: Key) {
        self.keys.push(key);
    }

    /// Sets the audiences that signed tokens may name. By default a token that names one is rejected.
    pub fn accept_audiences(&mut self, audiences: Vec<String>) {
        self.audiences = audiences;
    }

    /// Whether this is the name of a user or of a removed user. Removing a user must not turn the user's certificate into a node's.
    #[must_use]
    pub fn is_user_name(&self, name: &str) -> bool {
        self.users.contains_key(name) || !self.is_empty() && self.removed.contains(name)
    }

    fn is_node(&self, name: Option<&str>) -> bool {
        name.is_none_or(|name| !self.is_user_name(name))
    }

    /// A user or a key cannot be read. There is somebody to be told from others all the same.
    pub fn note_damage(&mut self) {
        self.is_corrupt = true;
    }

    /// Whether there is nobody to be told from others.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.keys.is_empty() && !self.is_corrupt
    }

    /// The hash of a user's password, if both exist.
    #[must_use]
    pub fn password(&self, name: &str) -> Option<&str> {
        self.users.get(name)?.password.as_deref()
    }

    /// Who has this token.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn bearer(&self, token: &str, now: u64) -> Result<Principal, InvalidToken> {
        self.check_token(token, now).map_err(|error| match error {
            TokenError::Invalid(why) => why,
            TokenError::Audience => InvalidToken::Unknown,
        })
    }

    /// Like [`bearer`](Self::bearer), with a more precise error.
    ///
    /// # Errors
    /// Why the token is rejected.
    pub fn check_token(&self, token: &str, now: u64) -> Result<Principal, TokenError> {
        let hash = *TokenHash::of(token).as_bytes();
        match self.tokens.get(&hash) {
            Some(issued) if issued.is_valid_at(now) => Ok(Principal::Token(hash)),
            Some(_) => Err(InvalidToken::Expired.into()),
            None => jwt::check(token, &self.keys, &self.audiences, now).map(Principal::Bearer),
        }
    }

    /// What somebody may do with a database, at a moment in seconds since 1970.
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
            Principal::Bearer(bearer)
                if bearer.is_valid_at(now) && self.keys.contains(&bearer.key) =>
            {
                self.with_public_rights(bearer.grants.rights(database), database)
            }
            Principal::Bearer(_) => self.public_rights(database),
        }
    }

    /// By which name others may be told of somebody, at a moment in seconds since 1970: that of the user, or on the certificate. Whoever
    /// has a signed token, or comes as a node or from its machine, has none, and neither has a user whose password or token is no
    /// longer good.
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

    /// The first second since 1970 at which a person's token has expired, if it ever does.
    #[must_use]
    pub fn expiry(&self, principal: &Principal) -> Option<u64> {
        match principal {
            Principal::Token(hash) => self.tokens.get(hash)?.until,
            Principal::Bearer(bearer) => bearer.expiry(),
            _ => None,
        }
    }

    fn user_rights(&self, name: &str, database: &str) -> Rights {
        match self.users.get(name) {
            Some(user) => self.with_public_rights(user.grants.rights(database), database),
            None => self.public_rights(database),
        }
    }

    fn public_rights(&self, database: &str) -> Rights {
        Rights {
            // Who may read all of them knows which there are.
            status: self.public.on(EVERY) > Level::None,
            ..self.public.rights(database)
        }
    }

    fn with_public_rights(&self, own: Rights, database: &str) -> Rights {
        let all = self.public.rights(database);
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::schema::DATABASE;
    use crate::token::Token;

    fn directory() -> Directory {
        let mut directory = Directory::default();
        for name in ["root", "bob"] {
            directory.add_user(name.into(), Some(format!("the hash of {name}")));
        }
        directory.allow("root", EVERY.into(), Level::Admin);
        directory.allow("bob", "shop".into(), Level::Write);
        directory.allow(EVERY, "news".into(), Level::Read);
        directory.allow("eve", "shop".into(), Level::Admin);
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

    /// Each gets what they were given, what everybody may, and nothing else.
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
        // Who has shown a password that was changed since.
        directory.add_user("bob".into(), Some("another".into()));
        assert_eq!(level(&directory, &bob, "shop"), Level::None);
        for nobody in [&bob, &Principal::Stranger, &Principal::Local] {
            assert_eq!(directory.name_of(nobody, 0), None);
        }
    }

    /// Protects: a cluster whose users cannot be read is not open to everybody.
    #[test]
    fn corrupt_directory_is_not_empty() {
        let mut directory = Directory::default();
        directory.note_damage();
        assert!(!directory.is_empty());
    }

    /// A certificate's holder is the user of that name; without any users every trusted one may do all. So may nodes.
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

    /// Protects: a token stands for its user until it ends or is taken back, also for who has shown it before.
    #[test]
    fn tokens() {
        let mut directory = directory();
        let token = Token::random().unwrap();
        let hash = *TokenHash::of(token.as_str()).as_bytes();
        directory.add_token(hash, "bob".into(), Some(100));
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
        directory.tokens.clear();
        assert_eq!(directory.rights(&bearer, "shop", 0).database, Level::None);
    }
}
