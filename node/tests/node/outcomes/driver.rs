//! The connection for drivers. The Python package tests its behavior during failovers.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use ferrolite_client::driver::run::{Column, ResultPart};
use ferrolite_client::driver::{Driver, Sql};
use ferrolite_client::{Error, Result, Value};
use ferrolite_node::Node;

use crate::support::{client, start};

async fn run(driver: &mut Driver, sql: &str) -> Result<ResultPart> {
    driver.run(&Sql::new(sql), 1, Vec::new()).await
}

async fn cluster(directory: &tempfile::TempDir) -> (Node, Driver, Driver) {
    let node = start(&Node::builder(1, "127.0.0.1:0", directory.path()).bootstrap()).await;
    let client = client(node.address()).await;
    let (mut one, other) = (
        client.driver().await.unwrap(),
        client.driver().await.unwrap(),
    );
    run(&mut one, "CREATE TABLE t(a BOOLEAN UNIQUE)")
        .await
        .unwrap();
    (node, one, other)
}

async fn count(driver: &mut Driver) -> Value {
    let mut part = run(driver, "SELECT count(*) FROM t").await.unwrap();
    part.values.remove(0)
}

/// Polls a future once, which sends its request.
async fn begin<F: Future>(mut future: std::pin::Pin<&mut F>) -> Option<F::Output> {
    poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn results_have_declared_types_exact_values_and_a_summary() {
    let directory = tempfile::tempdir().unwrap();
    let (_node, mut driver, _) = cluster(&directory).await;
    let values = vec![Value::Integer(2), "a\0b".into(), vec![7; 1 << 20].into()];
    let insert = Sql::new("INSERT INTO t VALUES (?)");
    let inserted = driver.run(&insert, 3, values.clone()).await.unwrap();
    let summary = inserted.summary.unwrap();
    assert_eq!((summary.rows_affected, summary.last_insert_id), (3, 3));

    let mut part = run(&mut driver, "SELECT a FROM t ORDER BY rowid")
        .await
        .unwrap();
    let column = Column {
        name: "a".to_owned(),
        declared_type: "BOOLEAN".to_owned(),
    };
    assert_eq!(part.columns, Some(vec![column]));
    let mut found = part.values;
    while part.summary.is_none() {
        part = driver.next().await.unwrap();
        found.append(&mut part.values);
    }
    assert_eq!(found, values);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_run_keeps_the_runs_before_it() {
    let directory = tempfile::tempdir().unwrap();
    let (_node, mut driver, _) = cluster(&directory).await;
    run(&mut driver, "BEGIN").await.unwrap();
    let values = (0..1000).map(|number| Value::Integer(number % 700));
    let insert = Sql::new("INSERT INTO t VALUES (?)");
    let failed = driver.run(&insert, 1000, values.collect()).await;
    assert!(failed.unwrap_err().is_constraint());
    run(&mut driver, "COMMIT").await.unwrap();
    assert_eq!(count(&mut driver).await, Value::Integer(700));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupt_ends_the_wait_for_the_write_lock() {
    let directory = tempfile::tempdir().unwrap();
    let (_node, mut holder, mut waiter) = cluster(&directory).await;
    run(&mut holder, "BEGIN IMMEDIATE").await.unwrap();
    run(&mut waiter, "PRAGMA busy_timeout = 3600000")
        .await
        .unwrap();
    let interrupt = waiter.interrupt().clone();
    {
        let mut waiting = pin!(run(&mut waiter, "BEGIN IMMEDIATE"));
        assert!(begin(waiting.as_mut()).await.is_none());
        interrupt.raise();
        assert!(waiting.await.unwrap_err().is_interrupted());
    }
    assert!(!waiter.in_transaction());
    // The holder still has its transaction, so no timeout has freed the lock.
    run(&mut holder, "INSERT INTO t VALUES (1)").await.unwrap();
    run(&mut holder, "COMMIT").await.unwrap();
    interrupt.clear();
    assert_eq!(count(&mut waiter).await, Value::Integer(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_commit_is_never_reported_as_a_rollback() {
    let directory = tempfile::tempdir().unwrap();
    let (_node, mut driver, _) = cluster(&directory).await;
    for (number, disconnects) in [false, true].into_iter().enumerate() {
        run(&mut driver, "BEGIN").await.unwrap();
        run(&mut driver, &format!("INSERT INTO t VALUES ({number})"))
            .await
            .unwrap();
        let was_answered = begin(pin!(run(&mut driver, "COMMIT"))).await.is_some();
        if disconnects {
            driver.disconnect();
        }
        match run(&mut driver, "COMMIT").await {
            // The first COMMIT was interrupted, and left the transaction open.
            Ok(_) => assert!(!disconnects),
            Err(Error::Server { .. }) => assert!(was_answered),
            Err(error) => assert!(error.is_outcome_unknown(), "{error}"),
        }
        assert!(!driver.in_transaction());
    }
}
