//! ALTER TABLE where the SQLite of the recorded cases is no reference: constraints as in SQLite 3.55, and libSQL's ALTER COLUMN.

use crate::support::{open, play, reopened, run};

/// Plays a script with a permanent and with a temporary table.
fn play_both(script: &str) {
    play(script);
    let temporary = script
        .replace("CREATE TABLE t(", "CREATE TEMP TABLE t(")
        .replace("=> CREATE TEMP", "=> CREATE")
        .replace("sqlite_schema", "sqlite_temp_schema");
    play(&temporary);
}

#[test]
fn not_null_is_set_and_dropped() {
    play_both(
        "CREATE TABLE t(a INT /* x */ , b TEXT NOT NULL DEFAULT 'b', c CONSTRAINT n NOT NULL ON CONFLICT IGNORE UNIQUE)
        INSERT INTO t VALUES (NULL, 1, 1)
        BEGIN
        ALTER TABLE t ALTER a SET NOT NULL => !constraint failed
        UPDATE t SET a = 1
        ALTER TABLE t ALTER COLUMN a SET NOT NULL
        COMMIT
        INSERT INTO t VALUES (NULL, 2, 2) => !NOT NULL constraint failed: t.a
        ALTER TABLE t ALTER b SET NOT NULL ON CONFLICT REPLACE;
        ALTER TABLE t ALTER \"C\" DROP NOT NULL
        ALTER TABLE t ALTER c DROP NOT NULL
        INSERT INTO t VALUES (2, NULL, NULL)
        SELECT * FROM t => 1|1|1 2|b|NULL
        SELECT sql FROM sqlite_schema WHERE name = 't' => CREATE TABLE t(a INT /* x */  NOT NULL, b TEXT DEFAULT 'b' NOT NULL ON CONFLICT REPLACE, c UNIQUE)
        ALTER TABLE t ALTER missing DROP NOT NULL => !no such column: missing
        ALTER TABLE t ALTER a SET DEFAULT 1 => !syntax error
        ALTER TABLE t ALTER a SET NOT NULL UNIQUE => !syntax error",
    );
}

#[test]
fn the_key_of_a_without_rowid_table_stays_as_it_is() {
    play(
        "CREATE TABLE t(a INTEGER CONSTRAINT k PRIMARY KEY, b NOT NULL) WITHOUT ROWID
        ALTER TABLE t ALTER a DROP NOT NULL
        ALTER TABLE t ALTER b DROP NOT NULL
        ALTER TABLE t DROP CONSTRAINT k => !constraint may not be dropped: k
        ALTER TABLE t ALTER COLUMN a TO a INTEGER PRIMARY KEY => !WITHOUT ROWID
        ALTER TABLE t ALTER COLUMN b TO b TEXT
        INSERT INTO t VALUES (NULL, 1) => !NOT NULL constraint failed: t.a
        INSERT INTO t VALUES (1, NULL)
        SELECT rowid FROM t => !no such column",
    );
}

#[test]
fn checks_are_added_and_constraints_are_dropped() {
    play_both(
        "CREATE TABLE t(a CONSTRAINT u UNIQUE CONSTRAINT d DEFAULT 1, b CONSTRAINT f REFERENCES t(a) ON DELETE SET NULL CONSTRAINT k CHECK (b <> 7), CONSTRAINT k2 CHECK (a <> 8) CONSTRAINT k3 CHECK (a <> 9))
        INSERT INTO t VALUES (1, NULL)
        ALTER TABLE t ADD CONSTRAINT big CHECK (a > 1) => !constraint failed
        ALTER TABLE t ADD CONSTRAINT big CHECK (t.b > 1 AND b <> \"none\") ON CONFLICT FAIL
        ALTER TABLE t ADD CONSTRAINT BIG CHECK (1) => !constraint BIG already exists
        ALTER TABLE t ADD CHECK (missing) => !no such column: missing
        ALTER TABLE t ADD CHECK ((SELECT 1)) => !subqueries prohibited
        ALTER TABLE t ADD CHECK (1), c => !syntax error
        INSERT INTO t VALUES (2, 1) => !CHECK constraint failed: big
        ALTER TABLE t DROP CONSTRAINT u => !constraint may not be dropped: u
        ALTER TABLE t DROP CONSTRAINT missing => !no such constraint: missing
        ALTER TABLE t DROP CONSTRAINT Big
        ALTER TABLE t DROP CONSTRAINT d
        ALTER TABLE t DROP CONSTRAINT f
        ALTER TABLE t DROP CONSTRAINT k
        ALTER TABLE t DROP CONSTRAINT k2
        INSERT INTO t VALUES (8, 7)
        SELECT sql FROM sqlite_schema WHERE name = 't' => CREATE TABLE t(a CONSTRAINT u UNIQUE DEFAULT 1, b, CONSTRAINT k3 CHECK (a <> 9))
        CREATE TEMP VIEW v AS SELECT a FROM t
        ALTER TABLE v ADD CHECK (1) => !cannot edit constraints of view \"v\"",
    );
}

/// An error in the condition does not end the transaction.
#[test]
fn a_check_that_cannot_be_evaluated_changes_nothing() {
    play_both(
        "CREATE TABLE t(a)
        BEGIN
        INSERT INTO t VALUES ('{')
        ALTER TABLE t ADD CHECK (json(a) <> '') => !malformed JSON
        INSERT INTO t VALUES ('[')
        COMMIT
        SELECT * FROM t => { [",
    );
}

#[test]
fn a_column_is_redefined() {
    play_both(
        "PRAGMA foreign_keys = ON
        CREATE TABLE t(id INTEGER PRIMARY KEY, a INT DEFAULT 1 /* x */ , b TEXT NOT NULL, CHECK (a > 0))
        INSERT INTO t(b) VALUES ('x')
        ALTER TABLE t ALTER COLUMN \"a\" TO \"a\" integer DEFAULT 2 REFERENCES t(id) NOT NULL;
        ALTER TABLE t ALTER COLUMN b TO B varchar(9)
        ALTER TABLE t ALTER COLUMN id TO id INTEGER PRIMARY KEY NOT NULL
        INSERT INTO t(b) VALUES (NULL)
        INSERT INTO t(a) VALUES (9) => !FOREIGN KEY constraint failed
        SELECT * FROM t => 1|1|x 2|2|NULL
        SELECT sql FROM sqlite_schema => CREATE TABLE t(id INTEGER PRIMARY KEY NOT NULL, \"a\" integer DEFAULT 2 REFERENCES t(id) NOT DEFERRABLE NOT NULL /* x */ , B varchar(9), CHECK (a > 0))
        ALTER TABLE t ALTER COLUMN a TO c INT => !use ALTER TABLE RENAME COLUMN
        ALTER TABLE t ALTER COLUMN c TO c INT => !no such column: \"c\"
        ALTER TABLE t ALTER COLUMN a TO a CHECK (missing) => !no such column: missing
        ALTER TABLE t ALTER COLUMN a TO a INT, c => !syntax error
        ALTER TABLE t ALTER COLUMN a TO a INT) STRICT => !syntax error",
    );
}

#[test]
fn keys_and_the_layout_of_records_cannot_be_redefined() {
    play_both(
        "CREATE TABLE t(id INTEGER, a UNIQUE, b, g AS (b), PRIMARY KEY (id))
        ALTER TABLE t ALTER COLUMN id TO id INT => !PRIMARY KEY constraint cannot be altered
        ALTER TABLE t ALTER COLUMN id TO id INTEGER(11) => !PRIMARY KEY constraint cannot be altered
        ALTER TABLE t ALTER COLUMN a TO a => !UNIQUE constraint cannot be altered
        ALTER TABLE t ALTER COLUMN b TO b UNIQUE => !UNIQUE constraint cannot be altered
        ALTER TABLE t ALTER COLUMN g TO g INT => !GENERATED constraint cannot be altered
        ALTER TABLE t ALTER COLUMN a TO a AS (1) UNIQUE => !GENERATED constraint cannot be altered",
    );
}

/// libSQL accepts all of these changes without looking at the rows, and its `integrity_check` then fails.
#[test]
fn rows_and_indexes_agree_with_a_new_definition() {
    play_both(
        "CREATE TABLE t(a INT, b TEXT UNIQUE, c, g AS (a || 'g'))
        CREATE INDEX by_a ON t(a, g)
        CREATE INDEX partial ON t(c) WHERE a < 5
        CREATE TRIGGER never AFTER UPDATE ON t BEGIN SELECT RAISE(FAIL, 'fired'); END
        INSERT INTO t VALUES (10, 'b', NULL), (9, 'B', 1), (8, 'a', 2)
        ALTER TABLE t ADD d DEFAULT 5
        CREATE INDEX by_d ON t(d)
        BEGIN
        ALTER TABLE t ALTER COLUMN d TO d DEFAULT 6
        ALTER TABLE t ALTER COLUMN a TO a TEXT
        ALTER TABLE t ALTER COLUMN g TO g AS (a || 'h') STORED
        ALTER TABLE t ALTER COLUMN b TO b TEXT UNIQUE COLLATE NOCASE => !UNIQUE constraint failed
        ALTER TABLE t ALTER COLUMN c TO c NOT NULL => !NOT NULL constraint failed: t.c
        ALTER TABLE t ALTER COLUMN c TO c TEXT CHECK (c < 2) => !CHECK constraint failed
        COMMIT
        SELECT a, typeof(a), g FROM t INDEXED BY by_a WHERE a > '' => 10|text|10h 8|text|8h 9|text|9h
        SELECT a FROM t INDEXED BY partial WHERE a < 5 => 10
        SELECT typeof(c), d FROM t NOT INDEXED => null|5 integer|5 integer|5
        UPDATE t SET c = 0 => !fired
        DELETE FROM t WHERE b = 'B'
        ALTER TABLE t ALTER COLUMN b TO b TEXT UNIQUE COLLATE NOCASE
        SELECT a FROM t WHERE b = 'A' => 8
        PRAGMA integrity_check => ok",
    );
    play_both(
        "CREATE TABLE t(a TEXT, b TEXT) STRICT
        INSERT INTO t VALUES ('1', 'x')
        ALTER TABLE t ALTER COLUMN a TO a INT
        ALTER TABLE t ALTER COLUMN b TO b INT => !cannot store an existing value in INT column t.b
        ALTER TABLE t ALTER COLUMN b TO b DATE => !unknown datatype
        SELECT typeof(a), b FROM t => integer|x",
    );
}

/// A prepared ALTER TABLE applies to the schema that it finds when it runs, and other sessions see its result.
#[test]
fn a_prepared_change_sees_later_changes() {
    let (directory, database, mut one) = open();
    let mut other = database.connect().unwrap();
    run(&mut one, "CREATE TABLE t(a, b AS (a) STORED)").unwrap();
    let mut rename = one.prepare("ALTER TABLE t RENAME a TO z").unwrap().unwrap();
    run(&mut other, "CREATE VIEW v AS SELECT a FROM t").unwrap();
    one.take_write_lock(database.write_queue().try_take().unwrap());
    one.step(&mut rename).unwrap();
    one.settle(drop);
    run(&mut other, "INSERT INTO t(z) VALUES (1)").unwrap();
    assert_eq!(run(&mut other, "SELECT z FROM v").unwrap(), "1");
    drop((rename, one, other));

    let mut session = reopened(&directory, &database).connect().unwrap();
    let text = run(
        &mut session,
        "SELECT sql FROM sqlite_schema WHERE name = 't'",
    );
    assert_eq!(text.unwrap(), "CREATE TABLE t(z, b AS (z) STORED)");
    let file = std::fs::read(directory.path().join("a")).unwrap();
    assert!(String::from_utf8_lossy(&file).contains("b AS (z) /* STORED */ VIRTUAL"));
}

/// SQLite 3.40 misses or garbles these references.
#[test]
fn renames_reach_upserts_and_tables_after_in() {
    play_both(
        "CREATE TABLE t(k PRIMARY KEY, n)
        CREATE TEMP TABLE feed(k, n)
        CREATE TEMP TABLE known(k)
        CREATE TEMP TRIGGER g AFTER INSERT ON feed WHEN NEW.k NOT IN known BEGIN INSERT INTO t WITH c AS (SELECT count(n) AS n FROM t) SELECT NEW.k, NEW.n + n FROM c WHERE true ON CONFLICT (k) DO UPDATE SET n = n + excluded.n; END
        ALTER TABLE t RENAME n TO total
        ALTER TABLE t RENAME TO sums
        ALTER TABLE known RENAME TO seen
        INSERT INTO feed VALUES (1, 2), (1, 3)
        SELECT k, total FROM sums => 1|6
        BEGIN
        ALTER TABLE sums DROP total => !error in trigger g after drop column: no such column
        INSERT INTO feed VALUES (2, 0)
        COMMIT
        SELECT k, total FROM sums => 1|6 2|1",
    );
}
