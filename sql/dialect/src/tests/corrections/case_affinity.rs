//! Tests of `case_affinity`.

use crate::tests::check;

#[test]
fn each_when_is_compared_with_the_value_as_it_is() {
    check(
        &["CREATE TABLE t(a TEXT, b)"],
        &[
            (
                "SELECT CASE 2 WHEN a THEN 1 WHEN 2 THEN 5 END FROM t",
                "SELECT CASE WHEN 2 = a THEN 1 WHEN 2 = 2 THEN 5 END FROM t",
            ),
            (
                "SELECT CASE b WHEN a THEN 1 WHEN 2 THEN 5 END, CASE 2 WHEN 1 THEN 1 WHEN a THEN 5 END FROM t",
                "SELECT CASE b WHEN a THEN 1 WHEN 2 THEN 5 END, CASE 2 WHEN 1 THEN 1 WHEN a THEN 5 END FROM t",
            ),
        ],
    );
}
