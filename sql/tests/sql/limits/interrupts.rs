//! Every statement that reads or writes much polls for an interrupt, even inside one instruction.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ferrolite_sql::{Error, Session};

use crate::support::{open, run};

const STATE: &str =
    "SELECT count(*), sum(length(data)), (SELECT count(*) FROM sqlite_schema) FROM big";

fn interrupted(session: &mut Session, flag: &AtomicBool, sql: &str) -> Result<String, Error> {
    let mut statement = session.prepare(sql)?.unwrap();
    if session.lacks_write_lock(&statement) {
        session.take_write_lock(session.database().write_queue().try_take().unwrap());
    }
    flag.store(true, Ordering::Relaxed);
    let stepped = session.step(&mut statement);
    flag.store(false, Ordering::Relaxed);
    drop(statement);
    session.settle(drop);
    stepped.map(|step| format!("{step:?}"))
}

fn session_with(script: &str) -> (tempfile::TempDir, Session, Arc<AtomicBool>) {
    let (directory, _, mut session) = open();
    for sql in script.lines() {
        run(&mut session, sql).unwrap();
    }
    let flag = Arc::new(AtomicBool::new(false));
    let polled = Arc::clone(&flag);
    session.interrupt_when(move || polled.load(Ordering::Relaxed));
    (directory, session, flag)
}

/// The table has one row, so these statements have too few instructions for a tick.
#[test]
fn a_long_instruction_is_interrupted_and_leaves_nothing() {
    let (_directory, mut session, flag) = session_with(
        "CREATE TABLE big(id INTEGER PRIMARY KEY, data, other)
        INSERT INTO big VALUES (1, zeroblob(9000000), 0)
        CREATE INDEX by_data ON big(data)",
    );
    let before = run(&mut session, STATE).unwrap();
    for sql in [
        "DROP TABLE big",
        "DROP INDEX by_data",
        "DELETE FROM big",
        "DELETE FROM big WHERE id = 1",
        "INSERT INTO big VALUES (2, zeroblob(9000000), 0)",
        "CREATE INDEX again ON big(other, data)",
        "CREATE TABLE copy AS SELECT * FROM big",
        "ALTER TABLE big DROP COLUMN other",
        "ALTER TABLE big ADD COLUMN c CHECK (data <> x'00')",
        "REINDEX",
        "ANALYZE",
        "PRAGMA integrity_check",
        "PRAGMA quick_check",
        "SELECT * FROM pragma_integrity_check",
    ] {
        for begin in [None, Some("BEGIN IMMEDIATE"), Some("SAVEPOINT s")] {
            if let Some(begin) = begin {
                run(&mut session, begin).unwrap();
            }
            let result = interrupted(&mut session, &flag, sql);
            assert!(
                matches!(result, Err(Error::Interrupted)),
                "{sql} after {begin:?}: {result:?}"
            );
            if begin.is_some() {
                // If the transaction has survived, it has no changes.
                drop(run(&mut session, "COMMIT"));
            }
            assert!(
                !session.in_transaction() && !session.has_write_lock(),
                "{sql}"
            );
            assert_eq!(run(&mut session, STATE).unwrap(), before, "{sql}");
        }
    }
    assert_eq!(run(&mut session, "PRAGMA integrity_check").unwrap(), "ok");
}

#[test]
fn the_check_of_deferred_keys_at_commit_is_interrupted() {
    let (_directory, mut session, flag) = session_with(
        "CREATE TABLE parent(id INTEGER PRIMARY KEY)
        CREATE TABLE child(parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)
        INSERT INTO parent VALUES (1)
        INSERT INTO child SELECT 1 FROM generate_series(1, 5000)
        BEGIN
        INSERT INTO child VALUES (2)",
    );
    let result = interrupted(&mut session, &flag, "COMMIT");
    assert!(matches!(result, Err(Error::Interrupted)), "{result:?}");
    session.set_allowance(Some(1000));
    let result = run(&mut session, "COMMIT");
    assert!(
        matches!(result, Err(Error::AllowanceExceeded)),
        "{result:?}"
    );
    session.set_allowance(None);
    run(&mut session, "INSERT INTO parent VALUES (2)").unwrap();
    run(&mut session, "COMMIT").unwrap();
    assert_eq!(
        run(&mut session, "SELECT count(*) FROM child").unwrap(),
        "5001"
    );
}

/// The check reads the pages first, and falls back to a query. A stop at any point must prevent that query.
#[test]
fn the_foreign_key_check_stops_wherever_it_is_interrupted() {
    let (_directory, mut session, _) = session_with(
        "CREATE TABLE parent(id INTEGER PRIMARY KEY)
        CREATE TABLE child(parent REFERENCES parent)
        INSERT INTO parent SELECT value FROM generate_series(1, 5000)
        INSERT INTO child SELECT id FROM parent",
    );
    let polls = Arc::new(AtomicU64::new(u64::MAX));
    let left = Arc::clone(&polls);
    session.interrupt_when(move || left.fetch_sub(1, Ordering::Relaxed) == 0);
    for nth in 0..4 {
        polls.store(nth, Ordering::Relaxed);
        let result = run(&mut session, "PRAGMA foreign_key_check");
        assert_eq!(result, Err(Error::Interrupted), "poll {nth}");
        let instructions = session.last_instructions();
        assert!(instructions < 25_000, "poll {nth}: {instructions}");
    }
}
