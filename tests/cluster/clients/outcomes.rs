//! Writes happen exactly once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use ferrolite_client::driver::Sql;
use ferrolite_client::host::{Connecting, Host};
use ferrolite_client::{Client, Result};
use ferrolite_harness::repetitions;
use ferrolite_socket::{Socket, SocketSet};
use ferrolite_wire::Secret;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::harness::{Cluster, eventually};

const CLIENTS: u64 = 16;
const INCREMENT: &str = "UPDATE counter SET n = n + 1 RETURNING n";

/// Opens connections that can be cut, optionally through a relay.
#[derive(Debug)]
struct Cables(Vec<String>, SocketSet, Option<String>);

impl Host for Cables {
    fn servers(&self) -> Vec<String> {
        self.0.clone()
    }

    fn replica(&self) -> Option<&str> {
        None
    }

    fn has_stopped(&self) -> bool {
        false
    }

    fn login(&self) -> Option<(String, Secret)> {
        None
    }

    fn connect<'a>(&'a self, address: &'a str, _: Duration) -> Connecting<'a> {
        Box::pin(async move {
            let stream = TcpStream::connect(self.2.as_deref().unwrap_or(address)).await?;
            stream.set_nodelay(true)?;
            let socket = Socket::new(stream);
            self.1.add(&socket);
            Ok(socket.into())
        })
    }
}

async fn increment(client: &Client, way: u64) -> Result<u64> {
    match way % 3 {
        0 => client.query_one(INCREMENT, ()).await,
        1 => client.prepare(INCREMENT).await?.query_one(()).await,
        _ => {
            let mut transaction = client.transaction().await?;
            let value = transaction.query_one(INCREMENT, ()).await?;
            transaction.commit().await.map(|()| value)
        }
    }
}

/// Each round kills the leader, and cuts all connections.
async fn count_through_failures(rounds: u32) {
    let mut cluster = Cluster::with_options(3, &["--latency-ms", "20"]).await;
    let observer = cluster.client().await;
    observer
        .execute("CREATE TABLE counter AS SELECT 0 AS n", ())
        .await
        .unwrap();
    let cables = Arc::new(Cables(cluster.addresses(), SocketSet::default(), None));
    let (highest, is_done) = (
        Arc::new(AtomicU64::new(0)),
        Arc::new(AtomicBool::new(false)),
    );
    let mut clients = JoinSet::new();
    for way in 0..CLIENTS {
        let client = cluster
            .builder()
            .host(cables.clone())
            .connect()
            .await
            .unwrap();
        let (highest, is_done) = (Arc::clone(&highest), Arc::clone(&is_done));
        clients.spawn(async move {
            let mut values = Vec::new();
            while !is_done.load(SeqCst) {
                match increment(&client, way).await {
                    Ok(value) => {
                        highest.fetch_max(value, SeqCst);
                        values.push(value);
                    }
                    Err(error) => assert!(!error.is_outcome_unknown(), "{error:?}"),
                }
            }
            values
        });
    }
    let progress = async || {
        let target = highest.load(SeqCst) + 2 * CLIENTS;
        eventually("increments", async || {
            (highest.load(SeqCst) > target).then_some(())
        })
        .await;
    };
    for _ in 0..rounds {
        progress().await;
        cables.1.shut_down();
        progress().await;
        let leader = cluster.leader().await;
        cluster.node(leader).kill();
        cluster.revive().await.unwrap();
    }
    is_done.store(true, SeqCst);
    let mut values = clients.join_all().await.concat();
    values.sort_unstable();
    let counter: u64 = observer
        .query_one("SELECT n FROM counter", ())
        .await
        .unwrap();
    println!("{} successes, and the counter is {counter}", values.len());
    assert!(values.into_iter().eq(1..=counter));
}

#[tokio::test]
async fn a_counter_equals_the_reported_successes() {
    count_through_failures(repetitions(3, 15)).await;
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn a_counter_survives_200_leaders() {
    count_through_failures(200).await;
}

/// Passes on all requests, but no response after a request that contains `'lost'`.
async fn relay(mut client: TcpStream, address: String) -> std::io::Result<()> {
    let mut server = TcpStream::connect(address).await?;
    let (mut requests, mut response) = (Vec::new(), [0; 4096]);
    loop {
        let sent = requests.len();
        tokio::select! {
            read = client.read_buf(&mut requests) => match read? {
                0 => return Ok(()),
                _ => server.write_all(&requests[sent..]).await?,
            },
            read = server.read(&mut response) => match read? {
                0 => return Ok(()),
                _ if requests.windows(6).any(|it| it == b"'lost'") => {}
                length => client.write_all(&response[..length]).await?,
            },
        }
    }
}

/// The rows of a query are not logged, but the response to a script does not need them. The shell sends a query on its own.
#[tokio::test]
async fn scripts_and_the_shell_learn_the_outcome_of_a_write() {
    let mut cluster = Cluster::start(1).await;
    let observer = cluster.client().await;
    observer
        .execute("CREATE TABLE t AS SELECT 0 AS a", ())
        .await
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let through = listener.local_addr().unwrap().to_string();
    let address = cluster.node(1).address.clone();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, address.clone()));
        }
    });
    let cables = Arc::new(Cables(
        cluster.addresses(),
        SocketSet::default(),
        Some(through),
    ));
    let client = cluster
        .builder()
        .host(cables.clone())
        .connect()
        .await
        .unwrap();
    let count = async || {
        observer
            .query_one::<i64>("SELECT count(*) FROM t", ())
            .await
            .unwrap()
    };
    let cut_at = async |rows| {
        eventually("the commit", async || (count().await >= rows).then_some(())).await;
        cables.1.shut_down();
    };

    let script = client.execute("SELECT a FROM t; INSERT INTO t VALUES ('lost')", ());
    let (result, ()) = tokio::join!(script, cut_at(2));
    assert_eq!(result.unwrap().last_insert_id, 2);

    let mut shell = client.shell_driver().await.unwrap();
    let statement = Sql::new("INSERT INTO t VALUES ('lost')");
    let batch = Sql::atomic_script("BEGIN IMMEDIATE; INSERT INTO t VALUES ('lost'); COMMIT;");
    for (rowid, sql) in [(3, statement), (4, batch)] {
        let (result, ()) = tokio::join!(shell.run(&sql, 1, Vec::new()), cut_at(rowid));
        assert_eq!(result.unwrap().summary.unwrap().last_insert_id, rowid);
    }
    assert_eq!(count().await, 4);
}
