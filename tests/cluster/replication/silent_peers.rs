//! Connections between nodes that stop carrying data without being reset.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use ferrolite_client::params;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::{Cluster, eventually};

/// A proxy in front of a node, which can drop or delay traffic.
#[derive(Default)]
struct Proxy {
    accepted: AtomicU64,
    /// Connections with a lower number stay open and carry nothing.
    silent_before: AtomicU64,
    /// Limits each connection to 320 KiB a second.
    is_slow: AtomicBool,
}

impl Proxy {
    /// Returns the proxy and its address.
    async fn start(target: String) -> (Arc<Self>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let proxy = Arc::<Self>::default();
        let shared = Arc::clone(&proxy);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let number = shared.accepted.fetch_add(1, SeqCst);
                if let Ok(far) = TcpStream::connect(&target).await {
                    let (near, far) = (near.into_split(), far.into_split());
                    tokio::spawn(Arc::clone(&shared).carry(number, near.0, far.1));
                    tokio::spawn(Arc::clone(&shared).carry(number, far.0, near.1));
                }
            }
        });
        (proxy, address)
    }

    async fn carry(self: Arc<Self>, number: u64, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let mut bytes = vec![0; 16 << 10];
        let is_silent = || number < self.silent_before.load(SeqCst);
        while let Ok(len @ 1..) = from.read(&mut bytes).await {
            if !is_silent() && to.write_all(&bytes[..len]).await.is_err() {
                break;
            }
            if self.is_slow.load(SeqCst) && len == bytes.len() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
        if is_silent() {
            // The other end does not learn that this one is closed.
            std::future::pending::<()>().await;
        }
    }

    /// Permanently silences the existing connections. New connections work.
    fn silence(&self) {
        self.silent_before.store(self.accepted.load(SeqCst), SeqCst);
    }
}

/// Three nodes with a table, each behind a proxy.
async fn behind_proxies() -> (Cluster, Vec<Arc<Proxy>>) {
    let mut cluster = Cluster::with_options(0, &[]).await;
    let mut proxies = Vec::new();
    for id in 1..=3 {
        let mut node = cluster.make(id);
        let (proxy, address) = Proxy::start(node.address.clone()).await;
        let listen = std::mem::replace(&mut node.address, address);
        node.arguments.extend(["--listen".to_owned(), listen]);
        ferrolite_harness::Cluster::start(&mut cluster, node)
            .await
            .unwrap();
        proxies.push(proxy);
    }
    write(&cluster, "CREATE TABLE IF NOT EXISTS t(a)").await;
    (cluster, proxies)
}

/// Writes on a new connection, and waits until all nodes have applied the write.
async fn write(cluster: &Cluster, sql: &str) {
    eventually("a write succeeds", async || {
        cluster.client().await.execute(sql, params![]).await.ok()
    })
    .await;
    for id in 1..=3 {
        cluster.caught_up(id).await;
    }
}

/// Covers each direction alone, which only the receiver notices, and then all connections at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_connections_are_replaced() {
    let (cluster, proxies) = behind_proxies().await;
    for id in [cluster.follower().await, cluster.leader().await] {
        proxies[id as usize - 1].silence();
        write(&cluster, "INSERT INTO t VALUES (1)").await;
    }
    proxies.iter().for_each(|proxy| proxy.silence());
    write(&cluster, "INSERT INTO t VALUES (2)").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_that_swallows_greetings_heals() {
    let (cluster, proxies) = behind_proxies().await;
    for proxy in &proxies {
        proxy.silent_before.store(u64::MAX, SeqCst);
    }
    let accepted = || {
        proxies
            .iter()
            .map(|proxy| proxy.accepted.load(SeqCst))
            .sum::<u64>()
    };
    let before = accepted();
    eventually("nodes dial again", async || {
        (accepted() >= before + 12).then_some(())
    })
    .await;
    proxies.iter().for_each(|proxy| proxy.silence());
    write(&cluster, "INSERT INTO t VALUES (1)").await;
}

/// The message takes longer than a connection may be silent, so it would never arrive if the link were cut.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_link_is_not_cut() {
    let (cluster, proxies) = behind_proxies().await;
    proxies[cluster.follower().await as usize - 1]
        .is_slow
        .store(true, SeqCst);
    write(&cluster, "INSERT INTO t VALUES (randomblob(900000))").await;
}
