//! Tests of `cte_scope`.

use crate::tests::check;

#[test]
fn subqueries_in_on_get_copies_of_ctes() {
    check(
        &["CREATE TABLE a(x)", "CREATE TABLE b(y)"],
        &[
            (
                "WITH w AS MATERIALIZED (SELECT x FROM a) SELECT 1 FROM a LEFT OUTER JOIN b ON y IN (SELECT x FROM w)",
                "WITH w AS MATERIALIZED (SELECT x FROM a) SELECT 1 FROM a LEFT OUTER JOIN b ON y IN (WITH w AS MATERIALIZED (SELECT x FROM a) SELECT x FROM w)",
            ),
            (
                "WITH w AS MATERIALIZED (SELECT x FROM a) SELECT 1 FROM a LEFT OUTER JOIN b ON y IN (SELECT x FROM a) WHERE x IN (SELECT x FROM w)",
                "WITH w AS MATERIALIZED (SELECT x FROM a) SELECT 1 FROM a LEFT OUTER JOIN b ON y IN (SELECT x FROM a) WHERE x IN (SELECT x FROM w)",
            ),
        ],
    );
}
