//! Tests of subquery flattening and predicate pushdown.

use limbo_core::{Dialect as _, SqliteDialect};
use turso_parser::ast::Cmd;

use super::{check, database, rewritten};

const TABLES: [&str; 5] = [
    "CREATE TABLE t(id INTEGER PRIMARY KEY, a INT, b TEXT)",
    "CREATE TABLE u(id INTEGER PRIMARY KEY, t_id INT, c TEXT)",
    "CREATE INDEX u_t ON u(t_id)",
    "CREATE INDEX u_c ON u(c)",
    "CREATE TABLE n(id INTEGER PRIMARY KEY, w TEXT COLLATE NOCASE)",
];

/// A query on a view uses the indexes of the view's tables.
#[test]
fn subqueries_are_flattened() {
    check(
        &TABLES,
        &[
            (
                "SELECT n FROM (SELECT id, b AS n FROM t WHERE a = 1) AS v WHERE v.id = 7",
                "SELECT t.b AS n FROM t WHERE t.a = 1 AND t.id = 7",
            ),
            (
                "SELECT v.*, u.c FROM u JOIN (SELECT id, a + 1 AS d FROM t) AS v ON v.id = u.t_id",
                "SELECT t.id, t.a + 1 AS d, u.c FROM u CROSS INNER JOIN t ON t.id = u.t_id",
            ),
            (
                "SELECT c FROM (SELECT v.id, c FROM u LEFT JOIN (SELECT t.id, n.w FROM t JOIN n ON n.id = t.a) AS v ON v.id = t_id) WHERE id = 7",
                "SELECT u.c FROM t CROSS INNER JOIN n CROSS INNER JOIN u WHERE t.id = u.t_id AND t.id = 7 AND n.id = t.a",
            ),
        ],
    );
}

/// A subquery is not flattened if that would change the rows.
#[test]
fn subqueries_are_kept_if_flattening_changes_rows() {
    let connection = database(&TABLES);
    for sql in [
        "SELECT a FROM (SELECT a FROM t LIMIT 3) WHERE a = 1",
        "SELECT r, r FROM (SELECT random() AS r FROM t)",
        "SELECT x FROM (SELECT max(a) AS x FROM t)",
        "SELECT * FROM u FULL JOIN (SELECT a FROM t WHERE a = 1) AS v ON v.a = u.t_id",
        "SELECT b FROM (SELECT * FROM t) WHERE other = 1",
    ] {
        let (Some(Cmd::Stmt(stmt)), _) = SqliteDialect.parse(sql).unwrap() else {
            panic!("{sql}");
        };
        assert_eq!(rewritten(&connection, sql), stmt.to_string());
    }
    // In place of the column, the expression would take the collation of the other side.
    let sql = "SELECT * FROM (SELECT b || '' AS x FROM t) AS v JOIN n ON v.x = n.w";
    let compiled = rewritten(&connection, sql);
    let is_kept = compiled.contains("(SELECT t.b || '' AS x FROM t)");
    assert!(is_kept && compiled.ends_with("v.x = n.w"), "{compiled}");
}

/// A condition on a table reaches the subqueries that are joined to it or nested in it.
#[test]
fn conditions_propagate_through_equalities() {
    check(
        &TABLES,
        &[
            (
                "SELECT u.c, v.n FROM u JOIN (SELECT a, count(*) AS n FROM t GROUP BY a) AS v ON v.a = u.t_id WHERE u.t_id IN (7, 8)",
                "SELECT u.c, v.n FROM (SELECT t.a AS a, count (*) AS n FROM t WHERE t.a IN (7, 8) GROUP BY t.a) AS v CROSS INNER JOIN u WHERE u.t_id IN (7, 8) AND v.a = u.t_id",
            ),
            (
                "SELECT c FROM u WHERE t_id = 7 AND EXISTS (SELECT 1 FROM (SELECT DISTINCT a FROM t) AS v WHERE v.a = t_id)",
                "SELECT u.c FROM u WHERE u.t_id = 7 AND EXISTS (SELECT 1 FROM (SELECT DISTINCT t.a AS a FROM t WHERE t.a = 7) AS v \
                 WHERE v.a = u.t_id)",
            ),
        ],
    );
}

/// A view on the right side of a LEFT JOIN is not computed in full for a single row.
#[test]
fn left_joined_subqueries_become_lateral() {
    check(
        &TABLES,
        &[
            (
                "SELECT u.id, v.w FROM u LEFT JOIN (SELECT t.id, n.w FROM t JOIN n ON n.id = t.a) AS v ON v.id = u.t_id",
                "SELECT u.id, v.w FROM u LEFT OUTER JOIN LATERAL (SELECT t.id AS id, n.w AS w FROM t CROSS INNER JOIN n ON n.id = t.a WHERE t.id = u.t_id) AS v ON v.id = u.t_id",
            ),
            (
                "SELECT u.id, v.x FROM u LEFT JOIN (SELECT id, upper(b) AS x FROM t) AS v ON u.t_id = v.id AND v.x > 'A'",
                "SELECT u.id, v.x FROM u LEFT OUTER JOIN LATERAL (SELECT t.id AS id, upper (t.b) AS x FROM t WHERE upper (t.b) > 'A' AND u.t_id = t.id) AS v \
                 ON u.t_id = v.id AND v.x > 'A'",
            ),
        ],
    );
    let connection = database(&TABLES);
    for sql in [
        // No index; a LIMIT over all rows; a different affinity; and a volatile function.
        "SELECT u.id, v.x FROM u LEFT JOIN (SELECT a, upper(b) AS x FROM t) AS v ON v.a = u.t_id",
        "SELECT u.id, v.x FROM u LEFT JOIN (SELECT id, upper(b) AS x FROM t LIMIT 3) AS v ON v.id = u.t_id",
        "SELECT u.id, v.x FROM u LEFT JOIN (SELECT id, upper(b) AS x FROM t) AS v ON v.id = u.c",
        "SELECT u.id, v.x FROM u LEFT JOIN (SELECT id, random() AS x FROM t) AS v ON v.id = u.t_id",
    ] {
        assert!(!rewritten(&connection, sql).contains("LATERAL"), "{sql}");
    }
}

/// A condition is pushed down only where it compares in the same way, and then a union is not computed in full.
#[test]
fn pushdown_requires_the_same_affinity() {
    check(
        &TABLES,
        &[
            (
                "SELECT * FROM (SELECT id, b AS x FROM t UNION ALL SELECT id, upper(c) FROM u) WHERE x = 'A'",
                "SELECT \"subquery:1\".id, \"subquery:1\".x FROM (SELECT t.id AS id, t.b AS x FROM t WHERE t.b = 'A' UNION ALL SELECT u.id, upper (u.c) \
                 FROM u WHERE upper (u.c) = 'A') AS \"subquery:1\" WHERE \"subquery:1\".x = 'A'",
            ),
            (
                "SELECT v.n FROM (SELECT t_id, max(c) AS m FROM u GROUP BY t_id) AS o JOIN (SELECT a, count(*) AS n FROM t GROUP BY a) AS v \
                 ON v.a = o.m WHERE o.m = 7",
                "WITH \"o:once\" AS MATERIALIZED (SELECT * FROM (SELECT u.t_id AS t_id, max (u.c) AS m FROM u GROUP BY u.t_id) AS o WHERE o.m = 7), \"v:once\" AS MATERIALIZED (SELECT * FROM (SELECT t.a AS a, count (*) AS n FROM t WHERE t.a = 7 GROUP BY t.a) AS v WHERE EXISTS (SELECT 1 FROM \"o:once\" AS o WHERE o.m = 7)) SELECT v.n FROM \"o:once\" AS o CROSS INNER JOIN (VALUES (0)) CROSS INNER JOIN \"v:once\" AS v ON v.a = o.m WHERE o.m = 7",
            ),
            (
                "SELECT x FROM (SELECT b AS x FROM t UNION ALL SELECT w FROM n) AS v WHERE x = ?1",
                "SELECT v.x FROM (SELECT t.b AS x FROM t WHERE t.b = ?1 UNION ALL SELECT n.w FROM n WHERE n.w COLLATE BINARY = ?1) AS v WHERE v.x = ?1",
            ),
        ],
    );
    let connection = database(&TABLES);
    for sql in [
        // 5 is '5' for a TEXT column, and 5 for an expression.
        "SELECT * FROM (SELECT id, b AS x FROM t UNION ALL SELECT id, upper(c) FROM u) AS v WHERE x = 5",
        // As a string 'x' is greater than 5, and so is '4' until it is compared with a number.
        "SELECT v.n FROM (SELECT t_id, max(c) AS m FROM u GROUP BY t_id) AS o JOIN (SELECT a, count(*) AS n FROM t GROUP BY a) AS v \
         ON v.a = o.m WHERE o.m > 5",
        // '7' is 7 for a numeric column.
        "SELECT o.m FROM t JOIN (SELECT DISTINCT upper(c) AS m FROM u) AS o ON t.a = o.m WHERE t.a = 7",
    ] {
        let words = rewritten(&connection, sql);
        // The condition may be repeated, but not for another column.
        let (_, condition) = sql.rsplit_once("WHERE ").unwrap();
        assert!(words.contains(condition), "{words}");
        assert!(
            !words.replace(condition, "").contains(['5', '7']),
            "{words}"
        );
    }
}

/// A condition of one arm of a compound query does not filter the rows of another.
#[test]
fn conditions_do_not_cross_compound_arms() {
    let connection = database(&TABLES);
    let words = rewritten(
        &connection,
        "SELECT c FROM u WHERE EXISTS (SELECT 1 FROM t WHERE t.id = u.t_id AND t.id > 26 \
         UNION ALL SELECT 1 FROM (SELECT DISTINCT a FROM t) AS v WHERE v.a = u.t_id)",
    );
    assert_eq!(words.matches("26").count(), 1, "{words}");
}

/// A view that is queried for values which its own condition excludes reads no rows.
#[test]
fn conditions_that_exclude_each_other_read_nothing() {
    check(
        &TABLES,
        &[(
            "SELECT count(*) FROM (SELECT DISTINCT a FROM t WHERE a IN (1, 2)) AS v JOIN u ON u.t_id = v.a WHERE u.t_id = 3",
            "SELECT count (*) FROM (SELECT DISTINCT t.a AS a FROM t WHERE 0 AND t.a IN (1, 2) AND t.a = 3) AS v CROSS INNER JOIN u ON u.t_id = v.a WHERE u.t_id = 3",
        )],
    );
    let connection = database(&TABLES);
    for (sql, is_empty) in [
        (
            "SELECT id FROM (SELECT id FROM t WHERE id < 5) WHERE id = 5",
            true,
        ),
        (
            "SELECT id FROM (SELECT id FROM t WHERE id BETWEEN 6 AND 9) WHERE 5 = id",
            true,
        ),
        (
            "SELECT id FROM (SELECT id FROM t WHERE 4 < id) WHERE id = 5",
            false,
        ),
        (
            "SELECT id FROM (SELECT id FROM t WHERE id != 5 OR a) WHERE id = 5",
            false,
        ),
        // As strings, '10' is less than '9'.
        (
            "SELECT id FROM (SELECT id, b FROM t WHERE b < 9) WHERE b = 10",
            false,
        ),
        // The unmatched rows of a LEFT JOIN remain.
        (
            "SELECT u.id FROM u LEFT JOIN (SELECT id FROM t WHERE id = 4) AS v ON v.id = 5",
            false,
        ),
    ] {
        let words = rewritten(&connection, sql);
        assert_eq!(words.contains("WHERE 0"), is_empty, "{words}");
    }
}

/// A query does not scan a whole table to get its order, or to compute groups that it does not use.
#[test]
fn an_index_finds_rows_rather_than_sorts_them() {
    check(
        &TABLES,
        &[
            (
                "SELECT id FROM u WHERE c = 'x' ORDER BY t_id",
                "SELECT id FROM u INDEXED BY u_c WHERE c = 'x' ORDER BY t_id",
            ),
            (
                "SELECT t_id, count(*) FROM u WHERE c = ?1 GROUP BY t_id",
                "SELECT t_id, count (*) FROM u INDEXED BY u_c WHERE c = ?1 GROUP BY t_id",
            ),
            (
                "SELECT id FROM u WHERE c > 'x' ORDER BY t_id",
                "SELECT id FROM u INDEXED BY u_c WHERE c > 'x' ORDER BY t_id",
            ),
            (
                "SELECT id FROM u WHERE c = 'x' ORDER BY id",
                "SELECT id FROM u INDEXED BY u_c WHERE c = 'x' ORDER BY id",
            ),
            (
                "SELECT b, (SELECT count(*) FROM u WHERE t_id = t.id) FROM t",
                "SELECT b, (SELECT count (*) FROM u WHERE t_id = t.id LIMIT 1 OFFSET 0) AS \"(SELECT count(*) FROM u WHERE t_id = t.id)\" FROM t",
            ),
        ],
    );
}
