//! Every interface and export format returns the stored value, converts it reversibly, or fails.
//!
//! The table `awkward` has each of the [`values`] in a column of each of the [`TYPES`]. An interface reads it, and writes
//! what it has read into another table. RUN, the request of the Python package and the sqlx driver, then compares both.

use std::collections::BTreeMap;

use ferrolite_client::{Client, Value};
use ferrolite_wire::{Request, Response};
use serde_json::value::RawValue;

use crate::harness::{
    Cluster, RawConnection, exchange, execute_over_websocket, finished, program, text,
};

const TYPES: [&str; 7] = ["", "TEXT", "INTEGER", "REAL", "BLOB", "BOOLEAN", "DATETIME"];
const ALL: &str = "SELECT * FROM awkward";
const INSERT: &str = "INSERT INTO copy VALUES (?, ?, ?, ?, ?, ?, ?)";

type Rows = Vec<Vec<Value>>;

fn values() -> Vec<Value> {
    let integers = [0, 1, -1, 2, 1_700_000_000_123, (1 << 53) + 1];
    let reals = [1.0, -0.0, 0.1 + 0.2, 2f64.powi(63), 5e-324, 1.234e-200];
    let extremes = [f64::MAX, f64::INFINITY, f64::NEG_INFINITY];
    let texts = [
        "",
        " p ",
        " ",
        "a\0b",
        "\0",
        "\\0\0\\r\r",
        "a,\"b\";'c'|\td\r\ne\n",
        "\u{feff}ä😀\u{fffd}\u{1}",
        "_x0041_<&",
        "=1+1",
        "007",
        "1.50",
        "00ff",
        "true",
        "NULL",
        "2024-01-31 10:00:00+0100",
        "2024-01-31 10:00:00.1234567891",
        "2023-02-29",
    ];
    let blobs: [&[u8]; 4] = [b"", b"hi", b"a\0b", b"\xff\x01"];
    let integers = integers.into_iter().chain([i64::MIN, i64::MAX]);
    [Value::Null]
        .into_iter()
        .chain(integers.map(Value::from))
        .chain(reals.into_iter().chain(extremes).map(Value::from))
        .chain(texts.map(Value::from))
        .chain(blobs.map(Value::from))
        .collect()
}

/// Undoes the conversions of dqlite's protocol, which depend on the declared type.
fn stored(value: Value) -> Value {
    match value {
        Value::Boolean(truth) => Value::Integer(truth.into()),
        Value::UnixTime(seconds) => Value::Integer(seconds),
        Value::Iso8601(time) => Value::Text(time),
        other => other,
    }
}

/// Returns a part of a JSON document without parsing its numbers.
fn part(json: &str, path: &[&str]) -> Option<String> {
    path.iter().try_fold(json.to_owned(), |json, key| {
        let raw: Box<RawValue> = match key.parse::<usize>() {
            Ok(at) => serde_json::from_str::<Vec<_>>(&json)
                .ok()?
                .into_iter()
                .nth(at)?,
            Err(_) => serde_json::from_str::<BTreeMap<String, _>>(&json)
                .ok()?
                .remove(*key)?,
        };
        Some(raw.get().to_owned())
    })
}

struct Trial {
    cluster: Cluster,
    address: String,
    client: Client,
    differences: Vec<String>,
}

impl Trial {
    async fn run(&self, database: &str, sql: &str, params: Vec<Value>) -> Rows {
        let mut connection = RawConnection::open_database(&self.address, database).await;
        let (db, sql, runs) = (0, sql.to_owned(), 1);
        let request = Request::Run {
            db,
            sql,
            runs,
            params,
        };
        connection.send(&request).await;
        let (mut width, mut values) = (0, Vec::new());
        loop {
            let part = match connection.next().await.unwrap() {
                Response::Part(part) => part,
                other => panic!("{request:?}: {other:?}"),
            };
            width = part.columns.map_or(width, |columns| columns.len());
            values.extend(part.values);
            if part.summary.is_some() {
                return values.chunks(width.max(1)).map(<[_]>::to_vec).collect();
            }
        }
    }

    async fn rows(&self, sql: &str) -> Rows {
        self.run("app", sql, Vec::new()).await
    }

    /// Makes `copy` an empty table with the definition of `table`, or removes it.
    async fn reset(&self, table: Option<&str>) {
        self.rows("DROP TABLE IF EXISTS copy").await;
        if let Some(table) = table {
            let sql = format!(
                "SELECT replace(sql, name, 'copy') FROM sqlite_schema WHERE name = '{table}'"
            );
            let create: String = self.client.query_one(&sql, ()).await.unwrap();
            self.rows(&create).await;
        }
    }

    /// Runs the program, and returns its output. A failure is a difference.
    async fn program(&mut self, arguments: &[&str]) -> String {
        let mut command = program();
        command.current_dir(self.cluster.root()).args(arguments);
        let output = finished(command.args(["--servers", &self.address])).await;
        if !output.status.success() {
            self.differences
                .push(format!("{arguments:?}: {}", text(&output.stderr)));
        }
        text(&output.stdout)
    }

    fn save(&self, file: &str, content: &str) {
        std::fs::write(self.cluster.root().join(file), content).unwrap();
    }

    async fn post(&self, route: &str, body: &str) -> String {
        exchange(&self.address, &format!("POST /app/{route}"), body)
            .await
            .1
    }

    /// The debug form distinguishes the two zeros.
    fn compare(&mut self, way: &str, found: &Rows, expected: &Rows) {
        let shown = |rows: &Rows| Vec::from_iter(rows.iter().map(|row| format!("{row:?}")));
        let (found, expected) = (shown(found), shown(expected));
        if found.len() != expected.len() {
            self.differences
                .push(format!("{way}: {} of {} rows", found.len(), expected.len()));
            return;
        }
        let different = found.iter().zip(&expected).filter(|(a, b)| a != b);
        self.differences
            .extend(different.map(|(a, b)| format!("{way}: {a}\n    instead of {b}")));
    }

    async fn compare_copy(&mut self, way: &str, table: &str) {
        let found = self.rows("SELECT * FROM copy").await;
        let expected = self.rows(&format!("SELECT * FROM {table}")).await;
        self.compare(way, &found, &expected);
    }

    async fn rust_client(&mut self) {
        self.reset(Some("awkward")).await;
        for row in self.client.query::<Vec<Value>>(ALL, ()).await.unwrap() {
            if let Err(error) = self.client.execute(INSERT, row).await {
                self.differences.push(format!("Rust client: {error}"));
            }
        }
        self.compare_copy("Rust client", "awkward").await;
    }

    /// dqlite's text cannot contain NUL, so such a value arrives as a blob of the same bytes.
    async fn dqlite_protocol(&mut self) {
        let mut connection = RawConnection::open_database(&self.address, "app").await;
        let rows = connection.query(ALL).await.unwrap().into_iter();
        let found = rows
            .map(|row| row.into_iter().map(stored).collect())
            .collect();
        let mut expected = self.rows(ALL).await;
        for value in expected.iter_mut().flatten() {
            if let Value::Text(text) = value
                && text.contains('\0')
            {
                *value = text.as_bytes().into();
            }
        }
        self.compare("dqlite's protocol", &found, &expected);
    }

    /// Hrana refuses infinities.
    async fn hrana(&mut self, is_socket: bool) {
        let way = if is_socket {
            "Hrana over WebSocket"
        } else {
            "Hrana"
        };
        self.reset(Some("awkward")).await;
        let mut expected = Vec::new();
        for (row, stored) in (1..).zip(self.rows(ALL).await) {
            let execute = async |sql: &str, args: &str| {
                if is_socket {
                    let response = execute_over_websocket(
                        &self.address,
                        "app",
                        sql,
                        serde_json::from_str(args).unwrap(),
                    )
                    .await;
                    return part(&response, &["response", "result"]);
                }
                let body = format!(r#"{{"stmt":{{"sql":"{sql}","args":{args}}}}}"#);
                part(&self.post("v1/execute", &body).await, &["result"])
            };
            let result = execute(&format!("{ALL} WHERE rowid = {row}"), "[]").await;
            if let Some(values) = result.and_then(|it| part(&it, &["rows", "0"])) {
                execute(INSERT, &values).await.unwrap();
            }
            if !matches!(stored[0], Value::Float(real) if real.is_infinite()) {
                expected.push(stored);
            }
        }
        let found = self.rows("SELECT * FROM copy").await;
        self.compare(way, &found, &expected);
    }

    /// The API writes seconds since 1970 in a time column as RFC 3339.
    async fn rqlite(&mut self) {
        self.reset(Some("awkward")).await;
        let response = self
            .post("db/query?blob_array", &format!("[{ALL:?}]"))
            .await;
        for row in 0..values().len() {
            let row = part(&response, &["results", "0", "values", &row.to_string()]).unwrap();
            self.post("db/execute", &format!("[[{INSERT:?},{}]", &row[1..]))
                .await;
        }
        self.rows(
            "UPDATE copy SET c6 = unixepoch(c6) WHERE typeof(c6) = 'text' AND c6 LIKE '19__-%Z'",
        )
        .await;
        self.compare_copy("rqlite's API", "awkward").await;

        let response = self
            .post("db/query?associative", r#"["SELECT 1 AS a, 2 AS a"]"#)
            .await;
        if !response.contains(r#"[{"a":2,"a:1":1}]"#) {
            self.differences.push(format!("rqlite's API: {response}"));
        }
        for (query, expected) in [
            ("c4 FROM awkward WHERE c0 = x'ff01'", r#"["blob"] "/wE=""#),
            ("max(c4) FROM awkward", r#"["blob"] "/wE=""#),
            ("x'6869'", r#"["blob"] "aGk=""#),
            ("c1 FROM awkward WHERE c0 = x'6869'", r#"["text"] "hi""#),
            ("c1 FROM awkward WHERE c0 = x'ff01'", r#"["text"] [255,1]"#),
        ] {
            let response = self
                .post("db/query", &format!("[\"SELECT {query}\"]"))
                .await;
            let types = part(&response, &["results", "0", "types"]).unwrap();
            let value = part(&response, &["results", "0", "values", "0", "0"]).unwrap();
            if format!("{types} {value}") != expected {
                self.differences
                    .push(format!("rqlite's API: {query}: {response}"));
            }
        }
    }

    async fn shell(&mut self) {
        let inserts = self
            .program(&["shell", "app", ".mode insert copy", ALL])
            .await;
        let quoted = self
            .program(&["shell", "app", ".mode quote", ".separator , ~", ALL])
            .await;
        let insert = |row| format!("INSERT INTO copy VALUES({row});\n");
        let quoted = quoted.split_terminator('~').map(insert).collect();
        for (mode, script) in [("insert", inserts), ("quote", quoted)] {
            self.reset(Some("awkward")).await;
            self.save("script.sql", &script);
            self.program(&["shell", "app", ".read script.sql"]).await;
            self.compare_copy(mode, "awkward").await;
        }
        for (mode, table) in [("json", "awkward"), ("csv", "typed")] {
            let query = format!("SELECT * FROM {table}");
            let output = self
                .program(&["shell", "app", "--mode", mode, &query])
                .await;
            self.save(&format!("shell.{mode}"), &output);
            self.import(&format!("shell.{mode}"), table).await;
        }
        // The other modes are for reading. Neither a declared type nor a NUL may change what they show.
        for mode in "table box markdown column line list tabs html spreadsheet".split(' ') {
            let query = "SELECT c1, c5, c6 FROM awkward WHERE c5 = -1 OR c1 = char(97, 0, 98)";
            let shown = self.program(&["shell", "app", "--mode", mode, query]).await;
            if shown.contains("X'") || shown.matches("-1").count() != 3 {
                self.differences.push(format!("{mode}: {shown}"));
            }
        }
    }

    /// Imports a file into a new table, and into one with the definition of `table`.
    async fn import(&mut self, file: &str, table: &str) {
        for definition in [None, Some(table)] {
            self.reset(definition).await;
            self.program(&["import", file, "app", "--table", "copy"])
                .await;
            self.rows("CREATE TABLE IF NOT EXISTS copy(a)").await;
            self.compare_copy(&format!("{file} into {definition:?}"), table)
                .await;
        }
    }

    async fn exports(&mut self) {
        for (table, formats) in [
            ("awkward", "json jsonl xlsx"),
            ("typed", "csv tsv"),
            ("numeric_text", "csv tsv xlsx"),
            ("marker", "json xlsx"),
            ("lone", "csv tsv"),
        ] {
            for format in formats.split(' ') {
                let file = format!("{table}.{format}");
                self.program(&["export", "app", &file, "--table", table])
                    .await;
                self.import(&file, table).await;
            }
        }
        let dump = self.program(&["shell", "app", ".dump"]).await;
        self.save("shell.sql", &dump);
        let (_, dump) = exchange(&self.address, "GET /app/db/backup?fmt=sql", "").await;
        self.save("http.sql", &dump);
        for file in ["app.sqlite", "app.sql"] {
            self.program(&["export", "app", file]).await;
        }
        for file in ["app.sqlite", "app.sql", "shell.sql", "http.sql"] {
            self.program(&["import", file, "other", "--replace"]).await;
            for query in [ALL, "PRAGMA user_version"] {
                let found = self.run("other", query, Vec::new()).await;
                let expected = self.rows(query).await;
                self.compare(file, &found, &expected);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn awkward_values_return_unchanged() {
    let mut cluster = Cluster::start(1).await;
    let mut trial = Trial {
        address: cluster.node(1).address.clone(),
        client: cluster.client().await.with_database("app"),
        cluster,
        differences: Vec::new(),
    };
    let columns = Vec::from_iter((0..).zip(TYPES).map(|(at, kind)| format!("c{at} {kind}")));
    trial
        .rows(&format!("CREATE TABLE awkward({})", columns.join(", ")))
        .await;
    for value in values() {
        let insert = "INSERT INTO awkward VALUES (?1, ?1, ?1, ?1, ?1, ?1, ?1)";
        trial.run("app", insert, vec![value]).await;
    }
    let found = trial.rows("SELECT c0 FROM awkward").await;
    trial.compare(
        "RUN",
        &found,
        &values().into_iter().map(|it| vec![it]).collect(),
    );
    // CSV has one type for each column.
    let tables = "
        CREATE TABLE typed(t TEXT, i INTEGER, r REAL, b BLOB, f BOOLEAN);
        INSERT INTO typed SELECT iif(k = 'text', c0, NULL), iif(k = 'integer', c0, NULL), iif(k = 'real', c0, NULL),
            iif(k = 'blob', c0, NULL), iif(k = 'integer', c0, NULL) FROM (SELECT c0, typeof(c0) AS k FROM awkward);
        CREATE TABLE numeric_text(id INTEGER, price TEXT, truth TEXT);
        INSERT INTO numeric_text VALUES (1, '1.50', 'true'), (2, 'NA', 'FALSE'), (3, '2.25', NULL);
        CREATE TABLE marker(n NUMERIC);
        INSERT INTO marker VALUES (5), ('N/A'), (6);
        CREATE TABLE lone(t TEXT);
        INSERT INTO lone VALUES ('a;1'), (NULL), ('b;2'), ('c;3'), (NULL);
        PRAGMA user_version = 7";
    trial.client.execute(tables, ()).await.unwrap();

    trial.rust_client().await;
    trial.dqlite_protocol().await;
    trial.hrana(false).await;
    trial.hrana(true).await;
    trial.rqlite().await;
    trial.shell().await;
    trial.exports().await;
    let (count, all) = (trial.differences.len(), trial.differences.join("\n"));
    assert!(count == 0, "{count} differences:\n{all}");
}
