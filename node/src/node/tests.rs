//! Unit tests of the node.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

mod change_counters;
mod closed_engine;
mod cluster_version;
mod commit_wait;
mod engine_failure;
mod engines;
#[cfg(feature = "http")]
mod health;
mod overlapping_reads;
mod replacement;
pub(super) mod slow_disk;
mod statement_cache;
mod write_path;

use std::sync::Arc;
use std::time::Duration;

use ferrolite_users::Level;
use ferrolite_wire::{ErrorCode, Value};

use super::Node;
use crate::sessions::client_database::{ClientDatabase, OpenOptions};
use crate::sessions::internal_queries::query;

async fn session(node: &Node, name: &str, sql: &str) -> ClientDatabase {
    let options = OpenOptions {
        name,
        level: Level::Write,
        staleness: None,
        busy_timeout: Duration::from_secs(60),
        interrupts: Arc::default(),
    };
    let mut database = ClientDatabase::lazy(&node.handle, options);
    database.exec_text(sql, Vec::new()).await.unwrap();
    database
}

async fn sum(database: &mut ClientDatabase) -> Value {
    let rows = query(database, "SELECT sum(n) FROM t", Vec::new()).await;
    rows.unwrap().remove(0).remove(0)
}

/// A panic aborts the open transactions of its database and loses nothing committed. Other databases are not affected.
#[tokio::test(flavor = "multi_thread")]
async fn a_panic_affects_one_database() {
    let directory = tempfile::tempdir().unwrap();
    let builder = || Node::builder(1, "127.0.0.1:0", directory.path()).bootstrap();
    let node = builder().start().await.unwrap();
    let script = "CREATE TABLE t(n); INSERT INTO t VALUES (1); BEGIN; INSERT INTO t VALUES (10)";
    let mut other = session(&node, "other", script).await;
    let mut neighbour = session(&node, "failing", script).await;
    let mut idle = session(&node, "failing", "SELECT 1").await;

    let mut culprit = session(&node, "failing", "SELECT 1").await;
    let engine = Arc::clone(&culprit.session().unwrap().database);
    let panicked = culprit.run(|_| panic!("a fault of the engine")).await;
    assert_eq!(panicked.unwrap_err().code, ErrorCode::INTERNAL);
    engine.closed().await;

    other.exec_text("COMMIT", Vec::new()).await.unwrap();
    assert_eq!(sum(&mut other).await, Value::Integer(11));
    assert!(neighbour.exec_text("COMMIT", Vec::new()).await.is_err());
    let insert = "INSERT INTO t VALUES (100)";
    idle.exec_text(insert, Vec::new()).await.unwrap();
    assert_eq!(sum(&mut idle).await, Value::Integer(101));

    drop((other, neighbour, idle, culprit, engine));
    node.shutdown().await.unwrap();
    let node = builder().start().await.unwrap();
    let mut reopened = session(&node, "failing", "SELECT 1").await;
    assert_eq!(sum(&mut reopened).await, Value::Integer(101));
}

/// The timeout of one HTTP request neither prevents the reuse of its session nor applies to the next request.
#[tokio::test(flavor = "multi_thread")]
async fn a_reused_session_has_the_default_busy_timeout() {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let node = builder.bootstrap().start().await.unwrap();
    let mut client = session(&node, "app", "CREATE TABLE t(n)").await;
    let default = client.effective_busy_timeout();
    client.set_busy_timeout(Duration::from_millis(3));
    assert_eq!(client.effective_busy_timeout(), Duration::from_millis(3));
    assert!(client.reset_for_reuse());
    assert_eq!(client.effective_busy_timeout(), default);
}
