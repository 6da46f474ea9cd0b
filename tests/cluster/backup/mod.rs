//! The continuous backup as an operator sees it: its health, restores of recent states, and the settings that a restart must keep.

mod health;
mod recent_restore;
mod settings;
mod shared_settings;
mod users;

use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use crate::harness::{Cluster, WAIT_TIMEOUT, eventually, finished, program, text};

/// The result of a command.
#[derive(Debug)]
struct Outcome {
    code: Option<i32>,
    out: String,
    err: String,
}

impl Outcome {
    #[track_caller]
    fn succeeded(self) -> Self {
        assert_eq!(self.code, Some(0), "{self:#?}");
        self
    }

    #[track_caller]
    fn failed_with(self, part: &str) -> Self {
        assert!(
            self.code != Some(0) && self.err.contains(part),
            "no {part:?}: {self:#?}"
        );
        self
    }
}

/// Runs a command in the cluster's directory. Arguments are separated by spaces, except after ` -- `.
async fn run(cluster: &Cluster, line: &str) -> Outcome {
    let (words, last) = line.split_once(" -- ").unzip();
    let mut command = program();
    command.args(words.unwrap_or(line).split(' ')).args(last);
    command.env("FERROLITE_SERVERS", cluster.addresses().join(","));
    let output = finished(command.current_dir(cluster.root())).await;
    Outcome {
        code: output.status.code(),
        out: text(&output.stdout),
        err: text(&output.stderr),
    }
}

async fn sql(cluster: &Cluster, database: &str, sql: &str) -> String {
    let outcome = run(cluster, &format!("shell {database} -- {sql}")).await;
    outcome.succeeded().out.trim().to_owned()
}

/// Waits until `ferrolite status` has this exit status and prints `part`.
async fn status(cluster: &Cluster, code: i32, part: &str) -> Outcome {
    eventually(&format!("status {code} with {part:?}"), async || {
        let outcome = run(cluster, "status").await;
        (outcome.code == Some(code) && outcome.out.contains(part)).then_some(outcome)
    })
    .await
}

/// Waits until the leader has uploaded its whole log.
async fn backed_up(cluster: &Cluster) {
    let client = cluster.client().await;
    eventually("a complete backup", async || {
        let status = client.typed_status().await.ok()?;
        let backup = status.other.get("backup")?;
        let is_complete = backup["ships"] == true && backup["complete"] == true;
        (is_complete && backup["through"] == status.log?.last).then_some(())
    })
    .await;
}

fn get(address: &str, path: &str) -> String {
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn metric(address: &str, name: &str) -> Option<f64> {
    let (metrics, prefix) = (get(address, "/metrics"), format!("ferrolite_{name} "));
    metrics
        .lines()
        .find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

/// The directory `bucket`, which the nodes reach through a link, so that it can fail for them alone.
struct Bucket(PathBuf);

impl Bucket {
    fn new(root: &Path) -> Self {
        std::fs::create_dir(root.join("bucket")).unwrap();
        let bucket = Self(root.join("link"));
        bucket.point_to("bucket");
        bucket
    }

    fn point_to(&self, target: &str) {
        let new = self.0.with_extension("new");
        std::os::unix::fs::symlink(target, &new).unwrap();
        std::fs::rename(new, &self.0).unwrap();
    }

    fn fail(&self) {
        // A link to itself cannot be resolved.
        self.point_to("link");
    }

    fn repair(&self) {
        self.point_to("bucket");
    }

    fn options<'a>(&'a self, delay_ms: &'a str) -> [&'a str; 4] {
        [
            "--backup",
            self.0.to_str().unwrap(),
            "--backup-delay-ms",
            delay_ms,
        ]
    }
}

/// Starts a single node that has backed up the table `t` of the database `app`.
async fn single_node(delay_ms: &str) -> (Cluster, Bucket) {
    let mut cluster = Cluster::start(0).await;
    let bucket = Bucket::new(cluster.root());
    let options = [&["--bootstrap"][..], &bucket.options(delay_ms)].concat();
    cluster.add(1).start(&options).await;
    sql(&cluster, "app", "CREATE TABLE t(a)").await;
    backed_up(&cluster).await;
    (cluster, bucket)
}
