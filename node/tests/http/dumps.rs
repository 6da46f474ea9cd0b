//! SQL dumps load with the same content, through `/db/load` and into stock `sqlite3`.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::alone;
use crate::client::{ask, post};

/// A name, the statements that build a database, and a script whose output a loaded copy must reproduce. Each query of the script
/// returns one text column.
const CASES: &[(&str, &[&str], &[&str])] = &[
    ("empty", &["CREATE TABLE t(a)", "DROP TABLE t"], &[]),
    (
        "views",
        &[
            "CREATE TABLE t(a)",
            "CREATE VIEW early(x) AS SELECT * FROM late",
            "CREATE VIEW late AS SELECT a FROM t INDEXED BY i WHERE a > 0 -- comment",
            "CREATE INDEX i ON t(a) /* unclosed",
            "CREATE TRIGGER g INSTEAD OF INSERT ON Early BEGIN INSERT INTO t VALUES (new.x); END",
            "CREATE TRIGGER h AFTER INSERT ON t BEGIN UPDATE t SET a = a * 2; END",
            "CREATE VIEW broken AS SELECT * FROM gone",
            "INSERT INTO early VALUES (1)",
        ],
        &[
            "INSERT INTO early VALUES (5)",
            "SELECT quote(x) FROM early ORDER BY x",
        ],
    ),
    (
        "foreign-keys",
        &[
            "PRAGMA foreign_keys = OFF",
            "CREATE TABLE c(id PRIMARY KEY, p REFERENCES p(k) ON DELETE CASCADE)",
            "CREATE TABLE p(k, c REFERENCES c)",
            "CREATE UNIQUE INDEX i ON p(k)",
            "INSERT INTO c VALUES (1, 2), (3, 'orphan')",
            "INSERT INTO p VALUES (2, 1)",
        ],
        &["SELECT id || p FROM c UNION ALL SELECT k || c FROM p ORDER BY 1"],
    ),
    (
        "generated",
        &[
            "CREATE TABLE T(g AS (a + 1) STORED, a PRIMARY KEY, v AS (g * 2), b UNIQUE) WITHOUT ROWID",
            "CREATE TABLE s(a INT, b ANY) STRICT",
            "INSERT INTO t VALUES (5, 'x')",
            "INSERT INTO s VALUES (1, '2')",
            "ALTER TABLE s ADD c INT DEFAULT 3 -- comment",
            "ANALYZE",
        ],
        &[
            "SELECT g || a || v || b FROM t",
            "SELECT a || quote(b) || c FROM s",
            "SELECT tbl || quote(idx) || stat FROM sqlite_stat1 ORDER BY 1",
        ],
    ),
    (
        "sequence",
        &[
            "CREATE TABLE Big(a INTEGER PRIMARY KEY AUTOINCREMENT)",
            "INSERT INTO big VALUES (5), (9)",
            "DELETE FROM big WHERE a = 9",
        ],
        &[
            "INSERT INTO big VALUES (NULL)",
            "SELECT quote(a) FROM big UNION ALL SELECT name || seq FROM sqlite_sequence",
        ],
    ),
    (
        "dropped-sequence",
        &[
            "CREATE TABLE t(a INTEGER PRIMARY KEY AUTOINCREMENT)",
            "DROP TABLE t",
        ],
        &[],
    ),
    (
        "violated-check",
        &[
            "CREATE TABLE t(a CHECK (a > 0))",
            "PRAGMA ignore_check_constraints = ON",
            "INSERT INTO t VALUES (0)",
        ],
        &[
            "INSERT OR IGNORE INTO t VALUES (-1)",
            "SELECT quote(a) FROM t",
        ],
    ),
    (
        "names-and-values",
        &[
            r#"CREATE TABLE "a""b;?"("c""d", [:e f], "order" AS (1))"#,
            r#"CREATE TABLE ""(x BOOLEAN, y DATETIME)"#,
            r#"INSERT INTO "" VALUES (7, 'soon')"#,
            r#"INSERT INTO "a""b;?" VALUES (9e999, -9e999), (char(97, 0, 98), char(13, 10, 39, 59, 10)),
                (-9223372036854775808, x''), (0.1, NULL)"#,
        ],
        &[
            r#"SELECT x || y FROM """#,
            r#"SELECT typeof("c""d") || hex("c""d") || typeof([:e f]) || hex([:e f]) FROM "a""b;?""#,
        ],
    ),
];

/// Runs statements that must all succeed, and returns the first column of all rows, one per line.
async fn output(at: &str, database: &str, statements: &[&str]) -> String {
    if statements.is_empty() {
        return String::new();
    }
    let response = post(at, &format!("/{database}/db/request"), &json!(statements)).await;
    assert!(!response.to_string().contains("\"error\""), "{response}");
    let results = response["results"].as_array().unwrap().iter();
    let rows = results.flat_map(|result| result["values"].as_array().into_iter().flatten());
    let line = |row: &Value| format!("{}\n", row[0].as_str().unwrap());
    rows.map(line).collect()
}

/// Dumps a database, loads the dump into `NAME-copy`, and returns the dump.
async fn copy(at: &str, name: &str) -> Vec<u8> {
    let dump = ask(at, &format!("GET /{name}/db/backup?fmt=sql"), "").await;
    assert_eq!(dump.status, 200, "{name}: {}", dump.text());
    let loaded = ask(at, &format!("POST /{name}-copy/db/load"), &dump.body).await;
    let is_loaded = loaded.status == 200 && !loaded.text().contains("error");
    assert!(is_loaded, "{name}: {}", loaded.text());
    dump.body
}

/// The output of stock `sqlite3` for a dump and a script, or `None` if the program is not installed.
fn stock(dump: &[u8], script: &[&str]) -> Option<String> {
    let mut input = tempfile::NamedTempFile::new().unwrap();
    input.write_all(dump).unwrap();
    writeln!(input, "{};", script.join(";\n")).unwrap();
    let stdin = Stdio::from(input.reopen().unwrap());
    let output = Command::new("sqlite3").stdin(stdin).output().ok()?;
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    Some(String::from_utf8(output.stdout).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn dumps_load_with_the_same_content() {
    let (_root, node) = alone().await;
    let at = node.address();
    for (name, build, script) in CASES {
        output(at, name, build).await;
        let dump = copy(at, name).await;
        let again = ask(at, &format!("GET /{name}-copy/db/backup?fmt=sql"), "").await;
        assert_eq!(again.text(), String::from_utf8_lossy(&dump), "{name}");
        let expected = output(at, name, script).await;
        let copied = output(at, &format!("{name}-copy"), script).await;
        assert_eq!(copied, expected, "{name}");
        if let Some(loaded) = stock(&dump, script) {
            assert_eq!(loaded, expected, "{name} in sqlite3");
        }
    }
}

/// A row whose literals would exceed the limit of one statement is written in parts, whatever bytes lie at their boundaries.
#[tokio::test(flavor = "multi_thread")]
async fn large_values() {
    let (_root, node) = alone().await;
    let at = node.address();
    let build = [
        "CREATE TABLE t(id INTEGER PRIMARY KEY, b BLOB NOT NULL, s TEXT)",
        "INSERT INTO t VALUES (1, CAST(zeroblob(17000000) || x'ff00fe' AS BLOB), 'ä' || hex(zeroblob(3000))), (2, x'01', '')",
    ];
    output(at, "large", &build).await;
    let dump = copy(at, "large").await;
    assert!(dump.len() > 32 << 20);
    let script = ["SELECT typeof(b) || length(b) || hex(substr(b, -4)) || typeof(s) || s FROM t"];
    let expected = output(at, "large", &script).await;
    assert!(expected.starts_with("blob1700000300FF00FEtextä00"));
    assert_eq!(output(at, "large-copy", &script).await, expected);
    if let Some(loaded) = stock(&dump, &script) {
        assert_eq!(loaded, expected);
    }
}

/// A dump that was cut off between two statements is reported, and nothing of it is kept.
#[tokio::test(flavor = "multi_thread")]
async fn truncated_dumps_fail() {
    let (_root, node) = alone().await;
    let at = node.address();
    let dump = "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t(a);\n";
    let loaded = ask(at, "POST /db/load", dump).await;
    assert!(loaded.text().contains("rolled back"), "{}", loaded.text());
    let tables = ["SELECT name FROM sqlite_schema"];
    assert_eq!(output(at, "default", &tables).await, "");
}
