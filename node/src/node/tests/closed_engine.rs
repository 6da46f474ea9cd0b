//! Transactions that an engine has committed, but not submitted before it was closed.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use ferrolite_sql::{Session, Step, WriteLock};
use ferrolite_wire::{ErrorCode, Value};
use tempfile::TempDir;

use super::{session, sum};
use crate::databases::live::LiveDatabase;
use crate::node::Node;
use crate::sessions::failure::Failure;

const INSERT: &str = "INSERT INTO t VALUES (1)";
/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(60);

async fn start() -> (TempDir, Node, Arc<LiveDatabase>) {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let node = builder.bootstrap().start().await.unwrap();
    let mut client = session(&node, "main", "CREATE TABLE t(n)").await;
    let database = Arc::clone(&client.session().unwrap().database);
    (directory, node, database)
}

/// Commits a transaction in the engine. The returned session has not submitted it, and keeps the lock.
fn commit_unsubmitted(database: &LiveDatabase, lock: WriteLock) -> Session {
    let mut session = database.sql.connect().unwrap();
    session.take_write_lock(lock);
    let mut statement = session.prepare(INSERT).unwrap().unwrap();
    assert_eq!(session.step(&mut statement), Ok(Step::Done));
    session
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wait_for_such_a_transaction_ends() {
    for is_deleted in [true, false] {
        let (_directory, node, database) = start().await;
        let lock = database.sql.write_queue().wait(TIMEOUT).unwrap();
        let mut writer = commit_unsubmitted(&database, lock);
        let number = database.observable();
        if is_deleted {
            let deleted = node.handle.delete_database("main".to_owned());
            deleted.await.unwrap();
        } else {
            node.handle.engine_failed(&database, "a test");
        }
        database.closed().await;
        writer.settle(|transaction| {
            node.handle
                .submit(&database, &transaction, None, Vec::new())
        });

        let waited = tokio::time::timeout(TIMEOUT, database.commits.wait(number)).await;
        let failure = Failure::from(waited.unwrap().unwrap_err());
        assert_eq!(failure.code, ErrorCode::IOERR_NOT_LEADER);
        assert_eq!(database.commits.wait(number - 1).await, Ok(()));
    }
}

/// A refusal tells the client to send its write again, which would apply it twice.
#[tokio::test(flavor = "multi_thread")]
async fn the_refusal_does_not_reach_the_previous_writer() {
    for sql in [INSERT, "BEGIN IMMEDIATE; INSERT INTO t VALUES (1); COMMIT"] {
        let (_directory, node, database) = start().await;
        let mut first = session(&node, "main", sql).await;
        first.exec_text(sql, Vec::new()).await.unwrap();
        let queue = database.sql.write_queue();
        let lock = queue.wait(TIMEOUT).unwrap();
        let write = tokio::spawn(async move { first.exec_text(sql, Vec::new()).await.map(drop) });
        while queue.waiting() == 0 {
            tokio::task::yield_now().await;
        }
        // This runs as soon as the first writer releases the lock.
        let (next, (sender, second)) = (Arc::clone(&database), mpsc::channel());
        let _waiter = database.join(false, move |lock| {
            sender.send(commit_unsubmitted(&next, lock)).unwrap();
            next.commits.refuse_from(next.observable());
        });
        drop(lock);
        let written = write.await.unwrap();
        assert!(written.is_ok(), "{sql}: {written:?}");

        node.handle.engine_failed(&database, "a test");
        database.closed().await;
        drop(second.recv_timeout(TIMEOUT).unwrap());
        let mut reader = session(&node, "main", "SELECT 1").await;
        assert_eq!(sum(&mut reader).await, Value::Integer(3));
    }
}
