//! The client of an embedded node.

use std::sync::atomic::Ordering;
use std::time::Duration;

use ferrolite_node::Node;
use ferrolite_node::client::{Error, Staleness, Value};

use super::{Site, take_leader, until};
use crate::support::eventually;

const ENDLESS: &str = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n)";

async fn single(site: &Site) -> Node {
    site.builder(0).bootstrap().start().await.unwrap()
}

/// The node's address is a name that only its dial function resolves, so a socket would have to be dialled.
#[tokio::test]
async fn the_leader_serves_its_client_without_a_socket() {
    let site = Site::new();
    let node = single(&site).await;
    let db = node.client("app");
    db.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, data BLOB)", ())
        .await
        .unwrap();
    let large = vec![7u8; 3 << 20];
    let mut transaction = db.transaction().await.unwrap();
    transaction
        .execute("INSERT INTO t VALUES (0, ?)", (large.clone(),))
        .await
        .unwrap();
    let fill = format!("{ENDLESS} INSERT INTO t SELECT x, zeroblob(100) FROM n LIMIT 20000");
    transaction.execute(&fill, ()).await.unwrap();
    transaction.commit().await.unwrap();

    for id in 1..100 {
        let found: i64 = db
            .query_one("SELECT id FROM t WHERE id = ?", (id,))
            .await
            .unwrap();
        assert_eq!(found, id);
    }
    let read: Vec<u8> = db
        .query_one("SELECT data FROM t WHERE id = 0", ())
        .await
        .unwrap();
    assert!(read == large);
    let all: Vec<(i64, Value)> = db.query("SELECT * FROM t", ()).await.unwrap();
    assert_eq!(all.len(), 20_001);
    for expected in 20_001..20_004 {
        let sql = "INSERT INTO t(data) VALUES (1) RETURNING id";
        assert_eq!(db.query_one::<i64>(sql, ()).await.unwrap(), expected);
    }
    assert_eq!(site.dials.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn dropping_a_call_interrupts_it_and_dropping_a_transaction_rolls_it_back() {
    let site = Site::new();
    let node = single(&site).await;
    let builder = node.client_builder().database("app").max_connections(1);
    let db = builder.connect().await.unwrap();
    db.execute("CREATE TABLE t(a)", ()).await.unwrap();
    let mut rows = db
        .query_stream(&format!("{ENDLESS} SELECT x FROM n"), ())
        .await
        .unwrap();
    assert_eq!(rows.next_as::<i64>().await.unwrap(), Some(1));
    drop(rows);
    let count = format!("{ENDLESS} SELECT count(*) FROM n");
    let endless = tokio::time::timeout(Duration::from_millis(20), db.query_one::<i64>(&count, ()));
    endless.await.unwrap_err();
    let mut transaction = db.transaction().await.unwrap();
    transaction
        .execute("INSERT INTO t VALUES (1)", ())
        .await
        .unwrap();
    drop(transaction);
    node.client("app")
        .execute("INSERT INTO t VALUES (2)", ())
        .await
        .unwrap();
    assert_eq!(db.query::<i64>("SELECT a FROM t", ()).await.unwrap(), [2]);
}

/// Queries that never wait must not starve the other tasks of a single-threaded runtime.
#[tokio::test]
async fn a_loop_of_queries_lets_other_tasks_run() {
    let site = Site::new();
    let node = single(&site).await;
    let mut session = node.client("app").session().await.unwrap();
    for _ in 0..10 {
        session.query_one::<i64>("SELECT 1", ()).await.unwrap();
    }
    let other = tokio::spawn(async {});
    let mut queries = 0;
    while !other.is_finished() {
        session.query_one::<i64>("SELECT 1", ()).await.unwrap();
        queries += 1;
        assert!(queries <= 200);
    }
}

#[tokio::test]
async fn a_follower_reaches_each_leader_through_dial() {
    let site = Site::new();
    let mut nodes = site.start_all().await;
    let leader = take_leader(&mut nodes).await;
    let clients: Vec<_> = nodes.iter().map(|node| node.client("app")).collect();
    clients[0].execute("CREATE TABLE t(a)", ()).await.unwrap();
    for client in &clients {
        client
            .execute("INSERT INTO t VALUES (1)", ())
            .await
            .unwrap();
        assert_eq!(client.session().await.unwrap().address(), leader.address());
    }
    let old = leader.id();
    site.stop(leader).await;
    for (node, client) in nodes.iter().zip(&clients) {
        until(node, |state| {
            state.leader.as_ref().is_some_and(|it| it.id != old)
        })
        .await;
        client
            .execute("INSERT INTO t VALUES (1)", ())
            .await
            .unwrap();
    }
    for client in &clients {
        assert_eq!(
            client
                .query_one::<i64>("SELECT sum(a) FROM t", ())
                .await
                .unwrap(),
            4
        );
    }
}

#[tokio::test]
async fn stale_reads_use_the_local_files() {
    let site = Site::new();
    let mut nodes = site.start_all().await;
    let leader = take_leader(&mut nodes).await;
    let sql = "CREATE TABLE t(a); INSERT INTO t VALUES (7)";
    leader.client("app").execute(sql, ()).await.unwrap();
    for node in nodes.iter().chain([&leader]) {
        let recent = node.client("app").stale(Duration::ZERO);
        let read = async || recent.query_one::<i64>("SELECT a FROM t", ()).await.ok();
        assert_eq!(eventually("a read", read).await, 7);
        assert_eq!(recent.server().as_deref(), Some(node.address()));
    }
    site.stop(leader).await;
    site.stop(nodes.remove(0)).await;
    let any = nodes[0].client("app").stale(Staleness::Unlimited);
    assert_eq!(
        any.query_one::<i64>("SELECT a FROM t", ()).await.unwrap(),
        7
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_stops_under_its_busy_clients_and_releases_its_directory() {
    let site = Site::new();
    let mut outlived = Vec::new();
    for _ in 0..3 {
        let node = single(&site).await;
        let db = node.client("app");
        let (is_busy, mut busy) = tokio::sync::mpsc::channel(1);
        let mut readers = tokio::task::JoinSet::new();
        for _ in 0..4 {
            let (db, is_busy) = (db.clone(), is_busy.clone());
            readers.spawn(async move {
                loop {
                    match db.query_one::<i64>("SELECT 1", ()).await {
                        Ok(_) => drop(is_busy.try_send(())),
                        Err(error) => return error,
                    }
                }
            });
        }
        for _ in 0..50 {
            busy.recv().await.unwrap();
        }
        node.shutdown().await.unwrap();
        for error in readers.join_all().await {
            assert!(matches!(error, Error::Misuse(_)), "{error}");
            assert!(error.to_string().contains("node has stopped"), "{error}");
        }
        outlived.push(db);
    }
}

#[tokio::test]
async fn the_client_of_a_stopped_follower_no_longer_writes() {
    let site = Site::new();
    let mut nodes = site.start_all().await;
    let _leader = take_leader(&mut nodes).await;
    let db = nodes[0].client("app");
    db.execute("CREATE TABLE t(a)", ()).await.unwrap();
    site.stop(nodes.remove(0)).await;
    let error = db
        .execute("INSERT INTO t VALUES (1)", ())
        .await
        .unwrap_err();
    assert!(error.to_string().contains("node has stopped"), "{error}");
}

#[test]
fn a_client_outlives_the_runtime_that_first_used_it() {
    let site = Site::new();
    let node = site.builder(0).bootstrap().launch().unwrap();
    let db = node.client("app");
    for table in 0..3 {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let sql = format!("CREATE TABLE t{table}(a)");
        runtime.block_on(db.execute(&sql, ())).unwrap();
    }
}
