//! Tests of `references_not_null`.

use crate::tests::check;

#[test]
fn not_deferrable_is_inserted() {
    check(
        &["CREATE TABLE p(id INTEGER PRIMARY KEY)"],
        &[(
            "CREATE TABLE t(a REFERENCES p NOT NULL, b INT REFERENCES \"p\"(id) ON DELETE SET NULL NOT NULL, c REFERENCES p NOT DEFERRABLE)",
            "CREATE TABLE t (a REFERENCES p NOT DEFERRABLE NOT NULL, b INT REFERENCES \"p\" (id) ON DELETE SET NULL NOT DEFERRABLE NOT NULL, c REFERENCES p NOT DEFERRABLE)",
        )],
    );
    let edited = ferrolite_sql_syntax::parser::references_not_null::in_alter(
        "ALTER TABLE p ADD COLUMN a REFERENCES p NOT NULL DEFAULT 1",
    );
    assert_eq!(
        edited.map(|it| it.text).as_deref(),
        Some("ALTER TABLE p ADD COLUMN a REFERENCES p NOT DEFERRABLE NOT NULL DEFAULT 1")
    );
}
