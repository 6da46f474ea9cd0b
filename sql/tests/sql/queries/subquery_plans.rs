//! Subqueries, compound queries, `min()` and `max()` read only the rows that they need.

use ferrolite_sql::{Session, Step};

use crate::support::{open, run};

const SCHEMA: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, kind INT, at INT, gone INT, name TEXT)
    CREATE TABLE u(id INTEGER PRIMARY KEY, t_id INT, kind INT)
    CREATE TABLE log(n)
    CREATE TABLE pair(a INT, b INT, PRIMARY KEY (a, b)) WITHOUT ROWID
    INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) SELECT i, i % 4, i * 7 % 1009, iif(i % 100, NULL, i), 'n' || i FROM n
    INSERT INTO u SELECT id, id / 2 * 3, id % 250 FROM t
    INSERT INTO pair SELECT kind, at FROM t
    CREATE INDEX t_kind ON t(kind, at)
    CREATE INDEX t_at ON t(at)
    CREATE INDEX t_gone ON t(gone DESC)
    CREATE INDEX u_t ON u(t_id)
    CREATE INDEX u_kind ON u(kind)
    CREATE VIEW live AS SELECT id, at FROM t WHERE name > ''
    CREATE VIEW ids AS SELECT id FROM t UNION SELECT t_id FROM u
    CREATE TRIGGER number AFTER INSERT ON log BEGIN UPDATE log SET n = (SELECT ifnull(max(at), 0) + 1 FROM t WHERE kind = NEW.n) WHERE n IN (SELECT kind FROM t); END";

/// Fewer instructions than one scan of a table takes.
const FEW: u64 = 900;

/// Returns the rows of a statement and its number of instructions, and undoes its changes.
fn measure(session: &mut Session, sql: &str) -> (Vec<String>, u64) {
    run(session, "BEGIN IMMEDIATE").unwrap();
    let mut statement = session.prepare(sql).unwrap().unwrap();
    let mut rows = Vec::new();
    while session.step(&mut statement).unwrap() == Step::Row {
        rows.push(format!("{:?}", statement.row().collect::<Vec<_>>()));
    }
    let instructions = statement.instructions();
    drop(statement);
    rows.push(run(session, "SELECT n FROM log").unwrap());
    run(session, "ROLLBACK").unwrap();
    (rows, instructions)
}

/// Checks that `rule` keeps each statement within `bound` instructions, and does not change its rows.
fn check(rule: &str, bound: u64, statements: &str) {
    let (_directory, _database, mut session) = open();
    for sql in SCHEMA.lines() {
        run(&mut session, sql.trim()).unwrap();
    }
    let statements = statements.lines().map(str::trim);
    let optimized = statements.map(|sql| (sql, measure(&mut session, sql)));
    let optimized: Vec<_> = optimized.collect();
    session.trace_rules(&[rule]).unwrap();
    for (sql, (rows, instructions)) in optimized {
        assert!(instructions <= bound, "{instructions} instructions: {sql}");
        assert_eq!(rows, measure(&mut session, sql).0, "{sql}");
    }
}

#[test]
fn min_and_max_read_one_row() {
    check(
        "min_max_seek",
        200,
        "SELECT coalesce(max(id), 0) + 1 FROM t
        SELECT 'last', CAST(max((at)) AS TEXT) FROM t WHERE kind = 2
        SELECT CASE WHEN min(at) IS NULL THEN 0 ELSE min(at) - 1 END FROM t WHERE at > 500
        SELECT max(at) + 1 AS next FROM t WHERE kind = 9 HAVING next IS NULL
        SELECT min(gone) FROM t
        SELECT name, max(at) FROM t WHERE kind = 1
        SELECT max(at) FROM t WHERE kind IN (0, 3)
        SELECT max(at) * 2 FROM live
        SELECT max(id) FROM ids
        SELECT (SELECT ifnull(max(at), u.id) FROM t WHERE kind = u.kind) FROM u WHERE id = 2
        INSERT INTO log SELECT coalesce(max(id), 0) + 1 FROM u
        INSERT INTO log VALUES (3)",
    );
}

#[test]
fn in_uses_an_existing_index() {
    check(
        "in_existing_index",
        FEW,
        "SELECT id FROM t WHERE id < 9 AND id NOT IN (SELECT t_id FROM u)
        SELECT id, id IN (SELECT gone FROM t) FROM u WHERE id BETWEEN 99 AND 101
        SELECT id FROM t WHERE id < 9 AND NOT (at = 14 OR at / 2.0 IN (SELECT id FROM u))
        SELECT (kind, id * 7) IN (SELECT kind, at FROM t) FROM u WHERE id = 2
        SELECT id FROM t WHERE id IN (SELECT t_id FROM u) LIMIT 5
        SELECT id FROM u WHERE t_id IN (SELECT id FROM t) LIMIT 5
        DELETE FROM u WHERE id < 9 AND id NOT IN (SELECT t_id FROM u) RETURNING id
        INSERT INTO t(id) SELECT t_id FROM u WHERE id BETWEEN 664 AND 668 AND t_id NOT IN (SELECT id FROM t) RETURNING id",
    );
}

#[test]
fn in_does_not_see_the_changes_of_its_statement() {
    check(
        "in_existing_index",
        u64::MAX,
        "UPDATE u SET t_id = 1 + (1 IN (SELECT t_id FROM u)) WHERE id < 4 RETURNING t_id
        INSERT INTO u(t_id) VALUES (1), (1) RETURNING 1 IN (SELECT t_id FROM u)",
    );
}

#[test]
fn a_key_in_a_subquery_finds_the_rows() {
    check(
        "access_paths",
        FEW,
        "SELECT sum(at) FROM t WHERE gone IS NULL AND id IN (SELECT t_id FROM u WHERE kind = 7)
        SELECT sum(at) FROM t WHERE kind = 1 AND id IN (SELECT t_id FROM u WHERE kind = 7)
        UPDATE t SET name = '' WHERE at > 0 AND id IN (SELECT t_id FROM u WHERE kind = 7)",
    );
}

#[test]
fn compound_queries_stop_at_their_limit() {
    check(
        "push_down_limit",
        FEW,
        "SELECT id, at FROM t UNION ALL SELECT id, t_id FROM u ORDER BY at DESC, id DESC LIMIT 3
        SELECT id FROM t UNION SELECT t_id FROM u ORDER BY 1 LIMIT 3 OFFSET 2
        SELECT t_id FROM u UNION SELECT at FROM t LIMIT '3' OFFSET 1 + 1
        SELECT id FROM t INTERSECT SELECT t_id FROM u ORDER BY id DESC LIMIT 3
        SELECT at FROM t EXCEPT SELECT t_id FROM u WHERE kind > 3 LIMIT 3
        SELECT id FROM t UNION ALL SELECT at FROM t EXCEPT SELECT t_id FROM u UNION ALL SELECT 2 ORDER BY 1 LIMIT 3
        SELECT * FROM ids ORDER BY id DESC LIMIT 2 OFFSET 1
        SELECT * FROM ids LIMIT 2
        SELECT name FROM t WHERE id IN (SELECT at FROM t UNION SELECT t_id FROM u ORDER BY 1 LIMIT 3)",
    );
}

#[test]
fn a_correlated_count_in_a_delete_uses_its_index() {
    check(
        "keep_correlated_subquery",
        FEW,
        "DELETE FROM t WHERE id < 5 AND (SELECT count(*) FROM u WHERE t_id = t.id) = 0 RETURNING id",
    );
}

#[test]
fn the_subqueries_of_changes_are_optimized() {
    check(
        "subqueries_of_changes",
        FEW,
        "DELETE FROM t WHERE id IN (SELECT id FROM live WHERE at = 14) RETURNING id
        UPDATE t SET at = (SELECT max(at) + 1 FROM live) WHERE id = 5 RETURNING at
        DELETE FROM u WHERE id IN (SELECT id FROM ids ORDER BY id LIMIT 3) RETURNING id",
    );
}

#[test]
fn a_duplicate_in_an_index_takes_three_instructions() {
    check(
        "adjacent_duplicates",
        3_200,
        "SELECT count(*) FROM u WHERE id < 5 AND kind NOT IN (SELECT kind FROM t WHERE kind > 0)",
    );
}

#[test]
fn a_row_in_a_subquery_is_looked_up() {
    let list = (1..=16).map(|it| format!("({}, {})", it % 4, it * 7));
    let list = list.collect::<Vec<_>>().join(", ");
    let statements = format!(
        "SELECT sum(id) FROM t WHERE (kind, at) IN (SELECT kind, max(id) * 7 FROM u WHERE id < 4 GROUP BY kind)
        SELECT sum(b) FROM pair WHERE (b, a) IN (SELECT at, kind FROM t ORDER BY id DESC LIMIT 3)
        SELECT sum(b) FROM pair WHERE (a, b) IN (SELECT value ->> 0, value ->> 1 FROM json_each('[[1, 7], [2, null]]'))
        SELECT sum(b) FROM pair WHERE (a, b) IN ({list})
        SELECT sum(id) FROM live WHERE (id, at) IN (SELECT id, id * 7 FROM u WHERE kind = 7)
        SELECT sum(id) FROM t WHERE kind = 1 AND (at, name) IN (SELECT id * 7, 'n' || id FROM u WHERE kind = 5)
        SELECT sum(t.id) FROM u JOIN t ON t.id = u.id WHERE (t.kind, t.at) IN (SELECT 1, 7 UNION SELECT 2, 14)
        SELECT sum(id) FROM u WHERE kind = 5 AND (id * 7, 1) NOT IN (SELECT b, a FROM pair)
        SELECT t.id FROM u JOIN t ON t.id = u.id WHERE (t.kind, t.at) IN (SELECT 1, id * 7 FROM u WHERE kind = 5) ORDER BY t.id LIMIT 5
        WITH k(a, b) AS (VALUES (1, 7)) DELETE FROM pair WHERE (a, b) IN k RETURNING b
        UPDATE t SET at = 0 WHERE (kind, at) IN (SELECT a, b FROM pair ORDER BY a, b LIMIT 1) RETURNING id"
    );
    check("row_in_subquery", FEW, &statements);
}

/// A set with NULL was scanned for each row that it did not contain.
#[test]
fn a_condition_on_a_row_does_not_search_for_null() {
    check(
        "row_in_subquery",
        40_000,
        "SELECT count(*) FROM u WHERE (+id, +kind) IN (SELECT gone, kind FROM t WHERE id > 0 UNION ALL SELECT NULL, 1)
        SELECT count(*) FROM u WHERE (+id, +kind) IN (SELECT at, gone FROM t)",
    );
}

#[test]
fn few_rows_probe_a_filtered_subquery() {
    check(
        "in_to_exists",
        200,
        "SELECT id FROM u WHERE kind = 7 AND id NOT IN (SELECT DISTINCT t_id FROM u WHERE t_id IS NOT NULL)
        SELECT id FROM u WHERE kind = 7 AND NOT t_id IN (SELECT id FROM t WHERE name > 'n5')
        SELECT id FROM t WHERE id = 7 AND gone NOT IN (SELECT id FROM u WHERE t_id <> 3)",
    );
}

#[test]
fn a_subquery_extends_the_search_of_an_index() {
    check(
        "in_to_exists",
        400,
        "SELECT sum(b) FROM pair WHERE a = 1 AND b IN (SELECT id FROM u WHERE id < 9)",
    );
}

#[test]
fn exists_stops_at_the_first_match_of_an_inequality() {
    check(
        "keep_correlated_exists",
        200,
        "SELECT sum(id) FROM u WHERE kind = 7 AND EXISTS (SELECT 1 FROM t WHERE t.name > u.t_id)
        SELECT sum(id) FROM t WHERE id < 4 AND NOT EXISTS (SELECT 1 FROM t AS other WHERE t.name < other.name)",
    );
}

#[test]
fn changes_search_for_values_that_are_not_null() {
    check(
        "access_paths",
        FEW,
        "UPDATE t SET name = '' WHERE gone IS NOT NULL
        DELETE FROM t WHERE NOT (gone IS NULL)",
    );
}

#[test]
fn unused_subqueries_do_not_run() {
    check(
        "subquery_first_use",
        FEW,
        "SELECT id FROM t WHERE id < 4 AND (kind > 0 OR EXISTS (SELECT 1 FROM u WHERE +t_id = t.name))
        SELECT CASE WHEN id = 3 THEN (SELECT count(*) FROM u WHERE id < t.id * 9) END FROM t WHERE id < 30
        SELECT (SELECT count(*) FROM u WHERE kind = t.id) FROM t LEFT JOIN u ON u.t_id = t.id ORDER BY t.id LIMIT 3 OFFSET 35
        SELECT id, (SELECT count(*) FROM u WHERE t_id = t.id) FROM t ORDER BY at DESC LIMIT 2 OFFSET 100
        SELECT EXISTS (SELECT 1 FROM u WHERE t_id = t.id), (SELECT max(b) FROM pair WHERE a = kind) FROM t LIMIT 80, 2",
    );
}

#[test]
fn the_with_of_a_change_is_optimized() {
    check(
        "subqueries_of_changes",
        FEW,
        "WITH every AS (SELECT id, kind FROM u) DELETE FROM t WHERE id IN (SELECT id FROM every WHERE kind = 7) RETURNING id",
    );
}

#[test]
fn a_row_in_set_or_returning_sees_the_changes_of_its_statement() {
    check(
        "row_in_subquery",
        u64::MAX,
        "UPDATE t SET at = 0, gone = (SELECT t.id + count(*) FROM t AS o WHERE (o.kind, o.at) IN (SELECT id, id * 7 FROM u WHERE id < 4)) WHERE id < 4 RETURNING gone
        WITH k AS (SELECT id FROM t WHERE (kind, at) IN (SELECT id, id * 7 FROM u WHERE id < 4)) UPDATE t SET at = 0, gone = (SELECT t.id + count(*) FROM k) WHERE id < 4 RETURNING gone
        INSERT INTO t(kind, at) VALUES (1, 7), (2, 14) RETURNING (SELECT count(*) FROM t AS o WHERE (o.kind, o.at) IN (SELECT id, id * 7 FROM u WHERE id < 4))",
    );
}

#[test]
fn a_filtered_in_of_set_does_not_see_the_changes_of_its_statement() {
    check(
        "correlated_joins",
        u64::MAX,
        "UPDATE t SET at = -1, gone = (SELECT count(*) FROM u WHERE u.id = 7 AND u.id > t.id AND u.kind NOT IN (SELECT at FROM t WHERE at IS NOT NULL)) WHERE id < 4 RETURNING gone
        UPDATE t SET at = -1, gone = (SELECT count(*) FROM u WHERE u.id = 7 AND u.id > t.id AND u.kind IN (SELECT at FROM t WHERE name > '')) WHERE id < 4 RETURNING gone",
    );
}

#[test]
fn a_nondeterministic_table_is_computed_once_through_an_inner_with() {
    let (_directory, _database, mut session) = open();
    for query in [
        "SELECT 1 FROM v WHERE n = (SELECT n FROM v)",
        "SELECT n FROM v UNION SELECT n FROM v",
        "SELECT 1 FROM v LEFT JOIN (SELECT 1 AS a) ON n = (SELECT n FROM v) WHERE ifnull(a, 0)",
    ] {
        let sql = format!(
            "WITH w AS (SELECT random() AS n) SELECT count(*) FROM (WITH v AS (SELECT * FROM w) {query})"
        );
        assert_eq!(run(&mut session, &sql).unwrap(), "1", "{query}");
    }
}
