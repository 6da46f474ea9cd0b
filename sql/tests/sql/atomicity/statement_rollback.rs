//! Statement rollback: the effects of a statement that fails midway, and the state of its transaction.

use ferrolite_sql::error::code;
use ferrolite_sql::{Error, Step};

use crate::support::{open, play, run};

/// A statement that fails midway has no effect, in autocommit mode and in a transaction.
#[test]
fn a_failed_statement_changes_nothing() {
    play(
        "CREATE TABLE k(id INTEGER PRIMARY KEY)
        INSERT INTO k VALUES (1), (2), (3), (10)
        UPDATE k SET id = id + 7 => !UNIQUE constraint failed: k.id
        SELECT id FROM k => 1 2 3 10
        BEGIN
        INSERT INTO k VALUES (100)
        UPDATE k SET id = id + 7 => !UNIQUE constraint failed: k.id
        INSERT INTO k VALUES (5), (6), (3) => !UNIQUE constraint failed: k.id
        COMMIT
        SELECT id FROM k => 1 2 3 10 100",
    );
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, u UNIQUE, v UNIQUE)
        BEGIN
        INSERT INTO t VALUES (1, 1, 1)
        INSERT INTO t VALUES ('x', 2, 2) => !datatype mismatch
        INSERT INTO t VALUES (2, 3, 1) => !UNIQUE constraint failed: t.v
        INSERT INTO t VALUES (3, 3, 3), ('x', 4, 4) => !datatype mismatch
        REPLACE INTO t VALUES ('x', 1, 1) => !datatype mismatch
        UPDATE t SET id = 'x' => !datatype mismatch
        COMMIT
        SELECT * FROM t => 1|1|1
        PRAGMA integrity_check => ok",
    );
}

/// Statements after an error in a transaction are not autocommitted. The engine by itself ends the transaction when a
/// function fails.
#[test]
fn a_failed_query_leaves_its_transaction_open() {
    for query in [
        "SELECT json_extract('bad', '$.a') => !malformed JSON",
        "SELECT json_extract(b, '$.a') FROM t => !malformed JSON",
        "SELECT sum(a) FROM t => !integer overflow",
        "SELECT abs(-9223372036854775808) => !integer overflow",
    ] {
        for begin in ["BEGIN", "BEGIN IMMEDIATE", "SAVEPOINT s"] {
            play(&format!(
                "CREATE TABLE t(a, b)
                INSERT INTO t VALUES (9223372036854775807, 'bad'), (1, 'bad')
                {begin}
                {query}
                INSERT INTO t VALUES (2, 2)
                {query}
                {query}
                INSERT INTO t VALUES (3, 3)
                ROLLBACK
                SELECT a FROM t => 9223372036854775807 1
                {begin}
                {query}
                INSERT INTO t VALUES (4, 4)
                SELECT count(*) FROM t => 3
                {query}
                COMMIT
                SELECT a FROM t => 9223372036854775807 1 4"
            ));
        }
    }
}

/// The same holds for a single-row change, for which the engine keeps no statement journal.
#[test]
fn a_failed_change_leaves_its_transaction_open() {
    play(
        "CREATE TABLE t(a, b)
        CREATE INDEX i ON t(abs(b))
        BEGIN
        INSERT INTO t VALUES (1, 1)
        INSERT INTO t VALUES (2, -9223372036854775808) => !integer overflow
        INSERT INTO t VALUES (abs(-9223372036854775808), 2) => !integer overflow
        INSERT INTO t VALUES (json('bad'), 2) => !malformed JSON
        INSERT INTO t SELECT sum(a), 2 FROM (SELECT 9223372036854775807 AS a UNION ALL SELECT 1) => !integer overflow
        UPDATE t SET a = abs(-9223372036854775808) => !integer overflow
        UPDATE t SET b = -9223372036854775808 => !integer overflow
        DELETE FROM t WHERE abs(-9223372036854775807 - a) => !integer overflow
        SAVEPOINT s
        INSERT INTO t VALUES (3, 3)
        INSERT INTO t VALUES (json('bad'), 2) => !malformed JSON
        ROLLBACK TO s
        INSERT INTO t VALUES (4, 4)
        COMMIT
        SELECT * FROM t => 1|1 4|4
        PRAGMA integrity_check => ok",
    );
}

/// A failed statement that would have left an orphan does not affect later statements. The engine counts such rows
/// until the transaction ends.
#[test]
fn a_failed_change_leaves_no_missing_parent() {
    play(
        "CREATE TABLE p(id INTEGER PRIMARY KEY)
        CREATE TABLE c(id, late REFERENCES p(id) DEFERRABLE INITIALLY DEFERRED, now REFERENCES p(id))
        INSERT INTO c VALUES (1, 7, 7) => !FOREIGN KEY constraint failed
        SELECT count(*) FROM c => 0
        BEGIN
        INSERT INTO c VALUES (1, 7, 7) => !FOREIGN KEY constraint failed
        COMMIT
        SELECT count(*) FROM c => 0",
    );
}

/// OR ROLLBACK ends the transaction, as in SQLite.
#[test]
fn or_rollback_ends_the_transaction() {
    play(
        "CREATE TABLE t(a UNIQUE)
        INSERT INTO t VALUES (1)
        BEGIN
        INSERT INTO t VALUES (2)
        INSERT OR ROLLBACK INTO t VALUES (1) => !UNIQUE constraint failed: t.a
        ROLLBACK => !cannot rollback - no transaction is active
        SELECT a FROM t => 1",
    );
}

/// A transaction survives a failed schema change.
#[test]
fn a_failed_change_of_the_schema_leaves_its_transaction_open() {
    play(
        "CREATE TABLE a(x, y)
        CREATE TABLE b(x)
        CREATE VIEW v AS SELECT a.x FROM a JOIN b ON a.x = b.x
        DROP TABLE b
        ALTER TABLE a DROP COLUMN y => !error in view v: no such table
        BEGIN IMMEDIATE
        INSERT INTO a VALUES (1, 1)
        ALTER TABLE a DROP COLUMN y => !error in view v: no such table
        INSERT INTO a VALUES (2, 2)
        COMMIT
        SELECT * FROM a => 1|1 2|2",
    );
    play(
        "CREATE TABLE a(x, y)
        INSERT INTO a VALUES (1, 1), (1, 2)
        BEGIN
        CREATE UNIQUE INDEX i ON a(x) => !UNIQUE constraint failed: a.x
        CREATE INDEX i ON a(abs(x - 9223372036854775807 - 2)) => !integer overflow
        ALTER TABLE a ADD COLUMN z NOT NULL => !Cannot add a NOT NULL column
        INSERT INTO a VALUES (1, 3)
        CREATE INDEX i ON a(x)
        COMMIT
        SELECT * FROM a => 1|1 1|2 1|3
        PRAGMA integrity_check => ok",
    );
}

/// Other writers do not wait for the client of a lost transaction, nor does that client wait for them.
#[test]
fn a_lost_transaction_releases_the_write_lock() {
    let (_directory, database, mut session) = open();
    run(&mut session, "CREATE TABLE t(a)").unwrap();
    run(&mut session, "BEGIN").unwrap();
    run(&mut session, "INSERT INTO t VALUES (1)").unwrap();
    assert!(database.write_queue().try_take().is_none());
    session.abort_transaction();
    session.settle(drop);
    let lock = database.write_queue().try_take().unwrap();
    assert!(session.in_transaction());
    for sql in ["INSERT INTO t VALUES (3)", "SELECT a FROM t", "BEGIN"] {
        let error = run(&mut session, sql).unwrap_err();
        assert_eq!(error.code(), code::ABORT_ROLLBACK, "{sql}");
    }
    run(&mut session, "ROLLBACK").unwrap();
    assert!(!session.in_transaction());
    drop(lock);
    assert_eq!(run(&mut session, "SELECT a FROM t").unwrap(), "");
}

/// After the loss of its snapshot, a transaction neither reads newer data nor writes in autocommit mode.
#[test]
fn a_client_without_its_snapshot_begins_again() {
    for again in ["ROLLBACK", "BEGIN", "BEGIN IMMEDIATE", "COMMIT"] {
        for is_told in [false, true] {
            let (_directory, _database, mut session) = open();
            run(&mut session, "CREATE TABLE t(a)").unwrap();
            run(&mut session, "BEGIN").unwrap();
            run(&mut session, "SELECT a FROM t").unwrap();
            session.expire_snapshot(is_told);
            let insert = "INSERT INTO t VALUES (1)";
            for sql in ["SELECT 1", "SELECT a FROM t", insert, "SELECT a FROM t"] {
                assert_eq!(run(&mut session, sql), Err(Error::SnapshotTooOld), "{sql}");
            }
            assert!(session.is_bound());
            assert_eq!(run(&mut session, again).is_err(), again == "COMMIT");
            run(&mut session, insert).unwrap();
            assert_eq!(session.in_transaction(), again.starts_with("BEGIN"));
        }
    }
}

/// The engine rolls a transaction back after some errors. It may continue only on the same snapshot.
#[test]
fn a_restart_keeps_the_snapshot() {
    let (_directory, database, mut session) = open();
    let mut writer = database.connect().unwrap();
    run(&mut writer, "CREATE TABLE t AS SELECT 1 AS a").unwrap();
    run(&mut session, "BEGIN").unwrap();
    assert_eq!(run(&mut session, "SELECT a FROM t").unwrap(), "1");
    run(&mut writer, "UPDATE t SET a = 2").unwrap();
    run(&mut session, "ATTACH json('{') AS aux").unwrap_err();
    let error = run(&mut session, "SELECT a FROM t").unwrap_err();
    assert_eq!(error.code(), code::ABORT_ROLLBACK);
    run(&mut session, "ROLLBACK").unwrap();

    // The write lock preserves the snapshot, and the savepoint still ends the transaction.
    run(&mut session, "SAVEPOINT \"a b\"").unwrap();
    let interrupts = std::sync::atomic::AtomicU32::new(0);
    session.interrupt_when(move || {
        interrupts.fetch_add(1, std::sync::atomic::Ordering::Relaxed) == 50
    });
    let endless = "INSERT INTO t SELECT value FROM generate_series(1, 1e12)";
    assert_eq!(run(&mut session, endless), Err(Error::Interrupted));
    assert_eq!(run(&mut session, "SELECT a FROM t").unwrap(), "2");
    run(&mut session, "RELEASE \"a b\"").unwrap();
    assert!(!session.in_transaction());
}

/// Foreign keys cannot be switched off inside a transaction, or by merely preparing a statement.
#[test]
fn foreign_keys_are_switched_between_transactions() {
    play(
        "CREATE TABLE pool(id INTEGER PRIMARY KEY)
        CREATE TABLE setting(id INTEGER PRIMARY KEY, pool REFERENCES pool(id) ON DELETE CASCADE)
        INSERT INTO pool VALUES (1), (2)
        INSERT INTO setting VALUES (10, 1), (20, 2)
        BEGIN
        PRAGMA foreign_keys = OFF
        PRAGMA foreign_keys => 1
        DELETE FROM pool WHERE id = 1
        COMMIT
        SELECT * FROM setting => 20|2
        PRAGMA foreign_keys(off)
        PRAGMA foreign_keys => 0
        BEGIN
        PRAGMA main.foreign_keys = 1
        COMMIT
        PRAGMA foreign_keys => 0",
    );
    let (_directory, _database, mut session) = open();
    let mut off = session.prepare("PRAGMA foreign_keys = 0").unwrap().unwrap();
    assert_eq!(run(&mut session, "PRAGMA foreign_keys").unwrap(), "1");
    for wanted in ["0", "0"] {
        assert_eq!(session.step(&mut off).unwrap(), Step::Done);
        assert_eq!(run(&mut session, "PRAGMA foreign_keys").unwrap(), wanted);
    }
}

/// Deleting a parent finds a child whose key has a different type.
#[test]
fn foreign_keys_of_another_type() {
    for (parent, child) in [
        ("INT", "TEXT"),
        ("INTEGER", "TEXT"),
        ("TEXT", "INTEGER"),
        ("TEXT", "NUMERIC"),
    ] {
        play(&format!(
            "CREATE TABLE kind(id {parent} PRIMARY KEY, name)
            CREATE TABLE plug(name, kind {child} REFERENCES kind(id))
            CREATE TABLE cord(name, kind {child} REFERENCES kind(id) ON DELETE CASCADE)
            INSERT INTO kind VALUES (1, 'round'), (2, 'flat')
            INSERT INTO plug VALUES ('a', 1)
            INSERT INTO cord VALUES ('b', 2)
            DELETE FROM kind WHERE id = 2
            SELECT count(*) FROM cord => 0
            DELETE FROM kind WHERE id = 1 => !FOREIGN KEY constraint failed
            UPDATE kind SET id = 5 WHERE id = 1 => !FOREIGN KEY constraint failed
            SELECT count(*) FROM kind => 1"
        ));
    }
}

/// A unique index gets no duplicate key when REPLACE deletes a row and a trigger reinserts it.
#[test]
fn replace_and_triggers_that_put_a_row_back() {
    let schema = "CREATE TABLE p(id INTEGER PRIMARY KEY, k UNIQUE, n)
        CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p(k) ON DELETE CASCADE)
        INSERT INTO p VALUES (1, 'a', 1)
        INSERT INTO c VALUES (1, 'a')";
    for (back, statement, error) in [
        (
            "CREATE TRIGGER back AFTER DELETE ON c BEGIN INSERT INTO p VALUES (50, old.p, 0); END",
            "REPLACE INTO p VALUES (2, 'a', 2)",
            "UNIQUE constraint failed: p.k",
        ),
        (
            "CREATE TRIGGER back AFTER DELETE ON c BEGIN UPDATE p SET k = old.p; END",
            "UPDATE OR REPLACE p SET k = 'a' WHERE id = 3",
            "REPLACE is not allowed for rows of p",
        ),
    ] {
        play(&format!(
            "{schema}
            {back}
            INSERT INTO p VALUES (3, 'b', 3)
            {statement} => !{error}
            SELECT k FROM p => a b
            CREATE TABLE q(a)
            CREATE TRIGGER far AFTER INSERT ON q BEGIN INSERT OR REPLACE INTO p VALUES (new.a, 'a', 4); END
            INSERT INTO q VALUES (9) => !UNIQUE constraint failed: p.k
            PRAGMA integrity_check => ok"
        ));
    }
    // A trigger that only updates a counter is harmless.
    play(&format!(
        "{schema}
        CREATE TRIGGER counts AFTER DELETE ON c BEGIN UPDATE p SET n = n - 1 WHERE k = old.p; END
        REPLACE INTO p VALUES (2, 'a', 2)
        SELECT * FROM p => 2|a|2
        SELECT * FROM c
        PRAGMA integrity_check => ok"
    ));
}

/// The same holds for a statement that was prepared before another session created the trigger. A refused statement is
/// accepted once the trigger is dropped.
#[test]
fn a_trigger_that_comes_after_the_statement_was_prepared() {
    let (_directory, database, mut session) = open();
    let mut other = database.connect().unwrap();
    for sql in [
        "CREATE TABLE p(id INTEGER PRIMARY KEY, k UNIQUE)",
        "CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p(k) ON DELETE CASCADE)",
        "INSERT INTO p VALUES (1, 'a')",
        "INSERT INTO c VALUES (1, 'a')",
    ] {
        run(&mut other, sql).unwrap();
    }
    let replace = "REPLACE INTO p VALUES (2, 'a')";
    let mut prepared = session.prepare(replace).unwrap().unwrap();
    let trigger =
        "CREATE TRIGGER back AFTER DELETE ON c BEGIN INSERT INTO p VALUES (50, old.p); END";
    run(&mut other, trigger).unwrap();
    session.take_write_lock(database.write_queue().try_take().unwrap());
    let refused = session.step(&mut prepared).unwrap_err();
    assert!(
        refused
            .to_string()
            .contains("UNIQUE constraint failed: p.k"),
        "{refused}"
    );
    session.settle(drop);
    assert_eq!(run(&mut other, "SELECT * FROM p").unwrap(), "1|a");

    run(&mut other, "DROP TRIGGER back").unwrap();
    session.take_write_lock(database.write_queue().try_take().unwrap());
    assert_eq!(session.step(&mut prepared).unwrap(), Step::Done);
    session.settle(drop);
    assert_eq!(run(&mut other, "SELECT * FROM p").unwrap(), "2|a");
    assert_eq!(run(&mut other, "PRAGMA integrity_check").unwrap(), "ok");
}

/// OR FAIL keeps the earlier rows only after a constraint violation. As in SQLite, a non-numeric rowid rolls the
/// statement back.
#[test]
fn or_fail_keeps_what_constraints_leave() {
    crate::support::play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY)
        INSERT OR FAIL INTO t VALUES (1), ('word'), (2) => !datatype mismatch
        SELECT count(*) FROM t => 0
        INSERT OR FAIL INTO t VALUES (1), (1), (2) => !UNIQUE constraint failed
        SELECT id FROM t => 1
        BEGIN
        INSERT OR FAIL INTO t VALUES (2), ('word') => !datatype mismatch
        INSERT OR FAIL INTO t VALUES (3), (3) => !UNIQUE constraint failed
        COMMIT
        SELECT id FROM t => 1 3
        CREATE TABLE u(id INTEGER PRIMARY KEY, t REFERENCES t(id))
        INSERT OR FAIL INTO u VALUES (1, 1), (2, 7), (3, 3) => !FOREIGN KEY constraint failed
        SELECT count(*) FROM u => 0",
    );
}

/// OR FAIL with RETURNING also leaves no rows after a non-numeric rowid.
#[test]
fn or_fail_with_returning() {
    for (begin, end) in [("SELECT 1 => 1", "SELECT 1 => 1"), ("BEGIN", "COMMIT")] {
        play(&format!(
            "CREATE TABLE t(id INTEGER PRIMARY KEY, a)
            {begin}
            INSERT OR FAIL INTO t VALUES (1, 1), ('x', 2) RETURNING id => !datatype mismatch
            SELECT count(*) FROM t => 0
            INSERT OR FAIL INTO t VALUES (1, 1), (2, 2) RETURNING id => 1 2
            INSERT OR FAIL INTO t VALUES (3, 3), (1, 2) RETURNING id => !UNIQUE constraint failed: t.id
            {end}
            SELECT id FROM t => 1 2 3"
        ));
    }
}
