//! The shell and the client's driver against a real dqlite server. They need `dqlite-demo`, and fail if it is missing.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use ferrolite_client::driver::run::ResultPart;
use ferrolite_client::driver::{Driver, Sql};
use ferrolite_client::{Client, Error, Result, Value};
use tempfile::TempDir;

struct Dqlite {
    process: Child,
    address: String,
    directory: TempDir,
}

impl Dqlite {
    /// Returns once the server is the leader.
    async fn start() -> (Self, Client) {
        let directory = tempfile::tempdir().unwrap();
        // The demo cannot choose its port.
        let free = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
        let address = free.unwrap().to_string();
        let mut demo = Command::new("dqlite-demo");
        demo.args(["--api", "127.0.0.1:0", "--db", &address, "--dir"]);
        let process = demo.arg(directory.path()).stderr(Stdio::null()).spawn();
        let dqlite = Self {
            process: process.expect("cannot run dqlite-demo"),
            address,
            directory,
        };
        let builder = Client::builder().servers([&dqlite.address]);
        let client = builder.retry_deadline(Duration::from_secs(60)).connect();
        (dqlite, client.await.unwrap())
    }
}

impl Drop for Dqlite {
    fn drop(&mut self) {
        self.process.kill().and_then(|()| self.process.wait()).ok();
    }
}

async fn run(driver: &mut Driver, sql: &str) -> Result<ResultPart> {
    driver.run(&Sql::new(sql), 1, Vec::new()).await
}

#[tokio::test]
async fn the_driver_returns_results() {
    let (_dqlite, client) = Dqlite::start().await;
    let driver = &mut client.driver().await.unwrap();
    run(driver, "CREATE TABLE t(a)").await.unwrap();
    let values: Vec<Value> = (0..2000).map(Value::Integer).collect();
    run(driver, "BEGIN").await.unwrap();
    let insert = Sql::new("INSERT INTO t VALUES (?)");
    let inserted = driver.run(&insert, 2000, values.clone()).await.unwrap();
    let summary = inserted.summary.unwrap();
    assert_eq!(
        (summary.rows_affected, summary.last_insert_id),
        (2000, 2000)
    );
    let committed = run(driver, "COMMIT").await.unwrap();
    assert_eq!(committed.summary.unwrap().rows_affected, 0);

    let mut part = run(driver, "SELECT a FROM t").await.unwrap();
    assert_eq!((part.columns.unwrap().len(), part.summary), (1, None));
    let mut read = part.values;
    while part.summary.is_none() {
        part = driver.next().await.unwrap();
        assert_eq!(part.columns, None);
        read.append(&mut part.values);
    }
    assert_eq!((read, part.summary.unwrap().last_insert_id), (values, 2000));
    assert!(matches!(
        driver.describe("SELECT 1").await,
        Err(Error::Misuse(_))
    ));

    run(driver, "PRAGMA recursive_triggers = ON").await.unwrap();
    driver.disconnect();
    let setting = run(driver, "PRAGMA recursive_triggers").await.unwrap();
    assert_eq!(setting.values, [1.into()]);
}

#[tokio::test]
async fn the_driver_knows_whether_a_failure_has_ended_its_transaction() {
    let (_dqlite, client) = Dqlite::start().await;
    let driver = &mut client.driver().await.unwrap();
    run(driver, "CREATE TABLE t(a UNIQUE)").await.unwrap();
    for (value, conflict, stays_open) in [(1, "ABORT", true), (2, "ROLLBACK", false)] {
        let insert = format!("INSERT OR {conflict} INTO t VALUES ({value})");
        run(driver, "BEGIN").await.unwrap();
        run(driver, &insert).await.unwrap();
        assert!(run(driver, &insert).await.unwrap_err().is_constraint());
        assert_eq!(driver.in_transaction(), stays_open);
        assert_eq!(run(driver, "COMMIT").await.is_ok(), stays_open);
    }
    let stored: Vec<i64> = client.query("SELECT a FROM t", ()).await.unwrap();
    assert_eq!(stored, [1]);
}

/// The script has batches that fail outside and inside a transaction, an import and a dump.
#[tokio::test]
async fn the_shell_runs_a_script() {
    let (dqlite, _client) = Dqlite::start().await;
    std::fs::write(dqlite.directory.path().join("u.csv"), "b\nx\n").unwrap();
    let inserts = |values: [u8; 4]| {
        values
            .map(|it| format!("INSERT INTO t VALUES({it});\n"))
            .concat()
    };
    let script = format!(
        "CREATE TABLE t(a UNIQUE);\nPRAGMA user_version = 7;\n{}BEGIN;\n{}COMMIT;\n\
         SELECT group_concat(a) FROM t;\nPRAGMA user_version;\n.import u.csv u\n.dump --data-only u\n",
        inserts([1, 1, 2, 3]),
        inserts([4, 4, 5, 6])
    );
    let mut shell = Command::new(env!("CARGO_BIN_EXE_ferrolite-cli"));
    shell.args([
        "shell",
        "--continue-on-error",
        "--servers",
        &dqlite.address,
        "main",
        &script,
    ]);
    let output = shell.current_dir(dqlite.directory.path()).output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(
        errors.contains("2 of the script's statements failed"),
        "{errors}"
    );
    assert_eq!(
        String::from_utf8(output.stdout).unwrap(),
        "1,2,3,4,5,6\n7\nINSERT INTO \"u\" VALUES('x');\n"
    );
}
