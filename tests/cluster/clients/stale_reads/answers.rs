//! Follower reads: allowed statements, staleness bounds, uncommitted data, and server selection by the client.
use std::time::{Duration, Instant};

use ferrolite_client::{ErrorCode, StaleClient, Staleness, Value, params};
use ferrolite_wire::{Request, Response};

use super::{failure, integer, is_done, reader, run};
use crate::harness::raw::{open, query};
use crate::harness::{Cluster, RawConnection, eventually, finished, program, text};

/// A follower serves committed data for each way of requesting stale reads, and the latest data with a bound of zero.
/// Other connections and all writes are redirected to the leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_follower_answers() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    run(&client, "CREATE TABLE t(a INTEGER)").await;
    run(&client, "INSERT INTO t VALUES (1)").await;
    let follower = cluster.follower().await;
    cluster.caught_up(follower).await;
    let address = cluster.node(follower).address.clone();
    for (name, vfs) in [
        ("main", "stale"),
        ("main", "stale:60000"),
        ("main?stale", "volatile"),
        ("main?stale=60000", ""),
    ] {
        let mut reader = RawConnection::open_with(&address, name, vfs).await;
        let rows = reader.query("SELECT a FROM t").await;
        assert_eq!(rows, Ok(integer(1)), "{name} {vfs}");
    }
    let mut newest = RawConnection::open_with(&address, "main", "stale:0").await;
    for number in 2..50 {
        let update = "UPDATE t SET a = ?";
        client.execute(update, params![number]).await.unwrap();
        let rows = newest.query("SELECT a FROM t").await;
        assert_eq!(rows, Ok(integer(number)), "a bound of nothing");
    }

    let mut other = RawConnection::open(&address).await;
    let refusals = [
        (open("main", ""), ErrorCode::IOERR_NOT_LEADER),
        (open("main?x=1", ""), ErrorCode::IOERR_NOT_LEADER),
        (open("main?stale=soon", ""), ErrorCode::MISUSE),
        (open("missing", "stale"), ErrorCode::DQLITE_NOTFOUND),
        (open("missing", "stale:0"), ErrorCode::DQLITE_NOTFOUND),
    ];
    for (request, code) in refusals {
        let answer = other.call(&request).await;
        assert_eq!(failure(answer).0, code, "{request:?}");
    }
    assert!(!cluster.node(follower).database("missing").exists());

    let leads_at = cluster.leader().await;
    let leads_at = cluster.node(leads_at).address.clone();
    for sql in [
        "INSERT INTO t VALUES (7)",
        "BEGIN IMMEDIATE",
        "CREATE TABLE u(a)",
        "CREATE TEMP TABLE u(a)",
        "VACUUM",
        "PRAGMA user_version = 7",
    ] {
        let (code, message) = failure(newest.exec(sql).await);
        assert_eq!(code, ErrorCode::IOERR_NOT_LEADER, "{sql}: {message}");
        assert!(message.contains(&leads_at), "{sql}: {message}");
    }
    assert!(is_done(&newest.exec("BEGIN").await));
    let rows = newest.query("SELECT a FROM t").await;
    assert_eq!(rows, Ok(integer(49)));
    let (code, _) = failure(newest.exec("DELETE FROM t").await);
    assert_eq!(code, ErrorCode::IOERR_NOT_LEADER);
    run(&client, "UPDATE t SET a = 50").await;
    assert_eq!(
        newest.query("SELECT a FROM t").await,
        Ok(integer(49)),
        "a snapshot"
    );
    assert!(is_done(&newest.exec("COMMIT").await));
    assert_eq!(newest.query("SELECT a FROM t").await, Ok(integer(50)));
}

/// `PRAGMA ferrolite_staleness` reports and changes the bound, on a follower and on the leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn staleness_pragma() {
    const ASK: &str = "PRAGMA ferrolite_staleness";
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    run(&client, "CREATE TABLE t(a INTEGER)").await;
    let follower = cluster.follower().await;
    let leader = cluster.leader().await;
    cluster.caught_up(follower).await;
    let mut reader = reader(&mut cluster, follower).await;
    let text = |value: &str| Ok(vec![vec![Value::from(value)]]);
    assert_eq!(reader.query(ASK).await, text("unlimited"));
    assert_eq!(
        reader.query("PRAGMA ferrolite_staleness = 500; ").await,
        Ok(integer(500))
    );
    assert!(is_done(
        &reader
            .exec("PRAGMA ferrolite_staleness(700); SELECT 1")
            .await
    ));
    assert_eq!(reader.query(ASK).await, Ok(integer(700)));
    let (code, message) = failure(reader.exec("PRAGMA ferrolite_staleness = soon").await);
    assert_eq!(code, ErrorCode::MISUSE, "{message}");
    assert!(is_done(&reader.exec("BEGIN").await));
    let (code, message) = failure(reader.exec("PRAGMA ferrolite_staleness = off").await);
    assert_eq!(code, ErrorCode::ERROR, "{message}");
    assert!(is_done(&reader.exec("COMMIT").await));

    // The pragma also works as a prepared statement, and earlier prepared statements stay valid.
    let mut prepared = Vec::new();
    for sql in [
        "SELECT count(*) FROM t",
        "PRAGMA ferrolite_staleness = off",
        ASK,
    ] {
        let request = Request::Prepare {
            db: 0,
            sql: sql.to_owned(),
            with_tail: false,
        };
        match reader.call(&request).await {
            Response::Statement { id, params: 0, .. } => prepared.push(id),
            other => panic!("{sql}: {other:?}"),
        }
    }
    let run = |stmt| Request::Query {
        db: 0,
        stmt,
        params: Vec::new(),
    };
    reader.send(&run(prepared[0])).await;
    assert_eq!(reader.rows().await, Ok(integer(0)));
    reader.send(&run(prepared[1])).await;
    assert_eq!(reader.rows().await, text("off"));
    reader.send(&run(prepared[2])).await;
    assert_eq!(reader.rows().await, text("off"));
    reader.send(&run(prepared[0])).await;
    assert_eq!(reader.rows().await, Err(ErrorCode::IOERR_NOT_LEADER));
    assert!(is_done(
        &reader.exec("PRAGMA ferrolite_staleness = unlimited").await
    ));
    reader.send(&run(prepared[0])).await;
    assert_eq!(reader.rows().await, Ok(integer(0)));

    // On the leader, the setting changes only what reads wait for.
    let address = cluster.node(leader).address.clone();
    let mut on_leader = RawConnection::open_database(&address, "main").await;
    assert_eq!(on_leader.query(ASK).await, text("off"));
    assert_eq!(
        on_leader.query("PRAGMA ferrolite_staleness = 0").await,
        Ok(integer(0))
    );
    assert!(is_done(&on_leader.exec("INSERT INTO t VALUES (1)").await));
    assert_eq!(
        on_leader.query("SELECT count(*) FROM t").await,
        Ok(integer(1))
    );
    assert!(is_done(
        &on_leader.exec("PRAGMA ferrolite_staleness = off").await
    ));
    assert!(is_done(&on_leader.exec("INSERT INTO t VALUES (1)").await));
    assert_eq!(
        on_leader.query("SELECT count(*) FROM t").await,
        Ok(integer(2))
    );
}

/// A staleness bound is met, or the read fails in time. Without a leader, the age of a node's state is unknown, so
/// bounded reads start to fail while unbounded ones continue. All reads work again once there is a leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bounds_are_kept() {
    let mut cluster =
        Cluster::with_options(3, &["--latency-ms", "20", "--busy-timeout-ms", "700"]).await;
    let client = cluster.client().await;
    run(&client, "CREATE TABLE t(a INTEGER)").await;
    run(&client, "INSERT INTO t VALUES (1)").await;
    let follower = cluster.follower().await;
    cluster.caught_up(follower).await;
    let address = cluster.node(follower).address.clone();
    let sql = "SELECT a FROM t";
    let mut bounded = RawConnection::open_with(&address, "main", "stale:300").await;
    let mut patient = RawConnection::open_with(&address, "main", "stale:600000").await;
    let mut unlimited = RawConnection::open_with(&address, "main", "stale").await;
    for reader in [&mut bounded, &mut patient, &mut unlimited] {
        assert_eq!(reader.query(sql).await, Ok(integer(1)));
    }
    // A state within the bound is read without contacting other nodes.
    assert!(is_done(
        &patient.exec("PRAGMA ferrolite_staleness = 500000").await
    ));
    for id in (1..=3).filter(|id| *id != follower) {
        cluster.node(id).suspend().await;
    }
    let began = Instant::now();
    let refused = eventually("what is known becomes too old", async || {
        let answer = bounded.call(&query(sql)).await;
        matches!(answer, Response::Failure { .. }).then_some(answer)
    })
    .await;
    let (code, message) = failure(refused);
    assert_eq!(code, ErrorCode::BUSY_TOO_STALE, "{message}");
    assert!(
        message.contains("ms behind the cluster, and the limit is 300 ms"),
        "{message}"
    );
    assert!(began.elapsed() < Duration::from_secs(20));
    let began = Instant::now();
    assert_eq!(bounded.query(sql).await, Err(ErrorCode::BUSY_TOO_STALE));
    let took = began.elapsed();
    assert!(
        took >= Duration::from_millis(650),
        "it waits for the busy timeout: {took:?}"
    );
    for reader in [&mut unlimited, &mut patient] {
        assert_eq!(reader.query(sql).await, Ok(integer(1)));
    }
    for id in (1..=3).filter(|id| *id != follower) {
        cluster.node(id).resume();
    }
    cluster.leader().await;
    eventually("the bound is kept again", async || {
        let rows = bounded.query(sql).await;
        (rows == Ok(integer(1))).then_some(())
    })
    .await;
}

/// The Rust client finds a server to read from, whichever node is the leader and even without a leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_finds_a_server() {
    let mut cluster = Cluster::with_options(3, &["--busy-timeout-ms", "300"]).await;
    let client = cluster.client().await;
    run(&client, "CREATE TABLE t(a INTEGER)").await;
    run(&client, "INSERT INTO t VALUES (1)").await;
    for id in 1..=3 {
        cluster.caught_up(id).await;
    }
    async fn read(client: &StaleClient) -> ferrolite_client::Result<i64> {
        client.query_one("SELECT sum(a) FROM t", params![]).await
    }
    let leader = cluster.leader().await;
    let leads_at = cluster.node(leader).address.clone();
    let newest = client.stale(Duration::ZERO);
    assert_eq!(read(&newest).await.unwrap(), 1);
    assert_ne!(newest.server(), Some(leads_at.clone()), "there are others");
    run(&client, "INSERT INTO t VALUES (2)").await;
    assert_eq!(read(&newest).await.unwrap(), 3);
    let refused = newest
        .session()
        .await
        .unwrap()
        .execute("DELETE FROM t", params![])
        .await;
    let refused = refused.unwrap_err();
    assert!(refused.is_not_leader(), "{refused}");

    // Kill the client's server, and then all nodes but one.
    let address = newest.server().unwrap();
    let used = (1..=3)
        .find(|id| cluster.node(*id).address == address)
        .unwrap();
    cluster.node(used).kill();
    assert_eq!(read(&newest).await.unwrap(), 3);
    cluster.node(used).start(&[]).await;
    cluster.caught_up(used).await;
    for id in (1..=3).filter(|id| *id != used) {
        cluster.node(id).kill();
    }
    let builder = cluster.builder().retry_deadline(Duration::from_secs(3));
    let any = builder
        .clone()
        .connect_stale(Staleness::Unlimited)
        .await
        .unwrap();
    assert_eq!(read(&any).await.unwrap(), 3);
    let listed = any.databases().await.unwrap();
    assert!(
        matches!(&*listed, [only] if only.name == "main"),
        "{listed:?}"
    );
    let bounded = builder
        .connect_stale(Duration::from_millis(100))
        .await
        .unwrap();
    let refused = read(&bounded).await.unwrap_err();
    assert!(
        refused.is_too_stale() && refused.is_retryable(),
        "{refused}"
    );

    let mut shell = program();
    let servers = cluster.addresses().join(",");
    let output = finished(shell.args([
        "shell",
        "--servers",
        &servers,
        "--stale",
        "main",
        "SELECT sum(a) FROM t",
        ".stale",
        ".show",
    ]))
    .await;
    let printed = text(&output.stdout);
    assert!(output.status.success(), "{printed}{}", text(&output.stderr));
    assert!(printed.starts_with("3\nunlimited\n"), "{printed}");
    assert!(
        printed.contains(&format!("    server: {address}\n     stale: unlimited\n")),
        "{printed}"
    );
    let mut shell = program();
    let output = finished(shell.args([
        "shell",
        "--servers",
        &servers,
        "--stale=100",
        "main",
        "SELECT sum(a) FROM t",
    ]))
    .await;
    let printed = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert!(
        printed.contains("too stale") && printed.contains("--stale"),
        "{printed}"
    );
}
