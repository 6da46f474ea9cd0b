//! Tests of the text that `sqlite_schema` stores.
#![allow(clippy::unwrap_used)]

use super::*;

#[test]
fn text_is_stored_from_the_name_on() {
    for (written, text) in [
        ("create table t(a int);", "CREATE TABLE t(a int)"),
        (
            "CREATE TEMP TABLE IF NOT EXISTS main . \"t t\"( a -- one )\n , b )  /* x */ ;",
            "CREATE TABLE \"t t\"( a -- one )\n , b )",
        ),
        ("CREATE TABLE t(a) STRICT  ", "CREATE TABLE t(a) STRICT  "),
        ("CREATE TABLE if(a)", "CREATE TABLE if(a)"),
        (
            "CREATE UNIQUE  INDEX  i ON t ( a ) ;",
            "CREATE UNIQUE INDEX i ON t ( a ) ",
        ),
        (
            "CREATE VIEW V AS\nSELECT ';' \n;",
            "CREATE VIEW V AS\nSELECT ';'",
        ),
        (
            "CREATE TRIGGER main.g AFTER INSERT ON t BEGIN SELECT 1; END ;",
            "CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END",
        ),
    ] {
        assert_eq!(kept(written).as_deref(), Some(text), "{written}");
    }
    for none in [
        "",
        "CREATE",
        "CREATE TABLE",
        "CREATE TABLE t AS SELECT 1",
        "DROP TABLE t",
    ] {
        assert_eq!(kept(none), None, "{none}");
    }
}

#[test]
fn columns_are_added_and_removed() {
    let text = "CREATE TABLE t(a INT CHECK (a IN (1, 2)), [b c] DECIMAL (8, 2) ,\n c, CONSTRAINT x CHECK (c))";
    let columns = Columns::of(text).unwrap();
    let with = "CREATE TABLE t(a INT CHECK (a IN (1, 2)), [b c] DECIMAL (8, 2) ,\n c, d INT, CONSTRAINT x CHECK (c))";
    let definition = added_column("ALTER TABLE main.t ADD COLUMN d INT ; ").unwrap();
    assert_eq!(columns.with(definition).as_deref(), Some(with));
    let without = "CREATE TABLE t(a INT CHECK (a IN (1, 2)), c, CONSTRAINT x CHECK (c))";
    assert_eq!(columns.without("B C").as_deref(), Some(without));
    let without =
        "CREATE TABLE t(a INT CHECK (a IN (1, 2)), [b c] DECIMAL (8, 2) , CONSTRAINT x CHECK (c))";
    assert_eq!(columns.without("c").as_deref(), Some(without));
    assert_eq!(columns.type_with_brackets(1), Some("DECIMAL (8, 2)"));
}

#[test]
fn create_table_as_lists_columns() {
    let engines = "CREATE TABLE k(id INT,\"1+1\",\"t t\",City TEXT)";
    assert_eq!(of_query("k", engines).as_deref(), Some(engines));
    let long =
        "CREATE TABLE \"a longer table\"(\n  id INT,\n  \"1+1\",\n  \"t t\",\n  City TEXT\n)";
    assert_eq!(of_query("a longer table", engines).as_deref(), Some(long));
}

#[test]
fn an_edit_is_applied_to_the_written_text() {
    let is_other = |old: &Lexeme<'_>, new: &Lexeme<'_>| old.text != new.text;
    let changed = carried(
        "SELECT  T.a,'t' FROM [t]\"x\" -- t",
        "SELECT t.a, 't' FROM [t] AS \"x\"",
        "SELECT u.a, 't' FROM u AS \"x\"",
        is_other,
        |_, _| "\"U\"".to_owned(),
    );
    assert_eq!(
        changed.as_deref(),
        Some("SELECT  \"U\".a,'t' FROM \"U\" \"x\" -- t")
    );
    assert_eq!(
        carried("a b", "a", "b", is_other, |_, new| new.text.to_owned()).as_deref(),
        Some("b b")
    );
    assert_eq!(
        carried("a", "a a", "b b", is_other, |_, _| String::new()),
        None
    );
}

/// Truncated input does not cause a panic.
#[test]
fn truncated_text_does_not_panic() {
    for text in ["'", "\"a", "[", "/*", "--", "a''", "é'é", "''''"] {
        for token in Scanner::new(text) {
            let _ = token.value();
        }
        let _ = (kept(text), Columns::of(text).is_some(), added_column(text));
    }
}
