//! A node that is built without features fails safe, and works with nodes that have them all. The former runs in a
//! process of its own, because Cargo would unify the features; `tests/minimal/run` builds it and runs these tests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod program;
#[allow(dead_code, reason = "shared with another test program")]
#[path = "../node/support.rs"]
mod support;

use std::path::Path;
use std::time::Duration;

use ferrolite_client::{Builder, Client, Role, Staleness, params};
use ferrolite_node::backup::{Backup, Config, Event, Location, Target};
use ferrolite_node::{Node, Options};
use ferrolite_users::password;
use ferrolite_users::schema::{DATABASE, TABLES};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use self::program::Minimal;
use self::support::{client, eventually, rows};

const ANY_PORT: &str = "127.0.0.1:0";
const TABLE: &str = "CREATE TABLE t(a); INSERT INTO t VALUES (1)";
const NO_USERS: &str = "without the `users` feature";

fn bootstrap(directory: &Path) -> Result<Minimal, String> {
    Minimal::start(1, ANY_PORT, directory, &["--bootstrap"])
}

async fn full(directory: &Path, options: Options) -> Node {
    let builder = Node::builder(1, ANY_PORT, directory).options(options);
    builder.bootstrap().start().await.unwrap()
}

/// Adds a minimal node to the cluster of `first`, as voter 2.
async fn second(first: &Node, directory: &Path) -> Minimal {
    let node = Minimal::start(2, ANY_PORT, directory, &[first.address()]).unwrap();
    let admin = client(first.address()).await;
    eventually("a second voter", async || {
        // The request fails until the node has joined.
        drop(admin.assign(2, Role::Voter).await);
        let members = admin.cluster().await.ok()?;
        let voters = members.iter().filter(|it| it.role == Role::Voter);
        (voters.count() == 2).then_some(())
    })
    .await;
    node
}

async fn transfer(admin: &Client, id: u64) {
    eventually("a leadership transfer", async || {
        admin.transfer(id).await.ok()
    })
    .await;
}

/// Creates the users database, and runs `sql` in the same transaction.
async fn edit_users(address: &str, sql: &str) {
    let users = client(address).await.with_database(DATABASE);
    let script = format!("BEGIN; {}; {sql}; COMMIT", TABLES.join("; "));
    users.execute(&script, params![]).await.unwrap();
}

/// Creates the administrator `root`, whose password is `secret`.
async fn add_administrator(address: &str) {
    let hash = password::hash("secret").unwrap();
    let sql = format!(
        "INSERT INTO user VALUES ('root', '{hash}'); INSERT INTO allowed VALUES ('root', '*', 'admin')"
    );
    edit_users(address, &sql).await;
}

fn root() -> Builder {
    Client::builder().user("root", "secret")
}

async fn count(builder: Builder, address: &str) -> Result<i64, ferrolite_client::Error> {
    let client = builder.servers([address]).connect().await?;
    let client = client.with_database("app");
    client.query_one("SELECT count(*) FROM t", params![]).await
}

async fn assert_refuses_clients(address: &str) {
    for builder in [Client::builder(), root(), Client::builder().token("token")] {
        let error = count(builder, address).await.unwrap_err().to_string();
        assert!(error.contains(NO_USERS), "{error}");
    }
    let anonymous = client(address).await;
    let error = anonymous.remove(1).await.unwrap_err().to_string();
    assert!(error.contains(NO_USERS), "{error}");
}

/// Sends bytes, and returns everything that the node sends before it closes the connection.
async fn exchange(address: &str, request: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request).await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_and_http_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let node = bootstrap(directory.path()).unwrap();
    let alert = exchange(&node.address, &[0x16, 3, 1, 0, 100]).await;
    assert_eq!(alert, ferrolite_tls::NO_TLS);
    let response = exchange(&node.address, b"GET /readyz HTTP/1.1\r\n\r\n").await;
    let response = String::from_utf8(response).unwrap();
    assert!(response.starts_with("HTTP/1.1 501 "), "{response}");
    assert!(response.contains("`http` feature"), "{response}");
    node.stop();
}

/// A directory passes between the builds. Its users stay intact, and only the embedding program gets in meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn a_directory_with_users_is_not_served_anonymously() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = bootstrap(directory.path()).unwrap();
    assert_eq!(node.execute(TABLE), "1");
    // A cluster without users ignores credentials.
    assert_eq!(count(root(), &node.address).await.unwrap(), 1);
    node.stop();

    let node = full(directory.path(), Options::default()).await;
    add_administrator(node.address()).await;
    node.shutdown().await.unwrap();

    let mut node = bootstrap(directory.path()).unwrap();
    assert_refuses_clients(&node.address).await;
    assert_eq!(node.execute("INSERT INTO t VALUES (2)"), "1");
    node.stop();

    let node = full(directory.path(), Options::default()).await;
    assert_eq!(count(root(), node.address()).await.unwrap(), 2);
    count(Client::builder(), node.address()).await.unwrap_err();
    node.stop().await;
}

/// A public key enables authentication even without a user.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_closes_the_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = bootstrap(directory.path()).unwrap();
    assert_eq!(node.execute(TABLE), "1");
    // The base point of Ed25519.
    let key = format!("58{}", "66".repeat(31));
    edit_users(
        &node.address,
        &format!("INSERT INTO public_key VALUES ('issuer', x'{key}')"),
    )
    .await;
    assert_refuses_clients(&node.address).await;
    node.stop();
}

/// Users that another leader creates apply to an open stale reader, and to all clients once the node leads.
#[tokio::test(flavor = "multi_thread")]
async fn replicated_users_close_the_node() {
    let directory = tempfile::tempdir().unwrap();
    let first = full(&directory.path().join("1"), Options::default()).await;
    let mut node = second(&first, &directory.path().join("2")).await;
    assert_eq!(node.execute(TABLE), "1");
    let builder = Client::builder().servers([&node.address]).database("app");
    let stale = builder.connect_stale(Staleness::Unlimited).await.unwrap();
    let read = async || {
        stale
            .query_one::<i64>("SELECT count(*) FROM t", params![])
            .await
    };
    eventually("a stale read", async || read().await.ok()).await;
    add_administrator(first.address()).await;
    let revoked = eventually("a refusal", async || read().await.err()).await;
    assert!(revoked.to_string().contains("not authorized"), "{revoked}");
    let admin = root().servers([first.address()]).connect().await.unwrap();
    transfer(&admin, 2).await;
    assert_refuses_clients(&node.address).await;
    node.stop();
    first.stop().await;
}

#[test]
fn dqlite_files_prevent_a_bootstrap() {
    for name in [
        "metadata1",
        "open-1",
        "0000000000000001-0000000000000009",
        "snapshot-1-1024-5",
    ] {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(name), "data").unwrap();
        for arguments in [&["--bootstrap"][..], &["--bootstrap", ANY_PORT], &[]] {
            let error = Minimal::start(1, ANY_PORT, directory.path(), arguments).err();
            let error = error.expect("the node has started");
            assert!(error.contains("`dqlite-import` feature"), "{error}");
            assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
        }
    }
}

/// The next leader that has a backup continues its history with the writes that it missed.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_survives_a_leader_without_one() {
    let directory = tempfile::tempdir().unwrap();
    let mut config = Config::new(Location::Folder(directory.path().join("bucket")));
    config.delay = Duration::from_millis(100);
    let mut options = Options::default();
    options.backup = Some(config.clone());
    let first = full(&directory.path().join("1"), options).await;
    let app = client(first.address()).await;
    app.change_setting("backup", None).await.unwrap();
    let mut node = second(&first, &directory.path().join("2")).await;
    app.execute(TABLE, params![]).await.unwrap();
    let restore = async || {
        let aside = tempfile::tempdir().unwrap();
        let backup = Backup::open(&config).await.ok()?;
        let archives = backup.catalogue().archives();
        assert!(archives.len() <= 1, "the backup has forked");
        let (cluster, mut progress) = (archives.first()?.cluster(), |_: Event<'_>| {});
        let rebuilt = backup.restore(cluster, None, Target::Last, aside.path(), &mut progress);
        std::fs::read(rebuilt.await.ok()?.file("app").ok()?).ok()
    };
    eventually("the first snapshot", async || restore().await).await;

    transfer(&app, 2).await;
    assert_eq!(node.execute("INSERT INTO t VALUES (2), (3)"), "2");
    transfer(&app, 1).await;
    assert_eq!(node.execute("INSERT INTO t VALUES (4)"), "1");
    assert_eq!(rows(&app).await, [4, 10]);
    let mut expected = Vec::new();
    app.export_to("app", &mut expected, |_| {}).await.unwrap();
    eventually("a complete backup", async || {
        restore().await.filter(|file| *file == expected)
    })
    .await;
    node.stop();
    first.stop().await;
}
