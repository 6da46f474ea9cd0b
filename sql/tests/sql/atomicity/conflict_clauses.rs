//! A conflict clause that cannot be applied fails its statement with a remedy, and leaves the transaction as it was.

use crate::support::play;

#[test]
fn a_trigger_does_not_resolve_a_conflict_that_or_ignore_would_skip() {
    for (temporary, key, command) in [
        ("", "UNIQUE", "INSERT"),
        ("", "UNIQUE ON CONFLICT REPLACE", "INSERT"),
        ("", "UNIQUE ON CONFLICT FAIL", "INSERT"),
        ("", "UNIQUE", "INSERT OR ROLLBACK"),
        ("TEMP", "UNIQUE", "REPLACE"),
    ] {
        play(&format!(
            "CREATE TABLE t(id INTEGER PRIMARY KEY, n)
            CREATE TABLE log(k {key}, id)
            CREATE {temporary} TRIGGER g AFTER INSERT ON t BEGIN {command} INTO log VALUES (NEW.n, NEW.id); END
            BEGIN
            INSERT OR IGNORE INTO t VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = 0
            INSERT OR IGNORE INTO t VALUES (2, 2), (3, 1) ON CONFLICT (id) DO UPDATE SET n = 0 => !with ON CONFLICT DO NOTHING or a WHERE
            COMMIT
            SELECT * FROM t, log => 1|1|1|1"
        ));
    }
}

#[test]
fn do_update_in_a_trigger_keeps_its_own_error() {
    play(
        "CREATE TABLE a(x)
        CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, n NOT NULL)
        CREATE TRIGGER g AFTER INSERT ON a BEGIN INSERT OR IGNORE INTO t VALUES (1, NEW.x) ON CONFLICT (id) DO UPDATE SET n = NULL; END
        INSERT INTO a VALUES (NULL) => !OR IGNORE is not supported for the constraint t.n
        INSERT INTO a VALUES (1)
        INSERT INTO a VALUES (2) => !NOT NULL constraint failed: t.n",
    );
}

#[test]
fn a_target_in_a_trigger_does_not_fall_back_to_another_key() {
    for temporary in ["", "TEMP"] {
        play(&format!(
            "CREATE TABLE p(id INTEGER PRIMARY KEY)
            CREATE TABLE c(up UNIQUE REFERENCES p, n)
            CREATE UNIQUE INDEX high ON c(up) WHERE up > 5
            INSERT INTO p VALUES (1), (2)
            INSERT INTO c VALUES (1, 0)
            CREATE {temporary} TRIGGER g AFTER DELETE ON p BEGIN INSERT INTO c VALUES (1, 0) ON CONFLICT (up) WHERE up > 5 DO UPDATE SET n = 1; END
            DELETE FROM p WHERE id = 2 => !drop the redundant index
            DROP INDEX high
            DELETE FROM p WHERE id = 2
            SELECT n FROM c => 1"
        ));
    }
}

/// SQLite 3.40 keeps the first row.
#[test]
fn a_type_error_undoes_the_earlier_rows() {
    for clause in ["", "OR IGNORE", "OR REPLACE"] {
        play(&format!(
            "CREATE TABLE t(k INT, n INT) STRICT
            BEGIN
            INSERT INTO t VALUES (1, 1), (2, 2)
            UPDATE {clause} t SET n = CASE k WHEN 1 THEN 5 ELSE 'a' END => !cannot store
            INSERT {clause} INTO t VALUES (3, 3), (4, 'a') => !cannot store
            COMMIT
            SELECT n FROM t => 1 2"
        ));
    }
}

#[test]
fn a_statement_with_returning_is_retried_under_recursive_triggers() {
    play(
        "CREATE TABLE p(k INT PRIMARY KEY)
        CREATE TABLE c(up INT UNIQUE REFERENCES p ON UPDATE CASCADE, n)
        CREATE TABLE log(x)
        CREATE TRIGGER f BEFORE DELETE ON c BEGIN INSERT INTO log VALUES (1); END
        CREATE TRIGGER g BEFORE UPDATE OF up ON c BEGIN INSERT INTO p VALUES (1) ON CONFLICT (k) DO UPDATE SET k = 3; END
        PRAGMA recursive_triggers = ON
        INSERT INTO c VALUES (7, 4) ON CONFLICT (up) DO UPDATE SET up = excluded.up RETURNING n => !FOREIGN KEY constraint failed",
    );
}
