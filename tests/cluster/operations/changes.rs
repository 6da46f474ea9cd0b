//! `ferrolite changes`: the form of its positions, and names that do not exist yet.

use std::fs::{self, File};
use std::process::{Child, Command};

use crate::harness::{Cluster, eventually, finished, program, text};

fn changes(cluster: &Cluster, arguments: &str) -> Command {
    let mut command = program();
    command.args(["changes", "main"]).args(arguments.split(' '));
    command.env("FERROLITE_SERVERS", cluster.addresses().join(","));
    command
}

async fn output(cluster: &Cluster, start: &str, format: &str) -> String {
    let arguments = format!("--until-now --from {start} --format {format}");
    let output = finished(&mut changes(cluster, &arguments)).await;
    assert!(output.status.success(), "{}", text(&output.stderr));
    text(&output.stdout)
}

/// Writes two rows, and returns the position of the first.
async fn write(cluster: &Cluster) -> String {
    let client = cluster.client().await;
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();
    output(cluster, "now", "text").await;
    let insert = "INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)";
    client.execute(insert, ()).await.unwrap();
    let lines = output(cluster, "first", "text").await;
    lines.split(' ').next().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bare_position_gets_bare_positions() {
    let cluster = Cluster::start(1).await;
    let full = write(&cluster).await;
    let (bare, _) = full.split_once('@').unwrap();
    let next = (bare.parse::<u64>().unwrap() + 1).to_string();
    for format in ["text", "json", "sql"] {
        for start in ["first", &full, bare] {
            let printed = output(&cluster, start, format).await;
            assert!(printed.contains(&next), "{printed}");
            assert_eq!(printed.contains('@'), start != bare, "{printed}");
        }
    }
}

/// A process that is killed on drop.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// The feed warns about a table and a column that a later migration creates, and then reports their changes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_that_do_not_exist_yet() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    // The database has never been written to.
    client.query::<i64>("SELECT 1", ()).await.unwrap();
    let read = |name| fs::read_to_string(cluster.root().join(name)).unwrap();
    let create = |name| File::create(cluster.root().join(name)).unwrap();
    let mut command = changes(&cluster, "--tables later --columns later.a");
    command.stdout(create("out")).stderr(create("log"));
    let mut feed = Running(command.spawn().unwrap());
    let mut printed = async |file, expected: &str| {
        eventually(expected, async || {
            assert_eq!(feed.0.try_wait().unwrap(), None, "{}", read("log"));
            read(file).contains(expected).then_some(())
        })
        .await;
    };
    printed("log", "warning: the database main has no table later").await;
    printed("log", "warning: the database main has no column later.a").await;
    let migration = "CREATE TABLE later(a, b); INSERT INTO later VALUES (1, 2)";
    client.execute(migration, ()).await.unwrap();
    printed("out", "insert later a=1\n").await;
}
