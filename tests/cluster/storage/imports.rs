//! Import of external SQLite files, and backups from followers.
//!
//! An import stores exactly the contents of the file, or it is rejected and changes nothing. An unusable database that
//! an earlier release imported without validation can be exported and replaced.

use std::path::Path;
use std::process::{Command, Output};

use ferrolite_client::{Client, params};
use ferrolite_wire::{Request, Response};

use crate::harness::{Cluster, RawConnection, files, finished, program, text};
use crate::storage::deletion::{gone_from, names};

const PAGE: usize = 4096;

async fn import(servers: &str, file: &Path, name: &str) -> Output {
    let mut command = program();
    command.arg("import").arg(file);
    command.args(["--replace", "--database", name, "--servers", servers]);
    finished(&mut command).await
}

fn export(kind: &[&str], servers: &str, name: &str, file: &Path) -> Command {
    let mut command = program();
    command.args(kind).arg(name).arg(file);
    command.args(["--servers", servers]);
    command
}

async fn succeeds(command: &mut Command) {
    let output = finished(command).await;
    assert!(output.status.success(), "{}", text(&output.stderr));
}

async fn count(client: &Client, sql: &str) -> i64 {
    let (number,) = client.query_one::<(i64,)>(sql, params![]).await.unwrap();
    number
}

/// Creates a file with an index that uses an application-defined collation.
fn collated(path: &Path) {
    files::create(
        path,
        &[
            "CREATE TABLE t(a)",
            "INSERT INTO t VALUES (1), (2)",
            "CREATE INDEX own ON t(a COLLATE NOCASE)",
        ],
    );
    let mut bytes = std::fs::read(path).unwrap();
    let at = bytes.windows(6).position(|word| word == b"NOCASE").unwrap();
    bytes[at..at + 6].copy_from_slice(b"SPOKEN");
    std::fs::write(path, bytes).unwrap();
}

/// Creates a file like one from SQLite with `PRAGMA auto_vacuum`, but with a pointer map that was not maintained, as by
/// an engine without auto-vacuum support.
fn auto_vacuum(path: &Path) {
    files::create(
        path,
        &[
            "CREATE TABLE room(a)",
            "CREATE TABLE t(a UNIQUE)",
            "INSERT INTO t VALUES (1), (2), (3)",
            "DROP TABLE room",
        ],
    );
    let mut bytes = std::fs::read(path).unwrap();
    // The only free page is page 2, which becomes the pointer map. The largest root page is 4.
    assert_eq!(bytes[32..40], [0, 0, 0, 2, 0, 0, 0, 1]);
    bytes[32..40].fill(0);
    bytes[52..56].copy_from_slice(&4_u32.to_be_bytes());
    bytes[PAGE..2 * PAGE].fill(0);
    std::fs::write(path, bytes).unwrap();
}

/// A rejected import leaves the database that it was to replace unchanged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_file_changes_nothing() {
    let cluster = Cluster::start(1).await;
    let servers = cluster.addresses().join(",");
    let client = cluster.client().await.with_database("victim");
    client
        .execute("CREATE TABLE kept(a)", params![])
        .await
        .unwrap();
    let own = cluster.root().join("collated.sqlite");
    collated(&own);
    let output = import(&servers, &own, "victim").await;
    let printed = text(&output.stderr);
    assert!(!output.status.success(), "{printed}");
    assert!(
        printed.contains("index own") && printed.contains("--without own;"),
        "{printed}"
    );

    // The remedy in the error message works, also under a new name.
    assert!(!import(&servers, &own, "fresh").await.status.success());
    let mut command = program();
    command.arg("import").arg(&own);
    command.args(["--database", "fresh", "--without", "own"]);
    succeeds(command.args(["--servers", &servers])).await;

    let file = cluster.root().join("latin.sqlite");
    files::create(
        &file,
        &["CREATE TABLE t(a)", "INSERT INTO t VALUES ('cafe')"],
    );
    let mut bytes = std::fs::read(&file).unwrap();
    let at = bytes.windows(4).position(|word| word == b"cafe").unwrap();
    bytes[at + 3] = 0xe9;
    std::fs::write(&file, bytes).unwrap();
    let output = import(&servers, &file, "victim").await;
    let printed = text(&output.stderr);
    assert!(!output.status.success(), "{printed}");
    assert!(
        printed.contains("table t, row 1") && printed.contains("iconv"),
        "{printed}"
    );

    assert_eq!(count(&client, "SELECT count(*) FROM kept").await, 0);

    let mut command = program();
    command.arg("import").arg(&own);
    command.args(["--database", "victim", "--replace", "--without", "own"]);
    succeeds(command.args(["--servers", &servers])).await;
    assert_eq!(count(&client, "SELECT count(*) FROM t").await, 2);
}

/// Starts importing a two-page database as `name`, and sends only its first page.
async fn half(connection: &mut RawConnection, name: &str, page: &[u8]) -> Response {
    let announced = Request::Import {
        name: name.to_owned(),
        page_size: PAGE as u64,
        pages: 2,
        replace: false,
    };
    assert_eq!(connection.call(&announced).await.name(), "EMPTY");
    let pages = Request::ImportPages {
        first_page: 1,
        pages: page.to_vec().into(),
    };
    connection.call(&pages).await
}

/// However an import fails, it leaves nothing in the list of databases or on any node's disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_import_leaves_nothing() {
    let mut cluster = Cluster::start(3).await;
    let (servers, client) = (cluster.addresses().join(","), cluster.client().await);
    client
        .execute("CREATE TABLE t(a)", params![])
        .await
        .unwrap();
    let file = cluster.root().join("two-pages.sqlite");
    files::create(&file, &["CREATE TABLE t(a)"]);
    let page = std::fs::read(&file).unwrap()[..PAGE].to_vec();
    let leader = cluster.leader().await;
    let address = cluster.node(leader).address.clone();

    let mut refused = RawConnection::open(&address).await;
    let answer = half(&mut refused, "refused-at-once", &[b'a'; PAGE]).await;
    assert_eq!(answer.name(), "FAILURE");
    let own = cluster.root().join("collated.sqlite");
    collated(&own);
    assert!(
        !import(&servers, &own, "refused-later")
            .await
            .status
            .success()
    );
    let mut client_gone = RawConnection::open(&address).await;
    let answer = half(&mut client_gone, "client-gone", &page).await;
    assert_eq!(answer.name(), "EMPTY");
    assert_eq!(names(&client).await, ["main"]);
    drop(client_gone);
    for name in ["refused-at-once", "refused-later", "client-gone"] {
        for id in 1..=3 {
            gone_from(&mut cluster, id, name).await;
        }
    }

    let mut deposed = RawConnection::open(&address).await;
    assert_eq!(half(&mut deposed, "deposed", &page).await.name(), "EMPTY");
    cluster.transfer(cluster.follower().await).await;
    assert_eq!(names(&client).await, ["main"]);
    for id in 1..=3 {
        gone_from(&mut cluster, id, "deposed").await;
    }

    let leader = cluster.leader().await;
    let mut killed = RawConnection::open(&cluster.node(leader).address.clone()).await;
    assert_eq!(half(&mut killed, "killed", &page).await.name(), "EMPTY");
    cluster.node(leader).kill();
    cluster.node(leader).start(&[]).await;
    assert_eq!(names(&client).await, ["main"]);
    for id in 1..=3 {
        gone_from(&mut cluster, id, "killed").await;
    }
}

/// Files with `auto_vacuum` can be read, written and exported, and stay valid. This includes files that an earlier
/// release imported unchanged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn auto_vacuum_databases_become_ordinary() {
    let mut cluster = Cluster::start(1).await;
    let file = cluster.root().join("auto.sqlite");
    auto_vacuum(&file);
    let servers = cluster.addresses().join(",");
    let output = import(&servers, &file, "imported").await;
    assert!(output.status.success(), "{}", text(&output.stderr));
    cluster.node(1).terminate().await;
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[18..20].fill(2);
    std::fs::write(cluster.node(1).database("old"), bytes).unwrap();
    files::remove_evidence(&cluster.node(1).directory);
    cluster.node(1).start(&[]).await;
    for name in ["imported", "old"] {
        let client = cluster.client().await.with_database(name);
        assert_eq!(count(&client, "SELECT sum(a) FROM t").await, 6);
        client
            .execute("INSERT INTO t VALUES (randomblob(9000))", params![])
            .await
            .unwrap();
        let copy = cluster.root().join(format!("{name}.copy"));
        // The export checks every page.
        succeeds(&mut export(&["export"], &servers, name, &copy)).await;
        files::assert_sound(&copy);
        assert_eq!(std::fs::read(&copy).unwrap()[52..56], [0; 4]);
    }
}

/// A database that the engine cannot read can still be exported and replaced.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unusable_database_can_be_exported_and_replaced() {
    let mut cluster = Cluster::start(1).await;
    let servers = cluster.addresses().join(",");
    cluster.node(1).terminate().await;
    let own = cluster.root().join("collated.sqlite");
    collated(&own);
    std::fs::copy(&own, cluster.node(1).database("old")).unwrap();
    // Earlier releases allowed such names.
    std::fs::copy(&own, cluster.node(1).database("old?stale")).unwrap();
    files::remove_evidence(&cluster.node(1).directory);
    cluster.node(1).start(&[]).await;
    let client = cluster.client().await.with_database("old");
    let failed = client.query_one::<(i64,)>("SELECT count(*) FROM t", params![]);
    let printed = failed.await.unwrap_err().to_string();
    assert!(
        printed.contains("index own") && printed.contains("--replace"),
        "{printed}"
    );
    ferrolite_pager::validate::erase_unused(&own).unwrap();
    for name in ["old", "old?stale"] {
        let copy = cluster.root().join(format!("{name}.copy"));
        succeeds(&mut export(&["export"], &servers, name, &copy)).await;
        // The copy differs in the two bytes that mark WAL mode.
        let mut bytes = std::fs::read(&copy).unwrap();
        bytes[18..20].fill(2);
        assert!(bytes == std::fs::read(&own).unwrap());
    }

    files::create(&cluster.root().join("new.sqlite"), &["CREATE TABLE t(a)"]);
    let output = import(&servers, &cluster.root().join("new.sqlite"), "old").await;
    assert!(output.status.success(), "{}", text(&output.stderr));
    assert_eq!(count(&client, "SELECT count(*) FROM t").await, 0);
}

/// Followers serve backups, which offloads the leader, and DUMP requests, which dqlite clients send to any node. A
/// backup contains all acknowledged rows.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_give_backups() {
    let mut cluster = Cluster::start(3).await;
    let servers = cluster.addresses().join(",");
    let client = cluster.client().await;
    client
        .execute("CREATE TABLE t(a)", params![])
        .await
        .unwrap();
    for rows in 1..=3 {
        client
            .execute("INSERT INTO t VALUES (randomblob(5000))", params![])
            .await
            .unwrap();
        let copy = cluster.root().join(format!("{rows}.sqlite"));
        succeeds(&mut export(
            &["backup", "--from-follower"],
            &servers,
            "main",
            &copy,
        ))
        .await;
        files::assert_sound(&copy);
        let found = files::query(&copy, "SELECT count(*) FROM t");
        assert_eq!(found, vec![vec![ferrolite_client::Value::from(rows)]]);
    }
    let follower = cluster.follower().await;
    cluster.caught_up(follower).await;
    let address = cluster.node(follower).address.clone();
    let mut connection = RawConnection::open(&address).await;
    let name = "main".to_owned();
    let answer = connection.call(&Request::Dump { name }).await;
    let Response::Files(dumped) = answer else {
        panic!("a follower was asked for a dump, and said {answer:?}");
    };
    let copy = cluster.root().join("dumped.sqlite");
    std::fs::write(&copy, &dumped[0].content).unwrap();
    files::assert_sound(&copy);
}
