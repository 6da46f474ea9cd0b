//! Tests of PRAGMA parsing and planning.
#![allow(clippy::unwrap_used)]
use super::*;
use ferrolite_sql_runtime::error::code;

/// A PRAGMA is recognized in all its forms, and no other statement is mistaken for one.
#[test]
fn pragmas() {
    for (sql, name, value, rest) in [
        ("PRAGMA x", "x", None, ""),
        (
            " /* a */ pragma -- b\n main . X; SELECT 1",
            "X",
            None,
            " SELECT 1",
        ),
        ("pragma x=500", "x", Some("500"), ""),
        ("PRAGMA x = 'a b' ;", "x", Some("a b"), ""),
        ("PRAGMA \"x\"(off); -- c", "x", Some("off"), " -- c"),
        ("PRAGMA x =", "x", None, ""),
        ("PRAGMA x = -5 ; y", "x", Some("-5"), " y"),
        ("PRAGMA x(1.5)", "x", Some("1.5"), ""),
        ("PRAGMA x('a''b')", "x", Some("'a''b'"), ""),
        ("PRAGMA x y", "x", None, ""),
    ] {
        let found = pragma(sql).unwrap();
        assert_eq!((found.name, found.value), (name, value), "{sql}");
        assert_eq!(&sql[found.tail..], rest, "{sql}");
    }
    for sql in [
        "",
        "PRAGMA",
        "SELECT 1",
        "'pragma' x",
        "EXPLAIN PRAGMA x",
        "; PRAGMA x",
    ] {
        assert_eq!(pragma(sql), None, "{sql}");
    }
}

type Planned = (String, Option<(&'static str, i64)>, bool);

/// Plans a PRAGMA for a new session. Returns the engine's statement, the change, and whether the change is
/// session-specific.
fn plan(sql: &str) -> Result<Planned, ferrolite_sql_runtime::error::Error> {
    let pragma = pragma(sql).unwrap();
    let plan = Plan::new(sql, &pragma, &Settings::default(), || 7)?;
    let change = plan.change.map(|change| (change.name, change.value));
    Ok((plan.text.into_owned(), change, plan.is_session_specific))
}

/// Most applications set PRAGMAs to their fixed values at startup.
#[test]
fn fixed_values() {
    for (sql, text) in [
        ("PRAGMA journal_mode=WAL", "SELECT 'wal' AS journal_mode"),
        (
            "PRAGMA main.journal_mode('wal')",
            "SELECT 'wal' AS journal_mode",
        ),
        ("PRAGMA synchronous = NORMAL", "PRAGMA silence"),
        ("PRAGMA synchronous", "SELECT 2 AS synchronous"),
        (
            "PRAGMA locking_mode = normal",
            "SELECT 'normal' AS locking_mode",
        ),
        ("PRAGMA encoding = 'UTF-8'", "PRAGMA silence"),
        ("PRAGMA auto_vacuum = NONE", "PRAGMA silence"),
        ("PRAGMA page_size=4096;", "PRAGMA silence"),
        ("PRAGMA data_version", "SELECT 7 AS data_version"),
        ("PRAGMA mmap_size = 5", "SELECT 0 AS mmap_size"),
        ("PRAGMA capture_data_changes_conn('full')", "PRAGMA silence"),
        ("PRAGMA user_version = 5", "PRAGMA user_version = 5"),
        (
            "PRAGMA main.user_version('x')",
            "PRAGMA \"main\".user_version = 0",
        ),
        (
            "PRAGMA user_version = 99999999999",
            "PRAGMA user_version = 0",
        ),
        ("PRAGMA application_id = 0x10", "PRAGMA application_id = 16"),
        ("PRAGMA table_info", "PRAGMA silence"),
        (
            "PRAGMA temp.table_info(\"it's\")",
            "SELECT * FROM pragma_table_info WHERE arg = 'it''s' AND schema = 'temp'",
        ),
    ] {
        assert_eq!(plan(sql).unwrap(), (text.to_owned(), None, false), "{sql}");
    }
    for sql in [
        "pragma main.journal_mode = mvcc",
        "PRAGMA \"journal_mode\"('mvcc')",
        "PRAGMA [encoding] /* c */ = utf16",
        "PRAGMA secure_delete=1",
        "PRAGMA temp_store_directory = '/tmp'",
    ] {
        let error = plan(sql).unwrap_err();
        assert_eq!(error.code(), code::AUTH, "{sql}");
        assert!(error.to_string().starts_with("not authorized"), "{sql}");
    }
}

/// Values are parsed as in SQLite, and only a setting that changes behaviour excludes a session from group commit.
#[test]
fn settings() {
    for (sql, set, is_session_specific) in [
        ("PRAGMA busy_timeout = 5000", ("busy_timeout", 5000), false),
        ("PRAGMA busy_timeout = -1", ("busy_timeout", 0), false),
        ("PRAGMA foreign_keys = ON", ("foreign_keys", 1), false),
        ("PRAGMA foreign_keys = full", ("foreign_keys", 0), true),
        ("PRAGMA query_only(2)", ("query_only", 1), true),
        (
            "PRAGMA read_uncommitted = yes",
            ("read_uncommitted", 1),
            false,
        ),
        (
            "PRAGMA journal_size_limit = x",
            ("journal_size_limit", 0),
            false,
        ),
    ] {
        let (_, change, personal) = plan(sql).unwrap();
        assert_eq!(
            (change, personal),
            (Some(set), is_session_specific),
            "{sql}"
        );
    }
}
