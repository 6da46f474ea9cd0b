//! Tests of `strings`.

use crate::tests::database;

/// The SQLite that the SQL cases are recorded with does not have this function.
#[test]
fn concat_ws_reads_blobs_as_text() {
    let query = "SELECT concat_ws(x'2d', 'a', x'62', NULL, 1.5)";
    let mut statement = database(&[]).prepare(query).unwrap();
    let row = statement.run_collect_rows().unwrap().concat();
    assert_eq!(row.first().unwrap().to_string(), "a-b-1.5");
}
