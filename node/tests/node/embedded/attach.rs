//! Attached databases under replication: commit wait, follower reads, failover, import and deletion.

use ferrolite_client::{ImportOptions, Session, Staleness};
use ferrolite_node::{Node, Options};

use super::{Site, take_leader};
use crate::support::eventually;

const ATTACH: &str = "ATTACH other AS aux";
const READ: &str = "SELECT max(a) FROM aux.t";

/// Repeats an idempotent write until it is acknowledged.
async fn write(node: &Node, database: &str, sql: &str) {
    let client = node.client(database);
    eventually(sql, async || client.execute(sql, ()).await.ok()).await;
}

async fn create_tables(node: &Node) {
    for database in ["app", "other"] {
        write(
            node,
            database,
            "CREATE TABLE IF NOT EXISTS t AS SELECT 0 AS a",
        )
        .await;
    }
}

async fn session(node: &Node, database: &str, sql: &str) -> Session {
    eventually(sql, async || {
        let mut session = node.client(database).session().await.ok()?;
        session.execute(sql, ()).await.ok().map(|_| session)
    })
    .await
}

async fn alone(options: Options) -> (Site, Node) {
    let site = Site::new();
    let node = site
        .builder(0)
        .options(options)
        .bootstrap()
        .start()
        .await
        .unwrap();
    create_tables(&node).await;
    (site, node)
}

#[tokio::test(flavor = "multi_thread")]
async fn attachments_follow_imports_and_deletion() {
    let (_site, node) = alone(Options::default()).await;
    let (client, mut file) = (node.client("app"), Vec::new());
    client.export_to("other", &mut file, drop).await.unwrap();
    let mut reader = session(&node, "app", ATTACH).await;
    // Without the attachment, these would move to shared sessions.
    for number in 1..40 {
        write(&node, "other", &format!("UPDATE t SET a = {number}")).await;
        assert_eq!(reader.query_one::<i64>(READ, ()).await.unwrap(), number);
        reader
            .execute("INSERT INTO t SELECT a FROM aux.t", ())
            .await
            .unwrap();
    }
    let mut open = session(&node, "app", &format!("{ATTACH}; BEGIN; {READ}")).await;
    let options = ImportOptions {
        database: "other".to_owned(),
        page_size: 4096,
        pages: file.len() as u64 / 4096,
        replace: true,
    };
    client.import(&options, &file[..], drop).await.unwrap();
    assert_eq!(reader.query_one::<i64>(READ, ()).await.unwrap(), 0);
    let error = open.query_one::<i64>(READ, ()).await.unwrap_err();
    assert!(error.to_string().contains("lost its snapshot"), "{error}");
    open.execute("ROLLBACK", ()).await.unwrap();
    assert_eq!(open.query_one::<i64>(READ, ()).await.unwrap(), 0);

    let deletion = open.execute("BEGIN IMMEDIATE; PRAGMA aux.delete_database", ());
    let error = deletion.await.unwrap_err();
    assert!(
        error.to_string().contains("only the main database"),
        "{error}"
    );
    open.execute("COMMIT", ()).await.unwrap();

    client.drop_database("other").await.unwrap();
    create_tables(&node).await;
    let error = reader.query_one::<i64>(READ, ()).await.unwrap_err();
    assert!(error.to_string().contains("other was deleted"), "{error}");
    let own = reader.query_one::<i64>("SELECT max(a) FROM t", ()).await;
    assert_eq!(own.unwrap(), 39);
    reader
        .execute(&format!("DETACH aux; {ATTACH}; {READ}"), ())
        .await
        .unwrap();
}

/// Each write holds its own lock while it waits for the commits of the other database, whose schema changes too.
#[tokio::test(flavor = "multi_thread")]
async fn mutual_copies_do_not_deadlock() {
    let (_site, node) = alone(Options::default()).await;
    let copy = async |to: &str, from: &str| {
        let mut session = session(&node, to, &format!("ATTACH {from} AS aux")).await;
        for nth in 2..50 {
            let done = session
                .execute(&format!("INSERT INTO t {READ}"), ())
                .await
                .unwrap();
            assert_eq!((done.rows_affected, done.last_insert_id), (1, nth));
            if nth % 5 == 0 {
                session
                    .execute(&format!("CREATE TABLE t{nth} AS {READ}"), ())
                    .await
                    .unwrap();
            }
        }
        let client = node.client(to);
        client
            .query_one::<i64>("SELECT count(*) FROM t", ())
            .await
            .unwrap()
    };
    assert_eq!(
        tokio::join!(copy("app", "other"), copy("other", "app")),
        (49, 49)
    );
}

/// An idle transaction cannot retain the log of an attached database, even if it writes to its own.
#[tokio::test(flavor = "multi_thread")]
async fn stalled_snapshots_are_revoked() {
    let mut options = Options::default();
    options.checkpoint_bytes = 1 << 20;
    options.reader_log_bytes = 1 << 20;
    options.idle_transaction = super::TIMEOUT;
    options.idle_writer = super::TIMEOUT;
    let (_site, node) = alone(options).await;
    let mut stalled = session(
        &node,
        "app",
        &format!("{ATTACH}; BEGIN; INSERT INTO t {READ}"),
    )
    .await;
    let mut writer = session(&node, "app", "PRAGMA busy_timeout = 1").await;
    let deleted = eventually("the write lock is released", async || {
        write(&node, "other", "UPDATE t SET a = randomblob(500000)").await;
        writer.execute("DELETE FROM t", ()).await.ok()
    });
    assert_eq!(deleted.await.rows_affected, 1);
    let error = stalled.execute("COMMIT", ()).await.unwrap_err();
    assert!(error.to_string().contains("too old"), "{error}");
    stalled.execute(READ, ()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_reads_survive_failover() {
    let site = Site::new();
    let mut nodes = site.start_all().await;
    create_tables(&nodes[0]).await;
    let mut leader = Some(take_leader(&mut nodes).await);
    let mut readers = Vec::new();
    for node in &nodes {
        let reader = eventually("a follower attaches", async || {
            let client = node.client("app").stale(Staleness::Unlimited);
            let mut session = client.session().await.ok()?;
            let sql = format!("PRAGMA ferrolite_staleness = 0; {ATTACH}");
            session.execute(&sql, ()).await.ok()?;
            (session.address() == node.address()).then_some(session)
        });
        readers.push(reader.await);
    }
    for number in 1..10 {
        if let Some(leader) = leader.take_if(|_| number == 5) {
            site.stop(leader).await;
        }
        let sql = format!("UPDATE t SET a = {number}; CREATE TABLE IF NOT EXISTS t{number}(a)");
        write(&nodes[0], "other", &sql).await;
        for reader in &mut readers {
            let read = async || reader.query_one::<i64>(READ, ()).await.ok();
            assert_eq!(eventually("a follower reads", read).await, number);
        }
    }
}

/// Without a quorum, no rows and no row count show a write to the attached database.
#[tokio::test(flavor = "multi_thread")]
async fn uncommitted_writes_are_not_shown() {
    let site = Site::new();
    let mut nodes = site.start_all().await;
    create_tables(&nodes[0]).await;
    let leader = take_leader(&mut nodes).await;
    let mut writer = session(&leader, "other", "SELECT 1").await;
    // A stale read needs no confirmation of leadership, which would hide a missing wait.
    let stale = format!("PRAGMA ferrolite_staleness = unlimited; {ATTACH}");
    let mut reader = session(&leader, "app", &stale).await;
    let mut copier = session(&leader, "app", ATTACH).await;
    for node in nodes {
        site.stop(node).await;
    }
    let read = async {
        while let Ok(value) = reader.query_one::<i64>(READ, ()).await {
            assert_eq!(value, 0);
            if !leader.is_serving() {
                break;
            }
        }
        std::future::pending::<()>().await;
    };
    let copy = async {
        // The count of a statement in a transaction normally does not wait.
        let sql = "BEGIN; UPDATE t SET a = 2 WHERE EXISTS (SELECT 1 FROM aux.t WHERE a = 1)";
        if let Ok(done) = copier.execute(sql, ()).await {
            assert_eq!(done.rows_affected, 0);
        }
    };
    tokio::select! {
        biased;
        written = writer.execute("UPDATE t SET a = 1", ()) => drop(written.unwrap_err()),
        _ = async { tokio::join!(read, copy) } => {}
    }
}
