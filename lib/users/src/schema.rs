//! The schema of the internal database in which a cluster stores its users.
//!
//! The database is replicated like any other. Every node therefore knows the users, even without a leader, and
//! snapshots and copies of data directories include them. `node/FORMATS.md` documents the tables for tools that
//! write to them directly.

/// The name of the users database.
pub const DATABASE: &str = "ferrolite.users";

/// The internal database that lists the databases with change data capture, and their delivery positions.
pub const CHANGES_DATABASE: &str = "ferrolite.changes";

/// The internal database with the pages that libSQL's embedded replicas download.
pub const REPLICAS_DATABASE: &str = "ferrolite.replicas";

/// The internal database with the size limits and write blocks of the others.
pub const LIMITS_DATABASE: &str = "ferrolite.limits";

/// Returns whether a database is internal to the cluster. The comparison ignores case, because some file systems do.
#[must_use]
pub fn is_internal(database: &str) -> bool {
    [
        DATABASE,
        CHANGES_DATABASE,
        REPLICAS_DATABASE,
        LIMITS_DATABASE,
    ]
    .iter()
    .any(|name| name.eq_ignore_ascii_case(database))
}

/// The wildcard. As a database name it means every database; as a user name it means all clients, including anonymous
/// ones.
pub const EVERY: &str = "*";

/// If the database of a grant stands for all names with a prefix, as `shop_*` does, returns that prefix.
#[must_use]
pub fn prefix(database: &str) -> Option<&str> {
    let prefix = database.strip_suffix('*')?;
    (!prefix.contains('*')).then_some(prefix)
}

/// The statements that create any missing tables and indexes.
pub const TABLES: [&str; 6] = [
    "CREATE TABLE IF NOT EXISTS user (name TEXT NOT NULL PRIMARY KEY, password TEXT)",
    "CREATE TABLE IF NOT EXISTS allowed (user TEXT NOT NULL, database TEXT NOT NULL, level TEXT NOT NULL, PRIMARY KEY (user, database))",
    "CREATE TABLE IF NOT EXISTS token (hash BLOB NOT NULL PRIMARY KEY, user TEXT NOT NULL, name TEXT NOT NULL, until INTEGER)",
    "CREATE TABLE IF NOT EXISTS public_key (name TEXT NOT NULL PRIMARY KEY, bytes BLOB NOT NULL)",
    "CREATE INDEX IF NOT EXISTS allowed_database ON allowed (database, level)",
    "CREATE INDEX IF NOT EXISTS token_user ON token (user)",
];

/// Sets a user's password hash. A user who has logged in by password may run exactly this statement for their own name.
pub const CHANGE_PASSWORD: &str = "UPDATE user SET password = ? WHERE name = ?";

/// The tables and their columns that determine who has access.
pub const COLUMNS: [(&str, &[&str]); 4] = [
    ("user", &["name", "password"]),
    ("allowed", &["user", "database", "level"]),
    ("token", &["user", "hash", "until"]),
    ("public_key", &["name", "bytes"]),
];
