//! With little memory for hash tables, DISTINCT and joins give the same results.

use ferrolite_sql::Limits;

use crate::support::{open, run};

#[test]
fn distinct_and_joins_do_not_depend_on_the_limit() {
    let (_directory, database, mut roomy) = open();
    for sql in [
        "CREATE TABLE t(a, n TEXT COLLATE NOCASE, g)",
        "INSERT INTO t SELECT v.column1, w.column1, value % 7 \
         FROM (VALUES (1), (1.0), ('1'), (x'31'), (NULL), (0.0), (-0.0), (9007199254740993), (9007199254740992.0)) v, \
              (VALUES ('a'), ('A'), ('a '), (NULL)) w, generate_series(1, 40)",
        "CREATE TABLE u AS SELECT value AS k, hex(value * 7919 % 5000) || zeroblob(300) AS v FROM generate_series(1, 9000)",
    ] {
        run(&mut roomy, sql).unwrap();
    }
    let mut limits = Limits::default();
    limits.hash_bytes = 1;
    let mut small = database.connect().unwrap();
    small.set_limits(limits);
    for (sql, is_distinct) in [
        ("SELECT DISTINCT a FROM t", true),
        ("SELECT DISTINCT a, n FROM t", true),
        (
            "SELECT DISTINCT n COLLATE RTRIM, g FROM t ORDER BY g, 1 LIMIT 9",
            true,
        ),
        (
            "SELECT g, count(DISTINCT a), count(DISTINCT n) FROM t GROUP BY g",
            true,
        ),
        (
            "SELECT (SELECT count(*) FROM (SELECT DISTINCT n, g FROM t WHERE g < k)) FROM u LIMIT 8",
            true,
        ),
        ("SELECT count(DISTINCT v) FROM u", true),
        (
            "SELECT count(*), sum(x.k * y.k) FROM u x JOIN u y ON x.v = y.v",
            false,
        ),
    ] {
        assert_eq!(
            run(&mut small, sql).unwrap(),
            run(&mut roomy, sql).unwrap(),
            "{sql}"
        );
        let is_edited = small.last_instructions() > roomy.last_instructions();
        assert!(is_edited || !is_distinct, "{sql}");
    }
}
