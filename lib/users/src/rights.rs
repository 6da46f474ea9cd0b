//! What somebody may do.

use std::collections::BTreeMap;
use std::fmt;

use crate::schema::{EVERY, is_internal};

/// What somebody may do with a database. Each level holds those before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// Nothing.
    #[default]
    None,
    /// Read it, and copy it.
    Read,
    /// Change it, its schema included.
    Write,
    /// Replace and delete it.
    Admin,
}

impl Level {
    /// All of them, from the least to the most.
    pub const ALL: [Self; 4] = [Self::None, Self::Read, Self::Write, Self::Admin];

    /// Its name, as users and the schema write it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }

    /// The level of that name.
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

/// What somebody may do with which database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Grants(BTreeMap<String, Level>);

impl Grants {
    /// Allows `level` on a database, or on [every](EVERY) one.
    pub fn allow(&mut self, database: impl Into<String>, level: Level) {
        let known = self.0.entry(database.into()).or_default();
        *known = level.max(*known);
    }

    /// What is allowed on a database: the more of what was said of it, and of every one.
    #[must_use]
    pub fn on(&self, database: &str) -> Level {
        let granted = |of: &str| self.0.get(of).copied().unwrap_or_default();
        granted(database).max(granted(EVERY))
    }

    /// The databases that something was said of, and what.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Level)> {
        self.0.iter().map(|(database, level)| (&**database, *level))
    }

    /// The rights of one of whom a cluster knows this.
    #[must_use]
    pub fn rights(&self, database: &str) -> Rights {
        let administers = self.on(EVERY) == Level::Admin;
        Rights {
            // The cluster's own databases hold password hashes and the names of other databases, and they control who may do what.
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

/// What somebody may do. By default nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rights {
    /// With the database in question.
    pub database: Level,
    /// See how nodes are, and which databases there are.
    pub status: bool,
    /// Change who the members are, who leads, and who the users are.
    pub cluster: bool,
}

impl Rights {
    /// Everything, as everybody may where there are no users.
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

    /// Names are what scripts write and rows hold.
    #[test]
    fn names() {
        for level in Level::ALL {
            assert_eq!(Level::of_name(level.name()), Some(level));
        }
        assert_eq!(Level::of_name("Read"), None);
        assert!(Level::None < Level::Read && Level::Write < Level::Admin);
    }

    /// Protects: nobody but who administers the cluster reaches its own databases, whatever they were given on databases.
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
