//! A node that is short of memory or temporary space, or whose log is not read.

use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Child;

use ferrolite_wire::Response;
use rustix::process::{Pid, Signal, kill_process};
use tokio::task::JoinSet;

use crate::harness::raw::is_done;
use crate::harness::{Cluster, RawConnection, eventually, exchange, execute_over_websocket};

const ROWS: &str = "CREATE TABLE u(a); CREATE TABLE t(id INTEGER PRIMARY KEY, k, note);
    INSERT INTO t SELECT value, value % 97, hex(randomblob(500)) FROM generate_series(1, 3000)";

async fn run(connection: &mut RawConnection, sql: &str) {
    let response = connection.exec(sql).await;
    assert!(is_done(&response), "{sql}: {response:?}");
}

async fn answers_a_burst(limit: &str, options: &[&str]) {
    const STORE: &str = "INSERT INTO u VALUES (zeroblob(3000000))";
    const STATEMENTS: [&str; 7] = [
        "SELECT k, max(length(note)) FROM t GROUP BY k",
        "SELECT length(group_concat(note)) FROM t",
        "SELECT length(hex(zeroblob(1500000))) FROM t LIMIT 2",
        "SELECT k FROM t WHERE id = 7",
        "INSERT INTO u SELECT length(group_concat(note)) FROM t WHERE id < 1000",
        "REPLACE INTO u(rowid, a) VALUES (1, zeroblob(3000000))",
        "REPLACE INTO u(rowid, a) VALUES (1, ?)",
    ];
    let mut cluster = Cluster::with_options(0, options).await;
    let mut node = cluster.add(1);
    let script = format!("{limit} && exec \"$@\"");
    node.program
        .runner
        .splice(..0, ["sh", "-c", &script, "sh"].map(Into::into));
    node.start(&["--bootstrap", "--busy-timeout-ms", "300000"])
        .await;
    let mut first = RawConnection::open_database(&node.address, "app").await;
    run(&mut first, ROWS).await;
    run(&mut first, STORE).await;
    let mut clients = JoinSet::new();
    for (nth, sql) in (0..100).zip(STATEMENTS.into_iter().cycle()) {
        let address = node.address.clone();
        clients.spawn(async move {
            if sql.contains('?') {
                let response = execute_over_websocket(
                    &address,
                    "app",
                    sql,
                    serde_json::json!([{"type": "text", "value": "x".repeat(1_500_000)}]),
                )
                .await;
                return assert!(response.contains("response_ok"), "{response}");
            }
            if nth % 2 == 0 {
                let mut connection = RawConnection::open_database(&address, "app").await;
                return run(&mut connection, &format!("BEGIN; {sql}; COMMIT")).await;
            }
            let (head, body) =
                exchange(&address, "POST /app/db/request", &format!("[{sql:?}]")).await;
            assert!(
                head.starts_with("200") && !body.contains("error"),
                "{sql}: {body}"
            );
        });
    }
    clients.join_all().await;
    run(&mut first, STORE).await;
    assert_eq!(
        first.query("SELECT count(*) FROM u").await,
        Ok(vec![vec![16.into()]])
    );
}

/// An emulator's own memory would count against the limit.
#[tokio::test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore)]
async fn a_burst_queues_within_the_memory_option() {
    answers_a_burst("true", &["--memory-mib", "128"]).await;
}

#[tokio::test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore)]
async fn a_burst_queues_within_a_data_limit() {
    answers_a_burst("ulimit -d 131072", &[]).await;
}

#[tokio::test]
async fn a_failed_temporary_file_is_named_and_concerns_only_its_session() {
    let mut cluster = Cluster::start(0).await;
    cluster.join_with_temporary_directory(1).await;
    let (address, directory) = (
        cluster.node(1).address.clone(),
        cluster.temporary_directory(),
    );
    let mut own = RawConnection::open_database(&address, "app").await;
    let mut other = RawConnection::open_database(&address, "app").await;
    run(&mut own, ROWS).await;
    run(&mut other, "BEGIN; SELECT count(*) FROM t").await;
    std::fs::remove_dir_all(&directory).unwrap();
    let changes = [
        "CREATE INDEX i ON t(note)",
        "CREATE TABLE copy AS SELECT * FROM t ORDER BY note || k",
        "CREATE TEMP TABLE scratch(a)",
    ];
    for sql in changes {
        run(&mut own, "INSERT INTO t(note) VALUES ('new')").await;
        let response = own.exec(sql).await;
        let is_named = matches!(&response, Response::Failure { message, .. } if message.contains(directory.to_str().unwrap()));
        assert!(is_named, "{sql}: {response:?}");
    }
    assert_eq!(
        other.query("SELECT count(*) FROM t").await,
        Ok(vec![vec![3000.into()]])
    );
    std::fs::create_dir(&directory).unwrap();
    crate::harness::eventually("the node's own directory in it", async || {
        directory.read_dir().unwrap().flatten().next()
    })
    .await;
    for sql in changes {
        run(&mut own, sql).await;
    }
    assert_eq!(
        own.query("PRAGMA integrity_check").await,
        Ok(vec![vec!["ok".into()]])
    );
}

/// Kills the process if the test fails.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        drop((self.0.kill(), self.0.wait()));
    }
}

#[tokio::test]
async fn a_blocked_log_stops_neither_writes_nor_the_shutdown() {
    for is_read_later in [false, true] {
        let cluster = Cluster::start(0).await;
        let node = cluster.make(1);
        let (mut reader, mut log) = UnixStream::pair().unwrap();
        reader
            .set_read_timeout(Some(crate::harness::WAIT_TIMEOUT))
            .unwrap();
        log.set_nonblocking(true).unwrap();
        while log.write(b"\n").is_ok() {}
        log.set_nonblocking(false).unwrap();
        let (out, log) = (OwnedFd::from(log.try_clone().unwrap()), OwnedFd::from(log));
        let spawned = node
            .command()
            .args(["--bootstrap", "--slow-statement-ms", "1"])
            .stdout(out)
            .stderr(log)
            .spawn();
        let mut process = Process(spawned.unwrap());
        eventually("the node is ready", async || {
            std::net::TcpStream::connect(&node.address).ok()?;
            exchange(&node.address, "GET /readyz", "")
                .await
                .0
                .starts_with("200")
                .then_some(())
        })
        .await;
        run(
            &mut RawConnection::open_database(&node.address, "app").await,
            ROWS,
        )
        .await;
        let mut text = String::new();
        while is_read_later && !text.contains("INSERT INTO t") {
            assert_ne!((&reader).take(1).read_to_string(&mut text).unwrap(), 0);
        }
        kill_process(Pid::from_child(&process.0), Signal::TERM).unwrap();
        let status = eventually("the node ends", async || process.0.try_wait().unwrap()).await;
        reader.read_to_string(&mut text).unwrap();
        assert!(status.success());
        assert_eq!(text.contains("SIGTERM: stopping"), is_read_later, "{text}");
    }
}
