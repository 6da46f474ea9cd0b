//! A database's feed and grants end with it, by every route.

use std::path::Path;

use ferrolite_client::users::{Level, NewUser};
use ferrolite_client::{ChangesFrom, Client};
use ferrolite_node::{Node, Options};

use super::users::http;
use super::{all, builder, from, told, until_now};
use crate::support::{eventually, start, three};

const PRAGMA: &str = "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT";

/// Creates a database with a feed, and returns a client of it.
async fn followed(node: &Node, name: &str) -> Client {
    let client = node.client(name);
    client.execute("CREATE TABLE t(a, b)", ()).await.unwrap();
    all(client.changes(until_now(ChangesFrom::Now)).await).await;
    client
}

/// Whether a file in the journal of the node `id` has this text.
fn journal_has(root: &Path, id: u64, text: &str) -> bool {
    let files = std::fs::read_dir(root.join(format!("{id}/changes"))).unwrap();
    let mut files = files.flat_map(|file| std::fs::read(file.unwrap().path()));
    files.any(|bytes| bytes.windows(text.len()).any(|it| it == text.as_bytes()))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_erases_an_ended_feed_and_keeps_the_others() {
    let root = tempfile::tempdir().unwrap();
    let nodes = three(|id| builder(id, root.path(), Options::default())).await;
    let other = followed(&nodes[0], "other").await;
    let mut subscriber = other.changes(from(ChangesFrom::Now)).await.unwrap();
    for (number, route) in (0..).zip(["off", "drop", "pragma"]) {
        let client = followed(&nodes[0], route).await;
        let insert = "INSERT INTO t VALUES (?, ?)";
        client.execute(insert, (7, "private")).await.unwrap();
        other.execute(insert, (number, "public")).await.unwrap();
        let event = subscriber.next().await.unwrap().unwrap();
        assert_eq!(told(&event), ("insert", number));
        // Enabling a feed makes every node decode what precedes it.
        followed(&nodes[0], &format!("after {route}")).await;
        let have = |count| {
            (1..=3)
                .filter(|id| journal_has(root.path(), *id, "private"))
                .count()
                == count
        };
        eventually("the row in all journals", async || have(3).then_some(())).await;
        match route {
            "off" => client.end_changes().await.unwrap(),
            "drop" => other.drop_database(route).await.unwrap(),
            _ => drop(client.execute(PRAGMA, ()).await.unwrap()),
        }
        eventually("the row in no journal", async || have(0).then_some(())).await;
        let next = nodes[0].client(route);
        next.execute("CREATE TABLE mine(a)", ()).await.unwrap();
        let events = all(next.changes(until_now(ChangesFrom::First)).await).await;
        assert!(events.is_empty(), "{route}: {events:?}");
    }
    let events = all(other.changes(until_now(ChangesFrom::First)).await).await;
    let events: Vec<_> = events.iter().map(told).collect();
    assert_eq!(events, [0, 1, 2].map(|number| ("insert", number)));
}

/// A webhook or a subscriber can enable the feed between its end and the deletion. A trigger does so here.
#[tokio::test(flavor = "multi_thread")]
async fn a_feed_never_starts_before_the_deletion() {
    let root = tempfile::tempdir().unwrap();
    let builder = builder(1, root.path(), Options::default()).bootstrap();
    let node = start(&builder).await;
    let client = followed(&node, "app").await;
    let keep = "CREATE TRIGGER keep BEFORE DELETE ON followed BEGIN SELECT RAISE(IGNORE); END";
    let switch = node.client("ferrolite.changes");
    switch.execute(keep, ()).await.unwrap();
    let insert = "INSERT INTO t VALUES (1, 'private')";
    client.execute(insert, ()).await.unwrap();
    all(client.changes(until_now(ChangesFrom::First)).await).await;
    assert!(journal_has(root.path(), 1, "private"));
    switch.drop_database("app").await.unwrap();
    let create = "CREATE TABLE mine(a)";
    node.client("app").execute(create, ()).await.unwrap();
    let check = async |node: Node| {
        let first = until_now(ChangesFrom::First);
        let events = all(node.client("app").changes(first).await).await;
        assert_eq!(events.iter().map(told).collect::<Vec<_>>(), [("create", 0)]);
        assert!(!journal_has(root.path(), 1, "private"));
        node.stop().await;
    };
    check(node).await;
    check(start(&builder).await).await;
}

/// A failure halfway, as by a failover, must not leave a feed to the next database of that name.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_outlasts_its_state() {
    let root = tempfile::tempdir().unwrap();
    let node = start(&builder(1, root.path(), Options::default()).bootstrap()).await;
    let client = followed(&node, "app").await;
    let fail = "CREATE TRIGGER fail BEFORE DELETE ON followed BEGIN SELECT RAISE(ABORT, 'no'); END";
    let switch = node.client("ferrolite.changes");
    switch.execute(fail, ()).await.unwrap();
    switch.drop_database("app").await.unwrap_err();
    client.execute("DELETE FROM t", ()).await.unwrap();
    switch.execute("DROP TRIGGER fail", ()).await.unwrap();
    switch.drop_database("app").await.unwrap();
    let followed = switch.query::<String>("SELECT * FROM followed", ()).await;
    assert!(followed.unwrap().is_empty());
}

/// The owner's deletion revokes the very grant that allows it.
#[tokio::test(flavor = "multi_thread")]
async fn grants_end_with_their_database() {
    let root = tempfile::tempdir().unwrap();
    let node = start(&builder(1, root.path(), Options::default()).bootstrap()).await;
    let users = node.client("app").users();
    let administrator = NewUser::new("root").admin();
    users.add(administrator).await.unwrap();
    let owner = NewUser::new("ada").password("ada");
    users.add(owner.grant(Level::Read, "other")).await.unwrap();
    for route in ["drop", "pragma", "http"] {
        users.grant("ada", Level::Admin, route).await.unwrap();
        users.grant("*", Level::Read, route).await.unwrap();
        let owner = Client::builder().servers([node.address()]);
        let owner = owner.user("ada", "ada").database(route);
        let owner = owner.connect().await.unwrap();
        owner.execute("CREATE TABLE t(a)", ()).await.unwrap();
        match route {
            "drop" => owner.drop_database(route).await.unwrap(),
            "pragma" => drop(owner.execute(PRAGMA, ()).await.unwrap()),
            _ => {
                let body = serde_json::json!({"requests": [{"type": "sequence", "sql": PRAGMA}]});
                let answer = http(&node, "ada", "POST /http/v2/pipeline", &body.to_string()).await;
                assert!(!answer.contains("error"), "{answer}");
            }
        }
        let next = node.client(route);
        next.execute("CREATE TABLE t(a)", ()).await.unwrap();
        let refused = owner.query::<i64>("SELECT a FROM t", ()).await.unwrap_err();
        assert!(refused.to_string().contains("not authorized"), "{refused}");
    }
    let listed = users.list().await.unwrap();
    let granted = listed.iter().flat_map(|user| user.permissions.keys());
    assert_eq!(granted.collect::<Vec<_>>(), ["other", "*"]);
    assert!(users.public_permissions().await.unwrap().is_empty());
}
