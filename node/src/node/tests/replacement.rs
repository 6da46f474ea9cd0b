//! Requests that arrive while an import replaces their database.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ferrolite_client::{Client, Error, ImportOptions};
use ferrolite_sql::FunctionKind;
use ferrolite_wire::{ErrorCode, Value};
use tempfile::TempDir;

use super::slow_disk::Gate;
use super::write_path::bootstrap;
use super::{ClientDatabase, Level, OpenOptions, session, sum};
use crate::node::Node;
use crate::options::Options;
use crate::replica::handle::Handle;
use crate::sessions::import::FileUpload;
use crate::sessions::internal_queries::query;
use crate::sessions::staleness::Staleness;
use crate::sessions::waiting::wait_for_write_lock;

/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(60);
/// A request that does not wait has normally failed by then.
const MOMENT: Duration = Duration::from_millis(100);

/// Starts a node with the database `main`, and returns a file in which another table has the root page of its table.
async fn start(busy_timeout: Duration, gate: &Arc<Gate>) -> (TempDir, Node, Vec<u8>) {
    let directory = tempfile::tempdir().unwrap();
    let options = Options {
        busy_timeout,
        ..Options::default()
    };
    let builder = Node::builder(1, "127.0.0.1:0", directory.path()).options(options);
    let node = bootstrap(builder, gate).await;
    session(&node, "main", "CREATE TABLE t(n)").await;
    let source = "CREATE TABLE u AS SELECT 7 AS n; CREATE TABLE t AS SELECT 100 AS n";
    session(&node, "source", source).await;
    let (client, mut file) = (node.client("source"), Vec::new());
    client.export_to("source", &mut file, |_| {}).await.unwrap();
    (directory, node, file)
}

/// The HTTP server drops a request whose client has disconnected, and with it the import's write lock.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_after_a_cancelled_commit_goes_to_the_imported_database() {
    let gate = Gate::new("ferrolite-log");
    let (directory, node, file) = start(TIMEOUT, &gate).await;
    let mut writer = session(&node, "main", "SELECT 1").await;
    let old = Arc::clone(&writer.session().unwrap().database);
    let before = old.observable();
    let mut upload = FileUpload::new(&node.handle).unwrap();
    upload.push(&file).await.unwrap();

    gate.close();
    let import = tokio::spawn(upload.import("main", None, TIMEOUT));
    tokio::task::block_in_place(|| gate.wait_for_sync());
    import.abort();
    assert!(import.await.unwrap_err().is_cancelled());
    let write = tokio::spawn(async move {
        let insert = "INSERT INTO t VALUES (1)";
        writer.exec_text(insert, Vec::new()).await.map(drop)
    });
    while old.observable() == before && !old.sql.is_closed() && !write.is_finished() {
        tokio::task::yield_now().await;
    }
    // A write submits its transaction before it releases the lock.
    drop(wait_for_write_lock(&old, TIMEOUT).await);
    gate.open();
    let written = write.await.unwrap();
    drop(old);

    // The log decides what a restarted node has.
    node.shutdown().await.unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let node = builder.bootstrap().start().await.unwrap();
    let mut reader = session(&node, "main", "SELECT 1").await;
    let other = query(&mut reader, "SELECT n FROM u", Vec::new()).await;
    assert_eq!(other.unwrap(), [[Value::Integer(7)]]);
    written.unwrap();
    assert_eq!(sum(&mut reader).await, Value::Integer(101));
}

const REQUESTS: [&str; 4] = ["statement", "export", "import", "drop"];

async fn send(request: &str, client: &Client, file: &[u8]) -> Result<(), Error> {
    let options = ImportOptions {
        database: "main".to_owned(),
        page_size: 4096,
        pages: file.len() as u64 / 4096,
        replace: true,
    };
    match request {
        "statement" => {
            let mut session = client.with_database("main").session().await?;
            session.execute("DELETE FROM t", ()).await.map(drop)
        }
        "export" => (client.export_to("main", &mut Vec::new(), |_| {}).await).map(drop),
        "import" => client.import(&options, file, |_| {}).await.map(drop),
        _ => client.drop_database("main").await,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_wait_for_the_new_file() {
    let (_directory, node, file) = start(TIMEOUT, &Gate::new("none")).await;
    let client = Client::connect([node.address()]).await.unwrap();
    for request in REQUESTS {
        // Without pages in its engine, the database loses nothing when it is closed.
        send("import", &client, &file).await.unwrap();
        node.handle.registry.block("main");
        let mut sent = pin!(send(request, &client, &file));
        let early = tokio::time::timeout(MOMENT, &mut sent).await;
        assert!(early.is_err(), "{request}: {early:?}");
        node.handle.registry.release("main");
        let late = sent.await;
        assert!(late.is_ok(), "{request}: {late:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wait_ends_with_the_busy_timeout() {
    let (_directory, node, file) = start(Duration::from_millis(20), &Gate::new("none")).await;
    let client = Client::connect([node.address()]).await.unwrap();
    node.handle.registry.block("main");
    for request in REQUESTS {
        let error = send(request, &client, &file).await.unwrap_err();
        let is_busy = matches!(error, Error::Server { code, .. } if code == ErrorCode::BUSY);
        assert!(is_busy, "{request}: {error}");
    }
}

/// A read may have run, or its node may have been paused, for longer than the busy timeout when its engine is closed.
#[tokio::test(flavor = "multi_thread")]
async fn a_stale_read_is_repeated_after_its_deadline() {
    let directory = tempfile::tempdir().unwrap();
    let doomed = Arc::new(Mutex::new(None::<Handle>));
    let pending = Arc::clone(&doomed);
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let builder = builder.function("reopens", 0, FunctionKind::Volatile, move |_| {
        let handle = pending.lock().unwrap().take();
        let handle = handle.inspect(|it| {
            it.registry.block("main");
            it.registry.release("main");
        });
        Ok(i64::from(handle.is_some()))
    });
    let node = builder.bootstrap().start().await.unwrap();
    session(&node, "main", "CREATE TABLE t(n)").await;
    let options = OpenOptions {
        name: "main",
        level: Level::Read,
        staleness: Some(Staleness::Unlimited),
        busy_timeout: Duration::ZERO,
        interrupts: Arc::default(),
    };
    let mut reader = ClientDatabase::lazy(&node.handle, options);
    *doomed.lock().unwrap() = Some(node.handle.clone());
    // The first run ends only with its engine.
    let sql = "WITH RECURSIVE c(i) AS (SELECT reopens() UNION ALL SELECT i FROM c WHERE i) SELECT count(*) FROM c";
    let rows = query(&mut reader, sql, Vec::new()).await;
    assert_eq!(rows.unwrap(), [[Value::Integer(1)]]);
    assert!(doomed.lock().unwrap().is_none());
}
