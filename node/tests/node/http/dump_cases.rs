//! Databases for the SQL dump tests. The `interop` tests use them too.

use serde_json::{Value, json};

use super::client::{ask, post};

/// A name, the statements that build a database, and a script whose output a loaded copy must reproduce. Each query of the script
/// returns one text column.
pub const CASES: &[(&str, &[&str], &[&str])] = &[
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
        "search",
        &[
            "CREATE VIRTUAL TABLE External USING FTS5(body, content=doc, tokenize=\"unicode61 tokenchars '-'\")",
            "CREATE TABLE doc(body, rowid_copy AS (1))",
            "CREATE TABLE keyed(id INTEGER, PRIMARY KEY (id))",
            "CREATE TABLE named(rowid TEXT)",
            "CREATE VIRTUAL TABLE bare USING fts5(body, content='')",
            "CREATE VIRTUAL TABLE terms USING fts5vocab(bare, row)",
            "CREATE VIRTUAL TABLE four USING fts4(body)",
            "CREATE VIRTUAL TABLE box USING rtree(id, x0, x1, +label)",
            "CREATE TRIGGER g AFTER INSERT ON doc BEGIN
                INSERT INTO external(rowid, body) VALUES (new.rowid, new.body);
                INSERT INTO bare(rowid, body) VALUES (new.rowid, new.body);
                INSERT INTO four(docid, body) VALUES (new.rowid, new.body);
                INSERT INTO box VALUES (new.rowid, 1, new.rowid, new.body);
                INSERT INTO keyed VALUES (new.rowid);
                INSERT INTO named(oid, rowid) VALUES (new.rowid, 'text');
            END",
            "INSERT INTO doc(rowid, body) VALUES (5, 'green tea-cup'), (9, 'red cup')",
        ],
        &[
            "INSERT INTO doc VALUES ('blue cup')",
            "INSERT INTO external(external, rank) VALUES ('integrity-check', 1)",
            "SELECT rowid || body FROM external('cup')",
            "SELECT quote(rowid) FROM bare('cup')",
            "SELECT term || doc FROM terms",
            "SELECT docid || body FROM four WHERE four MATCH 'cup'",
            "SELECT id || label FROM box WHERE x1 > 6 ORDER BY id",
            "SELECT oid || rowid FROM named UNION ALL SELECT quote(id) FROM keyed",
            "PRAGMA integrity_check",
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

/// A database with a row that is too large for one statement, and its script.
pub const LARGE_BUILD: &[&str] = &[
    "CREATE TABLE t(id INTEGER PRIMARY KEY, b BLOB NOT NULL, s TEXT)",
    "INSERT INTO t VALUES (1, CAST(zeroblob(17000000) || x'ff00fe' AS BLOB), 'ä' || hex(zeroblob(3000))), (2, x'01', '')",
];
pub const LARGE_SCRIPT: &[&str] =
    &["SELECT typeof(b) || length(b) || hex(substr(b, -4)) || typeof(s) || s FROM t"];

/// Runs statements that must all succeed, and returns the first column of all rows, one per line.
pub async fn output(at: &str, database: &str, statements: &[&str]) -> String {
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
pub async fn copy(at: &str, name: &str) -> Vec<u8> {
    let dump = ask(at, &format!("GET /{name}/db/backup?fmt=sql"), "").await;
    assert_eq!(dump.status, 200, "{name}: {}", dump.text());
    let loaded = ask(at, &format!("POST /{name}-copy/db/load"), &dump.body).await;
    let is_loaded = loaded.status == 200 && !loaded.text().contains("error");
    assert!(is_loaded, "{name}: {}", loaded.text());
    dump.body
}
