//! Database deletion, which is permanent and applies to all nodes and all clients.

use std::path::{Path, PathBuf};

use ferrolite_client::{Client, Error, ErrorCode, Value, params};
use ferrolite_wire::{Request, Response};

use crate::harness::raw::{RawConnection, exec};
use crate::harness::{Cluster, eventually, files, finished, program, text};

/// A short log makes a node miss entries quickly.
const OPTIONS: [&str; 4] = ["--latency-ms", "50", "--log-mib", "4"];
/// Writes a few MB, which triggers checkpoints.
const FILL: &str = "INSERT INTO t(body) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) \
     SELECT randomblob(4000) FROM n";
const CREATE: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, body BLOB)";
/// The maximum number of fills until the log is truncated.
const MAX_FILLS: u32 = 40;

async fn client_of(cluster: &Cluster, database: &str) -> Client {
    cluster
        .builder()
        .database(database)
        .connect()
        .await
        .unwrap()
}

async fn run(client: &Client, sql: &str) {
    client.execute(sql, params![]).await.unwrap();
}

/// Returns the database names that clients see.
pub async fn names(client: &Client) -> Vec<String> {
    let listed = client.databases().await.unwrap();
    listed.into_iter().map(|database| database.name).collect()
}

/// Returns a node's files of a database: the database file and its auxiliary files.
fn remaining_files(cluster: &mut Cluster, id: u64, database: &str) -> Vec<PathBuf> {
    let file = cluster.node(id).database(database);
    let name = file.file_name().unwrap().to_str().unwrap().to_owned();
    let items = std::fs::read_dir(file.parent().unwrap()).unwrap();
    let paths = items.map(|item| item.unwrap().path());
    let is_of = |path: &PathBuf| {
        path.file_name()
            .unwrap()
            .to_str()
            .unwrap()
            .starts_with(&name)
    };
    paths.filter(is_of).collect()
}

/// Waits until a node has no files of a database.
pub async fn gone_from(cluster: &mut Cluster, id: u64, database: &str) {
    let what = format!("node {id} has nothing of {database}");
    eventually(&what, async || {
        remaining_files(cluster, id, database)
            .is_empty()
            .then_some(())
    })
    .await;
}

/// A deleted database soon disappears from all disks, without further writes. This includes a node that is down for
/// long enough to need a snapshot. A new database of the same name is empty.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn from_every_node() {
    let mut cluster = Cluster::with_options(3, &OPTIONS).await;
    let (main, old) = (cluster.client().await, client_of(&cluster, "old").await);
    let short = client_of(&cluster, "short").await;
    for client in [&main, &old, &short] {
        run(client, CREATE).await;
    }
    run(&old, FILL).await;
    run(&short, FILL).await;
    cluster.settled().await;
    main.drop_database("short").await.unwrap();
    for id in 1..=3 {
        gone_from(&mut cluster, id, "short").await;
    }

    let away = cluster.follower().await;
    cluster.node(away).kill();
    assert!(!remaining_files(&mut cluster, away, "old").is_empty());
    main.drop_database("old").await.unwrap();
    assert_eq!(names(&main).await, ["main"]);
    let deleted = cluster.status(cluster.leader().await).await.unwrap().last;
    let old = client_of(&cluster, "old").await;
    run(&old, "CREATE TABLE new(a)").await;
    let mut filled = 0;
    loop {
        let leader = cluster.leader().await;
        if cluster
            .status(leader)
            .await
            .is_some_and(|status| status.first > deleted)
        {
            break;
        }
        filled += 1;
        assert!(filled < MAX_FILLS, "the log keeps everything");
        run(&main, FILL).await;
    }
    cluster.node(away).start(&[]).await;
    cluster.caught_up(away).await;
    assert!(cluster.node(away).log().contains("receiving a snapshot"));
    cluster.transfer(away).await;
    let tables = "SELECT name FROM sqlite_schema";
    let found: Vec<String> = old.query(tables, params![]).await.unwrap();
    assert_eq!(found, ["new"]);
    main.drop_database("old").await.unwrap();
    cluster.stop().await;
    for id in 1..=3 {
        assert!(
            remaining_files(&mut cluster, id, "old").is_empty(),
            "node {id}"
        );
    }
    let first = cluster.node(1).database("main");
    files::assert_sound(&first);
    for id in 2..=3 {
        files::assert_same(&first, &cluster.node(id).database("main"));
    }
}

/// Returns whether any file under `directory` contains `text`.
fn has_text(directory: &Path, text: &str) -> bool {
    std::fs::read_dir(directory).unwrap().any(|item| {
        let path = item.unwrap().path();
        if path.is_dir() {
            return has_text(&path, text);
        }
        // It may have been removed since it was listed.
        let bytes = std::fs::read(&path).unwrap_or_default();
        bytes
            .windows(text.len())
            .any(|part| part == text.as_bytes())
    })
}

/// The contents of a deleted database soon disappear from all files, including the log, on an idle cluster and on a
/// node that was down at the time. Other databases are unaffected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_trace() {
    const SECRET: &str = "the recipe of the soup";
    let mut cluster = Cluster::start(3).await;
    let (main, doomed) = (cluster.client().await, client_of(&cluster, "doomed").await);
    run(&main, CREATE).await;
    run(&doomed, CREATE).await;
    let insert = format!("INSERT INTO t(body) VALUES ('{SECRET}')");
    run(&doomed, &insert).await;
    run(&main, "INSERT INTO t(body) VALUES ('kept')").await;
    cluster.settled().await;
    let has_secret = |cluster: &mut Cluster, id| has_text(&cluster.node(id).directory, SECRET);
    for id in 1..=3 {
        assert!(has_secret(&mut cluster, id), "node {id}");
    }
    let away = cluster.follower().await;
    cluster.node(away).kill();
    main.drop_database("doomed").await.unwrap();
    run(&main, "INSERT INTO t(body) VALUES ('later')").await;
    for id in cluster.running() {
        let what = format!("node {id} has nothing of it");
        eventually(&what, async || {
            (!has_secret(&mut cluster, id)).then_some(())
        })
        .await;
    }
    assert!(has_secret(&mut cluster, away));
    cluster.node(away).start(&[]).await;
    cluster.caught_up(away).await;
    eventually("nor has the one that was away", async || {
        (!has_secret(&mut cluster, away)).then_some(())
    })
    .await;
    cluster.transfer(away).await;
    let texts: Vec<String> = main.query("SELECT body FROM t", params![]).await.unwrap();
    assert_eq!(texts, ["kept", "later"]);
    cluster.stop().await;
    let first = cluster.node(1).database("main");
    for id in 2..=3 {
        files::assert_same(&first, &cluster.node(id).database("main"));
    }
}

/// If the leader crashes during a deletion, the database exists on all nodes or on none. An acknowledged deletion
/// always takes effect.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn is_atomic_when_the_leader_crashes() {
    let mut cluster = Cluster::start(3).await;
    let main = cluster.client().await;
    for round in 0..4 {
        let name = format!("round{round}");
        let doomed = client_of(&cluster, &name).await;
        run(&doomed, CREATE).await;
        run(&doomed, FILL).await;
        let leader = cluster.leader().await;
        let deleting = tokio::spawn({
            let (main, name) = (main.clone(), name.clone());
            async move { main.drop_database(&name).await }
        });
        // Kill the leader at a different point of the request in each round.
        for _ in 0..round * 50 {
            tokio::task::yield_now().await;
        }
        cluster.node(leader).kill();
        let deleted = deleting.await.unwrap();
        cluster.node(leader).start(&[]).await;
        cluster.caught_up(leader).await;
        let is_there = names(&main).await.contains(&name);
        match deleted {
            Ok(()) => assert!(!is_there),
            // The request was retried on the next leader after the first had completed it.
            Err(Error::Server { code, .. }) if code == ErrorCode::DQLITE_NOTFOUND => {
                assert!(!is_there);
            }
            Err(error) => assert!(error.is_outcome_unknown(), "{error}"),
        }
        if is_there {
            let rows: i64 = doomed
                .query_one("SELECT count(*) FROM t", params![])
                .await
                .unwrap();
            assert_eq!(rows, 1000);
            main.drop_database(&name).await.unwrap();
        }
        for id in 1..=3 {
            gone_from(&mut cluster, id, &name).await;
        }
    }
}

/// Clients that have the database open get one error when it is deleted, and then find a new, empty database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_open_connections() {
    let mut cluster = Cluster::start(3).await;
    let client = client_of(&cluster, "a").await;
    run(&client, CREATE).await;
    let leader = cluster.leader().await;
    let address = cluster.node(leader).address.clone();
    let mut idle = RawConnection::open_database(&address, "a").await;
    let mut writer = RawConnection::open_database(&address, "a").await;
    writer.exec("BEGIN IMMEDIATE").await;
    writer.exec("INSERT INTO t VALUES (1, 'never')").await;
    let follower = cluster.follower().await;
    cluster.caught_up(follower).await;
    let follower = cluster.node(follower).address.clone();
    let mut stale = RawConnection::open_with(&follower, "a", "stale").await;
    assert_eq!(
        stale.query("SELECT count(*) FROM t").await,
        Ok(vec![vec![0.into()]])
    );

    client.drop_database("a").await.unwrap();
    for (connection, sql) in [
        (&mut idle, "INSERT INTO t VALUES (2, '')"),
        (&mut writer, "COMMIT"),
    ] {
        let answer = connection.exec(sql).await;
        let Response::Failure { code, message } = answer else {
            panic!("{sql}: {answer:?}");
        };
        assert_eq!(code, ErrorCode::READONLY_DBMOVED);
        assert!(message.contains("the database a was deleted"), "{message}");
        // The connection is closed, so that no pool reuses it.
        connection.send(&exec("SELECT 1")).await;
        assert!(connection.next().await.is_err());
    }
    eventually("a stale reader is told", async || {
        let answer = stale.query("SELECT count(*) FROM t").await;
        (answer == Err(ErrorCode::DQLITE_NOTFOUND)).then_some(())
    })
    .await;
    let mut reopened = RawConnection::open_database(&address, "a").await;
    assert_eq!(
        reopened.query("SELECT name FROM sqlite_schema").await,
        Ok(vec![])
    );
}

/// dqlite's `PRAGMA delete_database` is supported.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn as_dqlite_does() {
    let mut cluster = Cluster::start(1).await;
    let client = client_of(&cluster, "a").await;
    run(&client, CREATE).await;
    let address = cluster.node(1).address.clone();
    let mut connection = RawConnection::open_database(&address, "a").await;
    let tables = "SELECT count(*) FROM sqlite_schema";
    let count = |rows: i64| Ok(vec![vec![Value::from(rows)]]);

    for refused in ["PRAGMA delete_database", "BEGIN; PRAGMA delete_database"] {
        let answer = connection.exec(refused).await;
        assert!(matches!(answer, Response::Failure { .. }), "{answer:?}");
    }
    connection.exec("ROLLBACK").await;
    connection
        .exec("BEGIN IMMEDIATE; PRAGMA delete_database; ROLLBACK")
        .await;
    connection.exec("BEGIN IMMEDIATE; COMMIT").await;
    assert_eq!(connection.query(tables).await, count(1));

    let whole = "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT;";
    let answer = connection.exec(whole).await;
    assert!(matches!(answer, Response::Result { .. }), "{answer:?}");
    assert_eq!(connection.query(tables).await, count(0));
    assert_eq!(connection.exec(CREATE).await.name(), "RESULT");

    // The same with separate statements: the pragma as a query, and a prepared COMMIT.
    connection.exec("BEGIN IMMEDIATE").await;
    assert_eq!(connection.query("PRAGMA delete_database").await, Ok(vec![]));
    let prepare = Request::Prepare {
        db: 0,
        sql: "COMMIT".to_owned(),
        with_tail: false,
    };
    let Response::Statement { id, .. } = connection.call(&prepare).await else {
        panic!("COMMIT is not prepared");
    };
    let commit = Request::Exec {
        db: 0,
        stmt: id,
        params: Vec::new(),
    };
    assert_eq!(connection.call(&commit).await.name(), "RESULT");
    drop(connection);
    gone_from(&mut cluster, 1, "a").await;
}

/// A database that the engine cannot open can be deleted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn that_cannot_be_opened() {
    let mut cluster = Cluster::with_options(1, &["--log-mib", "1"]).await;
    let (main, broken) = (cluster.client().await, client_of(&cluster, "broken").await);
    run(&broken, CREATE).await;
    super::states::compact(&cluster, 1).await;
    assert!(cluster.node(1).terminate().await.success());
    let file = cluster.node(1).database("broken");
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[..200].fill(0x55);
    std::fs::write(&file, bytes).unwrap();
    // Without the checksums and a recorded state, the corrupt page is accepted as it is.
    crate::harness::files::remove_evidence(&cluster.node(1).directory);
    std::fs::remove_file(format!("{}-sums", file.display())).unwrap();
    cluster.node(1).start(&[]).await;
    assert!(broken.execute("SELECT 1", params![]).await.is_err());
    main.drop_database("broken").await.unwrap();
    gone_from(&mut cluster, 1, "broken").await;
    run(&client_of(&cluster, "broken").await, CREATE).await;
}

/// The `drop` command requires confirmation, or `--yes` in a script, and a misspelt name deletes nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn by_a_command() {
    let mut cluster = Cluster::start(1).await;
    let (main, shop) = (cluster.client().await, client_of(&cluster, "shop").await);
    run(&main, CREATE).await;
    run(&shop, CREATE).await;
    let servers = cluster.addresses().join(",");
    let command = async |words: &[&str]| {
        let mut command = program();
        let output = finished(command.args(words).args(["--servers", &servers])).await;
        let (out, error) = (text(&output.stdout), text(&output.stderr));
        (output.status.code(), out, error)
    };
    let (status, _, error) = command(&["drop", "shpo", "--yes"]).await;
    assert_eq!(status, Some(2));
    assert!(
        error.contains("no database shpo") && error.contains("main, shop"),
        "{error}"
    );
    let (status, _, error) = command(&["drop", "shop"]).await;
    assert_eq!(status, Some(2));
    assert!(error.contains("--yes"), "{error}");
    assert_eq!(names(&main).await, ["main", "shop"]);
    let (status, out, error) = command(&["drop", "shop", "--yes"]).await;
    assert_eq!(
        (status, out.as_str()),
        (Some(0), "shop deleted\n"),
        "{error}"
    );
    assert_eq!(names(&main).await, ["main"]);

    let (status, _, error) = command(&["shell", "main", ".drop main"]).await;
    assert_eq!(status, Some(1));
    assert!(error.contains(".drop 'main' --yes"), "{error}");
    let (status, out, error) = command(&["shell", "main", ".drop main --yes\n.tables"]).await;
    assert_eq!(
        (status, out.as_str()),
        (Some(0), "main deleted\n"),
        "{error}"
    );
    gone_from(&mut cluster, 1, "shop").await;
}

/// A database that was opened by a misspelt name and never written is removed once it is closed. A database with data
/// is closed too, and reopens with its contents.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn that_was_never_written() {
    let mut cluster = Cluster::with_options(1, &["--stale-idle-ms", "100"]).await;
    let main = cluster.client().await;
    run(&main, CREATE).await;
    run(&main, "INSERT INTO t VALUES (1, 'kept')").await;
    let address = cluster.node(1).address.clone();
    let mut misspelt = RawConnection::open_database(&address, "mian").await;
    assert_eq!(misspelt.query("SELECT 1").await, Ok(vec![vec![1.into()]]));
    assert!(!remaining_files(&mut cluster, 1, "mian").is_empty());
    drop((main, misspelt));
    gone_from(&mut cluster, 1, "mian").await;
    let main = cluster.client().await;
    assert_eq!(names(&main).await, ["main"]);
    let kept: String = main
        .query_one("SELECT body FROM t", params![])
        .await
        .unwrap();
    assert_eq!(kept, "kept");
}
