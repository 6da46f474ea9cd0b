//! Databases that are open for stale reads: idle closing, concurrent changes, and expiry of snapshots.
use std::time::Duration;

use ferrolite_client::{ErrorCode, Value, params};
use ferrolite_wire::{Request, Response};

use super::{assert_end, failure, integer, is_done, reader, run};
use crate::harness::raw::query;
use crate::harness::{Cluster, RawConnection, eventually, files, finished, program, text};

/// A database without recent reads is closed to free memory, even if connections stay open. Their prepared statements
/// still work afterwards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_databases_are_closed() {
    let options = ["--latency-ms", "50", "--stale-idle-ms", "300"];
    let mut cluster = Cluster::with_options(3, &options).await;
    let client = cluster.client().await;
    run(&client, "CREATE TABLE t(a INTEGER)").await;
    let follower = cluster.follower().await;
    cluster.caught_up(follower).await;
    let mut quiet = reader(&mut cluster, follower).await;
    let sql = "SELECT count(*) FROM t".to_owned();
    let request = Request::Prepare {
        db: 0,
        sql,
        with_tail: false,
    };
    let Response::Statement { id: stmt, .. } = quiet.call(&request).await else {
        panic!("the statement cannot be prepared");
    };
    let mut busy = reader(&mut cluster, follower).await;
    assert!(is_done(&busy.exec("BEGIN").await));
    assert_eq!(busy.query("SELECT count(*) FROM t").await, Ok(integer(0)));
    for count in 1..4 {
        run(&client, "INSERT INTO t VALUES (1)").await;
        cluster.caught_up(follower).await;
        let run = Request::Query {
            db: 0,
            stmt,
            params: Vec::new(),
        };
        // An open engine receives a transaction slightly after the node has reported it as applied.
        let rows = eventually("the row is visible", async || {
            quiet.send(&run).await;
            Some(quiet.rows().await).filter(|rows| *rows != Ok(integer(count - 1)))
        });
        assert_eq!(rows.await, Ok(integer(count)));
        if count == 1 {
            // An open transaction keeps the database open.
            tokio::time::sleep(Duration::from_millis(1500)).await;
            assert_eq!(cluster.status(follower).await.unwrap().open, ["main"]);
            assert_eq!(busy.query("SELECT count(*) FROM t").await, Ok(integer(0)));
            assert!(is_done(&busy.exec("COMMIT").await));
        }
        eventually("the database is closed", async || {
            let status = cluster.status(follower).await?;
            status.open.is_empty().then_some(())
        })
        .await;
    }
    assert_eq!(busy.query("SELECT count(*) FROM t").await, Ok(integer(3)));
}

/// Prepared statements of readers survive schema changes, VACUUM and the replacement of the whole database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schema_vacuum_and_import() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    run(&client, "CREATE TABLE t(a); CREATE TABLE u(a)").await;
    run(&client, "INSERT INTO t VALUES (1)").await;
    let follower = cluster.follower().await;
    cluster.caught_up(follower).await;
    let address = cluster.node(follower).address.clone();
    let mut newest = RawConnection::open_with(&address, "main", "stale:0").await;
    let sql = "SELECT * FROM t".to_owned();
    let request = Request::Prepare {
        db: 0,
        sql,
        with_tail: false,
    };
    let Response::Statement { id: stmt, .. } = newest.call(&request).await else {
        panic!("the statement cannot be prepared");
    };
    let again = Request::Query {
        db: 0,
        stmt,
        params: Vec::new(),
    };
    let row = |values: &[i64]| {
        Ok(vec![
            values.iter().map(|value| Value::from(*value)).collect(),
        ])
    };
    newest.send(&again).await;
    assert_eq!(newest.rows().await, row(&[1]));
    run(&client, "ALTER TABLE t ADD COLUMN b DEFAULT 2").await;
    newest.send(&again).await;
    assert_eq!(newest.rows().await, row(&[1, 2]));
    // Roll back and then commit a multi-part transaction. Afterwards, VACUUM moves the table's pages.
    for end in ["ROLLBACK", "COMMIT"] {
        let mut transaction = client.transaction().await.unwrap();
        for _ in 0..3 {
            let insert = "INSERT INTO u SELECT randomblob(900) FROM generate_series(1, 2000)";
            transaction.execute(insert, params![]).await.unwrap();
        }
        if end == "COMMIT" {
            transaction.commit().await.unwrap();
        } else {
            transaction.rollback().await.unwrap();
        }
        let count = if end == "COMMIT" { 6000 } else { 0 };
        let rows = newest.query("SELECT count(*) FROM u").await;
        assert_eq!(rows, Ok(integer(count)), "{end}");
    }
    run(&client, "DROP TABLE u").await;
    run(&client, "VACUUM").await;
    newest.send(&again).await;
    assert_eq!(newest.rows().await, row(&[1, 2]));
    let (code, _) = failure(newest.call(&query("SELECT * FROM u")).await);
    assert_eq!(code, ErrorCode::ERROR);
    let checked = newest.query("PRAGMA integrity_check").await;
    assert_eq!(checked, Ok(vec![vec![Value::from("ok")]]));

    // Replace the database with one that has the same table names on different pages.
    let file = cluster.root().join("import.sqlite");
    files::create(
        &file,
        &[
            "CREATE TABLE filler(a)",
            "CREATE TABLE t(a, b, c)",
            "INSERT INTO t VALUES (5, 6, 7)",
        ],
    );
    let servers = cluster.addresses().join(",");
    let mut import = program();
    import.args([
        "import",
        "--servers",
        &servers,
        "--database",
        "main",
        "--replace",
    ]);
    let output = finished(import.arg(&file)).await;
    assert!(output.status.success(), "{}", text(&output.stderr));
    newest.send(&again).await;
    assert_eq!(newest.rows().await, row(&[5, 6, 7]));
    run(&client, "UPDATE t SET c = 8").await;
    newest.send(&again).await;
    assert_eq!(newest.rows().await, row(&[5, 6, 8]));
    assert_end(&mut cluster).await;
}

/// A follower's readers cannot retain the log indefinitely: their snapshots expire when they hold back too much. Other
/// databases on the node are written meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_snapshots_expire() {
    let options = [
        "--latency-ms",
        "50",
        "--log-mib",
        "1",
        "--reader-log-mib",
        "2",
    ];
    let mut cluster = Cluster::with_options(3, &options).await;
    let client = cluster.client().await;
    run(&client, "CREATE TABLE t(a)").await;
    let other = client.with_database("other");
    run(&other, "CREATE TABLE t(a)").await;
    let follower = cluster.follower().await;
    cluster.caught_up(follower).await;
    let mut reader = reader(&mut cluster, follower).await;
    assert!(is_done(&reader.exec("BEGIN").await));
    assert_eq!(reader.query("SELECT count(*) FROM t").await, Ok(integer(0)));
    let seen = cluster.status(follower).await.unwrap().last;
    let mut rows = 0;
    eventually("the log lets go of what the reader has seen", async || {
        run(&client, "INSERT INTO t VALUES (randomblob(100000))").await;
        run(&other, "INSERT INTO t VALUES (randomblob(100000))").await;
        rows += 1;
        let status = cluster.status(follower).await?;
        if cluster
            .node(follower)
            .log()
            .contains("invalidating their snapshots")
        {
            match reader.query("SELECT count(*) FROM t").await {
                Err(code) => assert_eq!(code, ErrorCode::BUSY_SNAPSHOT),
                Ok(found) => assert_eq!(found, integer(0)),
            }
        }
        (status.first > seen).then_some(())
    })
    .await;
    cluster.caught_up(follower).await;
    let refused = reader.query("SELECT count(*) FROM t").await;
    assert_eq!(refused, Err(ErrorCode::BUSY_SNAPSHOT));
    assert!(is_done(&reader.exec("ROLLBACK").await));
    assert_eq!(
        reader.query("SELECT count(*) FROM t").await,
        Ok(integer(rows))
    );
    assert_end(&mut cluster).await;
}
