//! Rollbacks of more than fits into the cache.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Seek, SeekFrom, Write};
use std::sync::Arc;

use fastrand::Rng;
use ferrolite_memory::Account;
use ferrolite_pager::PageFile;
use ferrolite_sql::{Database, Error, Host, Limits, Memory, Resources, Session, Step};
use ferrolite_wal::backend::{Backend, MemBackend};
use ferrolite_wal::view::{NoPages, WalView};

use crate::support::{opened, run};

/// The number of scripts. `FERROLITE_SAVEPOINT_SEEDS` overrides it.
const SEEDS: u64 = 6;
const STEPS: usize = 120;
const CACHE_PAGES: u32 = 16;
const ROWS: u64 = 100;

/// A session with a tiny cache, and a replica that consists of the pages of its transactions.
struct Replicated {
    session: Session,
    replica: File,
    directory: tempfile::TempDir,
    /// The size of the last transaction.
    committed_pages: u64,
}

impl Replicated {
    /// The view spills if `memory_pages` is given.
    fn new(memory_pages: Option<u64>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = Arc::new(PageFile::open(&directory.path().join("leader")).unwrap());
        let mut view = WalView::new(4096, 1 << 30, Box::new(NoPages));
        if let Some(pages) = memory_pages {
            view = view.with_spill(MemBackend::new().open("spill", true).unwrap(), pages * 4096);
        }
        let database = Database::open("leader", file, Arc::new(view)).unwrap();
        let session = database.connect().unwrap();
        let mut limits = Limits::default();
        limits.cache_pages = Some(CACHE_PAGES);
        session.set_limits(limits);
        Self {
            session,
            replica: File::create(directory.path().join("a")).unwrap(),
            directory,
            committed_pages: 0,
        }
    }

    fn write(&mut self, sql: &str) -> Result<(), Error> {
        let session = &mut self.session;
        let mut statement = session.prepare(sql)?.unwrap();
        if session.lacks_write_lock(&statement) {
            let lock = session.database().write_queue().try_take().unwrap();
            session.take_write_lock(lock);
        }
        let mut step = Ok(Step::Row);
        while let Ok(Step::Row) = step {
            step = session.step(&mut statement);
        }
        let mut taken = None;
        session.settle(|transaction| taken = Some(transaction));
        if let Some(transaction) = taken {
            self.committed_pages = transaction.pages;
            for page in session.database().view().pages_of(&transaction) {
                let page = page.unwrap();
                assert!(page.page_no <= transaction.db_size);
                let offset = u64::from(page.page_no - 1) * 4096;
                self.replica.seek(SeekFrom::Start(offset)).unwrap();
                self.replica.write_all(&page.image).unwrap();
            }
        }
        step.map(drop)
    }

    fn play(&mut self, script: &str) {
        for sql in script.lines() {
            self.write(sql).unwrap_or_else(|it| panic!("{sql}: {it}"));
        }
    }

    fn read(&mut self, sql: &str) -> String {
        run(&mut self.session, sql).unwrap()
    }

    /// Checks that the leader and the replica are intact, and answer `sql` with `expected`.
    fn assert_committed(mut self, sql: &str, expected: &str) {
        let mut replica = opened(&self.directory).connect().unwrap();
        for session in [&mut self.session, &mut replica] {
            assert_eq!(run(session, sql).unwrap(), expected);
            assert_eq!(run(session, "PRAGMA integrity_check").unwrap(), "ok");
        }
    }
}

fn filled() -> Replicated {
    let mut database = Replicated::new(Some(8));
    database.play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, pad, n CHECK (n < 2 OR id < 500))
        CREATE TABLE parent(id INTEGER PRIMARY KEY)
        CREATE TABLE child(parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)
        INSERT INTO t SELECT value, zeroblob(3900), 0 FROM generate_series(1, 500)",
    );
    database
}

/// Each page that a rollback restores from the engine's journal is dirty, so the commit shows how many there were.
#[test]
fn a_rollback_restores_about_one_cache_of_pages() {
    let check = |undo: &dyn Fn(&mut Replicated)| {
        let mut database = filled();
        database.play("BEGIN\nUPDATE t SET n = 1 WHERE id = 7");
        undo(&mut database);
        database.play("COMMIT");
        let pages = database.committed_pages;
        assert!(pages <= 3 * u64::from(CACHE_PAGES), "{pages} pages");
        database.assert_committed("SELECT count(*), sum(n) FROM t", "500|1");
    };
    check(&|it| it.play("SAVEPOINT s\nUPDATE t SET n = 1\nROLLBACK TO s"));
    check(&|it| it.play("SAVEPOINT s\nDROP TABLE t\nROLLBACK TO s"));
    check(&|it| {
        it.play(
            "SAVEPOINT s\nSAVEPOINT inner_one\nDELETE FROM t\nRELEASE inner_one\nROLLBACK TO s",
        );
    });
    check(&|it| {
        it.play("SAVEPOINT s");
        for id in 1..=500 {
            it.play(&format!("UPDATE t SET n = abs(-1) WHERE id = {id}"));
        }
        it.play("ROLLBACK TO s");
    });
    check(&|it| assert!(it.write("UPDATE t SET n = 2").is_err()));
}

#[test]
fn a_savepoint_outlives_a_release_that_cannot_commit() {
    let mut database = filled();
    database.play("SAVEPOINT s\nUPDATE t SET n = 1\nSAVEPOINT u\nDELETE FROM t");
    database.play("INSERT INTO child VALUES (1)");
    let error = database.write("RELEASE s").unwrap_err();
    assert!(error.to_string().contains("FOREIGN KEY"), "{error}");
    database.play("ROLLBACK TO u\nRELEASE s");
    database.assert_committed("SELECT count(*), sum(n) FROM t", "500|500");
}

#[derive(Debug)]
struct Unmeasured;

impl Host for Unmeasured {
    fn memory(&self) -> Option<Memory> {
        None
    }

    fn thread_touched_bytes(&self) -> Option<u64> {
        None
    }

    fn temporary_free_bytes(&self) -> Option<u64> {
        None
    }
}

#[test]
fn only_the_journals_of_open_savepoints_use_the_memory_account() {
    let mut database = filled();
    let account = Account::new(8 << 20);
    let mut limits = Limits::default();
    limits.cache_pages = Some(CACHE_PAGES);
    limits.resources = Some(Resources::new(Unmeasured).with_account(account.clone()));
    database.session.set_limits(limits);
    let update = "UPDATE t SET n = abs(1 - n) WHERE id <= 4";
    database.play("BEGIN\nSAVEPOINT first");
    for _ in 0..600 {
        database.play(&format!("SAVEPOINT s\n{update}\nRELEASE s"));
    }
    let refusal = (0..600).find_map(|_| {
        database.play(update);
        database.write("SAVEPOINT s").err()
    });
    assert!(matches!(refusal, Some(Error::Limit(_))), "{refusal:?}");
    database.play("ROLLBACK TO first\nSAVEPOINT s\nCOMMIT");
    assert_eq!(account.charged_bytes(), 0);
    database.assert_committed("SELECT count(*), sum(n) FROM t", "500|0");
}

/// The statement is stopped in the middle of an instruction, so its transaction cannot continue.
#[test]
fn a_write_without_memory_for_a_large_record_changes_nothing() {
    let mut database = filled();
    database.play("UPDATE t SET pad = zeroblob(3000000) WHERE id = 300");
    let mut limits = Limits::default();
    limits.cache_pages = Some(CACHE_PAGES);
    limits.resources = Some(Resources::new(Unmeasured).with_account(Account::new(8 << 20)));
    database.session.set_limits(limits);
    for update in ["UPDATE t SET n = 1", "UPDATE t SET n = 1 WHERE id = 300"] {
        assert!(matches!(database.write(update), Err(Error::Limit(_))));
        database.play("BEGIN\nDELETE FROM t WHERE id = 1");
        assert!(matches!(database.write(update), Err(Error::Limit(_))));
        assert!(database.write("COMMIT").is_err());
    }
    database.session.set_limits(Limits::default());
    database.assert_committed("SELECT count(*), sum(n) FROM t", "500|0");
}

/// The version and the length of each row.
type Rows = BTreeMap<u64, (u64, u64)>;

/// The last column shows whether the end of a value belongs to the same version as its row.
const CONTENTS: &str = "SELECT id, version, length(body), substr(body, -6) + 0 FROM t ORDER BY id";

fn contents(rows: &Rows) -> String {
    let row =
        |(id, (version, length)): (&u64, &(u64, u64))| format!("{id}|{version}|{length}|{version}");
    rows.iter().map(row).collect::<Vec<_>>().join(" ")
}

/// Makes a random change, which may fail after most of its work.
fn change(database: &mut Replicated, rows: &mut Rows, version: u64, rng: &mut Rng) {
    let first = rng.u64(1..=ROWS);
    let last = first + rng.choice([0, 3, 30, ROWS]).unwrap();
    let length = rng.choice([20, 900, 3000, 9000]).unwrap();
    let body = format!("printf('%0{length}d', {version})");
    let range = format!("id BETWEEN {first} AND {last}");
    let series = format!("FROM generate_series({first}, {})", last.min(ROWS));
    let existing: Vec<u64> = rows.range(first..=last).map(|(id, _)| *id).collect();
    let (all_but_last, failing) = match existing.split_last() {
        Some((failing, others)) => (others, *failing),
        None => (&[][..], 0),
    };
    let update = |conflict: &str, version: &str| {
        format!("UPDATE {conflict} t SET version = {version}, body = {body} WHERE {range}")
    };
    let negative = format!("iif(id = {failing}, -1, {version})");
    let (sql, changed, fails) = match rng.u8(..10) {
        0..=2 => {
            let sql = format!("REPLACE INTO t SELECT value, {version}, {body} {series}");
            (sql, (first..=last.min(ROWS)).collect(), false)
        }
        3 => {
            let sql = update("", &version.to_string()) + " RETURNING id";
            (sql, existing.clone(), false)
        }
        4 => (update("", &version.to_string()), existing.clone(), false),
        5 => {
            rows.retain(|id, _| !existing.contains(id));
            (format!("DELETE FROM t WHERE {range}"), Vec::new(), false)
        }
        6 => (update("", &negative), Vec::new(), failing > 0),
        7 => (
            update("OR FAIL", &negative),
            all_but_last.to_vec(),
            failing > 0,
        ),
        8 => {
            let overflow = format!("abs(iif(id = {failing}, -9223372036854775808, {version}))");
            (update("", &overflow), Vec::new(), failing > 0)
        }
        _ if rows.len() < 2 => return,
        _ if rng.bool() => {
            let highest = rows.keys().next_back().unwrap();
            let sql = format!("ALTER TABLE t ADD COLUMN c DEFAULT 0 CHECK (id < {highest})");
            (sql, Vec::new(), true)
        }
        _ => {
            let last_two = rows.keys().nth_back(1).unwrap();
            let key = format!("min(id, {last_two}), printf('%0900d', 0)");
            (
                format!("CREATE UNIQUE INDEX u ON t({key})"),
                Vec::new(),
                true,
            )
        }
    };
    // A statement that exceeds its allowance is undone and runs again.
    let is_limited = rng.u8(..4) == 0 && !sql.starts_with("ALTER") && !sql.starts_with("CREATE");
    let allowance = is_limited.then(|| rng.u64(..3000));
    database.session.set_allowance(allowance);
    let mut result = database.write(&sql);
    database.session.set_allowance(None);
    if matches!(result, Err(Error::AllowanceExceeded)) {
        result = database.write(&sql);
    }
    assert_eq!(result.is_err(), fails, "{sql}: {result:?}");
    rows.extend(changed.into_iter().map(|id| (id, (version, length))));
}

fn play_random(mut database: Replicated, seed: u64) {
    println!("seed {seed}");
    let rng = &mut Rng::with_seed(seed);
    database.play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, version CHECK (version >= 0), body)
        CREATE INDEX by_version ON t(version, substr(body, -200))
        BEGIN",
    );
    let (mut rows, mut committed) = (Rows::new(), Rows::new());
    let mut savepoints: Vec<Rows> = Vec::new();
    for version in 0..STEPS as u64 {
        let nth = rng.usize(..savepoints.len().max(1));
        match rng.u8(..40) {
            0..=5 => {
                database.play(&format!("SAVEPOINT s{}", savepoints.len()));
                savepoints.push(rows.clone());
            }
            6..=11 if !savepoints.is_empty() => {
                database.play(&format!("ROLLBACK TO s{nth}"));
                savepoints.truncate(nth + 1);
                rows = savepoints[nth].clone();
            }
            12 | 13 if !savepoints.is_empty() => {
                database.play(&format!("RELEASE s{nth}"));
                savepoints.truncate(nth);
            }
            14 => {
                savepoints.clear();
                if rng.u8(..4) == 0 {
                    database.play("ROLLBACK\nBEGIN");
                    rows = committed.clone();
                } else {
                    database.play("COMMIT\nBEGIN");
                    committed = rows.clone();
                }
            }
            _ => change(&mut database, &mut rows, version, rng),
        }
        // Reading spills the dirty pages, which must not always happen.
        if rng.u8(..4) == 0 {
            assert_eq!(database.read(CONTENTS), contents(&rows), "step {version}");
        }
    }
    database.play("COMMIT");
    database.assert_committed(CONTENTS, &contents(&rows));
}

fn seeds(default: u64) -> std::ops::Range<u64> {
    0..std::env::var("FERROLITE_SAVEPOINT_SEEDS").map_or(default, |it| it.parse().unwrap())
}

#[test]
fn random_scripts_keep_the_expected_rows() {
    for seed in seeds(SEEDS) {
        let memory_pages = [None, Some(8), Some(200)][usize::try_from(seed % 3).unwrap()];
        play_random(Replicated::new(memory_pages), seed);
    }
}

/// In a large database, savepoints are frozen only after several spills.
#[test]
fn random_scripts_in_a_large_database() {
    for seed in seeds(1) {
        let mut database = Replicated::new(Some(64));
        database.play("CREATE TABLE pad AS SELECT zeroblob(1000000) FROM generate_series(1, 80)");
        play_random(database, seed);
    }
}

/// The tables are larger than the engine's cache for them, which a rollback enlarges. `tests/faults/limits/run` measures the time.
#[test]
fn temporary_and_private_tables_are_rolled_back() {
    for schema in ["temp", "private"] {
        crate::support::play(&format!(
            "ATTACH ':memory:' AS private
            CREATE TABLE {schema}.t(id INTEGER PRIMARY KEY, pad, n CHECK (n < 9 OR id < 2500))
            INSERT INTO t SELECT value, zeroblob(3900), 0 FROM generate_series(1, 2500)
            BEGIN
            UPDATE t SET n = 1
            SAVEPOINT s
            DELETE FROM t
            ROLLBACK TO s
            UPDATE t SET n = 9 => !CHECK constraint failed
            SELECT sum(n) FROM t => 2500
            COMMIT
            BEGIN
            UPDATE t SET n = 2
            ROLLBACK
            SELECT sum(n) FROM t => 2500
            PRAGMA {schema}.integrity_check => ok"
        ));
    }
}

#[test]
fn a_savepoint_takes_no_snapshot() {
    let (_directory, database, mut own) = crate::support::open();
    let mut other = database.connect().unwrap();
    run(&mut own, "CREATE TABLE t(a)").unwrap();
    for (begin, end) in [("SAVEPOINT a", "RELEASE A"), ("BEGIN", "COMMIT")] {
        run(&mut own, begin).unwrap();
        for sql in [
            "SAVEPOINT b",
            "SELECT 1",
            "SAVEPOINT a",
            "SAVEPOINT c",
            "PRAGMA foreign_keys",
            "RELEASE a",
            "SAVEPOINT c",
            "ROLLBACK TO B",
        ] {
            run(&mut own, sql).unwrap();
            assert!(own.in_transaction() && !own.has_snapshot(), "{sql}");
        }
        run(&mut other, "INSERT INTO t VALUES (zeroblob(9000))").unwrap();
        run(&mut own, "DELETE FROM t").unwrap();
        assert!(run(&mut own, "RELEASE c").is_err());
        for sql in ["ROLLBACK TO b", "INSERT INTO t VALUES ('x')", end] {
            run(&mut own, sql).unwrap();
        }
        assert!(!own.in_transaction());
    }
    assert_eq!(
        run(&mut other, "SELECT length(a) FROM t").unwrap(),
        "9000 1 9000 1"
    );
    assert_eq!(run(&mut other, "PRAGMA integrity_check").unwrap(), "ok");
}
