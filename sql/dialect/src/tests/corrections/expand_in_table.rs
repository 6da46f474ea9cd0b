//! Tests of `expand_in_table`.

use crate::tests::check;

#[test]
fn in_table_becomes_a_subquery() {
    check(
        &["CREATE TABLE t(a)", "CREATE TABLE u(b)"],
        &[(
            "DELETE FROM t WHERE a NOT IN main.u",
            "DELETE FROM t WHERE a NOT IN (SELECT * FROM main.u)",
        )],
    );
}
