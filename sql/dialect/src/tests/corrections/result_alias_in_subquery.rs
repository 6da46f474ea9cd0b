//! Tests of `result_alias_in_subquery`.

use crate::tests::check;

#[test]
fn aliases_are_inlined_in_subqueries() {
    check(
        &["CREATE TABLE t(a, b)", "CREATE TABLE u(x, b)"],
        &[
            (
                "SELECT a + b AS c FROM t WHERE EXISTS (SELECT 1 FROM u WHERE x < c)",
                "SELECT a + b AS c FROM t WHERE EXISTS (SELECT 1 FROM u WHERE x < (t.a + t.b) LIMIT 1)",
            ),
            (
                "SELECT a AS x FROM t WHERE x IN (SELECT x FROM u)",
                "SELECT a AS x FROM t WHERE t.a IN (SELECT x FROM u)",
            ),
            (
                "SELECT a + 1 AS c FROM t WHERE EXISTS (SELECT 1 FROM t WHERE c)",
                "SELECT a + 1 AS c FROM t WHERE EXISTS (SELECT 1 FROM t WHERE c)",
            ),
        ],
    );
}
