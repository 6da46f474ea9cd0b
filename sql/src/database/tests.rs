//! Tests of when the engine's schema is copied.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::sync::{Arc, Barrier};

use ferrolite_pager::PageFile;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::error::Error;
use ferrolite_wal::view::{NoPages, WalView};

use super::Database;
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
        schema.analyze_stats.table_stats(MAIN, "t")?.row_count
    };
    run(
        &mut writer,
        &[
            "CREATE TABLE t(a UNIQUE)",
            "INSERT INTO t VALUES (1), (2), (4), (5), (6)",
        ],
    );
    for (statements, expected) in [
        (&["ANALYZE"][..], Some(5)),
        (
            &["BEGIN", "INSERT INTO t VALUES (3)", "ANALYZE", "COMMIT"],
            Some(6),
        ),
        (&["CREATE TABLE u(a)"], Some(6)),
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
    assert_eq!(rows(&writer), Some(6));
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
        schema.get_btree_table(MAIN, "t").unwrap()
    };
    let first = table(&session);
    for sql in [
        "CREATE TABLE v(a UNIQUE, b REFERENCES v(a))",
        "CREATE INDEX i ON v(b)",
        "CREATE TRIGGER g AFTER INSERT ON u BEGIN SELECT \"x\"; END",
        "CREATE VIEW w AS SELECT a + 1 FROM u",
        "INSERT INTO u VALUES (1)",
        "DROP TRIGGER g",
        "DROP INDEX i",
        "COMMIT",
    ] {
        run(&mut session, &[sql]);
        assert!(Arc::ptr_eq(&first, &table(&session)), "{sql}");
    }
}

/// Returns a session that has made the last schema changes in a database of 100 tables.
fn with_large_schema(database: &Arc<Database>) -> Session {
    let mut session = database.connect().unwrap();
    for nth in 0..103 {
        run(&mut session, &[&format!("CREATE TABLE t{nth}(a)")]);
    }
    session
}

fn describe(session: &Session) -> BTreeSet<String> {
    let schema = session.connection().current_schema();
    let tables = schema.table_names(MAIN).map(|name| {
        let root = schema.get_btree_table(MAIN, name).map(|it| it.root_page);
        let indexes: Vec<_> = schema.get_indices(MAIN, name).collect();
        format!("{name} {root:?} {indexes:?}")
    });
    let views = schema.views(MAIN).map(|it| format!("{it:?}"));
    let triggers = schema.triggers(MAIN).map(|it| format!("{it:?}"));
    let sequences = schema.sequences_by_name(MAIN).keys().cloned();
    let objects = tables.chain(views).chain(triggers).chain(sequences);
    objects.chain([schema.schema_version.to_string()]).collect()
}

#[test]
fn a_series_of_changes_does_not_copy_a_large_schema() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory);
    let mut session = with_large_schema(&database);
    let table = |session: &Session| {
        let schema = session.connection().current_schema();
        schema.get_btree_table(MAIN, "t0").unwrap()
    };
    let first = table(&session);
    for sql in [
        "CREATE TABLE Parent(a UNIQUE, b INTEGER PRIMARY KEY)",
        "CREATE TABLE child(a TEXT REFERENCES Parent(b))",
        "CREATE INDEX I ON PARENT(a + 1)",
        "CREATE INDEX j ON parent(a)",
        "CREATE VIEW V AS SELECT a + 1 FROM Parent",
        "CREATE TRIGGER G AFTER INSERT ON Child BEGIN SELECT \"x\"; END",
        "INSERT INTO t1 VALUES (1)",
        "CREATE TABLE IF NOT EXISTS t1(b)",
        "DROP VIEW v",
        "CREATE TABLE v(a)",
        "DROP TABLE v",
        "CREATE VIEW j2 AS SELECT 1",
        "DROP TRIGGER g",
        "DROP INDEX i",
        "CREATE VIEW i AS SELECT 1",
        "DROP TABLE child",
        "DROP TABLE t2",
    ] {
        run(&mut session, &[sql]);
        let other = database.connect().unwrap();
        assert_eq!(describe(&other), describe(&session), "{sql}");
        assert!(Arc::ptr_eq(&first, &table(&session)), "{sql}");
        assert!(Arc::ptr_eq(&first, &table(&other)), "{sql}");
    }
}

#[test]
fn a_change_in_a_series_leaves_other_snapshots_and_failures_alone() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory);
    let mut session = with_large_schema(&database);
    let idle = database.connect().unwrap();
    let before = describe(&idle);
    run(
        &mut session,
        &[
            "CREATE TABLE p(a INTEGER PRIMARY KEY AUTOINCREMENT)",
            "CREATE TABLE c(a REFERENCES p)",
            "INSERT INTO p VALUES (1)",
            "INSERT INTO c VALUES (1), (1)",
            "DROP TABLE t1",
            "CREATE INDEX i ON t2(a)",
        ],
    );
    let expected = describe(&session);
    for sql in ["CREATE UNIQUE INDEX j ON c(a)", "DROP TABLE p"] {
        let mut statement = session.prepare(sql).unwrap().unwrap();
        session.take_write_lock(database.write_queue().try_take().unwrap());
        assert!(session.step(&mut statement).is_err(), "{sql}");
        session.settle(drop);
        assert!(!session.in_transaction());
        assert_eq!(describe(&session), expected, "{sql}");
    }
    assert_eq!(describe(&database.connect().unwrap()), expected);
    assert_eq!(describe(&idle), before);
}

#[test]
fn a_session_that_is_stopped_while_it_loads_the_schema_loads_it_again() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory);
    let mut writer = database.connect().unwrap();
    run(&mut writer, &["CREATE TABLE t(a)"]);
    let mut reader = database.connect().unwrap();
    let mut query = reader.prepare("SELECT a FROM t").unwrap().unwrap();
    run(&mut writer, &["BEGIN"]);
    for n in 0..50 {
        run(&mut writer, &[&format!("CREATE TABLE t{n}(a)")]);
    }
    // This commit does not publish its schema, as if the writer had yet to do so.
    let connection = writer.connection();
    let version = connection.current_schema().schema_version;
    let set_version = |to| connection.with_schema_mut(|schema| schema.schema_version = to);
    set_version(0).unwrap();
    connection.execute("COMMIT").unwrap();
    reader.set_allowance(Some(1));
    assert_eq!(reader.step(&mut query), Err(Error::AllowanceExceeded));
    set_version(version).unwrap();
    connection.publish_schema_if_newer();
    reader.set_allowance(None);
    assert_eq!(reader.step(&mut query), Ok(Step::Done));
    run(&mut reader, &["SELECT a FROM t49"]);
}
