//! Tests of `order_by_names`.

use crate::tests::check;

#[test]
fn columns_precede_aliases_in_expressions() {
    check(
        &["CREATE TABLE t(a, b)"],
        &[(
            "SELECT upper(a) AS a, b AS c FROM t ORDER BY length(a), a, c + 1, a COLLATE nocase",
            "SELECT upper (a) AS a, b AS c FROM t ORDER BY length (t.a), a, c + 1, a COLLATE nocase",
        )],
    );
}
