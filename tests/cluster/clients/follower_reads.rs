//! Linearizable reads on followers and standbys, through the protocol, the Rust client and the shell.

use std::collections::BTreeSet;

use ferrolite_client::{ErrorCode, ReadClient, Role, Value};
use ferrolite_wire::{Request, Response};

use crate::harness::raw::open;
use crate::harness::{Cluster, RawConnection, eventually, finished, program, text};

const READ: &str = "SELECT a FROM t";

async fn read(reads: &ReadClient) -> i64 {
    reads.query_one(READ, ()).await.unwrap()
}

/// Each way to request linearizable reads sees the latest write, on a voter and on a standby. A spare refuses.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_role() {
    let mut cluster =
        Cluster::with_options(3, &["--latency-ms", "50", "--no-role-management"]).await;
    let client = cluster.client().await;
    let create = "CREATE TABLE t AS SELECT 0 AS a";
    client.execute(create, ()).await.unwrap();
    let follower = 2;
    let address = cluster.node(follower).address.clone();
    let mut number = 0;
    for role in [Role::Standby, Role::Voter] {
        client.assign(follower, role).await.unwrap();
        cluster.caught_up(follower).await;
        for (name, vfs) in [("main", "linearizable"), ("main?linearizable", "")] {
            let mut reader = RawConnection::open_with(&address, name, vfs).await;
            for _ in 0..5 {
                number += 1;
                let update = "UPDATE t SET a = ?";
                client.execute(update, (number,)).await.unwrap();
                let expected = vec![vec![Value::Integer(number)]];
                assert_eq!(reader.query(READ).await, Ok(expected), "{role:?} {name}");
            }
        }
    }
    client.assign(follower, Role::Spare).await.unwrap();
    client.execute("UPDATE t SET a = -1", ()).await.unwrap();
    let mut spare = RawConnection::open(&address).await;
    let answer = spare.call(&open("main", "linearizable")).await;
    assert!(
        matches!(&answer, Response::Failure { code, .. } if *code == ErrorCode::BUSY_TOO_STALE),
        "{answer:?}"
    );
    let reads = client.follower_reads();
    for _ in 0..3 {
        assert_eq!(read(&reads).await, -1);
    }
}

/// A leader without a quorum does not report that a database is missing, because a successor may have created it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_database_is_confirmed() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let address = cluster.node(leader).address.clone();
    let mut connection = RawConnection::open(&address).await;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.node(id).suspend().await;
    }
    let name = "missing".to_owned();
    let answer = connection.call(&Request::Export { name }).await;
    assert!(
        matches!(&answer, Response::Failure { code, .. } if *code == ErrorCode::IOERR_NOT_LEADER),
        "{answer:?}"
    );
}

/// The client's reads reach every node, and continue without an error or an old value when nodes fail.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_spreads_reads() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let reads = client.follower_reads();
    // Before its first write, a database reads as it does on the leader.
    for _ in 0..3 {
        let tables = reads.query::<String>("SELECT name FROM sqlite_schema", ());
        assert!(tables.await.unwrap().is_empty());
    }
    let create = "CREATE TABLE t AS SELECT 0 AS a";
    client.execute(create, ()).await.unwrap();
    let (mut number, mut servers) = (0, BTreeSet::new());
    let mut write_and_read = async || {
        number += 1;
        let update = "UPDATE t SET a = ?";
        eventually("the write is acknowledged", async || {
            client.execute(update, (number,)).await.ok()
        })
        .await;
        assert_eq!(read(&reads).await, number);
    };
    eventually("every node has served a read", async || {
        write_and_read().await;
        servers.extend(reads.server());
        (servers.len() == 3).then_some(())
    })
    .await;
    for id in 1..=3 {
        let status = cluster.status(id).await.unwrap();
        assert!(status.leads || status.open == ["main"], "node {id}");
    }
    let follower = cluster.follower().await;
    cluster.node(follower).suspend().await;
    for _ in 0..6 {
        write_and_read().await;
    }
    cluster.node(follower).resume();
    let leader = cluster.leader().await;
    cluster.node(leader).kill();
    for _ in 0..6 {
        write_and_read().await;
    }

    let servers = cluster.addresses().join(",");
    let arguments = ["shell", "--servers", &servers, "--stale=0", "main", READ];
    let output = finished(program().args(arguments)).await;
    let printed = text(&output.stdout);
    assert_eq!(printed, format!("{number}\n"), "{}", text(&output.stderr));
}
