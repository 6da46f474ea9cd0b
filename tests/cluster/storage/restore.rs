//! `ferrolite restore` from an incomplete or corrupt backup.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use ferrolite_client::{Client, Value, params};

use crate::harness::{Cluster, eventually, files, finished, program, text};

/// Creates a backup from three runs of a node, each of which adds a row. Returns the last log object of each run.
async fn three_runs(cluster: &mut Cluster, bucket: &Path) -> Vec<PathBuf> {
    let mut node = cluster.add(1);
    let mut pieces = Vec::new();
    let (place, file) = (bucket.to_str().unwrap(), bucket.with_file_name("so-far"));
    for run in 1..=3 {
        node.start(&["--bootstrap", "--backup", place, "--backup-delay-ms", "100"])
            .await;
        let client = Client::connect([&node.address]).await.unwrap();
        let client = client.with_database("app");
        for sql in [
            "CREATE TABLE IF NOT EXISTS t(x)",
            "INSERT INTO t VALUES (1)",
        ] {
            client.execute(sql, params![]).await.unwrap();
        }
        eventually("the row in the backup", async || {
            let is_restored = restore(bucket, &file, &["--replace"])
                .await
                .status
                .success();
            let rows = is_restored.then(|| files::query(&file, "SELECT count(*) FROM t"))?;
            (rows == [[Value::Integer(run)]]).then_some(())
        })
        .await;
        assert!(node.terminate().await.success());
        pieces.push(last_in(&last_in(bucket).join("log")));
    }
    pieces
}

fn last_in(folder: &Path) -> PathBuf {
    let entries = fs::read_dir(folder).unwrap();
    entries.map(|entry| entry.unwrap().path()).max().unwrap()
}

async fn restore(bucket: &Path, file: &Path, moment: &[&str]) -> Output {
    let mut command = program();
    command.arg("restore").args([bucket, file]);
    finished(command.args(["--database", "app"]).args(moment)).await
}

/// Requests the latest state, which must fail, and then the state that the error suggests. Returns the error message.
async fn refused_with_an_offer(bucket: &Path) -> String {
    let file = bucket.with_file_name("app.sqlite");
    let refused = restore(bucket, &file, &["--last"]).await;
    let printed = text(&refused.stderr);
    assert!(!refused.status.success() && !file.exists(), "{printed}");
    let (_, offer) = printed.split_once("--at-index ").expect(&printed);
    let index = offer.split(' ').next().unwrap();
    let offered = restore(bucket, &file, &["--at-index", index]).await;
    assert!(offered.status.success(), "{}", text(&offered.stderr));
    printed
}

/// After a disaster, an old state must not be mistaken for the latest one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_state_before_a_gap_is_not_the_latest() {
    let mut cluster = Cluster::with_options(0, &[]).await;
    let bucket = cluster.root().join("bucket");
    let pieces = three_runs(&mut cluster, &bucket).await;
    fs::remove_file(&pieces[1]).unwrap();
    let printed = refused_with_an_offer(&bucket).await;
    assert!(printed.contains("are missing"), "{printed}");
}

/// The same applies to corruption, which only reading reveals. The suggested state does not need the corrupt object.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_objects_are_not_offered() {
    let mut cluster = Cluster::with_options(0, &[]).await;
    let bucket = cluster.root().join("bucket");
    let pieces = three_runs(&mut cluster, &bucket).await;
    fs::write(&pieces[2], "something else").unwrap();
    let printed = refused_with_an_offer(&bucket).await;
    let name = pieces[2].file_name().unwrap().to_str().unwrap();
    assert!(printed.contains(name), "{printed}");
}

/// With two clusters in one location, `restore` requires a choice, and `verify` checks both.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_command_guesses_the_cluster() {
    let mut cluster = Cluster::with_options(0, &[]).await;
    let (bucket, file) = (
        cluster.root().join("bucket"),
        cluster.root().join("app.sqlite"),
    );
    let mut directories = Vec::new();
    for id in [1, 2] {
        let mut node = cluster.add(id);
        node.start(&["--bootstrap", "--backup", bucket.to_str().unwrap()])
            .await;
        let client = Client::connect([&node.address]).await.unwrap();
        let sql = format!("CREATE TABLE t AS SELECT {id} AS x");
        client
            .with_database("app")
            .execute(&sql, params![])
            .await
            .unwrap();
        assert!(node.terminate().await.success());
        let mut found = fs::read_dir(&bucket).unwrap().map(|it| it.unwrap().path());
        directories.push(found.find(|it| !directories.contains(it)).unwrap());
    }
    let refused = restore(&bucket, &file, &[]).await;
    assert!(!refused.status.success() && !file.exists());
    for (directory, id) in directories.iter().zip([1, 2]) {
        let number = directory.file_name().unwrap().to_str().unwrap();
        assert!(text(&refused.stderr).contains(number));
        let restored = restore(&bucket, &file, &["--replace", "--cluster", number]).await;
        assert!(restored.status.success(), "{}", text(&restored.stderr));
        assert_eq!(
            files::query(&file, "SELECT x FROM t"),
            [[Value::Integer(id)]]
        );
    }
    let verify = async || {
        finished(program().arg("verify").arg(&bucket))
            .await
            .status
            .code()
    };
    assert_eq!(verify().await, Some(0));
    fs::write(last_in(&directories[0].join("log")), "something else").unwrap();
    assert_eq!(verify().await, Some(1));
}
