//! A restart or a recovery does not lose TLS or the backup unnoticed.

use std::process::Command;

use super::run;
use crate::harness::{Cluster, eventually, finished, text};

/// Issues a certificate for the loopback address, and returns the options that nodes and clients share.
async fn tls_options(cluster: &Cluster) -> Vec<String> {
    run(cluster, "certificate tls --node db,127.0.0.1")
        .await
        .succeeded();
    let option = |name| {
        format!(
            "--tls-{name}={}/tls/db/{name}.pem",
            cluster.root().display()
        )
    };
    ["cert", "key", "ca"].map(option).into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_tls_is_refused_until_it_is_confirmed() {
    let mut cluster = Cluster::start(0).await;
    let tls = tls_options(&cluster).await;
    let tls: Vec<&str> = tls
        .iter()
        .map(String::as_str)
        .chain(["--bootstrap"])
        .collect();
    cluster.add(1).start(&tls).await;
    let mut node = cluster.node(1);
    node.kill();
    for options in [&[][..], &["--log-level", "error", "--no-backup"]] {
        let before = node.log().len();
        node.spawn(options);
        assert_eq!(node.ended().await.code(), Some(2));
        assert!(node.log()[before..].contains("--no-tls"));
    }
    for options in [&["--no-tls"][..], &[]] {
        node.start(options).await;
        node.kill();
    }
}

/// The printed commands, as a shell reads them, start a cluster with TLS, its users and an encrypted backup.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recover_prints_commands_that_keep_them() {
    let mut cluster = Cluster::start(0).await;
    let (root, tls) = (cluster.root().to_owned(), tls_options(&cluster).await);
    let bucket = root.join("Ann's bucket");
    std::fs::write(root.join("key"), "a secret passphrase").unwrap();
    std::fs::write(
        root.join("cdc.json"),
        r#"{"endpoint": "stdout", "database": "app"}"#,
    )
    .unwrap();
    let backup = [
        format!("--backup={}", bucket.display()),
        format!("--backup-key={}/key", root.display()),
        "--backup-delay-ms=100".to_owned(),
        "--keep=30d".to_owned(),
        format!("--cdc-config={}/cdc.json", root.display()),
        "--bootstrap".to_owned(),
    ];
    let options: Vec<&str> = tls.iter().chain(&backup).map(String::as_str).collect();
    cluster.add(1).start(&options).await;
    let tls = tls.join(" ");
    for line in [
        format!("user add root --admin --no-password {tls}"),
        format!("shell app {tls} -- CREATE TABLE t AS SELECT 7 AS a"),
    ] {
        run(&cluster, &line).await.succeeded();
    }
    let is_backed_up = async |cluster: &Cluster, voters| {
        let status = run(cluster, &format!("status {tls}")).await;
        let has_voters = status.out.matches("| voter ").count() == voters;
        (status.code == Some(0) && has_voters && status.out.contains("backed up to")).then_some(())
    };
    eventually("a backup", async || is_backed_up(&cluster, 1).await).await;
    cluster.node(1).kill();
    let directory = cluster.node(1).directory.clone();
    let record = std::fs::read(directory.join("settings")).unwrap();
    assert!(!text(&record).contains("passphrase"));

    let voters = format!(
        "1={},2={}",
        cluster.node(1).address.clone(),
        cluster.add(2).address
    );
    let line = format!("recover {} --voters {voters} --yes", directory.display());
    let printed = run(&cluster, &line).await.succeeded().out;
    let commands = printed
        .lines()
        .filter_map(|line| line.strip_prefix("  ferrolite serve "));
    let commands: Vec<&str> = commands.collect();
    assert_eq!(commands.len(), 2, "{printed}");
    for (id, command) in (1..).zip(commands) {
        assert!(
            command.contains("--keep 30d") && command.contains("/cdc.json"),
            "{command}"
        );
        let script = format!("printf '%s\\n' {command}");
        let words = text(
            &finished(Command::new("sh").args(["-c", &script]))
                .await
                .stdout,
        );
        // The harness supplies the ID, the address and the directory.
        let words: Vec<&str> = words.lines().skip(6).collect();
        cluster.node(id).start(&words).await;
        assert!(!cluster.node(id).log().contains("started without"));
    }
    eventually("two voters and a backup", async || {
        is_backed_up(&cluster, 2).await
    })
    .await;
    assert_eq!(run(&cluster, "status").await.code, Some(1), "plaintext");
    let anonymous = format!(
        "shell app --tls-ca {}/tls/ca.pem -- SELECT a FROM t",
        root.display()
    );
    run(&cluster, &anonymous)
        .await
        .failed_with("not authorized");
    let verify = format!("verify --key key -- {}", bucket.display());
    assert_eq!(
        run(&cluster, &verify)
            .await
            .succeeded()
            .out
            .matches("restorable")
            .count(),
        2
    );
}
