//! Multi-tenancy: many more databases than a node can keep open.

use ferrolite_client::ErrorCode;
use ferrolite_wire::{Request, Response, Value};

use crate::harness::raw::open;
use crate::harness::{Cluster, RawConnection, eventually};

/// The descriptor limit of the nodes. Each open database takes two.
const DESCRIPTORS: u64 = 160;
const TENANTS: i64 = 120;

async fn exec(connection: &mut RawConnection, sql: &str) {
    let answer = connection.exec(sql).await;
    assert!(matches!(answer, Response::Result { .. }), "{answer:?}");
}

async fn number(connection: &mut RawConnection, sql: &str) -> i64 {
    match connection.query(sql).await.unwrap()[0][..] {
        [Value::Integer(number)] => number,
        ref other => panic!("{other:?}"),
    }
}

/// Creates databases whose table `t` holds their number.
async fn create(address: &str, tenants: std::ops::Range<i64>) {
    for tenant in tenants {
        let mut connection = RawConnection::open_database(address, &format!("t{tenant}")).await;
        exec(
            &mut connection,
            &format!("CREATE TABLE t AS SELECT {tenant} AS a"),
        )
        .await;
    }
}

/// Reads all databases. With the VFS `stale`, the node may be a follower.
async fn assert_complete(address: &str, vfs: &str) {
    for tenant in 0..TENANTS {
        let mut connection = RawConnection::open_with(address, &format!("t{tenant}"), vfs).await;
        assert_eq!(number(&mut connection, "SELECT a FROM t").await, tenant);
    }
}

/// Writes, failover and stale reads work with more databases than descriptors.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_with_more_databases_than_descriptors() {
    let mut cluster = Cluster::start(3).await;
    for id in 1..=3 {
        cluster.node(id).limit_descriptors(DESCRIPTORS);
    }
    eventually("three voters", async || {
        let members = cluster.client().await.cluster().await.ok()?;
        let is_voter =
            |member: &&ferrolite_wire::NodeInfo| member.role == ferrolite_wire::Role::Voter;
        (members.iter().filter(is_voter).count() == 3).then_some(())
    })
    .await;
    create(&cluster.node(1).address.clone(), 0..TENANTS).await;
    cluster.settled().await;
    cluster.node(1).kill();
    let leader = cluster.leader_among(&[2, 3]).await;
    assert_complete(&cluster.node(leader).address.clone(), "").await;
    assert_complete(&cluster.node(5 - leader).address.clone(), "stale").await;
}

/// Full and incremental snapshots work with more databases than descriptors.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_of_more_databases_than_descriptors() {
    let options = ["--latency-ms", "50", "--log-mib", "1", "--voters", "1"];
    let mut cluster = Cluster::with_options(1, &options).await;
    cluster.node(1).limit_descriptors(DESCRIPTORS);
    let address = cluster.node(1).address.clone();
    let mut filler = RawConnection::open_database(&address, "filler").await;
    exec(&mut filler, "CREATE TABLE t(a)").await;
    for (round, tenants) in [0..TENANTS - 10, TENANTS - 10..TENANTS]
        .into_iter()
        .enumerate()
    {
        create(&address, tenants).await;
        // Pushes the entries of the tenants out of the log.
        for _ in 0..100 {
            exec(&mut filler, "INSERT INTO t VALUES (randomblob(200000))").await;
        }
        match round {
            0 => cluster.add(2).spawn(&["--join", &address]),
            _ => cluster.node(2).spawn(&[]),
        }
        cluster.node(2).limit_descriptors(DESCRIPTORS);
        cluster.node(2).ready().await;
        cluster.caught_up(2).await;
        eventually("the snapshot is validated", async || {
            let log = cluster.node(2).log();
            (log.matches("snapshot's databases are consistent").count() > round).then_some(())
        })
        .await;
        if round == 0 {
            cluster.node(2).terminate().await;
        }
    }
    assert_complete(&cluster.node(2).address.clone(), "stale").await;
}

/// Session state survives when the node closes databases.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_survive_eviction() {
    let mut cluster = Cluster::with_options(1, &["--max-open-databases", "2"]).await;
    let address = cluster.node(1).address.clone();
    let mut transaction = RawConnection::open_database(&address, "transaction").await;
    exec(
        &mut transaction,
        "CREATE TABLE t(a); BEGIN; INSERT INTO t VALUES (1)",
    )
    .await;
    let mut temporary = RawConnection::open_database(&address, "temporary").await;
    exec(&mut temporary, "CREATE TEMP TABLE t AS SELECT 2 AS a").await;
    let mut dropped = RawConnection::open_database(&address, "dropped").await;
    exec(&mut dropped, "CREATE TABLE t(a)").await;
    let mut idle = RawConnection::open_database(&address, "idle").await;
    exec(
        &mut idle,
        "CREATE TABLE t(a); INSERT OR IGNORE INTO t(rowid) VALUES (7)",
    )
    .await;
    let prepare = Request::Prepare {
        db: 0,
        sql: "SELECT last_insert_rowid() + total_changes() FROM t".to_owned(),
        with_tail: false,
    };
    let Response::Statement { id, .. } = idle.call(&prepare).await else {
        panic!("the statement was not prepared");
    };

    // Without checkpoints for other reasons, a table reaches the file when its database is closed.
    let files = ["idle", "dropped"].map(|name| cluster.node(1).database(name));
    create(&address, 0..4).await;
    eventually("idle sessions release their databases", async || {
        let is_written = |file| std::fs::metadata(file).unwrap().len() > 4096;
        files.iter().all(is_written).then_some(())
    })
    .await;

    exec(&mut transaction, "COMMIT").await;
    assert_eq!(number(&mut transaction, "SELECT a FROM t").await, 1);
    assert_eq!(number(&mut temporary, "SELECT a FROM t").await, 2);
    let query = Request::Query {
        db: 0,
        stmt: id,
        params: Vec::new(),
    };
    idle.send(&query).await;
    assert_eq!(idle.rows().await.unwrap(), [[Value::Integer(8)]]);
    let name = "dropped".to_owned();
    let answer = idle.call(&Request::DropDatabase { name }).await;
    assert!(matches!(answer, Response::Empty), "{answer:?}");
    assert_eq!(
        dropped.query("SELECT 1").await,
        Err(ErrorCode::READONLY_DBMOVED)
    );
}

/// Neither a connection that opens more databases than there are descriptors, nor pooled HTTP sessions, keep databases
/// open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_sessions_do_not_keep_databases_open() {
    let mut cluster = Cluster::start(1).await;
    cluster.node(1).limit_descriptors(DESCRIPTORS);
    let address = cluster.node(1).address.clone();
    let mut connection = RawConnection::open(&address).await;
    for tenant in 0..TENANTS {
        let answer = connection.call(&open(&format!("t{tenant}"), "")).await;
        let Response::Database { id } = answer else {
            panic!("{answer:?}");
        };
        let request = Request::ExecSql {
            db: id.into(),
            sql: format!("CREATE TABLE t AS SELECT {tenant} AS a"),
            params: Vec::new(),
        };
        let answer = connection.call(&request).await;
        assert!(matches!(answer, Response::Result { .. }), "{answer:?}");
    }
    for tenant in 0..TENANTS {
        let request = format!(
            "GET /t{tenant}/db/query?q=SELECT+a+FROM+t HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n"
        );
        let answer = crate::clients::connections::send_and_read(&address, request.as_bytes()).await;
        let answer = String::from_utf8(answer).unwrap();
        assert!(answer.contains(&format!("[[{tenant}]]")), "{answer}");
    }
    assert_eq!(number(&mut connection, "SELECT a FROM t").await, 0);
}

/// A leader that is out of descriptors cannot accept clients, so it transfers leadership.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_descriptors_hands_over() {
    let mut cluster = Cluster::start(3).await;
    cluster.follower().await;
    cluster.settled().await;
    cluster.node(1).limit_descriptors(8);
    let leader = cluster.leader_among(&[2, 3]).await;
    create(&cluster.node(leader).address.clone(), 0..1).await;
}
