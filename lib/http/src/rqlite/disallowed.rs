//! The PRAGMAs that rqlite's API refuses.

use crate::execution::sql::pragma;

/// PRAGMAs that would interfere with the node's storage, and whether each is disallowed only with a value.
const DISALLOWED: [(&str, bool); 5] = [
    ("journal_mode", true),
    ("wal_checkpoint", false),
    ("wal_autocheckpoint", true),
    ("synchronous", true),
    ("query_only", true),
];
pub(super) const DISALLOWED_PRAGMA: &str = "disallowed pragma";

/// Whether the statement is a disallowed PRAGMA.
pub(super) fn is_disallowed(sql: &str) -> bool {
    pragma(sql).is_some_and(|(name, value)| {
        let mut disallowed = DISALLOWED.iter();
        disallowed.any(|(known, by_value)| name == *known && (value.is_some() || !by_value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The five disallowed PRAGMAs are recognized in any spelling, and no others are.
    #[test]
    fn pragmas() {
        for sql in [
            "PRAGMA journal_mode=WAL",
            " pragma main . \"journal_mode\" ( delete )",
            "/* x */ PRAGMA wal_checkpoint;",
            "PRAGMA wal_checkpoint(TRUNCATE)",
            "PRAGMA synchronous = OFF",
            "PRAGMA query_only=1",
            "PRAGMA [Query_Only]=1",
            "PRAGMA `query_only`=1",
            "PRAGMA 'query_only'=1",
        ] {
            assert!(is_disallowed(sql), "{sql}");
        }
        for sql in [
            "PRAGMA journal_mode;",
            "PRAGMA foreign_keys=ON",
            "SELECT 'PRAGMA query_only=1'",
            "",
            "PRAGMA",
        ] {
            assert!(!is_disallowed(sql), "{sql}");
        }
    }
}
