//! Compound queries merge their sorted arms, and stop early.

use super::index_order::check;
use crate::support::{open, run};

#[test]
fn every_operator_stops_at_the_limit() {
    check(
        "",
        "SELECT id, 1 FROM post INTERSECT SELECT post, 1 FROM vote ORDER BY 1 DESC LIMIT ? OFFSET 3
        SELECT made AS m FROM post WHERE made > 50 EXCEPT SELECT day FROM post WHERE day > 50 AND day % 2 ORDER BY m LIMIT 5
        SELECT id FROM person EXCEPT SELECT due FROM post WHERE due > 0 UNION ALL SELECT id FROM post ORDER BY 1 LIMIT 9
        SELECT id FROM person UNION ALL SELECT day FROM post INTERSECT SELECT made FROM post UNION SELECT -1 LIMIT 5
        SELECT id, author FROM post EXCEPT SELECT day, made FROM post ORDER BY 1 LIMIT 5
        SELECT id FROM feed INTERSECT SELECT voter FROM vote WHERE post = 3 LIMIT 5
        SELECT due FROM post UNION SELECT made FROM post ORDER BY 1 NULLS LAST LIMIT (SELECT 5)",
    );
}

#[test]
fn an_arm_seeks_past_rows_without_a_match() {
    check(
        "",
        "SELECT id FROM post WHERE made IN (5, 6) EXCEPT SELECT post FROM vote WHERE post < 900 LIMIT 5
        SELECT made FROM post WHERE state = 's1' INTERSECT SELECT made FROM post WHERE id = 1 ORDER BY 1 DESC LIMIT 5
        SELECT day FROM post INTERSECT SELECT 400",
    );
}

#[test]
fn result_columns_may_be_any_expression() {
    check(
        "",
        "SELECT id, CASE WHEN due THEN 'due' ELSE 'open' END FROM post UNION SELECT id, title FROM post ORDER BY 1 LIMIT 5
        SELECT CAST(day AS REAL), due IS NULL, id FROM post UNION ALL SELECT team, active, id FROM person ORDER BY 3 LIMIT 5
        SELECT title COLLATE NOCASE, id FROM post UNION SELECT name, id FROM person ORDER BY id DESC LIMIT 5
        SELECT lower(title) FROM post UNION SELECT 'a' ORDER BY lower(title) LIMIT 5
        SELECT state, made FROM post WHERE state = 's1' UNION ALL SELECT 's', 9 ORDER BY made DESC, state LIMIT 5",
    );
}

#[test]
fn a_reader_that_stops_early_stops_the_arms() {
    check(
        "CREATE VIEW activity AS SELECT 'post' AS kind, id, author FROM post UNION ALL SELECT 'person', id, id FROM person",
        "SELECT EXISTS (SELECT id FROM post INTERSECT SELECT post FROM vote)
        SELECT EXISTS (SELECT id FROM post UNION SELECT post FROM vote)
        SELECT (SELECT id FROM post UNION SELECT made FROM post ORDER BY 1 DESC)
        SELECT * FROM (SELECT id FROM post UNION SELECT post FROM vote) WHERE id IN (SELECT 2 UNION SELECT 3) LIMIT 2
        SELECT kind, f.id, name FROM activity AS f LEFT JOIN person AS a ON a.id = author ORDER BY f.id, kind LIMIT ?
        SELECT kind, id FROM activity WHERE EXISTS (SELECT 1 FROM vote WHERE post = author) ORDER BY 2 DESC, 1 LIMIT 5
        SELECT (SELECT id FROM post WHERE id > a.id EXCEPT SELECT post FROM vote WHERE post % 2 LIMIT 1) FROM person AS a WHERE id < 4
        WITH d AS (SELECT id FROM post INTERSECT SELECT post FROM vote LIMIT 3) UPDATE post SET title = '' WHERE id IN (SELECT id FROM d) RETURNING id",
    );
}

#[test]
fn an_insert_does_not_read_its_own_rows() {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE t(id INTEGER PRIMARY KEY)",
        "CREATE TABLE u(id INTEGER PRIMARY KEY)",
        "INSERT INTO t VALUES (1), (2), (3)",
        "INSERT INTO u VALUES (1), (2), (3)",
        "INSERT INTO t SELECT id + 10 FROM (SELECT id FROM t UNION SELECT id FROM u ORDER BY 1 LIMIT 9)",
        "INSERT INTO u SELECT id + 10 FROM (SELECT id FROM t WHERE id < 9 UNION SELECT id FROM u) LIMIT 9",
    ] {
        run(&mut session, sql).unwrap();
    }
    for table in ["t", "u"] {
        let count = run(&mut session, &format!("SELECT count(*) FROM {table}"));
        assert_eq!(count.unwrap(), "6");
    }
}

/// Checks the value that each query returns. The order of the strings depends on the collation.
fn check_values(queries: &[(&str, &str)]) {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE t(id INTEGER PRIMARY KEY, a INT, s TEXT, n TEXT COLLATE NOCASE)",
        "INSERT INTO t VALUES (1, 1, 'a', 'a'), (2, 1, 'B', 'C'), (3, 2, 'c', 'e'), (4, 2, 'D', 'G')",
    ] {
        run(&mut session, sql).unwrap();
    }
    for (sql, expected) in queries {
        assert_eq!(run(&mut session, sql).unwrap(), *expected, "{sql}");
    }
}

#[test]
fn a_column_of_a_subquery_has_the_collation_of_its_operand() {
    check_values(&[
        (
            "SELECT count(*) FROM (SELECT x FROM (SELECT trim(s COLLATE NOCASE) AS x FROM t) INTERSECT SELECT s FROM t)",
            "4",
        ),
        (
            "SELECT count(*) FROM (SELECT s FROM t EXCEPT SELECT x FROM (SELECT s COLLATE NOCASE || '' AS x FROM t))",
            "0",
        ),
    ]);
}

#[test]
fn a_reader_sorts_by_the_collation_of_the_first_arm() {
    check_values(&[(
        "SELECT unicode(x) FROM (SELECT 'Z' AS x UNION ALL SELECT n FROM t) ORDER BY x LIMIT 1",
        "67",
    )]);
}

#[test]
fn an_arm_may_repeat_a_term_of_group_by() {
    check_values(&[
        (
            "SELECT count(*) FROM (SELECT a, id FROM t GROUP BY a, a, id INTERSECT SELECT a, id FROM t ORDER BY 1, 2 DESC)",
            "4",
        ),
        (
            "SELECT count(*) FROM (SELECT a, id FROM t EXCEPT SELECT a, id FROM t GROUP BY 1, 2, t.a ORDER BY 1, 2 DESC)",
            "0",
        ),
    ]);
}
