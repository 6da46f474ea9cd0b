//! Temporary objects keep the client's text, and follow ALTER TABLE.

use crate::support::play;

/// Applications read `sqlite_temp_schema`.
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

/// Temporary views and triggers follow changes to a permanent table.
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

/// Changes to a temporary table do not affect the permanent table that it shadows, or that table's triggers.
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

/// The engine by itself cannot rename a column in a temporary trigger.
#[test]
fn a_column_is_renamed_in_triggers() {
    for kind in ["", "TEMP"] {
        play(&format!(
            "CREATE {kind} TABLE t(a UNIQUE, b)
            CREATE TEMP TABLE other(a)
            CREATE TEMP TRIGGER g AFTER UPDATE OF a ON t WHEN new.a > old.a BEGIN INSERT INTO other(a) SELECT a FROM t WHERE t.a = new.a; END
            CREATE TEMP TRIGGER h AFTER DELETE ON other BEGIN INSERT INTO t(a) VALUES (old.a) ON CONFLICT (a) DO UPDATE SET b = excluded.a + a; END
            ALTER TABLE t RENAME a TO c
            SELECT sql FROM sqlite_temp_schema WHERE name = 'g' => CREATE TRIGGER g AFTER UPDATE OF c ON t WHEN new.c > old.c BEGIN INSERT INTO other(a) SELECT c FROM t WHERE t.c = new.c; END
            INSERT INTO t VALUES (1, 0)
            UPDATE t SET c = 2
            DELETE FROM other
            SELECT * FROM t => 2|4"
        ));
    }
}

/// Temporary objects can be found by their names, and dropping them removes their schema rows.
#[test]
fn names_keep_their_case() {
    play(
        "CREATE TABLE Kept(a)
        CREATE TEMP TABLE Item(id INTEGER PRIMARY KEY AUTOINCREMENT)
        CREATE TEMP VIEW Items AS SELECT id FROM Item
        CREATE TEMP TRIGGER OnKept AFTER INSERT ON Kept BEGIN INSERT INTO Item VALUES (NULL); END
        CREATE TEMP TRIGGER OnItem AFTER DELETE ON Item BEGIN SELECT 1; END
        CREATE TEMP TRIGGER OnItems INSTEAD OF INSERT ON Items BEGIN SELECT 1; END
        INSERT INTO Item VALUES (NULL)
        SELECT name FROM sqlite_temp_schema => Item sqlite_sequence Items OnKept OnItem OnItems
        SELECT * FROM temp.sqlite_sequence => Item|1
        DROP TABLE kept
        DROP TRIGGER onitem
        DROP VIEW items
        DROP TABLE item
        SELECT name FROM sqlite_temp_schema => sqlite_sequence",
    );
}
