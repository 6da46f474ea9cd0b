//! A restore never passes an older state off as the requested one.

use std::time::SystemTime;

use ferrolite_node::backup::Time;

use super::{backed_up, run, single_node, sql};
use crate::harness::Cluster;

const FUTURE: &str = "2200-01-01T00:00:00Z";

fn now() -> String {
    Time::from(SystemTime::now()).to_string().replace(' ', "T")
}

async fn rows(cluster: &Cluster, database: &str) -> String {
    sql(cluster, database, "SELECT count(*) FROM t").await
}

async fn last_index(cluster: &Cluster) -> u64 {
    let status = cluster.client().await.typed_status().await.unwrap();
    status.log.unwrap().last
}

/// Each form of restore begins right after a write, which the leader uploads a second later.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_form_waits_for_the_upload() {
    let (cluster, _bucket) = single_node("2000").await;
    let forms = [
        ("-d app --at TIME --into app --replace", "app"),
        ("-d app --at TIME --into copy", "copy"),
        ("-d app --at-index INDEX --into app --replace", "app"),
        ("--at TIME --into --replace", "app"),
        ("-d app --into app --replace", "app"),
    ];
    for (count, (form, database)) in (1..).zip(forms) {
        sql(&cluster, "app", "INSERT INTO t VALUES (1)").await;
        let (time, index) = (now(), last_index(&cluster).await.to_string());
        if form.contains("--at") && database == "app" {
            sql(&cluster, "app", "DELETE FROM t").await;
        }
        let form = form.replace("TIME", &time).replace("INDEX", &index);
        let restored = run(&cluster, &format!("restore bucket {form}"))
            .await
            .succeeded();
        assert!(!restored.err.contains("missing"), "{restored:#?}");
        assert_eq!(rows(&cluster, database).await, count.to_string(), "{form}");
    }

    // The backup of an idle cluster ends before the requested time, and is complete.
    backed_up(&cluster).await;
    let line = format!("restore bucket -d app --at {} --into idle", now());
    assert_eq!(run(&cluster, &line).await.succeeded().err, "");
    assert_eq!(rows(&cluster, "idle").await, "5");

    let into = "restore bucket -d app --into app --replace";
    run(&cluster, &format!("{into} --at {FUTURE}"))
        .await
        .failed_with("in the future");
    run(&cluster, &format!("{into} --at-index 9999"))
        .await
        .failed_with("the backup ends");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_that_does_not_catch_up_is_refused() {
    let (mut cluster, bucket) = single_node("100").await;
    let (covered, end) = (now(), last_index(&cluster).await);
    sql(&cluster, "app", "CREATE TABLE later(a)").await;
    backed_up(&cluster).await;
    bucket.fail();
    sql(&cluster, "app", "INSERT INTO t VALUES (1)").await;
    let into = "restore bucket -d app --into app --replace";
    let recent = format!("{into} --at {}", now());
    run(&cluster, &recent)
        .await
        .failed_with("the backup has stopped");
    run(&cluster, &format!("{into} --wait 1s"))
        .await
        .failed_with("nothing was changed");
    run(&cluster, &format!("{into} --at-index 9999"))
        .await
        .failed_with("the cluster's log ends at");
    // Earlier states do not depend on the upload.
    for (name, target) in [
        ("a", format!("--at {covered}")),
        ("b", format!("--at-index {end}")),
    ] {
        run(
            &cluster,
            &format!("restore bucket -d app {target} --into {name}"),
        )
        .await
        .succeeded();
        assert_eq!(rows(&cluster, name).await, "0");
    }

    let elsewhere = cluster.root().join("elsewhere");
    for (options, wait, reason) in [
        (
            &["--no-backup"][..],
            "1s",
            "the leader runs without --backup",
        ),
        (
            &["--backup", elsewhere.to_str().unwrap()],
            "1m",
            "that is another location",
        ),
    ] {
        cluster.node(1).kill();
        cluster.node(1).start(options).await;
        run(&cluster, &format!("{recent} --wait {wait}"))
            .await
            .failed_with(reason);
    }
    assert_eq!(rows(&cluster, "app").await, "1");
}

/// Neither a file nor another cluster can tell what the backup lacks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_its_cluster_a_restore_warns() {
    let (mut cluster, bucket) = single_node("100").await;
    let covered = now();
    sql(&cluster, "app", "INSERT INTO t VALUES (1)").await;
    assert!(cluster.node(1).terminate().await.success());
    cluster.discard(1);
    cluster.join(2).await;
    let late = now();
    for to in ["-d app file", "directory", "-d app --into app"] {
        for (time, warns) in [(&*covered, false), (&late, true), (FUTURE, true)] {
            let line = format!("restore bucket {to} --replace --at {time}");
            let restored = run(&cluster, &line).await.succeeded();
            assert_eq!(
                restored.err.contains("warning: the backup ends at"),
                warns,
                "{restored:#?}"
            );
            assert!(!restored.out.contains("earlier"), "{restored:#?}");
        }
    }
    let line = format!("restore bucket -d other other --at {late}");
    run(&cluster, &line)
        .await
        .failed_with("did not exist at the end of the backup");

    // Without its last object, the backup has an older state only.
    let last = |directory: &std::path::Path| {
        let entries = directory.read_dir().unwrap();
        entries.map(|entry| entry.unwrap().path()).max().unwrap()
    };
    std::fs::write(last(&last(&bucket.0).join("log")), "something else").unwrap();
    let line = format!("restore bucket -d app --into app --replace --at {late}");
    run(&cluster, &line)
        .await
        .failed_with("without its corrupt or missing objects");
    assert_eq!(rows(&cluster, "app").await, "1");
}
