//! HAVING clauses, and name resolution in conditions.

use crate::support::play;

/// HAVING can select groups with subqueries on other tables.
#[test]
fn having_with_subqueries() {
    play(
        "CREATE TABLE orders(id INTEGER PRIMARY KEY, customer, amount)
        CREATE TABLE vip(id, since)
        INSERT INTO orders VALUES (1, 'a', 5), (2, 'b', 7), (3, 'a', 1), (4, 'c', 2)
        INSERT INTO vip VALUES ('a', 2020), ('c', 2021)
        SELECT sum(amount) FROM orders GROUP BY customer HAVING customer IN (SELECT id FROM vip) => 6 2
        SELECT sum(amount) FROM orders GROUP BY customer HAVING NOT EXISTS (SELECT 1 FROM vip WHERE id = customer) => 7
        SELECT (SELECT since FROM vip WHERE vip.id = customer) AS s, count(*) FROM orders GROUP BY customer HAVING s > 2020 => 2021|1
        SELECT customer, sum(amount) AS s FROM orders GROUP BY 1 HAVING s > (SELECT avg(amount) FROM orders) ORDER BY s DESC => b|7 a|6
        SELECT count(*) FROM orders GROUP BY upper(customer) HAVING (SELECT max(since) FROM vip WHERE upper(id) = upper(customer)) = 2020 => 2",
    );
}

/// Result aliases work in conditions, also in queries with bare columns next to `min()` or `max()`.
#[test]
fn names_of_a_result_in_its_conditions() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, b)
        INSERT INTO t VALUES (1, 2), (2, 4), (3, 4)
        SELECT b + 1 AS next, min(id) FROM t WHERE next > 3 GROUP BY b => 5|2
        SELECT b AS z, max(id) FROM t GROUP BY z + 1 => 2|1 4|3
        SELECT row_number() OVER () AS n FROM t WHERE n > 1 => !misuse
        SELECT b AS z FROM t WHERE EXISTS (SELECT 1 FROM t AS u WHERE u.id * 2 = z) ORDER BY 1 => 2 4 4",
    );
}

/// A compound with different column counts is refused even if a join is pushed into it.
#[test]
fn parts_of_a_compound_have_as_many_columns() {
    play(
        "CREATE TABLE a(x, y)
        CREATE TABLE b(x)
        SELECT 1 FROM a JOIN (SELECT * FROM a UNION ALL SELECT x FROM b) AS c ON c.x = a.x => !do not have the same number of result columns",
    );
}

/// Subqueries in ON can refer to common table expressions.
#[test]
fn tables_of_a_with_are_known_in_on() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, b)
        INSERT INTO t VALUES (1, 2), (2, 4), (3, 4)
        WITH w(n) AS (SELECT count(*) FROM t) SELECT a.id FROM t AS a JOIN t AS c ON c.id = a.id AND c.id IN (SELECT n FROM w) JOIN w ON 1 => 3
        WITH RECURSIVE w(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM w WHERE n < 2) SELECT a.id, c.id FROM t AS a LEFT JOIN t AS c ON c.id = a.id AND c.id IN (SELECT n FROM w) => 1|1 2|2 3|NULL
        WITH v(m) AS MATERIALIZED (SELECT max(id) FROM t), w(n) AS MATERIALIZED (SELECT m FROM v) SELECT b FROM t WHERE (SELECT n FROM w) IN (SELECT id) => 4",
    );
}

/// CASE compares its unconverted operand with columns of several types.
#[test]
fn a_case_compares_its_value_as_it_is() {
    play(
        "CREATE TABLE t(i INTEGER, x TEXT)
        INSERT INTO t VALUES (2, 'a'), (3, '3')
        SELECT CASE 2 WHEN x THEN 1 WHEN 2 THEN 5 END FROM t => 5 5
        SELECT CASE abs(-3) WHEN x THEN 1 WHEN i THEN 5 END FROM t => NULL 1
        SELECT CASE '03' WHEN i THEN 1 WHEN '03' THEN 5 END FROM t => 5 1
        UPDATE t SET i = CASE i + 0 WHEN x THEN 7 WHEN 2 THEN 8 END
        SELECT i FROM t => 8 7",
    );
}

/// A constant column of a subquery is not mistaken for a column number in the outer GROUP BY or ORDER BY.
#[test]
fn a_constant_is_not_a_column_number() {
    play(
        "CREATE TABLE t(a)
        INSERT INTO t VALUES (1), (2)
        SELECT count(*) FROM (SELECT a, 3 AS z FROM t) GROUP BY -z => 2
        SELECT count(*) FROM (SELECT a, 3 AS z FROM t) GROUP BY (z COLLATE NOCASE) => 2
        SELECT a FROM (SELECT a, 3 AS z FROM t) ORDER BY -z, a => 1 2
        SELECT a FROM (SELECT a, 3 AS z FROM t) ORDER BY z COLLATE NOCASE, a DESC => 2 1",
    );
}
