//! Conditions as applications write them: with double-quoted strings, guards, forward references to tables, and
//! thousands of terms.

use std::sync::Arc;

use crate::support::{open, play, run};
use ferrolite_pager::PageFile;
use ferrolite_sql::Database;
use ferrolite_wal::view::{NoPages, WalView};

/// Conditions short-circuit. Applications that store JSON next to plain text guard failing functions in this way.
#[test]
fn conditions_stop_where_it_is_decided() {
    play(
        "CREATE TABLE n(id INTEGER PRIMARY KEY, x)
        INSERT INTO n VALUES (1, 'plain'), (2, '[1]'), (3, NULL), (4, '{}')
        SELECT id, CASE WHEN json_valid(x) AND json_type(x) = 'array' THEN 'a' ELSE 'b' END FROM n => 1|b 2|a 3|b 4|b
        SELECT id, iif(NOT json_valid(x) OR json_type(x) = 'array', 1, 0) FROM n => 1|1 2|1 3|0 4|0
        SELECT id, CASE WHEN NOT (json_valid(x) AND json_type(x) = 'array') THEN 1 END FROM n => 1|1 2|NULL 3|NULL 4|1
        SELECT id FROM n WHERE json_valid(x) AND json_type(x) = 'array' => 2
        SELECT id FROM n WHERE NOT (json_valid(x) AND json_type(x) = 'array') => 1 4
        SELECT id FROM n WHERE NOT json_valid(x) OR json_type(x) = 'array' => 1 2
        SELECT count(*) FILTER (WHERE json_valid(x) AND json_type(x) = 'array') FROM n => 1
        SELECT x FROM n GROUP BY x HAVING json_valid(x) AND json_type(x) = 'array' => [1]
        SELECT a.id FROM n AS a JOIN n AS b ON json_valid(a.x) AND json_type(a.x) = 'array' AND a.id = b.id => 2
        SELECT 1 WHERE json_valid('x') AND json_type('x') = 'array' =>
        SELECT id FROM n WHERE id > 1 AND json_valid('x') AND id < 4 AND json_type('x') = 'array' =>
        SELECT id FROM n WHERE id > 1 AND (NOT json_valid('x') OR json_type('x') = 'array') => 2 3 4
        SELECT CASE WHEN json_valid('x') AND json_type('x') = 'array' THEN 1 ELSE 2 END => 2
        CREATE TABLE c(x CHECK (NOT json_valid(x) OR json_type(x) = 'array'))
        INSERT INTO c VALUES ('plain'), ('[]')
        INSERT INTO c VALUES ('{}') => !
        CREATE TABLE seen(x)
        CREATE TRIGGER g AFTER INSERT ON c WHEN json_valid(NEW.x) AND json_type(NEW.x) = 'array' BEGIN INSERT INTO seen VALUES (NEW.x); END
        INSERT INTO c VALUES ('more'), ('[2]')
        SELECT * FROM seen => [2]
        UPDATE n SET x = 'u' WHERE NOT (json_valid(x) AND json_type(x) = 'array')
        DELETE FROM n WHERE json_valid(x) AND json_type(x) = 'array'
        SELECT id, x FROM n => 1|u 3|NULL 4|u
        SELECT json_valid(x) AND json_type(x) = 'array' FROM n => !",
    );
}

/// The snapshot queries of LXD and Incus refer to tables before they join them.
#[test]
fn on_names_a_later_table() {
    play(
        "CREATE TABLE owner(id INTEGER PRIMARY KEY, name)
        CREATE TABLE ship(id INTEGER PRIMARY KEY, owner_id, name)
        CREATE TABLE voyage(id INTEGER PRIMARY KEY, ship_id)
        INSERT INTO owner VALUES (1, 'Ann'), (2, 'Bo')
        INSERT INTO ship VALUES (1, 1, 'Gull'), (2, 2, 'Tern')
        INSERT INTO voyage VALUES (1, 1), (2, 2), (3, 1)
        SELECT voyage.id, owner.name, ship.name FROM voyage JOIN owner ON ship.owner_id = owner.id JOIN ship ON voyage.ship_id = ship.id ORDER BY 1 => 1|Ann|Gull 2|Bo|Tern 3|Ann|Gull
        SELECT v.id FROM voyage v JOIN owner o ON owner_id = o.id AND v.id > 1 JOIN ship s ON v.ship_id = s.id ORDER BY 1 => 2 3
        SELECT v.id, s.name FROM voyage v JOIN owner o ON s.owner_id = o.id LEFT JOIN ship s ON v.ship_id = s.id AND s.id = 1 ORDER BY 1 => 1|Gull 3|Gull
        SELECT v.id FROM voyage v LEFT JOIN owner o ON s.owner_id = o.id JOIN ship s ON v.ship_id = s.id => !
        SELECT count(*) FROM voyage v JOIN owner o ON EXISTS (SELECT 1 FROM ship WHERE owner_id = o.id AND id = s.id) JOIN ship s ON v.ship_id = s.id => 3
        UPDATE owner SET name = s.name FROM voyage v JOIN ship s2 ON s.id = s2.id JOIN ship s ON v.ship_id = s.id WHERE owner.id = s.owner_id
        SELECT name FROM owner => Gull Tern",
    );
}

/// Applications generate conditions from a thousand keys at a time.
#[test]
fn long_conditions() {
    let any = |n: usize| {
        (0..n)
            .map(|i| format!("(a = {i} AND b = {i})"))
            .collect::<Vec<_>>()
    };
    let steps = |n: usize| format!("{}a = 0{}", "(".repeat(n), " OR a = 7)".repeat(n));
    play(&format!(
        "CREATE TABLE t(a, b)
        INSERT INTO t VALUES (7, 7), (7, 8), (900, 900), (1, 0)
        SELECT count(*) FROM t WHERE {} => 2
        SELECT count(*) FROM t WHERE {} => 2
        SELECT count(*) FROM t WHERE a BETWEEN 7 AND 8 AND {} => 2
        SELECT a = 7 {} FROM t WHERE a = 7 => 1 1
        UPDATE t SET b = a = 7{}, a = 5 WHERE a = 7
        SELECT * FROM t WHERE a = 5 => 5|1 5|1",
        any(990).join(" OR "),
        steps(150),
        vec!["a = 7"; 900].join(" AND "),
        " OR a = 1".repeat(500),
        " OR b = 1".repeat(500),
    ));
}

/// Juju, LXD and Incus create such schemas on their first start. The schema must also work after the database is
/// reopened.
#[test]
fn double_quoted_strings_in_the_schema() {
    play(
        r#"CREATE TABLE job(id INTEGER PRIMARY KEY, lane TEXT, state INTEGER)
        CREATE UNIQUE INDEX one_per_lane ON job(lane) WHERE lane != "" AND state IN (1, 2)
        CREATE INDEX by_lane ON job(ifnull(lane, ""))
        CREATE TABLE lamp(also DEFAULT ("down")) => !default value of column [also] is not constant
        CREATE TABLE lamp(colour TEXT CHECK (colour IN ("red", "green")), way DEFAULT "up", also DEFAULT ('down'), both GENERATED ALWAYS AS (colour || "!"))
        INSERT INTO job(lane, state) VALUES ('', 1), ('', 1), ('a', 1), ('a', 3)
        INSERT INTO job(lane, state) VALUES ('a', 2) => !
        INSERT INTO lamp(colour) VALUES ('red')
        INSERT INTO lamp(colour) VALUES ('blue') => !
        ALTER TABLE lamp ADD COLUMN glass TEXT DEFAULT "clear" CHECK (glass != "none")
        SELECT * FROM lamp => red|up|down|red!|clear
        INSERT INTO lamp(colour, glass) VALUES ('green', "none") => !
        SELECT (SELECT count(*) FROM job), (SELECT count(*) FROM lamp) => 4|1
        INSERT INTO job VALUES (1, "a", "b") ON CONFLICT(id) DO UPDATE SET lane = "new " || excluded.lane WHERE "x" = 'x'
        SELECT lane FROM job WHERE id = 1 => new a
        SELECT id AS "n" FROM job WHERE state = 3 ORDER BY "n" => 4"#,
    );
}

/// Statements that SQLite refuses are refused.
#[test]
fn invalid_statements_are_refused() {
    play(
        "CREATE TABLE t(a, b)
        CREATE INDEX i ON t(a)
        SELECT a FROM t HAVING a > 1 => !HAVING clause on a non-aggregate query
        SELECT a FROM t HAVING count(*) > 1 => !HAVING clause on a non-aggregate query
        SELECT count(*) FROM t HAVING count(*) = 0 => 0
        SELECT a FROM t GROUP BY a HAVING a > 1 =>
        CREATE INDEX IF NOT EXISTS i ON missing(a) => !no such table: main.missing
        CREATE INDEX IF NOT EXISTS i ON t(b)
        CREATE TEMP TABLE mine(a)
        CREATE INDEX IF NOT EXISTS i ON mine(a)",
    );
}

/// Upserts with subqueries, as used for counters and sums.
#[test]
fn upserts_with_subqueries() {
    play(
        "CREATE TABLE c(k TEXT PRIMARY KEY, v INT DEFAULT 0)
        CREATE TABLE u(k, w)
        INSERT INTO u VALUES ('a', 5), ('b', 6), ('a', 9)
        INSERT INTO c VALUES ('a', 1), ('b', 1), ('a', 1) ON CONFLICT(k) DO UPDATE SET v = (SELECT max(v) FROM c) + 10
        SELECT * FROM c => a|11 b|1
        INSERT INTO c(k) VALUES ('a'), ('b'), ('c') ON CONFLICT(k) DO UPDATE SET v = (SELECT max(w) FROM u WHERE u.k = excluded.k) + c.v WHERE EXISTS (SELECT 1 FROM u WHERE k = excluded.k AND w > 6)
        SELECT * FROM c => a|20 b|1 c|0
        INSERT INTO c(k) VALUES ('b') ON CONFLICT(k) DO UPDATE SET k = 'it''s ' || (SELECT 'b''s' || count(*) FROM c), v = 'a' IN (SELECT k FROM u) RETURNING * => it's b's3|1
        CREATE TRIGGER g AFTER INSERT ON u BEGIN INSERT INTO c VALUES (NEW.k, 1) ON CONFLICT (k) DO UPDATE SET v = (SELECT sum(w) FROM u WHERE k = NEW.k); END
        INSERT INTO u VALUES ('c', 100), ('c', 10)
        SELECT v FROM c WHERE k = 'c' => 110
        BEGIN
        INSERT INTO c(k) VALUES ('c') ON CONFLICT(k) DO UPDATE SET v = (SELECT count(*) FROM c)
        ROLLBACK
        SELECT v FROM c WHERE k = 'c' => 110
        SELECT ferrolite_query('DELETE FROM c') => !no such function
        SELECT ferrolite_query('SELECT ferrolite_query(''SELECT 1'')') => !no such function",
    );
}

/// Triggers have the same meaning as in SQLite, also after later schema changes.
#[test]
fn triggers_follow_schema_changes() {
    play(
        r#"CREATE TABLE t(a, b)
        CREATE TABLE log(x, y, z)
        CREATE VIEW big AS SELECT a, "big" AS size FROM t WHERE a > 10
        CREATE TRIGGER g AFTER INSERT ON t WHEN "a" = 'a' AND NEW.b NOT IN (SELECT size FROM big WHERE a = 0) BEGIN INSERT INTO log SELECT a, size, "b" FROM big WHERE a = NEW.a; END
        INSERT INTO t VALUES (1, 1), (11, 1)
        SELECT * FROM log => 11|big|b
        DROP VIEW big
        CREATE VIEW big AS SELECT a, "huge" AS size FROM t WHERE a > 0
        INSERT INTO t VALUES (2, 2)
        SELECT * FROM log => 11|big|b 2|huge|b
        ALTER TABLE t RENAME TO s
        INSERT INTO s VALUES (3, 3)
        SELECT y FROM log WHERE x = 3 => huge
        SELECT count(*) FROM sqlite_schema WHERE name = 'g' AND sql LIKE '%FROM big%' => 1"#,
    );
}

/// The engine parses the schema from its text when a node restarts or first becomes the leader.
#[test]
fn the_schema_means_the_same_when_it_is_read_again() {
    let (directory, database, mut session) = open();
    let alternatives = " OR NEW.a = 1".repeat(150);
    for sql in [
        r#"CREATE TABLE t(a CHECK (a != "none" AND (NOT json_valid(a) OR json_type(a) != 'null')), b DEFAULT "up")"#,
        r#"CREATE INDEX one ON t(ifnull(a, "")) WHERE b != "down""#,
        r#"CREATE INDEX two ON t(a) WHERE json_valid(a) AND json_type(a) = 'array'"#,
        "CREATE TABLE log(x)",
        r#"CREATE VIEW v AS SELECT a, "text" AS x FROM t"#,
        &format!(
            r#"CREATE TRIGGER "G" AFTER INSERT ON t WHEN 0{alternatives} BEGIN INSERT INTO log SELECT x FROM v WHERE a = NEW.a; END"#
        ),
    ] {
        run(&mut session, sql).unwrap();
    }
    drop(session);
    database.checkpoint(database.view().frame_count()).unwrap();
    database.close();
    let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    let database = Database::open("a", file, view).unwrap();
    let mut session = database.connect().unwrap();
    for (sql, wanted) in [
        ("INSERT INTO t(a) VALUES (1), ('plain'), ('[]')", Ok("")),
        ("INSERT INTO t(a) VALUES ('none')", Err("CHECK")),
        ("INSERT INTO t(a) VALUES ('null')", Err("CHECK")),
        ("SELECT * FROM log", Ok("text")),
        (
            "SELECT a, b FROM t WHERE ifnull(a, '') = 'plain' AND b != 'down'",
            Ok("plain|up"),
        ),
        ("DROP TRIGGER g", Ok("")),
    ] {
        match (run(&mut session, sql), wanted) {
            (Ok(rows), Ok(wanted)) => assert_eq!(rows, wanted, "{sql}"),
            (Err(error), Err(words)) => assert!(error.to_string().contains(words), "{error}"),
            (answer, _) => panic!("{sql}: {answer:?}"),
        }
    }
}
