//! Checkpoints during open transactions.

use std::io;
use std::sync::Arc;

use ferrolite_pager::PageFile;
use ferrolite_sql::error::code;
use ferrolite_sql::{Database, Step};
use ferrolite_wal::view::{FrameLocation, PageSource, WalView};
use tempfile::TempDir;

use crate::support::{open, run, run_prepared};

fn checkpoint(database: &Database) {
    let frames = database.view().frame_count();
    assert_eq!(database.checkpoint(frames).unwrap(), frames);
}

const SCHEMA: [&str; 5] = [
    "CREATE TABLE t(a INTEGER PRIMARY KEY, parent REFERENCES t ON DELETE CASCADE)",
    "CREATE TABLE other(a)",
    "CREATE VIEW v AS SELECT a FROM t",
    "CREATE TRIGGER i INSTEAD OF INSERT ON v BEGIN INSERT INTO t(a) VALUES (new.a); END",
    "INSERT INTO t VALUES (1, NULL), (2, 1)",
];

/// Each kind of first write has the same outcome with and without a checkpoint before it, and can be rolled back.
#[test]
fn a_checkpoint_does_not_change_the_outcome() {
    for write in [
        "INSERT INTO t VALUES (3, 1) RETURNING a",
        "REPLACE INTO t VALUES (1, NULL)",
        "INSERT INTO t VALUES (1, NULL)",
        "INSERT INTO v VALUES (4)",
        "UPDATE t SET parent = 2",
        "DELETE FROM t WHERE a = 1",
        "CREATE INDEX p ON t(parent)",
        "CREATE TRIGGER d INSTEAD OF DELETE ON v BEGIN SELECT 1; END",
        "ALTER TABLE t ADD COLUMN b DEFAULT 7",
        "DROP TABLE other",
        "PRAGMA user_version = 3",
        "ANALYZE",
    ] {
        for (begin, end) in [
            ("BEGIN", &["COMMIT"][..]),
            ("BEGIN", &["ROLLBACK"]),
            ("SAVEPOINT s", &["RELEASE s"]),
            ("SAVEPOINT s", &["ROLLBACK TO s", "RELEASE s"]),
        ] {
            let outcome = |checkpoints: bool| {
                let (_directory, database, mut session) = open();
                let mut run = |sql: &str| run(&mut session, sql).map_err(|it| it.to_string());
                for sql in SCHEMA.iter().chain(&[begin, "SELECT * FROM t"]) {
                    run(sql).unwrap();
                }
                if checkpoints {
                    checkpoint(&database);
                }
                let after = [
                    "SELECT * FROM t",
                    "SELECT sql FROM sqlite_schema",
                    "PRAGMA user_version",
                    "PRAGMA integrity_check",
                ];
                let script = [&[write], end, &after].concat();
                script.into_iter().map(run).collect::<Vec<_>>()
            };
            assert_eq!(outcome(true), outcome(false), "{begin}; {write}; {end:?}");
        }
    }
}

/// A commit of another session still makes the snapshot stale, and the transaction keeps reading it.
#[test]
fn a_commit_is_still_a_conflict() {
    let (_directory, database, mut session) = open();
    let mut other = database.connect().unwrap();
    for sql in ["CREATE TABLE t(a)", "BEGIN", "SELECT * FROM t"] {
        run(&mut session, sql).unwrap();
    }
    checkpoint(&database);
    run(&mut other, "INSERT INTO t VALUES (1)").unwrap();
    let refused = run(&mut session, "INSERT INTO t VALUES (2)").unwrap_err();
    assert_eq!(refused.code(), code::BUSY_SNAPSHOT);
    assert_eq!(run(&mut session, "SELECT count(*) FROM t").unwrap(), "0");
}

/// A query that is still open keeps its snapshot, and returns all of its rows.
#[test]
fn an_open_query_keeps_its_rows() {
    let (_directory, database, mut session) = open();
    for sql in SCHEMA.iter().chain(&["BEGIN"]) {
        run(&mut session, sql).unwrap();
    }
    let mut query = session.prepare("SELECT a FROM t").unwrap().unwrap();
    assert_eq!(session.step(&mut query).unwrap(), Step::Row);
    checkpoint(&database);
    let refused = run(&mut session, "INSERT INTO other VALUES (1)").unwrap_err();
    assert_eq!(refused.code(), code::BUSY_SNAPSHOT);
    assert_eq!(session.step(&mut query).unwrap(), Step::Row);
    assert_eq!(session.step(&mut query).unwrap(), Step::Done);
    run(&mut session, "INSERT INTO other VALUES (1)").unwrap();
}

/// A writer may commit several times before it hands over its pages. A snapshot between those commits can be read, and
/// a checkpoint can advance to it.
#[test]
fn a_snapshot_between_commits_of_one_handover() {
    let (_directory, database) = open_with_file_pages();
    let [mut writer, mut reader] = [(); 2].map(|()| database.connect().unwrap());
    for sql in ["CREATE TABLE t(a)", "CREATE TABLE other(a)"] {
        run(&mut writer, sql).unwrap();
    }
    writer.take_write_lock(database.write_queue().try_take().unwrap());
    let commit = |sql| {
        let mut statement = writer.prepare(sql).unwrap().unwrap();
        assert_eq!(writer.step(&mut statement).unwrap(), Step::Done);
    };
    commit("INSERT INTO t VALUES (1)");
    let between = database.view().frame_count();
    for sql in ["BEGIN", "SELECT * FROM other"] {
        run(&mut reader, sql).unwrap();
    }
    commit("INSERT INTO t VALUES (2)");
    writer.settle(drop);

    let frames = database.view().frame_count();
    assert_eq!(database.checkpoint(frames).unwrap(), between);
    assert_eq!(run(&mut reader, "SELECT sum(a) FROM t").unwrap(), "1");
    run(&mut reader, "COMMIT").unwrap();
    checkpoint(&database);
    assert_eq!(run(&mut reader, "SELECT sum(a) FROM t").unwrap(), "3");
}

/// Supplies the frames that a checkpoint moves to the file while a reader still refers to them.
pub(super) struct FilePages(pub(super) Arc<PageFile>);

impl PageSource for FilePages {
    fn read_from_log(&self, _: u32, _: FrameLocation, _: &mut [u8]) -> io::Result<()> {
        Err(io::ErrorKind::NotFound.into())
    }

    fn read_from_file(&self, page_no: u32, page: &mut [u8]) -> io::Result<()> {
        let offset = u64::from(page_no - 1) * page.len() as u64;
        self.0.read_at(offset, page).map(drop)
    }
}

/// Opens a database whose readers may outlive a checkpoint of their frames.
fn open_with_file_pages() -> (TempDir, Arc<Database>) {
    let directory = tempfile::tempdir().unwrap();
    let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
    let view = WalView::new(4096, 1 << 30, Box::new(FilePages(Arc::clone(&file))));
    let database = Database::open("a", file, Arc::new(view)).unwrap();
    (directory, database)
}

/// Runs `work` on another thread, and checkpoints without pause until it ends.
fn with_checkpoints(database: &Database, work: impl FnOnce() + Send) {
    std::thread::scope(|scope| {
        let worker = scope.spawn(work);
        while !worker.is_finished() {
            let view = database.view();
            let submitted = view.frame_count().saturating_sub(view.staged_frames());
            if let Err(error) = database.checkpoint(submitted) {
                assert!(error.is_busy(), "{error}");
            }
            std::thread::yield_now();
        }
    });
}

/// A single writer is never refused, wherever the checkpoints of another thread fall.
#[test]
fn concurrent_checkpoints_refuse_no_write() {
    const ROUNDS: usize = 500;
    let (_directory, database) = open_with_file_pages();
    let mut session = database.connect().unwrap();
    run(&mut session, "CREATE TABLE t(a)").unwrap();
    with_checkpoints(&database, || {
        let insert = "INSERT INTO t SELECT count(*) FROM t";
        let round = [insert, "BEGIN", "SELECT max(a) FROM t", insert, "COMMIT"];
        for sql in std::iter::repeat_n(round, ROUNDS).flatten() {
            run(&mut session, sql).unwrap();
        }
    });
    let found = run(&mut session, "SELECT count(DISTINCT a) FROM t").unwrap();
    assert_eq!(found, (2 * ROUNDS).to_string());
}

/// A slice of `optimize` that a checkpoint restarts is still a slice. That of a finished merge leaves newer segments alone.
#[test]
fn concurrent_checkpoints_do_not_extend_a_slice() {
    const ROUNDS: usize = 10_000;
    const SEGMENTS: &str = "SELECT count(DISTINCT segid) FROM f_idx";
    let (_directory, database) = open_with_file_pages();
    let mut session = database.connect().unwrap();
    let insert = "INSERT INTO f SELECT group_concat(value, ' ') FROM generate_series(1, 10000)";
    let optimize = "INSERT INTO f(f) VALUES ('optimize')";
    for sql in [
        "CREATE TABLE t(a)",
        "CREATE VIRTUAL TABLE f USING fts5(a)",
        "INSERT INTO f(f, rank) VALUES ('automerge', 0)",
        insert,
        insert,
        "INSERT INTO f(f, rank) VALUES ('pgsz', 64)",
    ] {
        run(&mut session, sql).unwrap();
    }
    let mut sliced = session.prepare(optimize).unwrap().unwrap();
    sliced.allow_slices(None);
    run_prepared(&mut session, &mut sliced);
    let slice = sliced.next_slice().unwrap();
    for sql in [optimize, "INSERT INTO f VALUES ('newer')"] {
        run(&mut session, sql).unwrap();
    }
    with_checkpoints(&database, || {
        for _ in 0..ROUNDS {
            run(&mut session, "INSERT INTO t VALUES (1)").unwrap();
            sliced.allow_slices(Some(slice));
            run_prepared(&mut session, &mut sliced);
        }
    });
    assert_eq!(run(&mut session, SEGMENTS).unwrap(), "2");

    // A run without the permission merges everything.
    run_prepared(&mut session, &mut sliced);
    assert_eq!(run(&mut session, SEGMENTS).unwrap(), "1");
}
