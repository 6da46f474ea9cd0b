//! Unit tests that compare the rewritten SQL of statements.
//!
//! The cases in `tests/sql` check that the engine then returns the same results as SQLite.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use ferrolite_sql_runtime::context::settings::{self, Change};
use limbo_core::{Connection, MemoryIO};
use turso_parser::ast::Cmd;

use crate::connections::{connect, open_engine};

mod corrections;
mod equivalence;
mod flatten;
mod joins;

/// Sets `PRAGMA ferrolite_optimizer` for a client.
pub(crate) fn set_optimizer(client: &super::SessionContext, is_on: bool) {
    client.set(Change {
        name: settings::OPTIMIZER,
        value: i64::from(is_on),
    });
}

/// Creates an in-memory database with this schema.
pub(crate) fn database(schema: &[&str]) -> Arc<Connection> {
    let engine = open_engine(Arc::new(MemoryIO::new()), ":memory:").unwrap();
    let connection = connect(&engine).unwrap();
    for sql in schema {
        connection.execute(sql).unwrap();
    }
    connection
}

/// Returns the SQL that is compiled for a statement.
pub(crate) fn rewritten(connection: &Arc<Connection>, sql: &str) -> String {
    rewritten_with(connection, sql, true)
}

fn rewritten_with(connection: &Arc<Connection>, sql: &str, optimizes: bool) -> String {
    let client = super::SessionContext::new(Arc::clone(connection), Arc::default());
    set_optimizer(&client, optimizes);
    let parse = || limbo_core::Dialect::parse(&super::Dialect, sql);
    let (parsed, _) = crate::with_context(&client, sql.as_ptr().addr(), parse);
    match parsed.unwrap().0 {
        Some(Cmd::Stmt(stmt)) => stmt.to_string(),
        other => panic!("{sql}: {other:?}"),
    }
}

/// Checks pairs of a statement and its rewritten form.
pub(crate) fn check(schema: &[&str], pairs: &[(&str, &str)]) {
    check_with(schema, pairs, true);
}

/// Like [`check`], without the optimizer.
pub(crate) fn check_corrections(schema: &[&str], pairs: &[(&str, &str)]) {
    check_with(schema, pairs, false);
}

fn check_with(schema: &[&str], pairs: &[(&str, &str)], optimizes: bool) {
    let connection = database(schema);
    let differences = pairs.iter().filter_map(|(sent, expected)| {
        let found = rewritten_with(&connection, sent, optimizes);
        (found != *expected)
            .then(|| format!("\n    sent {sent:?}\nexpected {expected:?}\n   found {found:?}"))
    });
    let differences: String = differences.collect();
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn a_double_quoted_word_is_a_string_unless_it_names_a_column() {
    check(
        &["CREATE TABLE t(a, b)"],
        &[
            (
                r#"INSERT INTO t VALUES (strftime("%s"), "x" || "a")"#,
                "INSERT INTO t VALUES (strftime ('%s'), 'x' || 'a')",
            ),
            (
                r#"SELECT "a", "c" FROM t WHERE "b" = "it's""#,
                r#"SELECT "a", 'c' FROM t WHERE "b" = 'it''s'"#,
            ),
            (
                r#"SELECT a AS "c d", `a` FROM t ORDER BY "c d", "rowid""#,
                r#"SELECT a AS "c d", `a` FROM t ORDER BY "c d", "rowid""#,
            ),
            (
                r#"SELECT (SELECT "a" || "z") FROM t"#,
                r#"SELECT (SELECT "a" || 'z') AS "(SELECT ""a"" || ""z"")" FROM t"#,
            ),
        ],
    );
}

#[test]
fn views_are_expanded() {
    check(
        &[
            "CREATE TABLE t(a, b)",
            "CREATE VIEW v AS SELECT a, \"x\" AS c FROM t",
            "CREATE VIEW w(p, q) AS SELECT * FROM v",
        ],
        &[
            ("SELECT c FROM v", "SELECT 'x' AS c FROM t"),
            ("SELECT z.q FROM w AS z", "SELECT 'x' AS q FROM t"),
            (
                "WITH t(a) AS (SELECT 1) SELECT * FROM v, t",
                r#"SELECT "t:3".a, 'x' AS c, t.a FROM (SELECT 1 AS a) AS t CROSS INNER JOIN main.t AS "t:3""#,
            ),
            (
                "WITH v AS (SELECT 1) SELECT * FROM v",
                "WITH v AS (SELECT 1) SELECT * FROM v",
            ),
        ],
    );
}

#[test]
fn bare_columns_come_from_the_row_of_the_maximum() {
    check(
        &["CREATE TABLE t(dev, at TEXT COLLATE NOCASE, v)"],
        &[
            (
                "SELECT dev, max(at), v FROM t GROUP BY dev",
                "SELECT dev, max (at), coalesce (CAST (NULL COLLATE binary AS BLOB), ferrolite_beside (max (ferrolite_max (at, v, 'nocase')))) FROM t GROUP BY dev",
            ),
            (
                "SELECT max(v, at), dev FROM t",
                "SELECT max (v, at), dev FROM t",
            ),
        ],
    );
}

#[test]
fn a_rowid_is_replaced_by_its_alias() {
    check(
        &[
            "CREATE TABLE a(id INTEGER PRIMARY KEY, b)",
            "CREATE TABLE c(d)",
        ],
        &[(
            "SELECT a.rowid FROM a JOIN c ON c.rowid = a.oid",
            "SELECT a.id FROM a CROSS INNER JOIN c ON c.rowid = a.id",
        )],
    );
}

#[test]
fn the_first_rows_of_a_join_come_in_the_order_of_an_index() {
    check(
        &[
            "CREATE TABLE a(id INTEGER PRIMARY KEY, kind, price)",
            "CREATE TABLE kind(id TEXT PRIMARY KEY, name)",
            "CREATE INDEX a_kind ON a(kind)",
        ],
        &[
            (
                "SELECT a.id, k.name FROM a JOIN kind AS k ON k.id = a.kind ORDER BY a.id LIMIT 5",
                "SELECT a.id, k.name FROM a NOT INDEXED CROSS INNER JOIN kind AS k ON k.id = a.kind ORDER BY a.id LIMIT 5",
            ),
            (
                "SELECT a.id, k.name FROM a JOIN kind AS k ON k.id = a.kind ORDER BY a.id",
                "SELECT a.id, k.name FROM a CROSS INNER JOIN kind AS k ON k.id = a.kind ORDER BY a.id",
            ),
            (
                "SELECT a.id FROM a JOIN kind AS k ON k.id = a.kind WHERE k.id = ?1 ORDER BY a.id LIMIT 5",
                "SELECT a.id FROM kind AS k CROSS INNER JOIN a INDEXED BY a_kind WHERE k.id = ?1 AND k.id = a.kind AND ferrolite_sort_keys (a.id, a.id) ORDER BY a.id LIMIT 5",
            ),
            (
                "SELECT id FROM a WHERE price = 7 ORDER BY price, id LIMIT 5",
                "SELECT id FROM a NOT INDEXED WHERE price = 7 ORDER BY id LIMIT 5",
            ),
        ],
    );
}
