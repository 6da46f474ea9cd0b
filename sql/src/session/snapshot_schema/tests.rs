//! Read transactions that begin at each point between the commit of a schema change and its publication.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use ferrolite_pager::PageFile;
use ferrolite_sql_runtime::error::Error;
use ferrolite_wal::view::{NoPages, WalView};

use crate::database::Database;
use crate::session::{Session, Statement, Step};

const SCHEMA: [&str; 9] = [
    "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE)",
    "INSERT INTO t(a) VALUES (1), (2)",
    "CREATE TABLE w(k PRIMARY KEY, v AS (k + 1) STORED) WITHOUT ROWID",
    "CREATE TRIGGER Copy AFTER INSERT ON t BEGIN INSERT INTO w VALUES (NEW.a); END",
    "CREATE VIEW v AS SELECT a FROM t",
    "CREATE VIRTUAL TABLE f USING fts5(body)",
    "CREATE VIRTUAL TABLE g USING fts5(body)",
    "INSERT INTO f VALUES ('x')",
    "ANALYZE",
];
/// Each query returns one row.
const QUERIES: [&str; 6] = [
    "SELECT 1 FROM t WHERE a = 2",
    "SELECT DISTINCT 1 FROM v WHERE a IN (SELECT id FROM t) ORDER BY 1",
    "SELECT 1 FROM f('x') WHERE NOT EXISTS (SELECT 1 FROM g)",
    "SELECT 1 FROM generate_series(1, 1), json_each('[1]')",
    "SELECT 1 FROM pragma_table_info('t') WHERE name = 'a'",
    "SELECT count(*) FROM w",
];

fn count(session: &mut Session, statement: &mut Statement) -> Result<usize, Error> {
    if session.lacks_write_lock(statement) {
        session.take_write_lock(session.database().write_queue().try_take().unwrap());
    }
    let mut rows = 0;
    while session.step(statement)? == Step::Row {
        rows += 1;
    }
    statement.reset()?;
    session.settle(drop);
    Ok(rows)
}

pub(in crate::session) fn run(session: &mut Session, sql: &str) -> Result<usize, Error> {
    let mut statement = session.prepare(sql)?.unwrap();
    count(session, &mut statement)
}

fn run_all(session: &mut Session, statements: &[&str]) {
    for sql in statements {
        run(session, sql).unwrap();
    }
}

pub(in crate::session) fn database(directory: &tempfile::TempDir) -> Arc<Database> {
    let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    Database::open("a", file, view).unwrap()
}

/// Returns a writer, and a reader with its prepared queries.
fn open(directory: &tempfile::TempDir) -> (Session, Session, [Statement; 6]) {
    let database = database(directory);
    let mut writer = database.connect().unwrap();
    run_all(&mut writer, &SCHEMA);
    let mut reader = database.connect().unwrap();
    let mut prepared = QUERIES.map(|sql| reader.prepare(sql).unwrap().unwrap());
    assert_reads(&mut reader, &mut prepared);
    (writer, reader, prepared)
}

fn assert_reads(reader: &mut Session, prepared: &mut [Statement]) {
    for (sql, statement) in QUERIES.iter().zip(prepared) {
        assert_eq!(count(reader, statement), Ok(1), "{sql}");
        assert_eq!(run(reader, sql), Ok(1), "{sql}");
    }
}

/// Commits a schema change, and stops before its publication.
fn commit_unpublished(writer: &mut Session, sql: &str) {
    run_all(writer, &["BEGIN", sql]);
    let connection = writer.connection();
    let hidden = connection.with_schema_mut(|schema| schema.schema_version = 0);
    hidden.and_then(|()| connection.execute("COMMIT")).unwrap();
    writer.settle(drop);
}

#[test]
fn the_snapshot_is_newer_than_the_published_schema() {
    let directory = tempfile::tempdir().unwrap();
    let (mut writer, mut reader, mut prepared) = open(&directory);
    commit_unpublished(&mut writer, "CREATE TABLE u(a)");
    run(&mut reader, "BEGIN").unwrap();
    assert_reads(&mut reader, &mut prepared);
    run_all(&mut reader, &["COMMIT", "SELECT a FROM u"]);
}

#[test]
fn the_snapshot_is_between_two_published_schemas() {
    for change in ["DROP VIEW v", "ALTER TABLE w RENAME TO x", "VACUUM"] {
        let directory = tempfile::tempdir().unwrap();
        let (mut writer, mut reader, mut prepared) = open(&directory);
        run(&mut writer, "CREATE TABLE u(a)").unwrap();
        // This takes the snapshot as the first instruction of a query does, before the schema is checked.
        let savepoint = reader.connection().prepare("SAVEPOINT s");
        let mut savepoint = savepoint.unwrap();
        run(&mut writer, "CREATE INDEX i ON t(a, id)").unwrap();
        savepoint.run_ignore_rows().unwrap();
        run(&mut writer, change).unwrap();
        for _ in 0..2 {
            assert_reads(&mut reader, &mut prepared);
            assert_eq!(run(&mut reader, "SELECT a FROM t INDEXED BY i"), Ok(2));
            run(&mut reader, "ROLLBACK TO s").unwrap();
        }
    }
}

#[test]
fn a_schema_is_not_loaded_within_an_allowance() {
    let directory = tempfile::tempdir().unwrap();
    let (mut writer, mut reader, [mut query, ..]) = open(&directory);
    commit_unpublished(&mut writer, "CREATE TABLE u(a)");
    run(&mut reader, "BEGIN").unwrap();
    reader.set_allowance(Some(1 << 20));
    let stopped = count(&mut reader, &mut query);
    assert_eq!(stopped, Err(Error::AllowanceExceeded));
    reader.set_allowance(None);
    assert_eq!(count(&mut reader, &mut query), Ok(1));
}

#[test]
fn the_loaded_schema_serves_for_writes() {
    let directory = tempfile::tempdir().unwrap();
    let (mut writer, mut reader, mut prepared) = open(&directory);
    commit_unpublished(&mut writer, "CREATE TABLE u(a)");
    run(&mut reader, "BEGIN").unwrap();
    assert_reads(&mut reader, &mut prepared);
    let writes = [
        "INSERT INTO t(a) VALUES (3)",
        "INSERT INTO g VALUES ('y')",
        "DROP TRIGGER copy",
        "COMMIT",
    ];
    run_all(&mut reader, &writes);
    let mut other = reader.database().connect().unwrap();
    for sql in [
        "SELECT 1 FROM w WHERE v = 4",
        "SELECT 1 FROM g('y')",
        "SELECT 1 FROM sqlite_sequence WHERE seq = 3",
        "SELECT 1 FROM pragma_integrity_check WHERE integrity_check = 'ok'",
    ] {
        assert_eq!(run(&mut other, sql), Ok(1), "{sql}");
    }
}
