//! Bare columns next to `max()` and `min()`.

use crate::support::{open, play, run};

/// Change logs and journals use this to select the latest entry per key.
#[test]
fn columns_come_from_the_row_of_the_extreme() {
    play(
        r#"CREATE TABLE t(id INTEGER PRIMARY KEY, g, x, v TEXT COLLATE NOCASE)
        INSERT INTO t VALUES (1,'a',3,'a1'),(2,'a',5,'a2'),(3,'a',5,'a3'),(4,'a',NULL,'a4'),(5,'b',NULL,'b5'),(6,'b',NULL,'b6'),(7,'c',NULL,'c7'),(8,'c',1,'c8'),(9,'c',1,'c9')
        SELECT g, max(x), v FROM t GROUP BY g => a|5|a2 b|NULL|b6 c|1|c8
        SELECT g, min(x), v FROM t GROUP BY g => a|3|a1 b|NULL|b6 c|1|c8
        SELECT min(x), v, id FROM t => 1|c8|8
        SELECT max(x), v FROM t WHERE 0 => NULL|NULL
        SELECT max(x), * FROM t GROUP BY g => 5|2|a|5|a2 NULL|6|b|NULL|b6 1|8|c|1|c8
        SELECT max(x), t.* FROM t => 5|2|a|5|a2
        SELECT g, max(x), min(x), v FROM t GROUP BY g => a|5|3|a1 b|NULL|NULL|b6 c|1|1|c8
        SELECT g, min(x), max(x), v FROM t GROUP BY g => a|3|5|a2 b|NULL|NULL|b6 c|1|1|c8
        SELECT count(*), max(x), sum(x), v FROM t GROUP BY g => 4|5|13|a2 2|NULL|NULL|b6 3|1|2|c8
        SELECT max(x) + 1, upper(v) || id FROM t GROUP BY g HAVING v != 'A2' ORDER BY v DESC => 2|C88 NULL|B66
        SELECT v FROM t GROUP BY g HAVING max(x) > 0 => a2 c8
        SELECT v FROM t GROUP BY g ORDER BY max(x) DESC => a2 c8 b6
        SELECT max(x), g FROM t GROUP BY 2 ORDER BY 2 DESC => 1|c NULL|b 5|a
        SELECT max(x), g AS h, v AS w FROM t GROUP BY h ORDER BY w DESC => 1|c|c8 NULL|b|b6 5|a|a2
        SELECT max(x) FILTER (WHERE x < 4), v FROM t WHERE g != 'b' GROUP BY g => 3|a1 1|c8
        SELECT max(x), (SELECT u.v || '!' FROM t u WHERE u.id = t.id) FROM t GROUP BY g => 5|a2! NULL|b6! 1|c8!
        SELECT max(x), row_number() OVER (ORDER BY v DESC), v FROM t GROUP BY g ORDER BY 2 => 1|1|c8 NULL|2|b6 5|3|a2
        SELECT max(x) OVER (PARTITION BY g), v FROM t WHERE id < 4 => 5|a1 5|a2 5|a3
        SELECT DISTINCT max(x), v FROM t GROUP BY g ORDER BY 2 => 5|a2 NULL|b6 1|c8
        SELECT max(b.x), a.v, b.v FROM t a JOIN t b ON b.id = a.id + 1 GROUP BY a.g => 5|a1|a2 NULL|b6|c7 1|c7|c8
        SELECT m, v FROM (SELECT max(x) AS m, v FROM t GROUP BY g) WHERE v = 'C8' => 1|c8
        SELECT max(x), v FROM t UNION ALL SELECT min(x), v FROM t ORDER BY 1 => 1|c8 5|a2
        SELECT max(x, 2), v FROM t WHERE id < 3 => 3|a1 5|a2
        SELECT max(v), id FROM t => c9|9
        SELECT max(v COLLATE BINARY), id FROM t => c9|9
        SELECT max(x), g || 1 FROM t GROUP BY g || 1 => 5|a1 NULL|b1 1|c1
        SELECT max(x), rowid FROM t GROUP BY g => 5|2 NULL|6 1|8
        SELECT max(x), v = 'A2', v IN ('A2', 'C8'), v BETWEEN 'B' AND 'D' FROM t GROUP BY g => 5|1|1|0 NULL|0|0|1 1|0|1|1
        CREATE TABLE m(k, p)
        INSERT INTO m VALUES (1, 'int'), (2.5, 'real'), ('x', 'text'), ('X', 'TEXT'), (x'00', 'blob'), (NULL, 'null'), ('', 'empty')
        SELECT max(k), p FROM m => [0]|blob
        SELECT min(k), p FROM m => 1|int
        SELECT max(k), p FROM m WHERE typeof(k) = 'text' => x|text
        SELECT max(k COLLATE NOCASE), p FROM m WHERE typeof(k) = 'text' => x|text
        SELECT max(k), p FROM m WHERE typeof(k) = 'null' => NULL|null
        CREATE TABLE log(a, b)
        CREATE TRIGGER g AFTER INSERT ON m BEGIN INSERT INTO log SELECT max(x), v FROM t WHERE g = NEW.p; END
        INSERT INTO m VALUES (9, 'c')
        SELECT * FROM log => 1|c8
        CREATE VIEW top AS SELECT g, max(x) AS most, v FROM t GROUP BY g
        SELECT * FROM top WHERE v != 'a2' => b|NULL|b6 c|1|c8
        CREATE TABLE made AS SELECT max(x) AS m, v FROM t GROUP BY g
        SELECT * FROM made => 5|a2 NULL|b6 1|c8
        CREATE TABLE n(i INTEGER, s TEXT, w)
        INSERT INTO n VALUES (5, '5', 1), (6, '6', 2)
        SELECT max(w) FROM n HAVING i = '6' AND s = 6 => 2"#,
    );
}

/// The same holds in combination with subqueries, groups and joins.
#[test]
fn bare_columns_in_subqueries_and_joins() {
    play(
        r#"CREATE TABLE t(id INTEGER PRIMARY KEY, g, x, v TEXT COLLATE NOCASE)
        INSERT INTO t VALUES (1,'a',3,'a1'),(2,'a',5,'a2'),(3,'a',5,'a3'),(4,'a',NULL,'a4'),(5,'b',NULL,'b5'),(6,'b',NULL,'b6'),(7,'c',NULL,'c7'),(8,'c',1,'c8'),(9,'c',1,'c9')
        CREATE TABLE u(id, name)
        INSERT INTO u SELECT id, 'n' || id FROM t
        SELECT max(x), (SELECT name FROM u WHERE u.id = t.id) AS who, count(*) FROM t GROUP BY g ORDER BY who DESC LIMIT 2 => 1|n8|3 NULL|n6|2
        SELECT g, max(x), (SELECT max(u.name) FROM u WHERE u.id <= t.id) FROM t GROUP BY g HAVING EXISTS (SELECT 1 FROM u WHERE u.id = t.id AND t.g != 'b') => a|5|n2 c|1|n8
        SELECT max(x), (SELECT name FROM u WHERE u.id = t.id) FROM t => 5|n2
        SELECT max(x), (SELECT name FROM u WHERE u.id = t.id) FROM t WHERE 0 => NULL|NULL
        SELECT (SELECT max(name) FROM u WHERE u.id < t.id) FROM t WHERE id < 3 => NULL n1
        SELECT (SELECT max(u.id) || t.v || u.name FROM u WHERE u.id < t.id) FROM t WHERE id < 4 => NULL 1a2n1 2a3n2
        SELECT * FROM u WHERE id IN (SELECT id FROM t GROUP BY g HAVING max(x)) => 2|n2 8|n8
        SELECT (SELECT v FROM t WHERE t.g = o.g ORDER BY x DESC LIMIT 1), max(x) FROM t o GROUP BY g => a2|5 b5|NULL c8|1
        SELECT max(x), v FROM t NATURAL JOIN u GROUP BY g => 5|a2 NULL|b6 1|c8
        SELECT max(x), * FROM t JOIN u USING (id) GROUP BY g => 5|2|a|5|a2|n2 NULL|6|b|NULL|b6|n6 1|8|c|1|c8|n8
        SELECT max(x), * FROM (SELECT id, x FROM t) GROUP BY id / 4 => 5|2|5 NULL|7|NULL 1|8|1
        WITH c AS (SELECT g, max(x) AS m, v FROM t GROUP BY g) SELECT c.v, m, t.id FROM c JOIN t ON t.v = c.v ORDER BY t.id => a2|5|2 b6|NULL|6 c8|1|8
        SELECT g, v FROM t GROUP BY g HAVING x = max(x) => a|a2 c|c8
        SELECT count(*) FROM (SELECT max(x), v FROM t GROUP BY g) => 3
        SELECT sum(m) FROM (SELECT max(x) AS m FROM t GROUP BY g) => 6
        SELECT max(x) AS m, v, CASE WHEN v > 'b' THEN id ELSE -id END FROM t GROUP BY g ORDER BY m => NULL|b6|6 1|c8|8 5|a2|-2
        SELECT upper(g), max(x), v FROM t GROUP BY upper(g) HAVING upper(g) > 'A' => B|NULL|b6 C|1|c8
        SELECT max(x) m, max(x) m2, v FROM t GROUP BY g => 5|5|a2 NULL|NULL|b6 1|1|c8
        SELECT g, group_concat(v), max(id), v FROM t GROUP BY g => a|a1,a2,a3,a4|4|a4 b|b5,b6|6|b6 c|c7,c8,c9|9|c9
        SELECT t.g, max(t.x), t.v FROM t GROUP BY t.g, t.x > 3 => a|NULL|a4 a|3|a1 a|5|a2 b|NULL|b6 c|NULL|c7 c|1|c8
        SELECT max(id) - 1 AS p, id FROM t GROUP BY g ORDER BY p + id DESC => 8|9 5|6 3|4
        SELECT max(id), v FROM t GROUP BY g ORDER BY id DESC LIMIT 1 OFFSET 1 => 6|b6
        SELECT max(i), b FROM (SELECT 9007199254740993 AS i, 'x' AS b UNION ALL SELECT 9007199254740992.0, 'y' UNION ALL SELECT 9007199254740992, 'z') => 9007199254740993|x
        SELECT length(b), max(i) FROM (SELECT 1 AS i, zeroblob(1000000) AS b UNION ALL SELECT 2, zeroblob(2000000) UNION ALL SELECT 0, 'z') => 2000000|2
        SELECT max(b), i FROM (SELECT 1 AS i, x'0001' AS b UNION ALL SELECT 2, x'00' UNION ALL SELECT 3, x'000100' UNION ALL SELECT 4, x'0000') => [0, 1, 0]|3
        SELECT min(b), i FROM (SELECT 1 AS i, x'0001' AS b UNION ALL SELECT 2, x'00' UNION ALL SELECT 3, x'000100' UNION ALL SELECT 4, x'0000') => [0]|2"#,
    );
}

/// The rewrite preserves column names, by which applications find columns.
#[test]
fn columns_keep_their_names() {
    let (_directory, _database, mut session) = open();
    run(
        &mut session,
        "CREATE TABLE t(Id INTEGER PRIMARY KEY, v DATETIME)",
    )
    .unwrap();
    for (sql, names) in [
        (
            "SELECT max(v), t.id, rowid, v AS w, v || 1 FROM t",
            "max(v) Id Id w v || 1",
        ),
        ("SELECT max(v), * FROM t GROUP BY id", "max(v) Id v"),
        ("SELECT max(v), (SELECT t.v) FROM t", "max(v) (SELECT t.v)"),
    ] {
        let mut statement = session.prepare(sql).unwrap().unwrap();
        assert_eq!(statement.columns().names.join(" "), names, "{sql}");
    }
}

/// An aggregate in an IN subquery does not make the outer query an aggregate query.
#[test]
fn an_aggregate_in_an_in_subquery_is_not_the_outer_querys() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, g)
        CREATE TABLE u(t, x)
        INSERT INTO t VALUES (1, 'a'), (2, 'a'), (3, 'b')
        INSERT INTO u VALUES (1, 1), (1, 2), (2, 3)
        SELECT t.id IN (SELECT max(u.x) FROM u GROUP BY u.t) FROM t => 0 1 1
        SELECT g FROM t GROUP BY g HAVING count(*) IN (SELECT max(u.x) FROM u GROUP BY u.t) => a
        SELECT id FROM t ORDER BY id IN (SELECT min(x) FROM u), id => 2 3 1",
    );
}
