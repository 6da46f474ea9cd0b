//! Tests of `on_forward_reference`.

use crate::tests::check_corrections;

#[test]
fn conditions_move_where_their_tables_are_known() {
    check_corrections(
        &[
            "CREATE TABLE a(id, x)",
            "CREATE TABLE b(id, y)",
            "CREATE TABLE c(id, z)",
        ],
        &[
            (
                "SELECT 1 FROM a JOIN b ON c.id = b.id AND a.id = b.id JOIN c ON c.z = a.id WHERE x OR y",
                "SELECT 1 FROM a JOIN b ON a.id = b.id JOIN c ON c.z = a.id WHERE c.id = b.id AND (x OR y)",
            ),
            (
                "SELECT 1 FROM a JOIN b ON z = y JOIN c ON z = x",
                "SELECT 1 FROM a JOIN b JOIN c ON z = x WHERE z = y",
            ),
            (
                "SELECT 1 FROM a LEFT OUTER JOIN b ON x = y JOIN c ON z = y",
                "SELECT 1 FROM a LEFT OUTER JOIN b ON x = y JOIN c ON z = y",
            ),
        ],
    );
}
