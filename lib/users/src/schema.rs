//! How a cluster keeps its users: as rows of a database of its own.
//!
//! It is replicated like any other, so that every node knows the users, also one that finds no leader, and snapshots and copies of
//! data directories have them. `docs/formats-node.md` has the tables for those who write to them by other means.

/// The database's name.
pub const DATABASE: &str = "ferrolite.users";

/// The database that lists whose changes are captured, and how far they were delivered.
pub const CHANGES_DATABASE: &str = "ferrolite.changes";

/// Whether a database is one of the cluster's own. Case is ignored, as some file systems ignore it.
#[must_use]
pub fn is_internal(database: &str) -> bool {
    let mut internal = [DATABASE, CHANGES_DATABASE].into_iter();
    internal.any(|name| name.eq_ignore_ascii_case(database))
}

/// In place of a database's name: every one. In place of a user's: everybody, whether or not they say who they are.
pub const EVERY: &str = "*";

/// Makes the tables that are missing.
pub const TABLES: [&str; 4] = [
    "CREATE TABLE IF NOT EXISTS user (name TEXT NOT NULL PRIMARY KEY, password TEXT)",
    "CREATE TABLE IF NOT EXISTS allowed (user TEXT NOT NULL, database TEXT NOT NULL, level TEXT NOT NULL, PRIMARY KEY (user, database))",
    "CREATE TABLE IF NOT EXISTS token (hash BLOB NOT NULL PRIMARY KEY, user TEXT NOT NULL, name TEXT NOT NULL, until INTEGER)",
    "CREATE TABLE IF NOT EXISTS public_key (name TEXT NOT NULL PRIMARY KEY, bytes BLOB NOT NULL)",
];

/// Gives somebody another password, by its hash. With their own name, and these very words, every user may do that who has logged in with
/// the old one.
pub const CHANGE_PASSWORD: &str = "UPDATE user SET password = ? WHERE name = ?";

/// Reads all of them, in one snapshot: which table a row is from, and its columns.
pub const READ: &str = "SELECT 'user', name, password, NULL FROM user \
    UNION ALL SELECT 'allowed', user, database, level FROM allowed \
    UNION ALL SELECT 'token', user, hash, until FROM token \
    UNION ALL SELECT 'public_key', name, bytes, NULL FROM public_key";
