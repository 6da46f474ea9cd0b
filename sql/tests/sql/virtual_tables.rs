//! Virtual tables in sessions: loading, buffering, stopped statements and sliced merges.

use ferrolite_sql::{Error, Host, Limits, Memory, Resources, Session};

use crate::support::{open, play, reopened, run, run_prepared};

const CREATE: &str = "CREATE VIRTUAL TABLE f USING fts5(a)";
const CHECK: &str = "INSERT INTO f(f) VALUES ('integrity-check')";
const SEGMENTS: &str = "SELECT count(DISTINCT segid) FROM f_idx";

fn run_all(session: &mut Session, script: &[&str]) {
    for sql in script {
        run(session, sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
}

#[test]
fn any_spelling_can_be_opened_again() {
    let (directory, database, mut session) = open();
    run_all(
        &mut session,
        &[
            "create virtual table if not exists main.HOUSING using FTS5 ('a' UNINDEXED, /* it's */ b, tokenize=\"ascii tokenchars '-'\")",
            "CREATE VIRTUAL TABLE 'x(y' /* USING */ USING\n\t\"rtree\"/**/(id, lo, hi)",
            "CREATE TABLE t(a, b)",
            "CREATE VIRTUAL TABLE inherited USING fts4(content=[t])",
            "CREATE VIEW named(one, two) AS SELECT * FROM housing",
            "CREATE VIEW joined AS SELECT * FROM housing JOIN t USING (a, b) UNION SELECT * FROM inherited",
            "CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO housing VALUES (new.a, new.b); END",
            "ANALYZE",
        ],
    );
    let mut session = reopened(&directory, &database).connect().unwrap();
    run_all(&mut session, &["INSERT INTO t VALUES (1, 'x-y')"]);
    for source in ["housing('\"x-y\"')", "named", "joined", "inherited"] {
        let rows = run(&mut session, &format!("SELECT * FROM {source}"));
        assert_eq!(rows.unwrap(), "1|x-y", "{source}");
    }
}

#[test]
fn the_optional_stat_table_of_fts3_follows_its_owner() {
    play(
        "CREATE VIRTUAL TABLE f USING FTS3(a)
        CREATE TABLE f_stat(id INTEGER PRIMARY KEY, value BLOB)
        ALTER TABLE f RENAME TO g
        SELECT name FROM sqlite_schema WHERE name LIKE '%stat' => g_stat
        DROP TABLE g
        SELECT count(*) FROM sqlite_schema => 0",
    );
}

#[test]
fn an_unusable_table_can_be_dropped() {
    let (directory, database, mut session) = open();
    let create = "CREATE VIRTUAL TABLE f USING fts4(content=t)";
    run_all(&mut session, &["CREATE TABLE t(a)", create, "DROP TABLE t"]);
    let mut session = reopened(&directory, &database).connect().unwrap();
    for sql in ["SELECT * FROM f", "DELETE FROM f"] {
        let error = run(&mut session, sql).unwrap_err().to_string();
        assert!(error.contains("no such table: main.t"), "{sql}: {error}");
    }
    run_all(&mut session, &["CREATE TABLE f_content(a)", "DROP TABLE f"]);
    assert_eq!(
        run(&mut session, "SELECT name FROM sqlite_schema").unwrap(),
        "f_content"
    );
}

/// SQLite's `total_changes()` includes the rows of shadow tables.
#[test]
fn a_transaction_adds_one_segment() {
    play(&format!(
        "{CREATE}
        BEGIN
        INSERT INTO f VALUES ('x'), ('x'), ('x')
        INSERT INTO f(rowid, a) VALUES (9, 'x'), (1, 'x') => !constraint failed
        UPDATE f SET a = 'y' WHERE rowid = 1
        DELETE FROM f WHERE rowid = 2
        COMMIT
        {SEGMENTS} => 1
        SELECT rowid, total_changes() FROM f('x') => 3|5
        {CHECK}"
    ));
}

#[test]
fn dropping_a_parent_runs_the_triggers_of_its_children() {
    for columns in ["", ", up REFERENCES parent"] {
        play(&format!(
            "{CREATE}
            CREATE TABLE parent(id INTEGER PRIMARY KEY{columns})
            CREATE TABLE child(id INTEGER REFERENCES parent ON DELETE CASCADE)
            CREATE TRIGGER g AFTER DELETE ON child BEGIN INSERT INTO f VALUES ('x'); END
            INSERT INTO parent(id) VALUES (1)
            INSERT INTO child VALUES (1)
            DROP TABLE parent
            SELECT count(*) FROM f('x') => 1"
        ));
    }
}

#[test]
fn a_statement_can_restart_wherever_it_stops() {
    let (_directory, _database, mut session) = open();
    run_all(&mut session, &[CREATE]);
    let insert = "INSERT INTO f SELECT 'x w' || value FROM generate_series(1, 20) WHERE EXISTS (SELECT 1 FROM f('x'))";
    for (begin, end, count) in [("SELECT 1", "SELECT 1", "21"), ("BEGIN", "COMMIT", "42")] {
        run_all(&mut session, &[begin, "INSERT INTO f VALUES ('x')"]);
        let stops = (1..1000).take_while(|ticks| {
            session.set_allowance(Some(ticks * 128));
            run(&mut session, insert) == Err(Error::AllowanceExceeded)
        });
        assert!(stops.count() > 5);
        session.set_allowance(None);
        run_all(&mut session, &[end, CHECK]);
        assert_eq!(
            run(&mut session, "SELECT count(*) FROM f('x')").unwrap(),
            count
        );
    }
}

#[test]
fn prepared_statements_follow_the_schema() {
    let (_directory, database, mut session) = open();
    let mut other = database.connect().unwrap();
    run_all(&mut session, &["CREATE TABLE f(a)"]);
    let mut insert = session
        .prepare("INSERT INTO f VALUES ('x')")
        .unwrap()
        .unwrap();
    let mut drop = session.prepare("DROP TABLE f").unwrap().unwrap();
    run_prepared(&mut session, &mut drop);
    for (create, source) in [(CREATE, "f('x')"), ("CREATE TABLE f(a)", "f")] {
        run_all(&mut other, &[create]);
        run_prepared(&mut session, &mut insert);
        assert_eq!(session.changes(), 1);
        assert_eq!(
            run(&mut other, &format!("SELECT a FROM {source}")).unwrap(),
            "x"
        );
        run_prepared(&mut session, &mut drop);
        assert_eq!(
            run(&mut other, "SELECT name FROM sqlite_schema").unwrap(),
            ""
        );
    }
}

#[test]
fn other_sessions_write_between_the_slices_of_a_merge() {
    let (_directory, database, mut session) = open();
    let insert = "INSERT INTO f SELECT group_concat(value, ' ') FROM generate_series(1, 30000)";
    let manual = "INSERT INTO f(f, rank) VALUES ('automerge', 0)";
    let small_pages = "INSERT INTO f(f, rank) VALUES ('pgsz', 64)";
    run_all(
        &mut session,
        &[
            CREATE,
            manual,
            "CREATE TABLE t(a)",
            insert,
            insert,
            insert,
            small_pages,
        ],
    );
    let mut other = database.connect().unwrap();
    let mut optimize = session
        .prepare("INSERT INTO f(f) VALUES ('optimize')")
        .unwrap()
        .unwrap();
    assert!(!optimize.is_shareable());
    let slices = (0..1000).take_while(|_| {
        optimize.allow_slices(optimize.next_slice());
        run_prepared(&mut session, &mut optimize);
        run_all(
            &mut other,
            &["INSERT INTO t SELECT count(*) FROM f('1 9999')"],
        );
        optimize.next_slice().is_some()
    });
    assert!((1..1000).contains(&slices.count()));
    assert_eq!(run(&mut other, "SELECT DISTINCT a FROM t").unwrap(), "3");
    assert_eq!(run(&mut other, SEGMENTS).unwrap(), "1");
}

/// The SQLite that records `tests/sql` predates this option.
#[test]
fn contentless_delete() {
    play(
        "CREATE VIRTUAL TABLE f USING fts5(a, b, content='', contentless_delete=1)
        INSERT INTO f(rowid, a, b) VALUES (1, 'x', 'y'), (2, 'x', 'y'), (3, 'x', 'y')
        DELETE FROM f WHERE rowid = 1
        REPLACE INTO f(rowid, a, b) VALUES (2, 'z', 'y')
        UPDATE f SET a = 'z' WHERE rowid = 3 => !cannot UPDATE a subset of columns
        SELECT rowid FROM f('x') => 3
        SELECT rowid FROM f('y') => 2 3",
    );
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

fn limit_memory(session: &Session, bytes: u64) -> ferrolite_memory::Account {
    let resources = Resources::new(Unmeasured);
    let account = resources.account().with_limit(bytes, 0);
    let mut limits = Limits::default();
    limits.resources = Some(resources.with_account(account.clone()));
    session.set_limits(limits);
    account
}

#[test]
fn buffers_between_statements_are_charged_and_bounded() {
    let (_directory, _database, mut session) = open();
    let account = limit_memory(&session, 32 << 20);
    for nth in 0..8 {
        run_all(
            &mut session,
            &[&format!("CREATE VIRTUAL TABLE f{nth} USING fts5(a)")],
        );
    }
    run_all(&mut session, &["BEGIN"]);
    let mut largest = 0;
    for nth in 0..8 {
        run_all(
            &mut session,
            &[
                &format!("INSERT INTO f{nth} VALUES (repeat('a ', 50000))"),
                "SELECT 1",
            ],
        );
        largest = account.charged_bytes().max(largest);
    }
    assert!((2 << 20..=4 << 20).contains(&largest), "{largest}");
    run_all(&mut session, &["COMMIT"]);
    assert_eq!(account.charged_bytes(), 0);
    for nth in 0..8 {
        let count = run(&mut session, &format!("SELECT count(*) FROM f{nth}('a')"));
        assert_eq!(count.unwrap(), "1");
    }
}

/// The large root stands for the doclists of a merge.
#[test]
fn a_flush_that_cannot_be_interrupted_still_needs_memory() {
    let (_directory, _database, mut session) = open();
    run_all(
        &mut session,
        &[
            "CREATE VIRTUAL TABLE f USING fts4(a)",
            "INSERT INTO f VALUES ('a')",
            "UPDATE f_segdir SET root = zeroblob(9000000)",
            "BEGIN",
            "INSERT INTO f VALUES ('b')",
        ],
    );
    limit_memory(&session, 8 << 20);
    let error = run(&mut session, "COMMIT").unwrap_err();
    assert_eq!(error.code(), 7, "{error}");
    assert!(!session.in_transaction());
    assert_eq!(run(&mut session, "SELECT count(*) FROM f").unwrap(), "1");
}

/// Each row of `json_tree` copies its part of the document.
#[test]
fn a_few_slow_rows_can_be_interrupted() {
    let (_directory, _database, session) = open();
    let document = format!(
        "{}\"{}\"{}",
        "[".repeat(200),
        "x".repeat(300_000),
        "]".repeat(200)
    );
    let mut statement = session
        .prepare("SELECT count(*) FROM json_tree(?1)")
        .unwrap()
        .unwrap();
    statement
        .bind([ferrolite_sql::ValueRef::Text(&document)].into_iter())
        .unwrap();
    session.interrupt_when(|| true);
    assert_eq!(session.step(&mut statement), Err(Error::Interrupted));
}

#[test]
fn a_definition_keeps_its_quotes() {
    const REST: &str = r#"using FTS5('a' UNINDEXED, /* 5%27 */ content="it's")"#;
    const TEXT: &str = "SELECT sql FROM sqlite_schema WHERE rootpage = 0";
    let (directory, database, mut session) = open();
    let create = format!("CREATE VIRTUAL TABLE HOUSING {REST}");
    run_all(&mut session, &[r#"CREATE TABLE "it's"(a)"#, &create]);
    drop(session);
    let mut session = reopened(&directory, &database).connect().unwrap();
    assert_eq!(run(&mut session, TEXT).unwrap(), create);
    run_all(
        &mut session,
        &["ALTER TABLE housing RENAME TO f", "SELECT * FROM f"],
    );
    assert_eq!(
        run(&mut session, TEXT).unwrap(),
        format!("CREATE VIRTUAL TABLE \"f\" {REST}")
    );
}
