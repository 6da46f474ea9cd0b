//! Tests of which responses wait for a transaction that no quorum has stored yet.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use ferrolite_consensus::{Member, Role};
use ferrolite_wire::{ErrorCode, Value};

use super::slow_disk::Gate;
use super::write_path::bootstrap;
use super::{session, sum};
use crate::node::Node;
use crate::node::testing::TestCluster;
use crate::options::Options;
use crate::sessions::client_database::ClientDatabase;
use crate::sessions::internal_queries::query;

const SCHEMA: &str = "CREATE TABLE t(n); INSERT INTO t VALUES (1); CREATE TABLE other(n); INSERT INTO other VALUES (7);
    CREATE TABLE wide(id INTEGER PRIMARY KEY, n, padding); INSERT INTO wide SELECT value, 0, zeroblob(900) FROM generate_series(1, 40);
    CREATE VIEW constant AS SELECT 1";

/// Returns whether the last statement of `sql` must wait for `write`, after the session has run all of them `warm_ups` times.
async fn waits(node: &Node, gate: &Gate, write: &str, sql: &[&str], warm_ups: usize) -> bool {
    let name = format!(
        "db{:x}",
        crc32fast::hash(format!("{write}{sql:?}{warm_ups}").as_bytes())
    );
    let mut writer = session(node, &name, SCHEMA).await;
    let mut reader = session(node, &name, "SELECT 1").await;
    let database = Arc::clone(&reader.session().unwrap().database);
    let (last, first) = sql.split_last().unwrap();
    let run = async |reader: &mut ClientDatabase, statements: &[&str]| {
        for sql in statements {
            reader.exec_text(sql, Vec::new()).await.unwrap();
        }
    };
    for _ in 0..warm_ups {
        run(&mut reader, first).await;
        drop(query(&mut reader, last, Vec::new()).await);
        drop(reader.exec_text("ROLLBACK", Vec::new()).await);
    }
    let before = database.observable();
    gate.close();
    let write = write.to_owned();
    let written = tokio::spawn(async move { writer.exec_text(&write, Vec::new()).await.map(drop) });
    while database.observable() == before {
        tokio::task::yield_now().await;
    }
    run(&mut reader, first).await;
    let waits = {
        let mut read = pin!(query(&mut reader, last, Vec::new()));
        let mut context = Context::from_waker(Waker::noop());
        loop {
            if read.as_mut().poll(&mut context).is_ready() {
                break false;
            }
            // The writer waits too.
            if database.commits.waiting() > 1 {
                break true;
            }
            tokio::task::yield_now().await;
        }
    };
    assert!(!written.is_finished());
    gate.open();
    written.await.unwrap().unwrap();
    waits
}

#[tokio::test]
async fn a_query_waits_only_for_what_it_can_depend_on() {
    const UPDATE: &str = "UPDATE t SET n = 2";
    const WIDE: &str = "UPDATE wide SET n = 1 WHERE id = 1";
    const BEGIN: &str = "BEGIN IMMEDIATE";
    let cases: &[(&str, &[&str], bool)] = &[
        (UPDATE, &["SELECT n FROM other"], false),
        (UPDATE, &[BEGIN, "SELECT n FROM other"], false),
        (
            UPDATE,
            &[BEGIN, "UPDATE other SET n = 8", "SELECT n FROM other"],
            false,
        ),
        (WIDE, &[BEGIN, "SELECT n FROM wide WHERE id = 40"], false),
        (WIDE, &[BEGIN, "SELECT n FROM wide WHERE id = 1"], true),
        (UPDATE, &["SELECT n FROM t"], true),
        ("DELETE FROM t", &["SELECT 1 FROM t"], true),
        // The page is in the session's cache, or has only influenced what is there.
        (
            UPDATE,
            &[BEGIN, "UPDATE t SET n = 0 WHERE n = 9", "SELECT n FROM t"],
            true,
        ),
        (
            UPDATE,
            &[
                BEGIN,
                "UPDATE other SET n = (SELECT n FROM t)",
                "SELECT n FROM other",
            ],
            true,
        ),
        (
            UPDATE,
            &[BEGIN, "DELETE FROM t WHERE n = 2", "SELECT changes()"],
            true,
        ),
        (UPDATE, &[BEGIN, "SELECT n FROM other", "COMMIT"], true),
        (
            UPDATE,
            &["SELECT abs(-9223372036854775807 - 1 + n - n) FROM other"],
            true,
        ),
        ("DROP VIEW constant", &["SELECT * FROM constant"], true),
        (
            "CREATE VIEW later AS SELECT 5",
            &["SELECT * FROM later"],
            true,
        ),
        (
            "ALTER TABLE other ADD m DEFAULT 3",
            &["SELECT * FROM other"],
            true,
        ),
        (
            "PRAGMA user_version = 4",
            &["SELECT * FROM pragma_user_version"],
            true,
        ),
    ];
    let (directory, gate) = (tempfile::tempdir().unwrap(), Gate::new("ferrolite-log"));
    let node = bootstrap(Node::builder(1, "127.0.0.1:0", directory.path()), &gate).await;
    for &(write, sql, expected) in cases {
        // A query that is repeated runs in a shared session.
        for warm_ups in [0, 5] {
            let waits = waits(&node, &gate, write, sql, warm_ups).await;
            assert_eq!(
                waits, expected,
                "{sql:?} after {write}, {warm_ups} warm-ups"
            );
        }
    }
    node.stop().await;
}

/// The session's own pages stay in its cache, although it has given up waiting for their commit.
#[tokio::test]
async fn a_query_waits_for_an_abandoned_commit_of_its_own_session() {
    let (directory, gate) = (tempfile::tempdir().unwrap(), Gate::new("ferrolite-log"));
    let node = bootstrap(Node::builder(1, "127.0.0.1:0", directory.path()), &gate).await;
    let mut client = session(&node, "main", SCHEMA).await;
    let database = Arc::clone(&client.session().unwrap().database);
    let mut context = Context::from_waker(Waker::noop());
    query(&mut client, "SELECT n FROM t", Vec::new())
        .await
        .unwrap();
    client
        .exec_text("BEGIN; UPDATE t SET n = 2", Vec::new())
        .await
        .unwrap();
    let before = database.observable();
    gate.close();
    assert!(
        pin!(client.exec_text("COMMIT", Vec::new()))
            .poll(&mut context)
            .is_pending()
    );
    assert_eq!(database.observable(), before + 1);
    let mut read = pin!(query(&mut client, "SELECT n FROM t", Vec::new()));
    assert!(read.as_mut().poll(&mut context).is_pending());
    gate.open();
    assert_eq!(read.await.unwrap(), [[Value::Integer(2)]]);
    node.stop().await;
}

/// A leader that has not noticed the loss of its majority must not confirm the read of a node that adds no vote.
#[tokio::test(flavor = "multi_thread")]
async fn a_standby_and_a_leader_confirm_no_read() {
    let options = Options {
        absence: Duration::from_secs(3600),
        ..Options::default()
    };
    let cluster = TestCluster::start_with(4, move |it| it.options(options.clone()));
    let mut cluster = cluster.await.unwrap();
    let leader = cluster.leader().await;
    session(leader, "main", "CREATE TABLE t AS SELECT 1 AS n").await;
    let leader = leader.id();
    let mut status = cluster.node(4).handle.status.clone();
    let standby = |it: &Member| it.role == Role::Standby;
    let members = status.wait_for(|it| it.members().iter().any(standby));
    let members = members.await.unwrap().members().to_vec();
    let standby = members.iter().find(|it| standby(it)).unwrap().id;
    let linearizable = "PRAGMA ferrolite_staleness = 0";
    let mut reader = session(cluster.node(standby), "main", linearizable).await;
    assert_eq!(sum(&mut reader).await, Value::Integer(1));

    for id in (1..=4).filter(|id| ![leader, standby].contains(id)) {
        cluster.stop(id).await;
    }
    let read = query(&mut reader, "SELECT n FROM t", Vec::new()).await;
    assert_eq!(read.unwrap_err().code, ErrorCode::BUSY_TOO_STALE);
}
