//! Temporary objects keep the client's text, and follow ALTER TABLE.

use crate::support::play;

/// Protects: programs that read `sqlite_temp_schema`.
#[test]
fn texts_are_as_written() {
    play(
        "CREATE TEMP TABLE IF NOT EXISTS t( a,b /* why */ )
        create index i on t(a)  where t.b>0
        create temporary view v as select a+1 from t
        create trigger temp.g after insert on t begin select new.a; end
        CREATE TEMP TABLE copy AS SELECT a FROM t
        SELECT sql FROM sqlite_temp_schema => CREATE TABLE t( a,b /* why */ ) CREATE INDEX i on t(a)  where t.b>0 CREATE VIEW v as select a+1 from t CREATE TRIGGER g after insert on t begin select new.a; end CREATE TABLE copy(a)
        ALTER TABLE t RENAME a TO c
        ALTER TABLE t ADD d  INT
        ALTER TABLE t RENAME TO u
        INSERT INTO u VALUES (1, 2, 3)
        UPDATE u SET b = 0
        SELECT * FROM v => 2
        SELECT sql FROM sqlite_temp_schema WHERE name != 'copy' ORDER BY name => CREATE TRIGGER g after insert on \"u\" begin select new.c; end CREATE INDEX i on \"u\"(c)  where \"u\".b>0 CREATE TABLE \"u\"( c,b /* why */ , d  INT) CREATE VIEW v as select c+1 from \"u\"",
    );
}

/// Protects: temporary views and triggers over a permanent table that is altered.
#[test]
fn a_permanent_table_is_altered() {
    play(
        "CREATE TABLE t(a, t, c)
        CREATE TEMP TABLE log(n)
        CREATE TEMP VIEW v AS SELECT t.a, t, (SELECT t.n FROM log AS t) FROM t
        CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.c); END
        BEGIN
        ALTER TABLE t RENAME TO u
        ALTER TABLE u RENAME c TO d
        ALTER TABLE u DROP a => !error in view v
        ALTER TABLE u DROP d => !error in trigger g after drop column: no such column: new.d
        INSERT INTO u VALUES (1, 2, 3)
        SELECT * FROM v => 1|2|3
        ROLLBACK
        INSERT INTO t VALUES (4, 5, 6)
        SELECT * FROM v => 4|5|6",
    );
}

/// Protects: a permanent table and its triggers from changes of the temporary table that hides it.
#[test]
fn a_hidden_table_is_left_alone() {
    play(
        "CREATE TABLE t(a)
        CREATE TABLE log(n)
        CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.a); END
        CREATE TEMP TABLE t(a)
        ALTER TABLE main.t RENAME a TO A
        PRAGMA legacy_alter_table = ON
        ALTER TABLE t RENAME TO u
        INSERT INTO t VALUES (1)
        SELECT * FROM log => 1
        SELECT sql FROM sqlite_schema WHERE name = 't' => CREATE TABLE t(A)
        SELECT sql FROM sqlite_temp_schema => CREATE TABLE \"u\"(a)",
    );
}
