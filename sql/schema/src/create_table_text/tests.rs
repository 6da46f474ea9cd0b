//! Tests of the edits to the text of CREATE TABLE.
#![allow(clippy::unwrap_used)]

use super::{kept, kept_as};

fn check(pairs: &[(&str, &str)]) {
    for (sent, wanted) in pairs {
        let text = kept(sent).unwrap().map(|kept| kept.text);
        assert_eq!(text.as_deref().unwrap_or(sent), *wanted, "{sent}");
    }
}

#[test]
fn a_table_without_rowid_is_kept_as_an_ordinary_one() {
    check(&[
        (
            "CREATE TABLE t(a TEXT, b, PRIMARY KEY (a)) WITHOUT ROWID",
            r#"CREATE TABLE t(a TEXT NOT NULL, b, CONSTRAINT "without rowid" PRIMARY KEY (a))"#,
        ),
        (
            "create table if not exists main.[a b] ( id Integer /* c */ primary key on conflict replace , b ) strict , without rowid ;",
            r#"create table if not exists main.[a b] ( id INT /* c */ CONSTRAINT "integer without rowid" primary key on conflict replace NOT NULL , b ) strict"#,
        ),
        (
            r#"CREATE TABLE t("x""y" INTEGER, b INTEGER NOT NULL, CONSTRAINT k PRIMARY KEY (`x"y` DESC, 'b' COLLATE NOCASE), CHECK (b != ',)')) WITHOUT ROWID, STRICT"#,
            r#"CREATE TABLE t("x""y" INTEGER NOT NULL, b INTEGER NOT NULL, CONSTRAINT "k without rowid" PRIMARY KEY (`x"y` DESC, 'b' COLLATE NOCASE), CHECK (b != ',)')) STRICT"#,
        ),
        (
            "CREATE TABLE t(a INTEGER(8) PRIMARY KEY NOT NULL) -- why\n WITHOUT ROWID",
            r#"CREATE TABLE t(a INT(8) CONSTRAINT "without rowid" PRIMARY KEY NOT NULL)"#,
        ),
        (
            "CREATE TABLE without(rowid PRIMARY KEY, stored)",
            "CREATE TABLE without(rowid PRIMARY KEY, stored)",
        ),
    ]);
}

#[test]
fn invalid_without_rowid_tables_are_rejected() {
    for (sent, said) in [
        (
            "CREATE TABLE t(a) WITHOUT ROWID",
            "PRIMARY KEY missing on table t",
        ),
        (
            "CREATE TABLE t(a INTEGER PRIMARY KEY AUTOINCREMENT) WITHOUT ROWID",
            "AUTOINCREMENT not allowed on WITHOUT ROWID tables",
        ),
        (
            "CREATE TABLE t(a INTEGER, PRIMARY KEY (a AUTOINCREMENT)) WITHOUT ROWID",
            "AUTOINCREMENT not allowed on WITHOUT ROWID tables",
        ),
    ] {
        let error = kept(sent).unwrap_err().to_string();
        assert!(error.contains(said), "{sent}: {error}");
    }
}

#[test]
fn a_stored_column_is_kept_as_a_virtual_one() {
    check(&[
        (
            "CREATE TABLE t(a, b INT GENERATED ALWAYS AS (a || ') STORED') STORED UNIQUE, stored AS (f(a)) stored)",
            "CREATE TABLE t(a, b INT GENERATED ALWAYS AS (a || ') STORED') /* STORED */ VIRTUAL UNIQUE, stored AS (f(a)) /* stored */ VIRTUAL)",
        ),
        (
            "CREATE TABLE t(a PRIMARY KEY, b AS (a) STORED) WITHOUT ROWID",
            r#"CREATE TABLE t(a CONSTRAINT "without rowid" PRIMARY KEY NOT NULL, b AS (a) /* STORED */ VIRTUAL)"#,
        ),
    ]);
}

/// The next statement of a script starts where the parser would find it, and editing is idempotent.
#[test]
fn only_the_first_statement_is_edited() {
    let first = "CREATE TABLE t(a PRIMARY KEY) WITHOUT ROWID";
    let script = format!("{first}; ; -- and\n SELECT ';'");
    let taken = kept(&script).unwrap().unwrap();
    assert_eq!(script.get(taken.next..), Some("SELECT ';'"));
    assert_eq!(kept(first).unwrap().unwrap().text, taken.text);
    assert!(kept(&taken.text).unwrap().is_none());
    assert_eq!(
        kept_as("CREATE TABLE main.t (a)", Some("b\"c"))
            .unwrap()
            .as_deref(),
        Some(r#"CREATE TABLE main."b""c" (a)"#)
    );
}

/// No input causes a panic.
#[test]
fn arbitrary_text_does_not_panic() {
    let text = r#"CREATE TABLE "a"(b 'c' [d] PRIMARY KEY, /* e */ f AS (g) STORED, é) WITHOUT ROWID, STRICT; -- h"#;
    for (start, _) in text.char_indices() {
        for (end, _) in text.char_indices().filter(|(end, _)| *end >= start) {
            let _ = kept(&format!("CREATE TABLE {}", text.get(start..end).unwrap()));
            let _ = kept(&format!(
                "{}{}",
                text.get(..start).unwrap(),
                text.get(end..).unwrap()
            ));
        }
    }
}
