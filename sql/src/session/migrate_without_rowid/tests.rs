//! Tests of the migration of native WITHOUT ROWID tables.
#![allow(clippy::unwrap_used)]

use std::path::Path;
use std::sync::Arc;

use ferrolite_pager::{PageFile, validate};
use ferrolite_sql_dialect::connections::connect;
use ferrolite_wal::view::{NoPages, WalView};
use limbo_core::Connection;

use super::native_without_rowid;
use crate::database::Database;

fn open(path: &Path) -> Arc<Database> {
    let file = Arc::new(PageFile::open(path).unwrap());
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    Database::open("a", file, view).unwrap()
}

/// Creates a database with native WITHOUT ROWID tables, as older releases did.
fn old(path: &Path, script: &[&str]) {
    let database = open(path);
    let connection = connect(database.engine().unwrap()).unwrap();
    for sql in script {
        connection.execute(sql).unwrap();
    }
    let _committed = database.view().take();
    close(&database);
}

/// Checkpoints all commits and closes the database.
fn close(database: &Database) {
    let view = database.view();
    let frames = view.frame_count();
    assert_eq!(database.checkpoint(frames).unwrap(), frames);
    database.close();
}

fn rows(connection: &Arc<Connection>, sql: &str) -> String {
    let rows = connection.prepare(sql).unwrap().run_collect_rows().unwrap();
    let rows = rows.iter().map(|row| {
        let values: Vec<String> = row.iter().map(ToString::to_string).collect();
        values.join("|")
    });
    rows.collect::<Vec<_>>().join(" ")
}

/// The rows and the dependent objects of tables from an older release are preserved.
#[test]
fn tables_that_were_kept_by_their_key_become_ordinary_ones() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    old(
        &path,
        &[
            "CREATE TABLE p(id INTEGER PRIMARY KEY)",
            "CREATE TABLE t(n INTEGER, a TEXT, g AS (n + 1), s REFERENCES t(a), PRIMARY KEY (a DESC)) WITHOUT ROWID",
            "CREATE TABLE \"it's\"(id INTEGER PRIMARY KEY, b DEFAULT 'x') WITHOUT ROWID",
            "CREATE TABLE log(a)",
            "CREATE TABLE child(t REFERENCES t(a))",
            "CREATE VIEW v AS SELECT a, n FROM t",
            "CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (NEW.a); END",
            "CREATE TRIGGER h AFTER DELETE ON log BEGIN DELETE FROM t WHERE a = OLD.a; END",
            "INSERT INTO t(n, a) VALUES (1, 'one'), (2, 'two'), (3, 'three')",
            "INSERT INTO \"it's\"(id) VALUES (4), (-4)",
            "INSERT INTO child VALUES ('one')",
        ],
    );
    let database = open(&path);
    let (lock, transactions) = database.migrate().unwrap().unwrap();
    assert_eq!(transactions.len(), 1);
    assert!(database.write_queue().try_take().is_none());
    drop(lock);
    close(&database);
    validate::file(path.as_path()).unwrap();

    let database = open(&path);
    assert!(database.migrate().unwrap().is_none());
    let connection = connect(database.engine().unwrap()).unwrap();
    assert!(native_without_rowid(&connection).is_empty());
    connection.set_foreign_keys_enabled(true);
    for (sql, answer) in [
        (
            "SELECT a, n, g FROM t ORDER BY n",
            "one|1|2 two|2|3 three|3|4",
        ),
        ("SELECT * FROM log", "one two three"),
        ("SELECT * FROM \"it's\"", "-4|x 4|x"),
        ("SELECT n FROM v WHERE a = 'two'", "2"),
        ("UPDATE t SET n = 5 WHERE a = 'two'", ""),
        ("DELETE FROM log WHERE a = 'three'", ""),
        ("INSERT INTO t(a) VALUES ('four')", ""),
        ("SELECT a, n FROM t ORDER BY a", "four| one|1 two|5"),
        ("SELECT * FROM log", "one two four"),
        (
            "SELECT name FROM sqlite_schema WHERE name LIKE '%rebuilt%'",
            "",
        ),
        ("PRAGMA integrity_check", "ok"),
    ] {
        assert_eq!(rows(&connection, sql), answer, "{sql}");
    }
    assert!(connection.execute("DELETE FROM t WHERE a = 'one'").is_err());
    assert!(connection.execute("INSERT INTO t(n) VALUES (1)").is_err());
}

/// A database whose tables cannot be rebuilt remains readable.
#[test]
fn a_failed_rebuild_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    old(
        &path,
        &[
            "CREATE TABLE t(a PRIMARY KEY) WITHOUT ROWID",
            "CREATE TABLE ferrolite_rebuilt(a)",
            "INSERT INTO t VALUES (1)",
        ],
    );
    let database = open(&path);
    let (_lock, transactions) = database.migrate().unwrap().unwrap();
    assert!(transactions.is_empty() && !database.has_stale_schema());
    let connection = connect(database.engine().unwrap()).unwrap();
    assert_eq!(rows(&connection, "SELECT a FROM t"), "1");
}
