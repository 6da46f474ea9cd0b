//! Stopping a node that has HTTP clients and queued writes.

use ferrolite_client::Value;
use rustix::process::Signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::harness::raw::is_done;
use crate::harness::{Cluster, RawConnection, eventually, exchange};

async fn probe(address: &str) -> std::io::Result<usize> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"GET /readyz HTTP/1.0\r\n\r\n").await?;
    stream.read_to_end(&mut Vec::new()).await
}

/// Without a quorum the queue cannot be written, and the responses to probes are no progress.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probes_do_not_keep_a_node_from_stopping() {
    let mut cluster = Cluster::start(3).await;
    let survivor = cluster.follower().await;
    for id in (1..=3).filter(|id| *id != survivor) {
        cluster.node(id).kill();
    }
    let mut node = cluster.node(survivor);
    let address = node.address.clone();
    let request = "POST /db/execute?queue&noleader";
    let (status, body) = exchange(&address, request, r#"["CREATE TABLE t(a)"]"#).await;
    assert!(status.starts_with("200"), "{status}: {body}");

    node.signal(Signal::TERM);
    let exit = eventually("the node exits", async || {
        // The probe fails once the node has closed its port.
        probe(&address).await.ok();
        node.exited()
    });
    assert!(exit.await.success());
    let log = node.log();
    let loss = log
        .lines()
        .find(|it| it.contains("queued writes may be lost"));
    assert!(loss.is_some_and(|it| it.contains("requests=1")), "{log}");
}

/// The lock is held for longer than a stopping node waits for a stalled response.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queued_writes_wait_for_the_write_lock() {
    let mut cluster = Cluster::with_options(1, &["--idle-writer-ms", "8000"]).await;
    let mut node = cluster.node(1);
    let address = node.address.clone();
    let mut holder = RawConnection::open_database(&address, "main").await;
    for sql in ["CREATE TABLE t(a)", "BEGIN IMMEDIATE"] {
        assert!(is_done(&holder.exec(sql).await));
    }
    let insert = r#"["INSERT INTO t VALUES (1)"]"#;
    let (status, body) = exchange(&address, "POST /main/db/execute?queue", insert).await;
    assert!(status.starts_with("200"), "{status}: {body}");

    assert!(node.terminate().await.success());
    node.start(&[]).await;
    let mut reader = RawConnection::open_database(&address, "main").await;
    let rows = reader.query("SELECT a FROM t").await;
    assert_eq!(rows, Ok(vec![vec![Value::from(1)]]));
}
