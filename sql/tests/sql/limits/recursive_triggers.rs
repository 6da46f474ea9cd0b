//! Recursive triggers: their depth limit, their budget, and statements that outlive a change of the schema.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::support::{open, play, run};
use ferrolite_sql::{Error, Exceeded, Limits, Session, Step};

const COUNTDOWN: &str =
    "CREATE TRIGGER g AFTER INSERT ON t WHEN NEW.n > 1 BEGIN INSERT INTO t VALUES (NEW.n - 1); END";

/// Runs a test with the smallest stack that a node gives its sessions.
fn with_stack(test: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(16 << 20);
    thread.spawn(test).unwrap().join().unwrap();
}

fn create(session: &mut Session, trigger: &str) {
    for sql in [
        "PRAGMA recursive_triggers = ON",
        "CREATE TABLE t(n)",
        trigger,
    ] {
        run(session, sql).unwrap();
    }
}

#[test]
fn the_depth_is_limited_as_in_sqlite() {
    for temporary in ["", "TEMP"] {
        with_stack(move || {
            play(&format!(
                "PRAGMA recursive_triggers = ON
                CREATE {temporary} TABLE t(n)
                {COUNTDOWN}
                INSERT INTO t VALUES (1001) => !too many levels of trigger recursion
                BEGIN
                INSERT INTO t VALUES (1000)
                INSERT INTO t VALUES (1001) => !too many levels of trigger recursion
                COMMIT
                SELECT count(*) FROM t => 1000"
            ));
        });
    }
}

#[test]
fn replace_that_fires_itself_ends() {
    with_stack(|| {
        play(
            "PRAGMA recursive_triggers = ON
            CREATE TABLE t(id INTEGER PRIMARY KEY, n)
            INSERT INTO t VALUES (1, 0)
            CREATE TRIGGER g BEFORE DELETE ON t BEGIN INSERT INTO t VALUES (1, OLD.n + 1); END
            REPLACE INTO t VALUES (1, 5) => !too many levels of trigger recursion
            SELECT * FROM t => 1|0",
        );
    });
}

#[test]
fn the_stack_is_limited() {
    let (_directory, _database, mut session) = open();
    create(&mut session, COUNTDOWN);
    let mut limits = Limits::default();
    limits.stack_bytes = 256 << 10;
    session.set_limits(limits);
    let stopped = run(&mut session, "INSERT INTO t VALUES (900)");
    assert_eq!(stopped, Err(Exceeded::Recursion.into()));
    run(&mut session, "INSERT INTO t VALUES (3)").unwrap();
    assert_eq!(run(&mut session, "SELECT n FROM t").unwrap(), "3 2 1");
}

#[test]
fn exponential_recursion_can_be_interrupted() {
    let (_directory, _database, mut session) = open();
    create(
        &mut session,
        "CREATE TRIGGER g AFTER INSERT ON t WHEN NEW.n > 1 BEGIN INSERT INTO t VALUES (NEW.n - 1), (NEW.n - 1); END",
    );
    let polls = AtomicU64::new(0);
    session.interrupt_when(move || polls.fetch_add(1, Ordering::Relaxed) == 1000);
    let stopped = run(&mut session, "INSERT INTO t VALUES (60)");
    assert_eq!(stopped, Err(Error::Interrupted));
    assert_eq!(run(&mut session, "SELECT count(*) FROM t").unwrap(), "0");
}

/// The setting belongs to one session, and also applies to statements that were prepared earlier.
#[test]
fn other_sessions_and_prepared_statements() {
    let (_directory, database, mut session) = open();
    let mut other = database.connect().unwrap();
    run(&mut session, "BEGIN IMMEDIATE").unwrap();
    create(&mut session, COUNTDOWN);
    run(&mut session, "INSERT INTO t VALUES (3)").unwrap();
    run(&mut session, "COMMIT").unwrap();
    run(&mut other, "INSERT INTO t VALUES (9)").unwrap();
    assert_eq!(run(&mut other, "SELECT n FROM t").unwrap(), "3 2 1 9 8");

    let mut insert = session
        .prepare("INSERT INTO t VALUES (7)")
        .unwrap()
        .unwrap();
    let mut inserted = |session: &mut Session| {
        run(session, "DELETE FROM t").unwrap();
        session.take_write_lock(database.write_queue().try_take().unwrap());
        insert.reset().unwrap();
        assert_eq!(session.step(&mut insert).unwrap(), Step::Done);
        session.settle(drop);
        run(session, "SELECT n FROM t").unwrap()
    };
    run(&mut other, "DROP TRIGGER g").unwrap();
    run(&mut other, &COUNTDOWN.replace("- 1", "- 2")).unwrap();
    assert_eq!(inserted(&mut session), "7 5 3 1");
    run(&mut session, "PRAGMA recursive_triggers = OFF").unwrap();
    assert_eq!(inserted(&mut session), "7 5");
    run(&mut session, "PRAGMA recursive_triggers = ON").unwrap();
    assert_eq!(inserted(&mut session), "7 5 3 1");
}

/// SQLite reports `constraint failed`.
#[test]
fn an_update_cannot_replace_if_a_delete_trigger_may_write_to_its_table() {
    for temporary in ["", "TEMP"] {
        play(&format!(
            "PRAGMA recursive_triggers = ON
            CREATE TABLE t(k UNIQUE, n)
            INSERT INTO t VALUES (1, 0), (2, 0)
            CREATE {temporary} TRIGGER g AFTER DELETE ON t BEGIN UPDATE t SET n = n + 1; END
            UPDATE OR REPLACE t SET k = 1 => !REPLACE is not allowed for rows of t in an UPDATE
            UPDATE OR REPLACE t SET k = 3 WHERE k = 2
            REPLACE INTO t VALUES (1, 5)
            SELECT * FROM t => 3|1 1|5"
        ));
    }
}
