//! Foreign keys whose parent rows are deleted by REPLACE.

use crate::support::{open, play, run};

/// Creates parents 1 to 5, named 'a' to 'e', and an indexed child table. Parent 1 has two children, and parents 4 and 5
/// have one each.
fn family(key: &str, action: &str) -> String {
    format!(
        "CREATE TABLE parent({key})
        CREATE TABLE child(id INTEGER PRIMARY KEY, p REFERENCES parent(id) {action})
        CREATE INDEX by_parent ON child(p)
        INSERT INTO parent(id, name) VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd'), (5, 'e')
        INSERT INTO child VALUES (11, 1), (12, 1), (14, 4), (15, 5)"
    )
}

/// No orphans remain when one new row replaces two parents, by any form of REPLACE.
#[test]
fn two_parents_for_one() {
    for (key, replace) in [
        ("id INTEGER PRIMARY KEY, name UNIQUE", "REPLACE"),
        ("id INTEGER PRIMARY KEY, name UNIQUE", "INSERT OR REPLACE"),
        ("id INT UNIQUE, name TEXT PRIMARY KEY", "REPLACE"),
        (
            "id INTEGER PRIMARY KEY ON CONFLICT REPLACE, name UNIQUE ON CONFLICT REPLACE",
            "INSERT",
        ),
        (
            "id INTEGER PRIMARY KEY ON CONFLICT REPLACE, name COLLATE NOCASE UNIQUE ON CONFLICT REPLACE",
            "INSERT",
        ),
        (
            "id INT PRIMARY KEY, name UNIQUE) WITHOUT ROWID --",
            "REPLACE",
        ),
    ] {
        for (begin, end) in [("SELECT 1 => 1", "SELECT 1 => 1"), ("BEGIN", "COMMIT")] {
            play(&format!(
                "{}
                {begin}
                {replace} INTO parent(id, name) VALUES (1, 'd') => !FOREIGN KEY constraint failed
                {replace} INTO parent(id, name) VALUES (6, 'a') => !FOREIGN KEY constraint failed
                {replace} INTO parent(id, name) VALUES (1, 'f'), (6, 'd') => !FOREIGN KEY constraint failed
                {replace} INTO parent(id, name) VALUES (6, 'd'), (1, 'f') => !FOREIGN KEY constraint failed
                SELECT id, name FROM parent ORDER BY id => 1|a 2|b 3|c 4|d 5|e
                {replace} INTO parent(id, name) VALUES (1, 'b')
                {replace} INTO parent(id, name) VALUES (1, 'd'), (4, 'g')
                {end}
                SELECT id, name FROM parent ORDER BY id => 1|d 3|c 4|g 5|e
                PRAGMA foreign_key_check",
                family(key, "")
            ));
        }
    }
}

/// Rows without a parent are detected in a statement that also replaces rows.
#[test]
fn violations_by_other_rows() {
    play(&format!(
        "CREATE TABLE top(id INTEGER PRIMARY KEY)
        INSERT INTO top VALUES (1)
        {}
        REPLACE INTO parent VALUES (6, 'f', 9), (1, 'a', 1) => !FOREIGN KEY constraint failed
        REPLACE INTO parent SELECT value, value, 10 - value FROM generate_series(1, 9) => !FOREIGN KEY constraint failed
        REPLACE INTO parent VALUES (6, 'f', 9), (1, 'a', 1), (6, 'f', 1)
        CREATE TABLE friend(p REFERENCES parent(id))
        INSERT INTO friend VALUES (2)
        REPLACE INTO parent VALUES (7, 'b', 1), (1, 'a', 1) => !FOREIGN KEY constraint failed
        SELECT count(*), count(top) FROM parent => 6|2
        PRAGMA foreign_key_check",
        family("id INTEGER PRIMARY KEY, name UNIQUE, top REFERENCES top", "")
    ));
}

/// CASCADE and SET NULL apply to the children of both replaced parents.
#[test]
fn actions_for_two_parents() {
    for (action, left) in [
        ("ON DELETE CASCADE", "15|5"),
        ("ON DELETE SET NULL", "11|NULL 12|NULL 14|NULL 15|5"),
    ] {
        play(&format!(
            "{}
            REPLACE INTO parent VALUES (1, 'd')
            SELECT * FROM child => {left}
            PRAGMA foreign_key_check",
            family("id INTEGER PRIMARY KEY, name UNIQUE", action)
        ));
    }
    play(&format!(
        "{}
        CREATE TABLE other(p REFERENCES parent(id) ON DELETE CASCADE, c REFERENCES child(id))
        CREATE INDEX by_child ON other(c)
        INSERT INTO other VALUES (4, 14)
        REPLACE INTO parent VALUES (1, 'd') => !FOREIGN KEY constraint failed
        DELETE FROM child WHERE id = 14 => !FOREIGN KEY constraint failed
        SELECT count(*) FROM other => 1
        PRAGMA foreign_key_check",
        family("id INTEGER PRIMARY KEY, name UNIQUE", "")
    ));
}

/// The same holds for rows that triggers write, including triggers that inherit REPLACE from the statement.
#[test]
fn triggers_that_replace() {
    for (ask, command) in [
        ("INSERT", "REPLACE INTO parent VALUES (NEW.id, NEW.name)"),
        ("REPLACE", "INSERT INTO parent VALUES (NEW.id, NEW.name)"),
        (
            "INSERT",
            "DELETE FROM parent WHERE name = NEW.name; REPLACE INTO parent VALUES (NEW.id, 'z')",
        ),
        (
            "INSERT",
            "INSERT INTO child SELECT id + 20, 99 FROM parent WHERE id = 2; REPLACE INTO parent VALUES (NEW.id, NEW.name); DELETE FROM child WHERE p = 99 AND NEW.name <> 'd'",
        ),
    ] {
        play(&format!(
            "{}
            CREATE TABLE wish(id, name)
            CREATE TRIGGER g AFTER INSERT ON wish BEGIN {command}; END
            {ask} INTO wish VALUES (1, 'd') => !FOREIGN KEY constraint failed
            SELECT count(*) FROM wish => 0
            {ask} INTO wish VALUES (1, 'b')
            SELECT count(*) FROM parent => 4
            PRAGMA foreign_key_check",
            family("id INTEGER PRIMARY KEY, name UNIQUE", "")
        ));
    }
}

/// Conflicts on expression indexes and partial indexes are found.
#[test]
fn conflicts_on_expression_and_partial_indexes() {
    play(&format!(
        "{}
        CREATE UNIQUE INDEX n ON parent(lower(name)) WHERE id > 2
        CREATE UNIQUE INDEX m ON parent(m, id / 100) WHERE m IS NOT NULL
        REPLACE INTO parent(id, name) VALUES (6, 'D') => !FOREIGN KEY constraint failed
        REPLACE INTO parent(id, name) VALUES (1, 'D')
        UPDATE parent SET m = 1 WHERE id = 4
        REPLACE INTO parent VALUES (1, 'x', 1) => !FOREIGN KEY constraint failed
        REPLACE INTO parent VALUES (101, 'x', 1)
        SELECT count(*) FROM parent => 6
        PRAGMA foreign_key_check",
        family("id INTEGER PRIMARY KEY, name, m", "")
    ));
    play(&format!(
        "{}
        REPLACE INTO parent(id, name) VALUES (1, NULL) => !FOREIGN KEY constraint failed
        REPLACE INTO parent(rowid, id, name) VALUES (4, 1, 'x') => !FOREIGN KEY constraint failed
        REPLACE INTO parent(rowid, id, name) VALUES (3, 1, 'x')
        SELECT id, name FROM parent ORDER BY id => 1|x 2|b 4|d 5|e
        PRAGMA foreign_key_check",
        family("id INT UNIQUE, name NOT NULL DEFAULT 'd' UNIQUE", "")
    ));
}

/// Composite keys and self-referencing tables.
#[test]
fn composite_and_self_referencing_keys() {
    play(
        "CREATE TABLE p(a, b, c UNIQUE, PRIMARY KEY (a, b))
        CREATE TABLE c(x, y, FOREIGN KEY (x, y) REFERENCES p)
        CREATE INDEX by_p ON c(x, y)
        INSERT INTO p VALUES (1, 1, 1), (1, 2, 2), (2, 1, 3)
        INSERT INTO c VALUES (1, 1), (1, 1), (1, 2), (NULL, 1)
        REPLACE INTO p VALUES (1, 1, 2) => !FOREIGN KEY constraint failed
        REPLACE INTO p VALUES (1, 1, 3)
        SELECT * FROM p => 1|2|2 1|1|3
        CREATE TABLE tree(id INTEGER PRIMARY KEY, name UNIQUE, up REFERENCES tree(id))
        CREATE INDEX ups ON tree(up)
        INSERT INTO tree VALUES (1, 'a', NULL), (2, 'b', 1), (3, 'c', 1), (4, 'd', NULL), (5, 'e', 4)
        REPLACE INTO tree VALUES (1, 'd', NULL) => !FOREIGN KEY constraint failed
        REPLACE INTO tree VALUES (1, 'd', NULL), (5, 'e', 1)
        REPLACE INTO tree VALUES (1, 'a', 6), (6, 'f', NULL)
        SELECT * FROM tree => 1|a|6 2|b|1 3|c|1 5|e|1 6|f|NULL
        PRAGMA foreign_key_check",
    );
}

/// UPDATE OR REPLACE deletes conflicting rows in the same way.
#[test]
fn updated_rows_that_replace() {
    play(&format!(
        "{}
        UPDATE OR REPLACE parent SET name = 'd' WHERE id = 1 => !FOREIGN KEY constraint failed
        UPDATE OR REPLACE parent SET id = 1 WHERE id = 4 => !FOREIGN KEY constraint failed
        UPDATE OR REPLACE parent SET id = 1, name = 'd' WHERE id = 2 => !FOREIGN KEY constraint failed
        UPDATE OR REPLACE parent SET id = 1, name = 'c' WHERE id = 2
        UPDATE OR REPLACE parent SET id = 4 WHERE id > 3 => !FOREIGN KEY constraint failed
        SELECT * FROM parent => 1|c 4|d 5|e
        PRAGMA foreign_key_check",
        family("id INTEGER PRIMARY KEY, name UNIQUE", "")
    ));
}

/// REPLACE with all foreign keys deferred, and with foreign keys off.
#[test]
fn deferred_and_disabled_keys() {
    play(&format!(
        "{}
        BEGIN
        PRAGMA defer_foreign_keys = ON
        REPLACE INTO parent VALUES (1, 'd')
        COMMIT => !FOREIGN KEY constraint failed
        INSERT INTO parent VALUES (4, 'g')
        COMMIT
        PRAGMA foreign_key_check
        PRAGMA foreign_keys = OFF
        REPLACE INTO parent VALUES (1, 'e')
        PRAGMA foreign_keys = ON
        REPLACE INTO parent VALUES (1, 'h')
        SELECT id FROM parent => 1 2 3 4
        PRAGMA foreign_key_check => child|15|parent|0",
        family("id INTEGER PRIMARY KEY, name UNIQUE", "")
    ));
}

/// An error that is unrelated to foreign keys takes precedence and keeps its message.
#[test]
fn other_errors_come_first() {
    let (_directory, _database, mut session) = open();
    let script = family("id INTEGER PRIMARY KEY, name UNIQUE, m CHECK (m > 0)", "");
    for sql in script.lines() {
        run(&mut session, sql).unwrap();
    }
    let error = run(&mut session, "REPLACE INTO parent VALUES (1, 'd', 0)").unwrap_err();
    assert_eq!(error.to_string(), "CHECK constraint failed: m > 0");
    let error = run(&mut session, "REPLACE INTO parent VALUES (1, 'd', 1)").unwrap_err();
    assert_eq!(error.code(), 787);
}

/// Regression test: an index lost the entry of a row that was inserted again.
#[test]
fn a_row_that_comes_again_stays_in_its_index() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, a UNIQUE ON CONFLICT REPLACE, b)
        INSERT INTO t VALUES (1, NULL, 1)
        INSERT INTO t VALUES (1, NULL, 2), (2, 5, 1), (1, NULL, 3)
        SELECT id, b FROM t WHERE a IS NULL => 1|3
        PRAGMA integrity_check => ok
        CREATE TABLE u(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, a UNIQUE ON CONFLICT REPLACE, b NOT NULL DEFAULT 1)
        INSERT INTO u VALUES (1, NULL, 1), (1, NULL, 2)
        SELECT id, b FROM u WHERE a IS NULL => 1|2
        CREATE TABLE child(parent REFERENCES u)
        INSERT INTO u VALUES (1, NULL, 2) => !use INSERT OR REPLACE
        INSERT OR REPLACE INTO u VALUES (1, NULL, 2), (1, NULL, 3)
        PRAGMA integrity_check => ok",
    );
}

/// A trigger may give a child a missing parent if it then deletes that child.
#[test]
fn a_child_that_does_not_stay() {
    play(
        "CREATE TABLE p(id INTEGER PRIMARY KEY)
        CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p)
        CREATE TABLE w(id, c)
        CREATE TRIGGER g AFTER INSERT ON w BEGIN UPDATE c SET p = NEW.id WHERE id = NEW.c; DELETE FROM c WHERE id = NEW.c AND id < 9; END
        INSERT INTO c VALUES (1, NULL), (9, NULL)
        INSERT INTO w VALUES (7, 1)
        INSERT INTO w VALUES (7, 9) => !FOREIGN KEY constraint failed
        SELECT * FROM c => 9|NULL",
    );
}
