//! A database in stock SQLite, which exchanges its shadow tables with a [`MemoryStore`].

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::LazyLock;

use ferrolite_search::Value;
use ferrolite_search::memory::MemoryStore;
use ferrolite_sql_text::literal::{identifier, push_hex};

const APSW: &str = "apsw==3.55.0.0";

/// Returns a Python command that can import `apsw`.
pub fn python() -> Command {
    static PACKAGES: LazyLock<PathBuf> = LazyLock::new(|| {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(APSW);
        if !directory.join("apsw").exists() {
            let mut pip = Command::new("python3");
            pip.args([
                "-m",
                "pip",
                "install",
                "-qq",
                "--only-binary=:all:",
                APSW,
                "--target",
            ]);
            assert!(pip.arg(&directory).status().unwrap().success());
        }
        directory
    });
    let mut command = Command::new("python3");
    command.env("PYTHONPATH", &*PACKAGES);
    command
}

pub struct Stock {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Stock {
    /// Opens an empty database in SQLite 3.55.
    pub fn current() -> Self {
        Self::start("apsw")
    }

    /// Opens an empty database in the SQLite of the system's Python, which is 3.40 on Debian 12.
    pub fn system() -> Self {
        Self::start("sqlite3")
    }

    fn start(module: &str) -> Self {
        let mut command = python();
        command.args(["-c", include_str!("stock.py"), module]);
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        Self { child, output }
    }

    /// Runs one statement, and returns its rows or its error message.
    pub fn query(&mut self, sql: &str, parameters: &[Value]) -> Result<Vec<Vec<Value>>, String> {
        let sql = [Value::Text(sql.into())];
        let words: Vec<String> = sql.iter().chain(parameters).map(encode).collect();
        let request = words.join(" ") + "\n";
        self.child
            .stdin
            .as_mut()
            .unwrap()
            .write_all(request.as_bytes())
            .unwrap();
        let mut rows = Vec::new();
        for line in (&mut self.output).lines().map(Result::unwrap) {
            match line.split_at(1) {
                (".", _) => return Ok(rows),
                ("!", message) => return Err(decode(message).as_ref().to_text().unwrap().into()),
                _ => rows.push(line.split(' ').map(decode).collect()),
            }
        }
        panic!("SQLite exited during {sql:?}")
    }

    /// Runs one statement that must succeed.
    #[track_caller]
    pub fn run(&mut self, sql: &str) -> Vec<Vec<Value>> {
        self.query(sql, &[]).expect(sql)
    }

    /// Replaces the rows of SQLite's tables with those of the store's tables, which must exist on both sides.
    pub fn load(&mut self, store: &MemoryStore) {
        for name in store.table_names() {
            let table = identifier(&name);
            self.run(&format!("DELETE FROM {table}"));
            for rows in store.rows(&name).unwrap().chunks(100) {
                let row = format!("({})", vec!["?"; rows[0].len()].join(","));
                let sql = format!(
                    "INSERT INTO {table} VALUES {}",
                    vec![row; rows.len()].join(",")
                );
                self.query(&sql, &rows.concat()).unwrap();
            }
        }
        // Reloading the schema reconnects the virtual tables, which discards their caches.
        self.run("PRAGMA writable_schema = RESET");
    }

    /// Replaces the rows of the store's tables with those of SQLite's.
    pub fn save(&mut self, store: &MemoryStore) {
        for name in store.table_names() {
            let rows = self.run(&format!("SELECT * FROM {}", identifier(&name)));
            store.set_rows(&name, rows).unwrap();
        }
    }
}

impl Drop for Stock {
    fn drop(&mut self) {
        // Waiting closes the standard input, which ends the script.
        let _ = self.child.wait();
    }
}

fn encode(value: &Value) -> String {
    let (mut word, bytes) = match value {
        Value::Null => return "n".into(),
        Value::Integer(integer) => return format!("i{integer}"),
        Value::Real(real) => return format!("r{real:e}"),
        Value::Text(text) => ("t".to_owned(), text.as_bytes()),
        Value::Blob(bytes) => ("b".to_owned(), bytes.as_slice()),
    };
    push_hex(&mut word, bytes);
    word
}

fn decode(word: &str) -> Value {
    let (kind, rest) = word.split_at(1);
    let bytes = (0..rest.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&rest[at..at + 2], 16).unwrap());
    match kind {
        "i" => Value::Integer(rest.parse().unwrap()),
        "r" => Value::Real(rest.parse().unwrap()),
        "t" => Value::Text(String::from_utf8(bytes.collect()).unwrap()),
        "b" => Value::Blob(bytes.collect()),
        _ => Value::Null,
    }
}
