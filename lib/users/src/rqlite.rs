//! Import of rqlite's user file (`-auth`).
//!
//! The file holds plaintext passwords. Its permissions are mapped to one level on all databases, and differences are
//! reported as notes:
//!
//! | rqlite | Ferrolite |
//! |---|---|
//! | `all` | admin |
//! | `execute`, `load` | write |
//! | `query`, `backup` | read |
//! | `status`, `ready`, `ui` | allowed for every user |
//! | `join…`, `remove`, `snapshot`, `leader-ops` | allowed only for administrators |

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::rights::Level;
use crate::schema::EVERY;

/// A user from rqlite's user file.
#[derive(Clone, PartialEq, Eq)]
pub struct ImportedUser {
    /// The user name, or [`EVERY`] for all clients.
    pub name: String,
    /// The password, in plaintext or as an Argon2 hash.
    pub password: Option<String>,
    /// The user's level of access to all databases.
    pub level: Level,
    /// Descriptions of the permissions that have no exact equivalent.
    pub notes: Vec<String>,
}

/// Omits the password.
impl fmt::Debug for ImportedUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ImportedUser")
            .field("name", &self.name)
            .field("level", &self.level)
            .field("notes", &self.notes)
            .finish_non_exhaustive()
    }
}

/// An error in parsing rqlite's user file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file does not have the expected JSON format.
    #[error("not an rqlite users file: {0}")]
    Format(#[from] serde_json::Error),
    /// A user has no name.
    #[error("a user has no name")]
    Nameless,
    /// Two users have the same name.
    #[error("there are two users named {0:?}")]
    Twice(String),
}

#[derive(Deserialize)]
struct Entry {
    // Go, and therefore rqlite, ignores the case of keys.
    #[serde(alias = "Username")]
    username: String,
    #[serde(default, alias = "Password")]
    password: String,
    #[serde(default, alias = "Perms")]
    perms: Vec<String>,
    #[serde(flatten)]
    unknown: BTreeMap<String, IgnoredAny>,
}

/// Parses rqlite's user file.
///
/// # Errors
/// Returns an [`Error`](enum@Error) if the file is malformed, or a user name is empty or duplicated.
pub fn read(file: &str) -> Result<Vec<ImportedUser>, Error> {
    let entries: Vec<Entry> = serde_json::from_str(file)?;
    let mut names = BTreeSet::new();
    let mut users = Vec::with_capacity(entries.len());
    for entry in entries {
        if entry.username.is_empty() {
            return Err(Error::Nameless);
        }
        if !names.insert(entry.username.clone()) {
            return Err(Error::Twice(entry.username));
        }
        users.push(entry.into_user());
    }
    Ok(users)
}

impl Entry {
    fn into_user(self) -> ImportedUser {
        let has = |permission: &str| self.perms.iter().any(|known| known == permission);
        let is_everybody = self.username == EVERY;
        let mut level = Level::None;
        let ignored = |key| format!("ignored the unknown key {key:?}");
        let mut notes: Vec<String> = self.unknown.keys().map(ignored).collect();
        for permission in &self.perms {
            let (gives, note) = match permission.as_str() {
                "all" => (Level::Admin, None),
                "execute" | "load" if has("query") || has("all") => (Level::Write, None),
                "execute" | "load" => (Level::Write, Some("write access includes read access")),
                "query" | "backup" => (Level::Read, None),
                "status" | "ui" if is_everybody => (
                    Level::None,
                    Some("cluster status requires an authenticated user"),
                ),
                "status" | "ready" | "ui" => (Level::None, None),
                "join" | "join-read-only" | "join-read-replica" | "remove" | "snapshot"
                | "leader-ops"
                    if has("all") =>
                {
                    (Level::None, None)
                }
                "join" | "join-read-only" | "join-read-replica" | "remove" | "snapshot"
                | "leader-ops" => (Level::None, Some("requires a cluster administrator")),
                _ => (Level::None, Some("unknown permission")),
            };
            level = level.max(gives);
            notes.extend(note.map(|note| format!("{permission}: {note}")));
        }
        ImportedUser {
            password: (!is_everybody && !self.password.is_empty()).then_some(self.password),
            name: self.username,
            level,
            notes,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Imported users keep their permissions, and the differences are reported.
    #[test]
    fn permissions_are_mapped() {
        let file = r#"[
            {"username": "bob", "password": "secret1", "perms": ["all"]},
            {"username": "mary", "password": "secret2", "perms": ["query", "backup", "join"]},
            {"username": "app", "password": "secret3", "perms": ["execute", "query", "status"]},
            {"username": "*", "perms": ["status", "ready"]}
        ]"#;
        let users = read(file).unwrap();
        let seen: Vec<_> = users
            .iter()
            .map(|user| {
                (
                    &*user.name,
                    user.password.as_deref(),
                    user.level,
                    user.notes.len(),
                )
            })
            .collect();
        let expected = [
            ("bob", Some("secret1"), Level::Admin, 0),
            ("mary", Some("secret2"), Level::Read, 1),
            ("app", Some("secret3"), Level::Write, 0),
            ("*", None, Level::None, 1),
        ];
        assert_eq!(seen, expected);
        assert!(!format!("{users:?}").contains("secret"));
    }

    /// Malformed files and empty or duplicate names are rejected.
    #[test]
    fn invalid_files_are_rejected() {
        assert!(matches!(read("{}"), Err(Error::Format(_))));
        assert!(matches!(
            read(r#"[{"username": ""}]"#),
            Err(Error::Nameless)
        ));
        let twice = r#"[{"username": "a"}, {"username": "a"}]"#;
        assert!(matches!(read(twice), Err(Error::Twice(_))));
    }
}
