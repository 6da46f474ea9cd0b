//! Emulated table features (WITHOUT ROWID, STORED columns), with SQLite's results.

use crate::support::{open, play, run};

/// All operations on a WITHOUT ROWID table.
#[test]
fn without_rowid() {
    play(
        "CREATE TABLE t(a TEXT, b INT, c UNIQUE, PRIMARY KEY (a, b)) WITHOUT ROWID
        CREATE INDEX i ON t(c, b)
        INSERT INTO t VALUES ('x', 2, 1), ('x', 1, 2), ('a', 9, 3)
        SELECT * FROM t => a|9|3 x|1|2 x|2|1
        SELECT c FROM t LIMIT 1 => 3
        SELECT count(*), max(c) FROM t => 3|3
        INSERT OR IGNORE INTO t VALUES ('x', 2, 7), ('y', 2, 1)
        INSERT INTO t VALUES ('x', 2, 7) => !UNIQUE constraint failed: t.a, t.b
        INSERT INTO t VALUES ('x', 3, 1) => !UNIQUE constraint failed: t.c
        INSERT INTO t VALUES (NULL, 3, 8) => !NOT NULL constraint failed: t.a
        INSERT INTO t(a) VALUES ('z') => !NOT NULL constraint failed: t.b
        REPLACE INTO t VALUES ('x', 2, 2)
        SELECT * FROM t => a|9|3 x|2|2
        INSERT INTO t VALUES ('x', 2, 5) ON CONFLICT(a, b) DO UPDATE SET c = excluded.c + 1
        UPDATE t SET b = 1, c = c * 2 WHERE a = 'x'
        SELECT * FROM t ORDER BY a DESC => x|1|12 a|9|3
        DELETE FROM t WHERE a = 'a' RETURNING c => 3
        ALTER TABLE t ADD COLUMN d DEFAULT 4
        ALTER TABLE t RENAME TO u
        SELECT * FROM u => x|1|12|4
        PRAGMA integrity_check => ok",
    );
}

/// Foreign keys where one or both tables are WITHOUT ROWID.
#[test]
fn without_rowid_foreign_keys() {
    play(
        "CREATE TABLE p(id INTEGER PRIMARY KEY)
        CREATE TABLE q(k TEXT PRIMARY KEY, p REFERENCES p(id) ON DELETE CASCADE) WITHOUT ROWID
        CREATE TABLE r(k REFERENCES q ON UPDATE CASCADE ON DELETE SET NULL, n, PRIMARY KEY (n)) WITHOUT ROWID
        INSERT INTO p VALUES (1), (2)
        INSERT INTO q VALUES ('a', 1), ('b', 2)
        INSERT INTO q VALUES ('c', 3) => !FOREIGN KEY constraint failed
        INSERT INTO r VALUES ('a', 1), ('b', 2)
        INSERT INTO r VALUES ('x', 3) => !FOREIGN KEY constraint failed
        UPDATE q SET k = 'z' WHERE k = 'b'
        DELETE FROM p WHERE id = 1
        SELECT * FROM q => z|2
        SELECT * FROM r => NULL|1 z|2",
    );
}

/// `INTEGER PRIMARY KEY` is an ordinary column, and there is no rowid.
#[test]
fn without_rowid_there_is_no_rowid() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, b) WITHOUT ROWID
        CREATE TABLE o(id INTEGER PRIMARY KEY, b)
        CREATE TABLE s(id INTEGER PRIMARY KEY, b TEXT) STRICT, WITHOUT ROWID
        INSERT INTO t(b) VALUES (1) => !NOT NULL constraint failed: t.id
        INSERT INTO o VALUES (7, 0)
        INSERT INTO t VALUES ('9', 1), ('x', 2), (-3, 3)
        SELECT last_insert_rowid() => 7
        SELECT id, typeof(id) FROM t => -3|integer 9|integer x|text
        INSERT INTO s VALUES ('x', 'y') => !cannot store TEXT value in INTEGER column s.id
        SELECT name, type FROM pragma_table_info('s') => id|INTEGER b|TEXT
        ALTER TABLE s RENAME COLUMN b TO c
        ALTER TABLE s ADD COLUMN d INT
        INSERT INTO s(id) VALUES (NULL) => !NOT NULL constraint failed: s.id
        INSERT INTO s(id) VALUES (12)
        SELECT max(id) FROM s => 12
        SELECT rowid FROM t => !no such column: rowid
        SELECT t.oid FROM o, t => !no such column: t.oid
        SELECT o.id FROM o, t WHERE rowid = 7 LIMIT 1 => 7
        UPDATE t SET rowid = 1 => !no such column: rowid
        INSERT INTO t(_rowid_, id) VALUES (1, 1) => !table t has no column named _rowid_
        DELETE FROM t WHERE rowid = 1 => !no such column: rowid
        CREATE TABLE n(rowid TEXT PRIMARY KEY) WITHOUT ROWID
        INSERT INTO n(rowid) VALUES ('r')
        SELECT rowid FROM n => r",
    );
}

/// Inserts into WITHOUT ROWID tables do not change the last inserted rowid.
#[test]
fn the_last_rowid_is_that_of_a_table_that_has_rowids() {
    let (_directory, _database, mut session) = open();
    for (sql, last) in [
        ("CREATE TABLE o(id INTEGER PRIMARY KEY, b UNIQUE)", 0),
        ("CREATE TABLE t(a PRIMARY KEY) WITHOUT ROWID", 0),
        ("INSERT INTO o VALUES (5, 'a')", 5),
        ("INSERT INTO t VALUES ('a'), ('b')", 5),
        ("INSERT INTO t VALUES ('c') RETURNING a", 5),
        ("INSERT INTO o VALUES (3, 'b')", 3),
        ("INSERT INTO t VALUES ('d')", 3),
        (
            "INSERT INTO o VALUES (9, 'a') ON CONFLICT DO UPDATE SET b = 'c'",
            3,
        ),
        ("INSERT INTO t VALUES ('e')", 3),
        ("INSERT INTO o VALUES (last_insert_rowid() + 1, 'd')", 4),
    ] {
        run(&mut session, sql).unwrap();
        assert_eq!(session.last_insert_rowid(), last, "{sql}");
    }
}

/// Generated columns that are declared STORED.
#[test]
fn stored_columns() {
    play(
        "CREATE TABLE t(a INT, b INT AS (a * 2) STORED NOT NULL, c TEXT GENERATED ALWAYS AS (b || 'x') STORED UNIQUE, d DEFAULT 7)
        CREATE INDEX i ON t(b)
        INSERT INTO t(a) VALUES (1), (2)
        INSERT INTO t VALUES (3, 8)
        SELECT * FROM t => 1|2|2x|7 2|4|4x|7 3|6|6x|8
        SELECT a FROM t WHERE b = 4 => 2
        SELECT a FROM t WHERE c = '6x' => 3
        INSERT INTO t(a, b) VALUES (1, 1) => !cannot INSERT into generated column
        UPDATE t SET b = 1 => !cannot UPDATE generated column
        INSERT INTO t(a) VALUES (1) => !UNIQUE constraint failed: t.c
        INSERT INTO t(a) VALUES (NULL) => !NOT NULL constraint failed: t.b
        UPDATE t SET a = 9 WHERE a = 1
        SELECT a, b FROM t ORDER BY b DESC => 9|18 3|6 2|4
        ALTER TABLE t ADD COLUMN e AS (a) STORED => !cannot add a STORED column
        ALTER TABLE t ADD COLUMN e AS (a + 1)
        SELECT e FROM t WHERE a = 9 => 10
        PRAGMA integrity_check => ok",
    );
}
