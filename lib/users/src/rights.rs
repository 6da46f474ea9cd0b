//! Permissions: access levels, grants and the resulting rights.

use std::collections::BTreeMap;
use std::fmt;

use crate::schema::{EVERY, is_internal, prefix};

/// The level of access to a database. Each level includes the lower ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// No access.
    #[default]
    None,
    /// Read and copy the database.
    Read,
    /// Modify the database, including its schema.
    Write,
    /// Replace and delete the database.
    Admin,
}

impl Level {
    /// All levels, in ascending order.
    pub const ALL: [Self; 4] = [Self::None, Self::Read, Self::Write, Self::Admin];

    /// Returns the name that commands and the schema use.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }

    /// Returns the level with this name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.name() == name)
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The access levels of one user, by database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Grants {
    names: BTreeMap<String, Level>,
    prefixes: BTreeMap<String, Level>,
}

impl Grants {
    pub(crate) const NONE: &Self = &Self {
        names: BTreeMap::new(),
        prefixes: BTreeMap::new(),
    };

    /// Grants `level` on a database, or on [every](EVERY) database.
    pub fn allow(&mut self, database: impl Into<String>, level: Level) {
        let known = self.names.entry(database.into()).or_default();
        *known = level.max(*known);
    }

    /// Like [`allow`](Self::allow), but `database` may also stand for a [prefix]. The names in a signed token never do, because
    /// its issuer may let tenants choose them.
    pub fn allow_by_prefix(&mut self, database: String, level: Level) {
        match prefix(&database).filter(|it| !it.is_empty()) {
            Some(prefix) => {
                let known = self.prefixes.entry(prefix.to_owned()).or_default();
                *known = level.max(*known);
            }
            None => self.allow(database, level),
        }
    }

    /// Undoes [`allow_by_prefix`](Self::allow_by_prefix). Returns whether no grant is left.
    pub(crate) fn revoke(&mut self, database: &str) -> bool {
        match prefix(database).filter(|it| !it.is_empty()) {
            Some(prefix) => self.prefixes.remove(prefix),
            None => self.names.remove(database),
        };
        self == Self::NONE
    }

    /// Returns the level on a database: the highest of the grants on its name, its prefixes and every database.
    #[must_use]
    pub fn on(&self, database: &str) -> Level {
        let granted = |of: &str| self.names.get(of).copied().unwrap_or_default();
        let prefixes = self.prefixes.iter();
        let covering = prefixes.filter(|(prefix, _)| database.starts_with(prefix.as_str()));
        let by_name = granted(database).max(granted(EVERY));
        covering.map(|(_, level)| *level).fold(by_name, Level::max)
    }

    /// Iterates over the databases that have a grant, with their levels.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Level)> {
        self.names
            .iter()
            .map(|(database, level)| (&**database, *level))
    }

    /// Returns the rights of an authenticated user with these grants.
    #[must_use]
    pub fn rights(&self, database: &str) -> Rights {
        let administers = self.on(EVERY) == Level::Admin;
        Rights {
            // The internal databases hold password hashes and the names of other databases, and they control
            // permissions.
            database: if is_internal(database) && !administers {
                Level::None
            } else {
                self.on(database)
            },
            status: true,
            cluster: administers,
        }
    }
}

/// The effective permissions of a principal. The default permits nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rights {
    /// The level of access to the requested database.
    pub database: Level,
    /// Permission to read the status of nodes and to list databases.
    pub status: bool,
    /// Permission to change the membership, the leader and the users.
    pub cluster: bool,
}

impl Rights {
    /// All permissions, which every client has in a cluster without users.
    pub const ALL: Self = Self {
        database: Level::Admin,
        status: true,
        cluster: true,
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::{CHANGES_DATABASE, DATABASE};

    /// Level names must round-trip, because scripts and stored rows use them.
    #[test]
    fn names() {
        for level in Level::ALL {
            assert_eq!(Level::of_name(level.name()), Some(level));
        }
        assert_eq!(Level::of_name("Read"), None);
        assert!(Level::None < Level::Read && Level::Write < Level::Admin);
    }

    #[test]
    fn a_prefix_covers_only_its_names() {
        let mut grants = Grants::default();
        for (database, level) in [
            ("shop_*", Level::Read),
            ("shop_eu_*", Level::Write),
            ("ferrolite.*", Level::Admin),
            ("**", Level::Admin),
            ("*_1", Level::Admin),
        ] {
            grants.allow_by_prefix(database.to_owned(), level);
        }
        grants.allow("signed*", Level::Write);
        for (name, level) in [
            ("shop_1", Level::Read),
            ("shop_eu_1", Level::Write),
            ("shop", Level::None),
            ("Shop_1", Level::None),
            ("my_shop_1", Level::None),
            ("signed_1", Level::None),
            (EVERY, Level::None),
            (DATABASE, Level::None),
        ] {
            let rights = grants.rights(name);
            assert_eq!((rights.database, rights.cluster), (level, false), "{name}");
        }
    }

    /// Only cluster administrators can access the internal databases, whatever other grants a user has.
    #[test]
    fn internal_databases_belong_to_administrators() {
        let mut grants = Grants::default();
        grants.allow(EVERY, Level::Write);
        grants.allow(DATABASE, Level::Admin);
        grants.allow("shop", Level::Read);
        for name in [
            DATABASE,
            "Ferrolite.Users",
            CHANGES_DATABASE,
            "FERROLITE.CHANGES",
        ] {
            assert_eq!(grants.rights(name).database, Level::None);
        }
        assert_eq!(grants.rights("shop").database, Level::Write);
        assert_eq!(grants.rights("ferrolite.db").database, Level::Write);
        assert!(!grants.rights("shop").cluster);
        grants.allow(EVERY, Level::Admin);
        assert_eq!(grants.rights(DATABASE), Rights::ALL);
    }
}
