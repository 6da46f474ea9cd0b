//! Writes to views, and rewrites of views and subqueries.

use crate::support::{open, play, run};

/// Applications can write to views through INSTEAD OF triggers.
#[test]
fn instead_of_triggers() {
    play(
        r#"CREATE TABLE t(a INTEGER PRIMARY KEY, b)
        CREATE TABLE seen(what)
        CREATE VIEW v AS SELECT a, b FROM t
        INSERT INTO v VALUES (1, 2) => !cannot modify v because it is a view
        UPDATE v SET b = 1 => !cannot modify v because it is a view
        DELETE FROM v => !cannot modify v because it is a view
        CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NEW.a, NEW.b); END
        CREATE TRIGGER "h h" INSTEAD OF UPDATE OF b ON v WHEN NEW.b != OLD.b BEGIN UPDATE t SET b = NEW.b WHERE a = OLD.a; INSERT INTO seen VALUES ("set " || OLD.b || '-' || NEW.b); END
        CREATE TRIGGER i INSTEAD OF UPDATE OF a ON v BEGIN INSERT INTO seen VALUES ('moved ' || OLD.a || '-' || NEW.a); END
        CREATE TRIGGER d INSTEAD OF DELETE ON v BEGIN DELETE FROM t WHERE a = OLD.a; END
        INSERT INTO v VALUES (1, 2), (2, 3), (3, 4)
        SELECT changes() => 0
        INSERT INTO v(b) VALUES ('only b')
        SELECT * FROM t => 1|2 2|3 3|4 4|only b
        UPDATE v SET b = b * 10 WHERE a < 3
        SELECT changes(), total_changes() => 0|8
        UPDATE v SET a = 7, b = b WHERE a = 3
        SELECT * FROM v => 1|20 2|30 3|4 4|only b
        SELECT * FROM seen => set 2-20 set 3-30 moved 3-7
        DELETE FROM v WHERE b = 30
        SELECT * FROM t => 1|20 3|4 4|only b
        INSERT INTO v SELECT a + 10, b FROM v WHERE a < 3
        UPDATE v SET (a, b) = (5, 'both') WHERE a = 11
        UPDATE v SET b = u.b FROM (SELECT 1 AS a, 'from' AS b) AS u WHERE v.a = u.a
        SELECT * FROM t => 1|from 3|4 4|only b 11|both
        SELECT * FROM seen WHERE rowid > 3 => moved 11-5 set 20-both set 20-from
        SELECT type, name, tbl_name, rootpage, sql FROM sqlite_schema WHERE type = 'trigger' AND name IN ('h h', 'd') => trigger|h h|v|0|CREATE TRIGGER "h h" INSTEAD OF UPDATE OF b ON v WHEN NEW.b != OLD.b BEGIN UPDATE t SET b = NEW.b WHERE a = OLD.a; INSERT INTO seen VALUES ("set " || OLD.b || '-' || NEW.b); END trigger|d|v|0|CREATE TRIGGER d INSTEAD OF DELETE ON v BEGIN DELETE FROM t WHERE a = OLD.a; END
        INSERT INTO v(c) VALUES (1) => !table v has no column named c
        UPDATE v SET a = 1, c = 1 => !no such column: c
        INSERT INTO v VALUES (1, 2, 3) => !table v has 2 columns but 3 values were supplied
        INSERT INTO v VALUES (1, 2) ON CONFLICT DO NOTHING => !cannot UPSERT a view
        INSERT INTO v VALUES (50, 1), (1, 1) => !UNIQUE constraint failed: t.a
        SELECT count(*) FROM t => 4
        CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN SELECT 1; END => !trigger g already exists
        CREATE TRIGGER IF NOT EXISTS g INSTEAD OF INSERT ON v BEGIN SELECT 1; END
        CREATE TRIGGER x INSTEAD OF INSERT ON t BEGIN SELECT 1; END => !cannot create INSTEAD OF trigger on table: t
        CREATE TRIGGER x INSTEAD OF INSERT ON nope BEGIN SELECT 1; END => !no such table: main.nope
        CREATE VIEW w(k) AS SELECT b FROM t
        CREATE TRIGGER y INSTEAD OF INSERT ON w BEGIN INSERT INTO v VALUES (NULL, NEW.k); INSERT INTO seen VALUES ('w'); END
        CREATE TRIGGER z AFTER DELETE ON t BEGIN INSERT INTO w VALUES ('gone ' || OLD.a); UPDATE v SET b = 'last' WHERE a = 2; DELETE FROM v WHERE a = 5; END
        DELETE FROM t WHERE a = 1
        SELECT * FROM t => 3|4 4|only b 11|both 12|gone 1
        SELECT count(*) FROM seen WHERE what = 'w' => 1
        PRAGMA integrity_check => ok
        SELECT count(*) FROM pragma_table_list WHERE name LIKE '%instead%' => 0
        DELETE FROM seen
        DROP TRIGGER g
        INSERT INTO v VALUES (90, 90) => !cannot modify v because it is a view
        INSERT INTO w VALUES (1) => !no such table: main.v
        BEGIN
        CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO seen VALUES ('new ' || NEW.a); END
        INSERT INTO v VALUES (91, 90)
        ROLLBACK
        INSERT INTO v VALUES (92, 90) => !cannot modify v because it is a view
        CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO seen VALUES ('new ' || NEW.a); END
        INSERT INTO v VALUES (93, 90)
        INSERT INTO w VALUES (1)
        SELECT * FROM seen => new 93 NULL w
        DROP VIEW v
        SELECT name FROM sqlite_schema WHERE type = 'trigger' ORDER BY name => y z
        CREATE VIEW v AS SELECT b AS one, a AS two, 3 AS three FROM t
        CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO seen VALUES (NEW.one || NEW.two || NEW.three); END
        INSERT INTO v VALUES (1, 2, 3)
        SELECT * FROM seen WHERE rowid > 1 => NULL w 123
        CREATE TRIGGER q INSTEAD OF DELETE ON v WHEN OLD.two = 2 BEGIN SELECT RAISE(ABORT, 'kept'); END
        DELETE FROM v WHERE two = 2
        CREATE TRIGGER r INSTEAD OF UPDATE ON v BEGIN INSERT INTO seen VALUES ('r1'); SELECT RAISE(IGNORE); INSERT INTO seen VALUES ('r2'); END
        UPDATE v SET one = 1 WHERE two = 2
        SELECT * FROM seen WHERE rowid > 2 => w 123"#,
    );
}

/// GROUP BY uses a subquery's column although a result alias has the same name.
#[test]
fn a_subquery_calls_its_columns_by_their_names() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, up INT)
        INSERT INTO t VALUES (1, 2), (2, 2), (3, 4)
        SELECT up AS id, min(id) AS up FROM (SELECT a.id, a.up FROM t AS a LIMIT 9) GROUP BY up ORDER BY 1 => 2|1 4|3
        CREATE VIEW v AS SELECT up AS id, min(id) AS up FROM (SELECT a.id, a.up FROM t AS a) GROUP BY up
        SELECT * FROM v WHERE up = 3 => 4|3",
    );
}

/// In a join with a UNION ALL, each arm keeps its own conditions.
#[test]
fn a_join_with_a_union_keeps_its_conditions_apart() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, up INT)
        CREATE TABLE u(id INTEGER PRIMARY KEY, up INT)
        INSERT INTO t VALUES (1, 7), (2, 7), (3, 7), (4, 8)
        INSERT INTO u SELECT * FROM t
        CREATE VIEW v AS SELECT id, count(*) AS n FROM u GROUP BY id
        SELECT a.id, t.up FROM (SELECT id FROM v WHERE id < 2 UNION ALL SELECT id FROM v) AS a JOIN t ON t.id = a.id WHERE t.up = 7 => 1|7 1|7 2|7 3|7
        SELECT a.id, t.up FROM t JOIN (SELECT id, up FROM u UNION ALL SELECT id, up FROM t) AS a ON t.id = a.id LEFT JOIN u ON u.id = a.up WHERE t.id IN (3, 4) => 3|7 4|8 3|7 4|8",
    );
}

/// Flattening drops the unused column, and the client still sends a value for its parameter.
#[test]
fn a_parameter_that_a_rewrite_removes_is_counted() {
    let (_directory, _database, mut session) = crate::support::open();
    crate::support::run(&mut session, "CREATE TABLE t(a)").unwrap();
    let statement = session.prepare("SELECT a FROM (SELECT a, ? FROM t)");
    let mut statement = statement.unwrap().unwrap();
    assert_eq!(statement.parameter_count(), 1);
    let values = [ferrolite_sql::ValueRef::Integer(1)];
    statement.bind(values.into_iter()).unwrap();
}

/// SQLite derives these types since version 3.41. The column without a type is reported as in 3.40.
#[test]
fn columns_of_views_have_the_type_of_their_affinity() {
    play(
        "CREATE TABLE t(n BIGINT, s VARCHAR(9), x)
        CREATE VIEW plain(a, b, c, d, e) AS SELECT n, s COLLATE NOCASE, x, CAST(x AS DOUBLE), +n FROM t
        SELECT group_concat(name || ':' || type) FROM pragma_table_info('plain') => a:BIGINT,b:TEXT,c:,d:REAL,e:
        CREATE VIEW mixed AS SELECT n AS a, s AS b, NULL AS c, CAST(x AS REAL) AS d, 1 AS e FROM t UNION SELECT 1, 1, s, 1, 1 FROM t
        SELECT group_concat(name || ':' || type) FROM pragma_table_info('mixed') => a:BIGINT,b:BLOB,c:TEXT,d:NUM,e:
        CREATE VIEW listed AS VALUES (CAST(1 AS TEXT), CAST(1 AS INT)), ('a', 2)
        SELECT group_concat(name || ':' || type) FROM pragma_table_info('listed') => column1:TEXT,column2:NUM",
    );
}

/// SQLite 3.40 flattens this subquery and returns the outer column; later versions return NULL.
#[test]
fn outer_column_is_null_in_unmatched_rows() {
    play(
        "CREATE TABLE t(x)
        INSERT INTO t VALUES (1)
        SELECT (SELECT s.v IS NULL FROM t AS a LEFT JOIN (SELECT o.x AS v FROM t AS b) AS s ON s.v = 9) FROM t AS o => 1
        SELECT (SELECT count(s.v) FROM t AS a LEFT JOIN (SELECT o.x AS v FROM t AS b, t AS c) AS s ON s.v = a.x + 1) FROM t AS o => 0",
    );
}

/// A second trigger of the same name would keep SQLite from opening the file.
#[test]
fn triggers_are_found_by_names_with_uppercase_letters() {
    for begin in ["SELECT 1 => 1", "BEGIN"] {
        play(&format!(
            r#"CREATE TABLE t(a)
            CREATE VIEW v AS SELECT a FROM t
            {begin}
            CREATE TRIGGER OnTable AFTER INSERT ON t BEGIN SELECT 1; END
            CREATE TRIGGER OnInsert INSTEAD OF INSERT ON v BEGIN SELECT 1; END
            CREATE TRIGGER OnTable AFTER DELETE ON t BEGIN SELECT 1; END => !already exists
            CREATE TRIGGER OnDelete INSTEAD OF DELETE ON v BEGIN SELECT 1; END
            DROP TRIGGER OnTable
            CREATE TRIGGER OnUpdate INSTEAD OF UPDATE ON v BEGIN SELECT 1; END
            DROP VIEW v
            CREATE TRIGGER "Über" AFTER INSERT ON t BEGIN SELECT 1; END
            INSERT INTO t VALUES (1)
            CREATE TRIGGER "Über" AFTER DELETE ON t BEGIN SELECT 1; END => !already exists
            DROP TRIGGER "Über"
            SELECT name FROM sqlite_schema => t"#
        ));
    }
}

#[test]
fn a_prepared_drop_view_follows_the_triggers_of_the_view() {
    let (_directory, database, mut session) = open();
    let mut other = database.connect().unwrap();
    let sql = "DROP VIEW IF EXISTS v";
    let mut statement = session.prepare(sql).unwrap().unwrap();
    for trigger in [None, Some("g"), Some("h"), None] {
        run(&mut other, "CREATE VIEW v AS SELECT 1 AS a").unwrap();
        if let Some(name) = trigger {
            let create =
                format!("CREATE TRIGGER {name} INSTEAD OF DELETE ON v BEGIN SELECT 1; END");
            run(&mut other, &create).unwrap();
        }
        session.take_write_lock(database.write_queue().try_take().unwrap());
        session.step(&mut statement).unwrap();
        statement.reset().unwrap();
        session.settle(drop);
        let names = run(&mut other, "SELECT name FROM sqlite_schema");
        assert_eq!(names.unwrap(), "", "{trigger:?}");
    }
}
