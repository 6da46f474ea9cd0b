//! A client or proxy moves to another cluster only if an operator has declared that one the successor.

use std::fs::{File, read_to_string};
use std::io::{BufRead, BufReader};
use std::process::{Child, Output, Stdio};
use std::time::Duration;

use ferrolite_client::{Builder, Client};

use crate::harness::{Cluster, eventually, exchange, finished, program, text};

const DECLARE: &str = "ferrolite cluster successor-of";
const INSERT: &str = "INSERT INTO t VALUES (1)";

struct Proxy(Child);

impl Drop for Proxy {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

/// Returns the declaration that an output or an error suggests.
fn declaration(printed: &str) -> String {
    let (_, rest) = printed.split_once(DECLARE).expect(printed);
    format!(
        "cluster successor-of{}",
        rest.split(['`', '\n']).next().unwrap()
    )
}

async fn run(line: &str) -> Output {
    finished(program().args(line.split(' '))).await
}

async fn succeed(line: &str) -> String {
    let output = run(line).await;
    assert!(output.status.success(), "{}", text(&output.stderr));
    text(&output.stdout)
}

/// Makes a node the only voter of a new cluster at the same address. Returns the output of `recover`.
async fn recover(cluster: &mut Cluster, id: u64, options: &str) -> String {
    let mut node = cluster.node(id);
    node.kill();
    let (directory, address) = (node.directory.display(), &node.address);
    let printed = succeed(&format!(
        "recover {directory} --voters={id}={address} --yes{options}"
    ))
    .await;
    node.start(&[]).await;
    printed
}

/// A builder that has not met a cluster yet.
fn builder(servers: &[String]) -> Builder {
    Client::builder()
        .servers(servers)
        .retry_deadline(Duration::from_secs(2))
}

async fn connect(servers: &[String]) -> Client {
    eventually("a leader", async || builder(servers).connect().await.ok()).await
}

async fn rows(servers: &[String]) -> u64 {
    let client = connect(servers).await;
    eventually("a read", async || {
        client.query_one("SELECT count(*) FROM t", ()).await.ok()
    })
    .await
}

async fn write(client: &Client) {
    eventually("a write", async || client.execute(INSERT, ()).await.ok()).await;
}

/// Returns the declaration that the client's error suggests.
async fn refusal(client: &Client) -> String {
    let error = eventually("an error with the remedy", async || {
        let error = client
            .execute(INSERT, ())
            .await
            .expect_err("the client has moved");
        Some(error.to_string()).filter(|it| it.contains(DECLARE))
    });
    declaration(&error.await)
}

#[tokio::test]
async fn a_proxy_does_not_take_a_recovered_copy_for_its_cluster() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();
    cluster.caught_up(2).await;
    let [real, copy] = [1, 2].map(|id| [cluster.node(id).address.clone()]);
    let log = cluster.root().join("proxy.log");
    let mut command = program();
    command.args(["proxy", "--listen=127.0.0.1:0", "--servers", &copy[0]]);
    command
        .stdout(Stdio::piped())
        .stderr(File::create(&log).unwrap());
    let mut proxy = Proxy(command.spawn().unwrap());
    let ready = BufReader::new(proxy.0.stdout.as_mut().unwrap())
        .lines()
        .next()
        .unwrap()
        .unwrap();
    let (_, address) = ready.split_once("://").unwrap();
    let insert = async |value: u64| {
        let body = format!(r#"["REPLACE INTO t(rowid) VALUES ({value})"]"#);
        let (_, response) = exchange(address, "POST /main/db/execute?timeout=1s", &body).await;
        response.contains("rows_affected").then_some(())
    };
    eventually("a write", async || insert(1).await).await;
    cluster.caught_up(2).await;

    cluster.remove(2).await;
    let printed = recover(&mut cluster, 2, "").await;
    for id in [1, 3] {
        cluster.node(id).kill();
    }
    eventually("the proxy logs the remedy", async || {
        assert_eq!(insert(2).await, None, "the proxy has moved");
        read_to_string(&log)
            .unwrap()
            .contains(DECLARE)
            .then_some(())
    })
    .await;
    for id in [1, 3] {
        cluster.node(id).spawn(&[]);
    }
    for value in 2..=6 {
        eventually("a write", async || insert(value).await).await;
    }
    assert_eq!((rows(&real).await, rows(&copy).await), (6, 1));

    for id in [1, 3] {
        cluster.node(id).kill();
    }
    succeed(&declaration(&printed)).await;
    eventually("a write to the successor", async || insert(7).await).await;
    assert_eq!(rows(&copy).await, 2);
}

#[tokio::test]
async fn a_client_follows_a_recovery_but_no_stranger() {
    let mut cluster = Cluster::start(3).await;
    cluster
        .client()
        .await
        .execute("CREATE TABLE t(a)", ())
        .await
        .unwrap();
    let client = connect(&cluster.addresses()).await;

    // Another cluster gets the leader's address.
    let lost = cluster.leader().await;
    cluster.node(lost).kill();
    let mut other = cluster.make(9);
    other.address = cluster.node(lost).address.clone();
    other.spawn(&["--bootstrap"]).unwrap();
    other.ready().await.unwrap();
    let stranger = connect(&[other.address.clone()]).await;
    stranger.execute("CREATE TABLE t(a)", ()).await.unwrap();
    write(&client).await;

    let others: Vec<_> = (1..=3).filter(|id| *id != lost).collect();
    let left = cluster.leader_among(&others).await;
    others.iter().for_each(|id| cluster.node(*id).kill());
    refusal(&client).await;
    let printed = recover(&mut cluster, left, "").await;
    refusal(&client).await;
    succeed(&declaration(&printed)).await;
    write(&client).await;
    assert_eq!(rows(&[other.address.clone()]).await, 0);
}

/// A copy of a successor inherits its declaration, which counts only once the copy is declared too.
#[tokio::test]
async fn a_client_follows_a_chain_of_declarations() {
    let mut cluster = Cluster::start(1).await;
    cluster
        .client()
        .await
        .execute("CREATE TABLE t(a)", ())
        .await
        .unwrap();
    let servers = cluster.addresses();
    let (first, second) = (connect(&servers).await, connect(&servers).await);

    succeed(&declaration(&recover(&mut cluster, 1, "").await)).await;
    let declare = declaration(&recover(&mut cluster, 1, " --copies").await);
    refusal(&first).await;
    succeed(&declare).await;
    write(&first).await;

    succeed(&format!("{declare} --undo")).await;
    refusal(&second).await;
    write(&first).await;
}

/// As after a restore into a new cluster, or on a development node whose directory was deleted.
#[tokio::test]
async fn the_error_of_a_client_has_the_command_for_an_unrelated_cluster() {
    let mut cluster = Cluster::start(1).await;
    let servers = cluster.addresses();
    let client = connect(&servers).await;
    cluster.node(1).kill();
    std::fs::remove_dir_all(&cluster.node(1).directory).unwrap();
    cluster.node(1).start(&["--bootstrap"]).await;
    let new = connect(&servers).await;
    new.execute("CREATE TABLE t(a)", ()).await.unwrap();

    let own = new.typed_status().await.unwrap().cluster.unwrap();
    for (id, error) in [(&*own, "its own successor"), ("12", "hexadecimal digits")] {
        let output = run(&format!(
            "cluster successor-of {id} --servers {}",
            servers[0]
        ))
        .await;
        assert!(text(&output.stderr).contains(error), "{output:?}");
    }
    succeed(&refusal(&client).await).await;
    write(&client).await;
}
