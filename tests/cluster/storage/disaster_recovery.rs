//! Disaster recovery with `ferrolite recover` after the permanent loss of a majority.

use std::path::Path;
use std::process::Output;

use ferrolite_client::{Client, params};

use crate::harness::{Cluster, eventually, files, finished, program, text};

async fn recover(directory: &Path, arguments: &[&str]) -> Output {
    let mut command = program();
    command.arg("recover").arg(directory).args(arguments);
    finished(&mut command).await
}

async fn rows(client: &Client) -> i64 {
    client
        .query_one("SELECT count(*) FROM t", params![])
        .await
        .unwrap()
}

/// The last of three nodes becomes a new cluster with all its data. It accepts new nodes, and is unaffected if the old
/// nodes return.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_is_left() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    for sql in ["CREATE TABLE t(a)", "INSERT INTO t VALUES (1), (2), (3)"] {
        client.execute(sql, params![]).await.unwrap();
    }
    let left = cluster.follower().await;
    cluster.caught_up(left).await;
    let gone: Vec<u64> = (1..=3).filter(|id| *id != left).collect();
    for &id in &gone {
        cluster.node(id).kill();
    }
    let voters = format!("{left}={}", cluster.node(left).address);
    let directory = cluster.node(left).directory.clone();

    let printed = recover(&directory, &["--voters", &voters, "--yes"]).await;
    assert!(text(&printed.stderr).contains("in use by a running process"));
    cluster.node(left).kill();
    let printed = recover(&directory, &["--voters", &voters]).await;
    assert!(
        text(&printed.stderr).contains("--yes"),
        "nobody was there to be asked"
    );
    assert_eq!(printed.status.code(), Some(1));
    let printed = recover(&directory, &["--voters", "9=127.0.0.1:9", "--yes"]).await;
    assert!(text(&printed.stderr).contains("which is not listed in --voters"));

    let voters = format!("{voters},4=127.0.0.1:9004");
    let printed = recover(&directory, &["--voters", &voters, "--yes"]).await;
    assert!(printed.status.success(), "{}", text(&printed.stderr));
    let printed = text(&printed.stdout);
    for step in [
        format!("serve --id {left} --address {}", cluster.node(left).address),
        format!("--join {}", cluster.node(left).address),
    ] {
        assert!(printed.contains(&step), "{printed}");
    }

    cluster.node(left).start(&[]).await;
    let client = Client::connect([cluster.node(left).address.clone()])
        .await
        .unwrap();
    assert_eq!(rows(&client).await, 3);
    assert_eq!(client.cluster().await.unwrap().len(), 1);
    client
        .execute("INSERT INTO t VALUES (4)", params![])
        .await
        .unwrap();

    // Restart the other nodes with their old data. They are a majority of the old cluster, and elect their own leader.
    for &id in &gone {
        cluster.node(id).spawn(&[]);
    }
    for &id in &gone {
        cluster.node(id).ready().await;
    }
    cluster.leader_among(&gone).await;
    let address = cluster.node(left).address.clone();
    eventually(
        "the old cluster is told that this is another one",
        async || {
            gone.iter()
                .any(|id| {
                    let log = cluster.node(*id).log();
                    log.lines()
                        .any(|line| line.contains(&address) && line.contains("cluster"))
                })
                .then_some(())
        },
    )
    .await;
    assert_eq!(rows(&client).await, 4);
    for &id in &gone {
        cluster.discard(id);
    }

    // New nodes join, and one of them can serve the replicated data without the recovered node.
    for id in [4, 5] {
        cluster.join(id).await;
        cluster.promote(id).await;
    }
    cluster.caught_up(4).await;
    cluster.transfer(4).await;
    cluster.node(left).kill();
    assert_eq!(rows(&cluster.client().await).await, 4);
    cluster.node(left).start(&[]).await;
    cluster.stop().await;
    files::assert_same(
        &cluster.node(4).database("main"),
        &cluster.node(left).database("main"),
    );
}

/// A recovered directory can be started under the IDs of other nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn others_start_on_copies() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    for sql in ["CREATE TABLE t(a)", "INSERT INTO t VALUES (1), (2), (3)"] {
        client.execute(sql, params![]).await.unwrap();
    }
    cluster.node(1).kill();
    let left = cluster.node(1).directory.clone();
    let voters = [2, 3].map(|id| format!("{id}={}", cluster.add(id).address));
    let voters = ["--voters", &voters.join(","), "--copies", "--yes"];
    let printed = recover(&left, &voters).await;
    assert!(printed.status.success(), "{}", text(&printed.stderr));
    // One of the nodes starts with an empty directory.
    std::fs::rename(&left, &cluster.node(2).directory).unwrap();
    cluster.discard(1);
    for id in [3, 2] {
        cluster.node(id).start(&[]).await;
    }
    assert_eq!(rows(&cluster.client().await).await, 3);
    cluster.stop().await;
}

/// `recover` rejects a directory that is not a data directory or has never held cluster data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_to_recover() {
    let root = tempfile::tempdir().unwrap();
    let absent = root.path().join("absent");
    for directory in [root.path(), &absent] {
        let printed = recover(directory, &["--voters", "1=127.0.0.1:9", "--yes"]).await;
        assert_eq!(printed.status.code(), Some(1));
        let printed = text(&printed.stderr);
        assert!(
            printed.contains("not the data directory of a node"),
            "{printed}"
        );
    }
    assert!(!absent.exists());

    let mut cluster = Cluster::start(1).await;
    cluster.add(2).start(&[]).await;
    cluster.node(2).kill();
    let directory = cluster.node(2).directory.clone();
    let printed = recover(&directory, &["--voters", "2=127.0.0.1:9", "--yes"]).await;
    assert!(text(&printed.stderr).contains("never held cluster data"));
}
