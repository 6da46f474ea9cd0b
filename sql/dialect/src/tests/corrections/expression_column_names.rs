//! Tests of `expression_column_names`.

use crate::tests::check;

#[test]
fn columns_are_called_by_their_text() {
    check(
        &["CREATE TABLE t(a)"],
        &[
            (
                "SELECT (SELECT a  FROM t), a + 1 FROM t",
                "SELECT (SELECT a FROM t) AS \"(SELECT a  FROM t)\", a + 1 FROM t",
            ),
            (
                "SELECT * FROM (SELECT count(*), max(a) AS m, count(*) OVER () FROM t) AS s",
                "SELECT * FROM (SELECT count (*) AS \"count(*)\", max (a) AS m, count (*) OVER () AS \"count(*) OVER ()\" FROM t) AS s",
            ),
        ],
    );
}
