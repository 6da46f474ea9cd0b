//! Schema statements store only what stock SQLite can load.

use crate::support::{opened, play, run};

const SCHEMA: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, a, b)
    CREATE TABLE s(a INT) STRICT
    CREATE VIEW v AS SELECT a FROM t
    BEGIN
    INSERT INTO s VALUES (1)";

/// Runs statements that must fail with the given messages and leave the schema and the open transaction unchanged.
fn refused(cases: impl IntoIterator<Item = (String, &'static str)>) {
    let cases = cases.into_iter();
    let lines: Vec<String> = cases.map(|(sql, why)| format!("{sql} => !{why}")).collect();
    play(&format!(
        "{SCHEMA}
        {}
        COMMIT
        SELECT * FROM s => 1
        SELECT sql FROM sqlite_schema => CREATE TABLE t(id INTEGER PRIMARY KEY, a, b) CREATE TABLE s(a INT) STRICT CREATE VIEW v AS SELECT a FROM t
        INSERT INTO t VALUES (1, 2, 3)",
        lines.join("\n")
    ));
}

/// Expressions that SQLite cannot resolve in a table or an index are refused.
#[test]
fn expressions_of_tables_and_indexes() {
    let places = [
        "CREATE TABLE n(a, b, CHECK ({}))",
        "CREATE TABLE n(a, b, c AS ({}))",
        "CREATE INDEX n ON t({})",
        "CREATE INDEX n ON t(id) WHERE {}",
        "ALTER TABLE t ADD c CHECK ({})",
        "ALTER TABLE t ADD c AS ({})",
    ];
    let expressions = [
        ("a && b", "syntax error"),
        ("a IN (1,)", "syntax error"),
        ("CAST(a AS union)", "syntax error"),
        (
            "(a, b) IN (1, 2)",
            "IN(...) element has 1 term - expected 2",
        ),
        ("(a, b) IN ((1, 2))", "subqueries prohibited"),
        ("abs(a, b)", "wrong number of arguments to function abs()"),
        ("gcd(a, b)", "functions that SQLite lacks, such as gcd()"),
        ("likelihood(a, 2)", "second argument to likelihood()"),
        ("a COLLATE de = 'x'", "no such collation sequence: de"),
    ];
    refused(places.iter().flat_map(|place| {
        expressions.map(|(expression, why)| (place.replace("{}", expression), why))
    }));
}

/// Queries that only the engine's parser accepts are refused.
#[test]
fn queries_of_views_and_triggers() {
    let places = [
        "CREATE VIEW n AS {}",
        "CREATE TRIGGER n AFTER INSERT ON t BEGIN {}; END",
        "CREATE TRIGGER n INSTEAD OF INSERT ON v BEGIN {}; END",
    ];
    let queries = [
        ("SELECT * FROM t, LATERAL (SELECT a)", "syntax error"),
        (
            "SELECT mode() WITHIN GROUP (ORDER BY a) FROM t",
            "syntax error",
        ),
        ("VALUES (DEFAULT)", "syntax error"),
        ("VALUES (1) LIMIT 1", "syntax error"),
        ("SELECT RAISE('no')", "syntax error"),
        ("SELECT 1 AS except, 2", "syntax error"),
        ("SELECT 1.a", "unrecognized token"),
        (
            "SELECT 1 IN other.t",
            "cannot reference objects in database other",
        ),
        (
            "SELECT sum(DISTINCT a) OVER () FROM t",
            "DISTINCT is not supported",
        ),
        (
            "SELECT sum(a) OVER (ROWS 1 FOLLOWING) FROM t",
            "unsupported frame",
        ),
        (
            "SELECT 1 FROM t WINDOW p AS (), q AS (r)",
            "no such window: r",
        ),
        (
            "SELECT 1 FROM t WINDOW p AS (), q AS (p PARTITION BY a)",
            "cannot override PARTITION",
        ),
    ];
    let cases = places
        .iter()
        .flat_map(|place| queries.map(|(query, why)| (place.replace("{}", query), why)));
    refused(cases);
}

/// Columns, keys and trigger commands that SQLite refuses are refused.
#[test]
fn columns_keys_and_commands() {
    let trigger =
        |command: &str| format!("CREATE TRIGGER n AFTER INSERT ON s BEGIN {command}; END");
    let commands = [
        (
            trigger("UPDATE t SET (a, b) = (1, 2, 3)"),
            "2 columns assigned 3 values",
        ),
        (
            trigger("INSERT INTO t SELECT * FROM t ON CONFLICT DO NOTHING"),
            "syntax error",
        ),
        (
            trigger("INSERT INTO t VALUES (1, 2, 3) ON CONFLICT (id NULLS LAST) DO NOTHING"),
            "NULLS LAST",
        ),
    ];
    let others = [
        (
            "CREATE INDEX n ON t(a NULLS LAST)",
            "unsupported use of NULLS LAST",
        ),
        ("CREATE INDEX n ON t(t.a)", "the \".\" operator prohibited"),
        ("CREATE INDEX n ON t(a) WITH ()", "syntax error"),
        (
            "CREATE INDEX n ON t(a) WHERE b < CURRENT_DATE",
            "non-deterministic",
        ),
        (
            "CREATE TABLE n(a, UNIQUE (a NULLS FIRST))",
            "unsupported use of NULLS FIRST",
        ),
        (
            "CREATE TABLE n(a TEXT(40)) STRICT",
            "unknown datatype for n.a: \"TEXT(40)\"",
        ),
        ("ALTER TABLE s ADD b TEXT(40)", "unknown datatype for s.b"),
        ("CREATE TABLE n(a INT) STRICT,", "incomplete input"),
        (
            "CREATE TABLE n(a DEFAULT (\"b\"))",
            "default value of column [a] is not constant",
        ),
        (
            "CREATE TABLE n(a INTEGER(8) PRIMARY KEY AUTOINCREMENT)",
            "AUTOINCREMENT is only allowed",
        ),
        (
            "CREATE TABLE n(a INTEGER PRIMARY KEY DESC AUTOINCREMENT)",
            "AUTOINCREMENT is only allowed",
        ),
        (
            "CREATE TABLE n(a TEXT COLLATE de)",
            "no such collation sequence",
        ),
        (
            "CREATE TABLE n(a UNIQUE, UNIQUE (a COLLATE NOCASE))",
            "differ only in collation",
        ),
        (
            "CREATE TABLE n(a CHECK (a < date('now')))",
            "non-deterministic use of date()",
        ),
        ("CREATE TABLE union(a)", "syntax error"),
        (
            "ALTER TABLE t ALTER COLUMN id TO other TEXT",
            "cannot alter column",
        ),
        (
            "ALTER TABLE json_tree RENAME TO tree",
            "table json_tree may not be altered",
        ),
        (
            "ALTER TABLE pragma_table_info ADD a",
            "table pragma_table_info may not be altered",
        ),
    ];
    refused(
        others
            .map(|(sql, why)| (sql.to_owned(), why))
            .into_iter()
            .chain(commands),
    );
}

/// Dropping or renaming a column cannot break a constraint or a view, and the transaction survives the refusal.
#[test]
fn alter_table_breaks_nothing() {
    play(
        "CREATE TABLE t(a, b CHECK (b > a), c)
        CREATE TABLE quoted(a, b CHECK (b > \"a\"))
        ALTER TABLE quoted DROP a => !error in table quoted after drop column: no such column: a
        CREATE TABLE other(d)
        CREATE VIEW joined AS SELECT d FROM t, other
        BEGIN
        INSERT INTO t VALUES (1, 2, 3)
        ALTER TABLE t DROP a => !error in table t after drop column: no such column: a
        ALTER TABLE t RENAME c TO d => !error in view joined after rename: ambiguous column name
        COMMIT
        SELECT a, b, c FROM t => 1|2|3
        INSERT INTO t VALUES (2, 1, 0) => !CHECK constraint failed",
    );
}

/// The engine panics on a trigger whose names begin with a quote.
#[test]
fn names_with_quotes_beside_triggers() {
    play(
        r#"CREATE TABLE t(a, b)
        CREATE TABLE log(n)
        CREATE TRIGGER "[g" AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.a); END
        ALTER TABLE t RENAME TO """u"
        ALTER TABLE """u" RENAME b TO "'b"
        ALTER TABLE """u" RENAME a TO "'a"
        ALTER TABLE """u" RENAME TO t
        ALTER TABLE t RENAME "'a" TO "[a"
        INSERT INTO t VALUES (1, 2)
        SELECT * FROM log => 1"#,
    );
}

/// A database in which an earlier release stored such definitions opens and can be repaired.
#[test]
fn an_unportable_schema_can_be_repaired() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a");
    std::fs::copy("tests/fixtures/unportable.sqlite", file).unwrap();
    let mut session = opened(&directory).connect().unwrap();
    for (sql, answer) in [
        ("SELECT * FROM task, sized", "1|0|a"),
        ("ALTER TABLE sized ADD more INT", ""),
        ("DROP INDEX waiting", ""),
        ("DROP INDEX last", ""),
        ("DROP VIEW overlap", ""),
        ("DROP TRIGGER short", ""),
        ("DROP TABLE sized", ""),
        ("ALTER TABLE checked DROP b", ""),
        // The key of this table stays its rowid.
        ("VACUUM", ""),
        ("INSERT INTO numbered(v) VALUES ('y')", ""),
        ("SELECT * FROM numbered", "1|x 2|y"),
        (
            "SELECT name FROM sqlite_schema ORDER BY name",
            "checked numbered task",
        ),
        ("PRAGMA integrity_check", "ok"),
    ] {
        assert_eq!(run(&mut session, sql).unwrap(), answer, "{sql}");
    }
}
