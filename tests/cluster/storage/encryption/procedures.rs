//! The procedures of `docs/security.md`, on running clusters.

use std::os::unix::fs::FileExt;

use ferrolite_client::Client;
use rustix::process::Signal;

use super::{KEY_FILE, Key, files_below, run, unencrypted};
use crate::harness::{Cluster, Load, eventually, files, finished, text};

pub(super) async fn status(cluster: &Cluster) -> String {
    run(&["status", "--servers", &cluster.addresses().join(",")])
        .await
        .1
}

pub(super) async fn rows(client: &Client) -> (i64, i64) {
    client
        .query_one("SELECT count(*), sum(instr(body, 'end')) FROM t", ())
        .await
        .unwrap()
}

pub(super) async fn insert(client: &Client) {
    let sql = "CREATE TABLE IF NOT EXISTS t(body); INSERT INTO t SELECT hex(randomblob(1500)) || 'end' FROM generate_series(1, 100)";
    client.execute(sql, ()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_are_encrypted_rekeyed_and_decrypted_while_the_cluster_serves() {
    let backup = tempfile::tempdir().unwrap();
    let options = [
        "--latency-ms",
        "50",
        "--log-mib",
        "1",
        "--backup",
        backup.path().to_str().unwrap(),
        "--backup-delay-ms",
        "100",
    ];
    let mut cluster = Cluster::with_options(3, &options).await;
    let load = Load::start(&cluster.builder(), 0, 2).await;
    assert_eq!(
        run(&[
            "changes",
            "main",
            "--until-now",
            "--servers",
            &cluster.addresses().join(",")
        ])
        .await
        .0,
        Some(0)
    );
    assert!(!status(&cluster).await.contains("encrypted"));
    let keys = ["1", "2", "3"].map(Key::new);
    for step in ["start", "encrypt", "decrypt"] {
        for (id, key) in (1..).zip(&keys) {
            load.proceed(30).await;
            assert!(cluster.node(id).terminate().await.success());
            let directory = cluster.node(id).directory.clone();
            std::fs::write(directory.join("notes"), "the operator's").unwrap();
            if step != "start" {
                let (code, printed) = key.run(step, &directory).await;
                assert_eq!(code, Some(0), "{printed}");
            }
            if step == "decrypt" {
                assert!(
                    files_below(&directory)
                        .iter()
                        .all(|(_, bytes)| !bytes.starts_with(b"FERRCRYP"))
                );
                cluster.node(id).start(&[]).await;
            } else {
                let options = [&key.option()[..], &["--backup-plaintext"]].concat();
                cluster.node(id).start(&options).await;
                assert_eq!(unencrypted(&directory), [directory.join("notes")]);
            }
            cluster.settled().await;
            if id == 1 && step == "start" {
                eventually("the status shows each node", async || {
                    let shown = status(&cluster).await;
                    let lines = [
                        "node 1 is encrypted at rest",
                        "its backup is not encrypted",
                        "node 3 is not encrypted",
                    ];
                    lines.iter().all(|it| shown.contains(it)).then_some(())
                })
                .await;
            }
        }
    }
    let tally = load.end().await;
    cluster.stop().await;
    for id in 1..=3 {
        tally.check_file(&cluster.node(id).database("main"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_or_missing_key_is_named_and_changes_nothing() {
    let (key, wrong) = (Key::new("1"), Key::new("2"));
    let mut cluster = Cluster::with_options(0, &[]).await;
    cluster
        .add(1)
        .start(&[
            "--bootstrap",
            "--encryption-key-command",
            &format!("cat {}", key.path),
        ])
        .await;
    insert(&cluster.client().await).await;
    cluster.node(1).kill();
    let directory = cluster.node(1).directory.clone();
    let (before, path) = (files_below(&directory), directory.to_str().unwrap());
    let cases: [(&[&str], &str); 4] = [
        (&[], KEY_FILE),
        (&wrong.option(), "wrong encryption key"),
        (&[KEY_FILE, "/no/such/key"], "/no/such/key"),
        (&["--encryption-key-command", "exit 3"], "exit status: 3"),
    ];
    for (option, reason) in cases {
        let served = finished(cluster.node(1).command().args(option)).await;
        // A source that has failed may work at the next start.
        let is_final = option.is_empty() || option == wrong.option();
        assert_eq!(served.status.code(), Some(if is_final { 2 } else { 1 }));
        let mut outcomes = vec![(served.status.code(), text(&served.stderr))];
        let recover = ["recover", path, "--yes", "--voters", "1=127.0.0.1:1"];
        for command in [
            &["inspect", path][..],
            &["verify", path],
            &["encrypt", path],
            &["decrypt", path],
            &recover,
        ] {
            outcomes.push(run(&[command, option].concat()).await);
        }
        for (code, printed) in outcomes {
            assert!(
                code != Some(0) && printed.contains(reason),
                "{option:?}: {printed}"
            );
            assert!(
                !printed.contains("corrupt") && !printed.contains(&"2".repeat(16)),
                "{printed}"
            );
        }
        assert!(files_below(&directory) == before, "{option:?}");
    }
    let (code, printed) = key.run("inspect", &directory).await;
    assert!(code == Some(0) && printed.contains("node 1,"), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_is_rotated_while_the_node_runs_or_at_its_start() {
    let key = Key::new("1");
    let mut cluster = Cluster::with_options(1, &key.option()).await;
    let client = cluster.client().await;
    insert(&client).await;
    let expected = rows(&client).await;
    for (digits, logged) in [
        ("x", "keep the previous one"),
        ("2", "wrong encryption key"),
        ("21", "switched to the new encryption key"),
    ] {
        key.set(digits);
        cluster.node(1).signal(Signal::HUP);
        eventually(logged, async || {
            cluster.node(1).log().contains(logged).then_some(())
        })
        .await;
    }
    for (digits, version) in [("2", 2), ("32", 3), ("3", 3)] {
        cluster.node(1).kill();
        key.set(digits);
        cluster.node(1).start(&[]).await;
        assert_eq!(rows(&client).await, expected);
        eventually("the status shows the key's version", async || {
            status(&cluster)
                .await
                .contains(&format!("key version {version}"))
                .then_some(())
        })
        .await;
    }
    cluster.stop().await;
    assert_eq!(
        Key::new("12")
            .run("verify", &cluster.node(1).directory)
            .await
            .0,
        Some(2)
    );
    assert!(!cluster.node(1).log().contains(&"3".repeat(16)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn modified_blocks_are_repaired_from_other_nodes() {
    let key = Key::new("1");
    let mut cluster = Cluster::with_options(
        3,
        &[&key.option()[..], &["--latency-ms", "50", "--log-mib", "1"]].concat(),
    )
    .await;
    let (client, follower) = (cluster.client().await, cluster.follower().await);
    eventually("the log lets go of the first pages", async || {
        insert(&client).await;
        cluster
            .status(follower)
            .await
            .filter(|status| status.first > 20)
    })
    .await;
    let expected = rows(&client).await;
    cluster.caught_up(follower).await;
    assert!(cluster.node(follower).terminate().await.success());
    let (directory, database) = (
        cluster.node(follower).directory.clone(),
        cluster.node(follower).database("main"),
    );
    let segments = files_below(&directory.join("log"))
        .into_iter()
        .map(|(path, _)| path);
    let segment = segments
        .filter(|it| it.extension().is_some_and(|it| it == "log"))
        .nth_back(1)
        .unwrap();
    for (path, at) in [(&database, 512 + 4 * (4096 + 52) + 2000), (&segment, 5800)] {
        std::fs::File::options()
            .write(true)
            .open(path)
            .unwrap()
            .write_all_at(b"modified", at)
            .unwrap();
    }
    let (code, printed) = key.run("verify", &directory).await;
    assert!(
        code == Some(1) && printed.contains("page 5:") && printed.contains(".log, byte"),
        "{printed}"
    );
    cluster.node(follower).start(&[]).await;
    eventually("the page is repaired", async || {
        cluster
            .node(follower)
            .log()
            .contains("from a peer")
            .then_some(())
    })
    .await;
    cluster.caught_up(follower).await;
    cluster.transfer(follower).await;
    assert_eq!(rows(&client).await, expected);
    cluster.stop().await;
    assert_eq!(key.run("decrypt", &directory).await.0, Some(0));
    files::assert_sound(&database);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_survivor_is_recovered_with_its_key() {
    let key = Key::new("1");
    for copies in [&[][..], &["--copies"]] {
        let mut cluster =
            Cluster::with_options(2, &[&key.option()[..], &["--latency-ms", "50"]].concat()).await;
        let client = cluster.client().await;
        insert(&client).await;
        let expected = rows(&client).await;
        (1..=2).for_each(|id| cluster.node(id).kill());
        let (directory, voter) = (
            cluster.node(1).directory.clone(),
            format!("1={}", cluster.node(1).address),
        );
        let recover = [
            "recover",
            directory.to_str().unwrap(),
            "--yes",
            "--voters",
            &voter,
        ];
        let (code, printed) = run(&[&recover, copies, &key.option()].concat()).await;
        assert!(
            code == Some(0) && printed.contains(&key.option().join(" ")),
            "{printed}"
        );
        cluster.node(1).start(&[]).await;
        assert_eq!(rows(&cluster.client().await).await, expected);
        assert_eq!(unencrypted(&directory), [] as [std::path::PathBuf; 0]);
    }
}
