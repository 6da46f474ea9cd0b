//! VACUUM compacts the file in one transaction, and changes nothing else that a client can observe.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrolite_pager::{PageFile, validate};
use ferrolite_sql::error::code;
use ferrolite_sql::{Database, Error, PageSnapshot, Session, Step, ValueRef};
use ferrolite_wal::backend::{Backend, BackendFile, FaultBackend};
use ferrolite_wal::view::WalView;

use super::checkpoints::FilePages;
use crate::support::{open, play, reopened, run};

/// The table that is dropped moves the root pages of all others.
const SCHEMA: &str = r#"CREATE TABLE dropped(a)
    CREATE TABLE  "Note" ( body  TEXT /* no key */, n INT, big BLOB )
    CREATE INDEX by_body ON Note(body COLLATE NOCASE DESC) WHERE n > 10
    CREATE INDEX by_length ON Note(length(body))
    CREATE TABLE Counted(id INTEGER PRIMARY KEY AUTOINCREMENT, u UNIQUE)
    CREATE TABLE keyed(k TEXT PRIMARY KEY, v) WITHOUT ROWID
    CREATE TABLE empty(a UNIQUE)
    CREATE VIEW names AS SELECT k FROM keyed
    CREATE TRIGGER named INSTEAD OF INSERT ON names BEGIN INSERT INTO keyed VALUES (new.k, "word"); END
    INSERT INTO Note SELECT hex(value * 7919), value, iif(value % 50, NULL, randomblob(9000)) FROM generate_series(1, 900)
    INSERT INTO Counted(u) SELECT value FROM generate_series(1, 50)
    INSERT INTO names VALUES ('a'), ('b')
    DELETE FROM Note WHERE n % 3
    DELETE FROM Counted WHERE id > 40
    DROP TABLE dropped
    ANALYZE
    PRAGMA user_version = -7
    PRAGMA application_id = 1234"#;

fn fill(session: &mut Session) {
    for sql in SCHEMA.lines() {
        run(session, sql).unwrap();
    }
}

fn contents(session: &mut Session) -> Vec<String> {
    [
        "SELECT type, name, tbl_name, sql FROM sqlite_schema",
        "SELECT rowid, body, n, hex(big) FROM Note",
        "SELECT body FROM Note INDEXED BY by_body WHERE n > 10 ORDER BY body COLLATE NOCASE",
        "SELECT * FROM Counted",
        "SELECT * FROM keyed",
        "SELECT * FROM sqlite_sequence",
        "SELECT * FROM sqlite_stat1",
        "PRAGMA user_version",
        "PRAGMA application_id",
        "PRAGMA integrity_check",
    ]
    .map(|sql| run(session, sql).unwrap())
    .into()
}

fn number(session: &mut Session, sql: &str) -> i64 {
    run(session, sql).unwrap().parse().unwrap()
}

#[test]
fn only_the_layout_changes() {
    let (directory, database, mut session) = open();
    fill(&mut session);
    let before = contents(&mut session);
    let pages = number(&mut session, "PRAGMA page_count");
    let free_pages = number(&mut session, "PRAGMA freelist_count");
    let version = number(&mut session, "PRAGMA schema_version");
    let counters = "SELECT changes(), total_changes(), last_insert_rowid()";
    let counted = run(&mut session, counters);
    let commits = database.view().commits();

    run(&mut session, "VACUUM").unwrap();
    assert_eq!(database.view().commits(), commits + 1);
    assert_eq!(run(&mut session, counters), counted);
    assert_eq!(contents(&mut session), before);
    assert!(number(&mut session, "PRAGMA page_count") < pages - free_pages);
    assert_eq!(number(&mut session, "PRAGMA freelist_count"), 0);
    assert_eq!(number(&mut session, "PRAGMA schema_version"), version + 1);

    let mut session = reopened(&directory, &database).connect().unwrap();
    let report = validate::file(&directory.path().join("a")).unwrap();
    assert!(report.is_sound(), "{report:?}");
    assert_eq!(contents(&mut session), before);
}

#[test]
fn sessions_keep_their_statements_and_temporary_tables() {
    let (_directory, database, mut first) = open();
    fill(&mut first);
    let mut sessions = [first, database.connect().unwrap()];
    let mut statements = Vec::new();
    for session in &mut sessions {
        run(session, "CREATE TEMP TABLE seen(k)").unwrap();
        let trigger = "CREATE TEMP TRIGGER see AFTER INSERT ON keyed BEGIN INSERT INTO seen VALUES (new.v); END";
        run(session, trigger).unwrap();
        run(session, "INSERT INTO seen VALUES (1)").unwrap();
        statements.push(session.prepare("SELECT max(n) FROM Note").unwrap().unwrap());
    }
    run(&mut sessions[0], "VACUUM").unwrap();
    for (nth, (session, mut statement)) in sessions.iter_mut().zip(statements).enumerate() {
        assert_eq!(session.step(&mut statement), Ok(Step::Row));
        assert_eq!(statement.row().next(), Some(ValueRef::Integer(900)));
        drop(statement);
        run(session, &format!("INSERT INTO names VALUES ({nth})")).unwrap();
        assert_eq!(run(session, "SELECT * FROM seen").unwrap(), "1 word");
        run(session, "INSERT INTO counted(u) VALUES (NULL)").unwrap();
    }
    let counter = run(&mut sessions[0], "SELECT * FROM sqlite_sequence");
    assert_eq!(counter.unwrap(), "Counted|52");
}

#[test]
fn readers_keep_their_snapshots() {
    let (_directory, database, mut session) = open();
    fill(&mut session);
    let before = contents(&mut session);
    let mut reader = database.connect().unwrap();
    run(&mut reader, "BEGIN").unwrap();
    run(&mut reader, "SELECT * FROM empty").unwrap();

    run(&mut session, "DELETE FROM Note WHERE n > 30").unwrap();
    run(&mut session, "VACUUM").unwrap();
    assert_eq!(contents(&mut reader), before);
    run(&mut reader, "COMMIT").unwrap();
    assert_eq!(number(&mut reader, "SELECT count(*) FROM Note"), 10);
}

#[test]
fn transactions_and_running_statements_prevent_it() {
    play(
        "VACUUM
        CREATE TABLE t(a)
        BEGIN
        INSERT INTO t VALUES (1), (2)
        VACUUM => !cannot VACUUM from within a transaction
        COMMIT
        PRAGMA query_only = ON
        VACUUM => !attempt to write a readonly database
        SELECT * FROM t => 1 2",
    );
    let (_directory, _, mut session) = open();
    fill(&mut session);
    let mut query = session.prepare("SELECT * FROM Note").unwrap().unwrap();
    assert_eq!(session.step(&mut query), Ok(Step::Row));
    let error = run(&mut session, "VACUUM").unwrap_err().to_string();
    assert_eq!(error, "cannot VACUUM - SQL statements in progress");
    assert_eq!(session.step(&mut query), Ok(Step::Row));
}

/// Page 1 also holds the database header. A schema row that fits only into another page leaves it without a cell.
#[test]
fn the_schema_may_not_fit_into_the_first_page() {
    for length in [3900, 4000, 4100] {
        let text = "x".repeat(length);
        play(&format!(
            "CREATE VIEW v AS SELECT '{text}' AS a
            VACUUM
            SELECT length(a) FROM v => {length}
            CREATE TABLE t(a)
            DROP VIEW v
            PRAGMA integrity_check => ok
            DROP TABLE t
            CREATE VIEW v AS SELECT '{text}' AS a
            VACUUM
            DROP VIEW v
            PRAGMA integrity_check => ok"
        ));
    }
}

/// A database of 300 rows of a page each, whose transactions are limited to 100 pages and spill after 4.
struct Spilling {
    disk: FaultBackend,
    spill: Arc<dyn BackendFile>,
    database: Arc<Database>,
    session: Session,
    directory: tempfile::TempDir,
}

impl Spilling {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
        let disk = FaultBackend::new();
        let spill = disk.open("spill", true).unwrap();
        let view = WalView::new(4096, 100 << 12, Box::new(FilePages(Arc::clone(&file))));
        let view = view.with_spill(Arc::clone(&spill), 4 << 12);
        let database = Database::open("a", file, Arc::new(view)).unwrap();
        let mut session = database.connect().unwrap();
        run(&mut session, "CREATE TABLE t(a)").unwrap();
        for _ in 0..6 {
            let insert = "INSERT INTO t SELECT zeroblob(3000) FROM generate_series(1, 50)";
            run(&mut session, insert).unwrap();
        }
        let lock = database.write_queue().try_take().unwrap();
        assert!(database.restart_wal(&lock).unwrap());
        drop(lock);
        Self {
            disk,
            spill,
            database,
            session,
            directory,
        }
    }

    fn run(&mut self, sql: &str) -> String {
        run(&mut self.session, sql).unwrap()
    }

    /// Returns whether the checkpoint is complete.
    fn checkpoint(&self) -> bool {
        let frames = self.database.view().frame_count();
        self.database.checkpoint(frames) == Ok(frames)
    }

    /// Runs a VACUUM that must fail, and checks that it leaves nothing behind.
    fn fail(&mut self) -> Error {
        let commits = self.database.view().commits();
        let error = run(&mut self.session, "VACUUM").unwrap_err();
        assert_eq!(self.database.view().commits(), commits);
        assert_eq!(self.database.view().staged_frames(), 0);
        assert_eq!(self.spill.len().unwrap(), 0);
        error
    }

    fn assert_usable(&mut self) {
        run(&mut self.session, "INSERT INTO t VALUES ('a')").unwrap();
        run(&mut self.session, "VACUUM").unwrap();
        let bytes = number(&mut self.session, "SELECT sum(length(a)) FROM t");
        assert_eq!(bytes, 300 * 3000 + 1);
    }
}

#[test]
fn the_transaction_size_limit_does_not_apply() {
    let mut node = Spilling::new();
    node.assert_usable();
    let update = run(&mut node.session, "UPDATE t SET a = randomblob(3000)");
    assert_eq!(update.unwrap_err().code(), code::TOOBIG);
}

#[test]
fn a_full_disk_changes_nothing() {
    let mut node = Spilling::new();
    node.disk.set_capacity(Some(200 << 12));
    assert_eq!(node.fail().code(), code::FULL);
    node.disk.set_capacity(None);
    node.assert_usable();
}

#[test]
fn an_interrupt_changes_nothing() {
    let mut node = Spilling::new();
    let spill = Arc::clone(&node.spill);
    node.session
        .interrupt_when(move || spill.len().unwrap() > 200 << 12);
    assert_eq!(node.fail(), Error::Interrupted);
    node.session.interrupt_when(|| false);
    node.assert_usable();
}

#[test]
fn closing_the_database_ends_it() {
    let mut node = Spilling::new();
    let view = Arc::clone(node.database.view());
    let spill = Arc::clone(&node.spill);
    node.session.interrupt_when(move || {
        if spill.len().unwrap() > 200 << 12 {
            view.close();
        }
        false
    });
    assert_eq!(node.fail(), Error::Closed);
}

/// Each frame takes memory in the engine and in the view.
#[test]
fn the_number_of_frames_does_not_depend_on_the_size() {
    let mut node = Spilling::new();
    node.run("VACUUM");
    assert!(node.database.view().frame_count() < 10);
    assert!(node.checkpoint());
    assert_eq!(node.spill.len().unwrap(), 0);
    let report = validate::file(&node.directory.path().join("a")).unwrap();
    assert!(report.is_sound(), "{report:?}");
}

fn pages(snapshot: &PageSnapshot) -> BTreeMap<u32, Vec<u8>> {
    let read = |page_no| {
        let mut page = vec![0; 4096];
        snapshot.read(page_no, &mut page).unwrap();
        (page_no, page)
    };
    (1..=snapshot.pages()).map(read).collect()
}

#[test]
fn the_transaction_has_each_page_once() {
    let mut node = Spilling::new();
    node.run("UPDATE t SET a = randomblob(3000) WHERE rowid % 7 = 0");
    node.run("DELETE FROM t WHERE rowid < 20");
    let mut vacuum = node.session.prepare("VACUUM").unwrap().unwrap();
    let lock = node.database.write_queue().try_take().unwrap();
    node.session.take_write_lock(lock);
    assert_eq!(node.session.step(&mut vacuum), Ok(Step::Done));
    let mut replicated = BTreeMap::new();
    node.session.settle(|transaction| {
        assert_eq!(transaction.pages, u64::from(transaction.db_size));
        for page in node.database.view().pages_of(&transaction) {
            let page = page.unwrap();
            assert!(
                replicated
                    .insert(page.page_no, page.image.to_vec())
                    .is_none()
            );
        }
    });
    assert!(replicated == pages(&node.database.copy().unwrap()));
    assert!(node.checkpoint());
    assert!(replicated == pages(&node.database.copy().unwrap()));
}

/// Each VACUUM moves all rows to other pages. The readers have cached none of them.
#[test]
fn snapshots_of_several_copies_coexist_with_checkpoints() {
    const SUMS: &str = "SELECT count(*), sum(rowid), sum(rowid * length(a)) FROM t";
    let mut node = Spilling::new();
    node.run("CREATE TABLE analyzed AS SELECT 1");
    node.run("ANALYZE");
    let mut readers = Vec::new();
    for round in 1..=3 {
        for sql in [
            &format!("DELETE FROM t WHERE rowid <= {round} * 9"),
            "VACUUM",
            &format!("UPDATE t SET a = zeroblob(2500 + rowid) WHERE rowid % 30 = {round}"),
        ] {
            let mut reader = node.database.connect().unwrap();
            run(&mut reader, "BEGIN").unwrap();
            run(&mut reader, "SELECT * FROM analyzed").unwrap();
            readers.push((reader, node.run(SUMS)));
            node.run(sql);
        }
    }
    let latest = node.run(SUMS);
    for (mut reader, sums) in readers {
        assert!(!node.checkpoint());
        assert_eq!(run(&mut reader, SUMS).unwrap(), sums);
        assert_eq!(run(&mut reader, "PRAGMA integrity_check").unwrap(), "ok");
        let mut new = node.database.connect().unwrap();
        assert_eq!(run(&mut new, SUMS).unwrap(), latest);
    }
    node.session = reopened(&node.directory, &node.database).connect().unwrap();
    assert_eq!(node.run(SUMS), latest);
    assert_eq!(node.run("PRAGMA integrity_check"), "ok");
}

#[test]
fn attachments_read_the_pages_of_their_own_snapshot() {
    const SUMS: &str = "SELECT count(*), sum(rowid) FROM t";
    let mut node = Spilling::new();
    node.run("DELETE FROM t WHERE rowid < 9");
    let (_directory, main, mut early) = open();
    let mut late = main.connect().unwrap();
    for session in [&early, &late] {
        session
            .set_attachment("aux", "a", Ok(&node.database))
            .unwrap();
    }
    let mut query = early.prepare(SUMS).unwrap().unwrap();
    run(&mut early, "BEGIN").unwrap();
    run(&mut early, "SELECT * FROM aux.sqlite_schema").unwrap();
    node.run("VACUUM");
    node.run("DELETE FROM t WHERE rowid = 99");
    assert_eq!(run(&mut late, SUMS).unwrap(), node.run(SUMS));
    assert_eq!(early.step(&mut query), Ok(Step::Row));
    assert!(
        query
            .row()
            .eq([292, (9..=300).sum()].map(ValueRef::Integer))
    );
}

#[test]
fn one_checkpoint_copies_a_vacuum_and_later_changes() {
    let mut node = Spilling::new();
    node.run("VACUUM");
    node.run("UPDATE t SET a = 1 WHERE rowid % 10 = 0");
    node.session = reopened(&node.directory, &node.database).connect().unwrap();
    assert_eq!(node.run("SELECT count(*) FROM t WHERE a = 1"), "30");
}
