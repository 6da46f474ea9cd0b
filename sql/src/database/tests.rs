//! Tests of when the engine's schema is copied.
#![allow(clippy::unwrap_used)]

use std::sync::{Arc, Barrier};

use ferrolite_pager::PageFile;
use ferrolite_wal::view::{NoPages, WalView};

use super::Database;
use crate::context::temporary::ROOT;
use crate::session::{Session, Step};

fn open(directory: &tempfile::TempDir) -> Arc<Database> {
    let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    Database::open("a", file, view).unwrap()
}

fn run(session: &mut Session, statements: &[&str]) {
    for sql in statements {
        let mut statement = session.prepare(sql).unwrap().unwrap();
        if session.lacks_write_lock(&statement) {
            session.take_write_lock(session.database().write_queue().try_take().unwrap());
        }
        assert_eq!(session.step(&mut statement).unwrap(), Step::Done);
        session.settle(drop);
    }
}

#[test]
fn sessions_share_the_current_statistics() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory);
    let mut writer = database.connect().unwrap();
    let rows = |session: &Session| {
        let schema = session.connection().current_schema();
        schema.analyze_stats.table_stats(ROOT, "t")?.row_count
    };
    run(
        &mut writer,
        &["CREATE TABLE t(a UNIQUE)", "INSERT INTO t VALUES (1), (2)"],
    );
    for (statements, expected) in [
        (&["ANALYZE"][..], Some(2)),
        (
            &["BEGIN", "INSERT INTO t VALUES (3)", "ANALYZE", "COMMIT"],
            Some(3),
        ),
        (&["CREATE TABLE u(a)"], Some(3)),
        (&["UPDATE sqlite_stat1 SET stat = '700 1'"], Some(700)),
        (&["DELETE FROM sqlite_stat1"], None),
    ] {
        run(&mut writer, statements);
        let [first, second] = [(); 2].map(|()| database.connect().unwrap());
        assert_eq!(rows(&first), expected, "{statements:?}");
        let [first, second] = [first, second].map(|it| it.connection().current_schema());
        assert!(Arc::ptr_eq(&first, &second), "{statements:?}");
    }
    run(&mut writer, &["ANALYZE", "ALTER TABLE t ADD COLUMN b"]);
    assert_eq!(rows(&writer), Some(3));
}

#[test]
fn concurrent_sessions_load_the_statistics_once() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory);
    let mut writer = database.connect().unwrap();
    run(
        &mut writer,
        &[
            "CREATE TABLE t(a UNIQUE)",
            "INSERT INTO t VALUES (1)",
            "ANALYZE",
        ],
    );
    let barrier = Barrier::new(8);
    let schemas = std::thread::scope(|scope| {
        let connect = || {
            barrier.wait();
            database.connect().unwrap().connection().current_schema()
        };
        [(); 8]
            .map(|()| scope.spawn(connect))
            .map(|it| it.join().unwrap())
    });
    assert!(schemas.iter().all(|it| Arc::ptr_eq(it, &schemas[0])));
}

/// A copy of the schema has its own copy of each table.
#[test]
fn a_transaction_copies_the_schema_once() {
    let directory = tempfile::tempdir().unwrap();
    let mut session = open(&directory).connect().unwrap();
    run(
        &mut session,
        &["CREATE TABLE t(a)", "BEGIN", "CREATE TABLE u(a)"],
    );
    let table = |session: &Session| {
        let schema = session.connection().current_schema();
        schema.get_btree_table(ROOT, "t").unwrap()
    };
    let first = table(&session);
    for sql in [
        "CREATE TABLE v(a UNIQUE, b REFERENCES v(a))",
        "CREATE INDEX i ON v(b)",
        "CREATE TRIGGER g AFTER INSERT ON u BEGIN SELECT \"x\"; END",
        "DROP TRIGGER g",
        "DROP INDEX i",
        "COMMIT",
    ] {
        run(&mut session, &[sql]);
        assert!(Arc::ptr_eq(&first, &table(&session)), "{sql}");
    }
}
