//! The driver against clusters of real processes. `FERROLITE` names the program; `tests/run` sets it.

#![allow(clippy::unwrap_used, clippy::expect_used)]

// The derive macros refer to this name.
extern crate sqlx_ferrolite as sqlx;

#[path = "../../../../node/tests/node/outcomes/await_points.rs"]
mod await_points;
mod cancellation;
mod concurrent;
mod failover;
mod migrations;
mod options;
mod queries;

use ferrolite_harness::{Cluster, Node, Program};
use sqlx::ferrolite::client::Builder;
use sqlx::ferrolite::{FerroliteConnectOptions, FerrolitePoolOptions};
use sqlx::{ConnectOptions, Executor, FerroliteConnection, FerrolitePool};

/// A cluster whose database has the table `ledger(amount)`.
struct Fixture {
    cluster: Cluster,
    options: FerroliteConnectOptions,
    _root: tempfile::TempDir,
}

impl Fixture {
    async fn start(nodes: u64) -> Self {
        let root = tempfile::tempdir().unwrap();
        let mut cluster = Cluster::new(Builder::default());
        for id in 1..=nodes {
            let program = Program {
                path: std::env::var_os("FERROLITE").expect("FERROLITE").into(),
                runner: Vec::new(),
            };
            let mut node = Node::on_loopback(id, root.path(), program).unwrap();
            node.arguments
                .extend(["--latency-ms", "50"].map(String::from));
            cluster.start(node).await.unwrap();
        }
        cluster.settled().await.unwrap();
        let servers = cluster.addresses().join(",");
        let url = format!("ferrolite://{servers}/app?failover_timeout=60");
        let fixture = Self {
            options: url.parse().unwrap(),
            cluster,
            _root: root,
        };
        let create = "CREATE TABLE ledger(amount INTEGER)";
        fixture.connect().await.execute(create).await.unwrap();
        fixture
    }

    async fn connect(&self) -> FerroliteConnection {
        self.options.connect().await.unwrap()
    }

    fn pool(&self, connections: u32) -> FerrolitePool {
        let pool = FerrolitePoolOptions::new().max_connections(connections);
        pool.connect_lazy_with(self.options.clone())
    }

    async fn amounts(&self) -> Vec<i64> {
        let all = sqlx::query_scalar("SELECT amount FROM ledger ORDER BY rowid");
        all.fetch_all(&mut self.connect().await).await.unwrap()
    }

    async fn kill_leader(&mut self) {
        let leader = self.cluster.leader().await.unwrap().id;
        self.cluster.node(leader).unwrap().kill().unwrap();
    }
}
