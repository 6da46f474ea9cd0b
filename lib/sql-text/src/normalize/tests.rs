//! Tests of statement normalization.

use proptest::prelude::*;

use super::*;

fn normalized(sql: &str) -> Normalized {
    normalize(sql, |word| word == "name")
}

fn check(cases: &[(&str, &str)]) {
    for (sql, expected) in cases {
        assert_eq!(normalized(sql).text, *expected, "{sql}");
    }
}

#[test]
fn values_and_comments_are_removed() {
    check(&[
        ("SELECT 'it''s', x'00ff', X'', 'open", "SELECT ?, ?, ?, ?"),
        (
            "SELECT 1, 1.5, .5, 5., 1e9, 1.5E-3, 1.e+3, 0xfe, 1_000",
            "SELECT ?, ?, ?, ?, ?, ?, ?, ?, ?",
        ),
        (
            "SELECT -1, + .5, a-1, (a)-1, 2-1, 0xe-1, -a",
            "SELECT ?, ?, a-?, (a)-?, ?-?, ?-?, -a",
        ),
        ("SELECT ?, ?12, :a, @b, $c(secret)", "SELECT ?, ?, ?, ?, ?"),
        (
            "SELECT NULL, true WHERE a = FALSE AND b IS NULL OR c IS NOT TRUE",
            "SELECT ?, ? WHERE a = ? AND b IS NULL OR c IS NOT TRUE",
        ),
        (
            "; /* secret */ SELECT\n\tt1.x -- secret\nFROM/**/t1; -- secret",
            "SELECT t1.x FROM t1",
        ),
        ("PRAGMA main.key = secret", "PRAGMA main.key = ?"),
        ("EXPLAIN PRAGMA key([secret])", "EXPLAIN PRAGMA key(?)"),
        ("ROLLBACK TO SAVEPOINT \"s1\"", "ROLLBACK TO SAVEPOINT ?"),
        ("release s2", "release ?"),
        (
            "ALTER TABLE t ADD a DEFAULT secret NOT NULL",
            "ALTER TABLE t ADD a DEFAULT ? NOT NULL",
        ),
        (
            "INSERT INTO t DEFAULT VALUES",
            "INSERT INTO t DEFAULT VALUES",
        ),
        ("SELECT RAISE(ABORT, secret)", "SELECT RAISE(ABORT, ?)"),
    ]);
}

#[test]
fn double_quoted_words_are_kept_only_as_names() {
    check(&[
        (
            r#"SELECT "u"."a", "name", "secret" AS "b", [c] FROM "t" "u" WHERE `d` IS DISTINCT FROM "secret""#,
            r#"SELECT "u"."a", "name", ? AS "b", [c] FROM "t" "u" WHERE `d` IS DISTINCT FROM ?"#,
        ),
        (
            r#"CREATE TABLE "t" ("a" DEFAULT "name", "b" CHECK ("secret" IN ("x", "y")))"#,
            r#"CREATE TABLE "t" ("a" DEFAULT ?, "b" CHECK (? IN (...)))"#,
        ),
        (
            r#"CREATE TABLE t AS SELECT lower("secret")"#,
            "CREATE TABLE t AS SELECT lower(?)",
        ),
    ]);
}

#[test]
fn lists_and_rows_collapse() {
    check(&[
        (
            "SELECT a IN (1), a NOT IN (-1, 'b', NULL, ?)",
            "SELECT a IN (...), a NOT IN (...)",
        ),
        (
            "SELECT (a, b) IN ((1, 2), (3, 4))",
            "SELECT (a, b) IN (...)",
        ),
        (
            "SELECT 1 IN (a, 2), a IN (SELECT 1)",
            "SELECT ? IN (a, ?), a IN (SELECT ?)",
        ),
        (
            "INSERT INTO t VALUES (1, 'a')",
            "INSERT INTO t VALUES (?, ?)",
        ),
        (
            "INSERT INTO t VALUES (1, ')'), (abs(2), ')'),(3, NULL) RETURNING a, (b)",
            "INSERT INTO t VALUES (?, ?), ... RETURNING a, (b)",
        ),
    ]);
}

#[test]
fn only_the_structure_determines_the_id() {
    let id = |sql: &str| normalized(sql).id;
    assert_eq!(
        id("SELECT a FROM t WHERE b=1 AND c IN(1,2)"),
        id("select A\nfrom t where b = ? and c in (3);")
    );
    assert_ne!(id("SELECT a b"), id("SELECT ab"));
    // Dashboards keep their series across releases.
    assert_eq!(id("a"), 0xaf63_dc4c_8601_ec8c);
}

#[test]
fn long_statements_are_cut_but_stay_distinct() {
    let columns = "größe, ".repeat(200);
    let [a, b] = ["a", "b"].map(|name| {
        normalized(&format!(
            "SELECT {columns}{name}, {columns}c FROM t WHERE d = 1"
        ))
    });
    assert!(
        a.text.len() <= 1000 && a.text.ends_with("c FROM t WHERE d = ?"),
        "{}",
        a.text
    );
    assert!(a.text == b.text && a.id != b.id);
}

proptest! {
    /// Any input gives one printable line, without the contents of its strings and comments.
    #[test]
    fn any_input_is_normalized(
        parts in prop::collection::vec("[a1.ex(),;? é\u{1b}\u{202e}+]|- |IN|VALUES|\\[\n\\]|'§'|/\\*§\\*/|--§\n", 0..40)
    ) {
        let text = normalized(&parts.concat()).text;
        prop_assert!(!text.contains(['§', '\n', '\u{1b}', '\u{202e}']), "{text}");
    }
}
