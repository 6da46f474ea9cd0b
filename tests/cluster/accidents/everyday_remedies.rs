//! The cases of the [table of remedies](super::remedies) in which no file is damaged: errors of clients, and wrong options.

use std::net::TcpListener;
use std::time::Duration;

use ferrolite_client::{Client, Session, params};

use super::deployment::{Access, Deployment, manual};
use super::remedies::{BOTH, Case, THREE, assert_says, remove};
use crate::harness::eventually;

#[rustfmt::skip]
pub const CASES: &[Case] = &[
    ("client: locked",            BOTH,  |it| Box::pin(locked(it))),
    ("client: read, then wrote",  BOTH,  |it| Box::pin(outdated_transaction(it))),
    ("client: too large",         BOTH,  |it| Box::pin(too_large(it))),
    ("client: foreign key",       BOTH,  |it| Box::pin(foreign_key_action(it))),
    ("client: stale connection",  THREE, |it| Box::pin(write_in_stale_mode(it))),
    ("client: database deleted",  BOTH,  |it| Box::pin(deleted_database(it))),
    ("client: database exists",   BOTH,  |it| Box::pin(existing_database(it))),
    ("client: not authorized",    BOTH,  |it| Box::pin(missing_permission(it))),
    ("client: slow query",        BOTH,  |it| Box::pin(slow_query(it))),
    ("start: port in use",        BOTH,  |it| Box::pin(port_in_use(it))),
    ("start: backup forgotten",   BOTH,  |it| Box::pin(forgotten_backup(it))),
    ("start: majority down",      THREE, |it| Box::pin(majority_down(it))),
    ("start: second cluster",     THREE, |it| Box::pin(second_cluster(it))),
    ("start: directory moved",    BOTH,  |it| Box::pin(moved_directory(it))),
];

/// Checks that the troubleshooting page has this remedy beside the message.
#[track_caller]
fn assert_advises(message: &str, remedy: &str) {
    assert_says(&manual("troubleshooting.md", message), remedy);
}

async fn client(site: &Deployment, database: &str) -> Client {
    let mut builder = Client::builder().servers(site.servers().split(','));
    if site.access != Access::Open {
        builder = builder.token(site.token.clone());
    }
    builder.database(database).connect().await.unwrap()
}

async fn session(site: &Deployment, database: &str) -> Session {
    client(site, database).await.session().await.unwrap()
}

async fn run(session: &mut Session, sql: &str) {
    session.execute(sql, params![]).await.unwrap();
}

async fn fails(session: &mut Session, sql: &str, message: &str) {
    let error = session.execute(sql, params![]).await.unwrap_err();
    assert_says(&error.to_string(), message);
}

async fn locked(site: &mut Deployment) {
    site.insist("ferrolite settings set busy-timeout-ms 50")
        .await;
    let (mut holder, mut other) = (session(site, "b").await, session(site, "b").await);
    run(&mut holder, "BEGIN IMMEDIATE").await;
    fails(&mut other, "CREATE TABLE u(a)", "database is locked").await;
    assert_advises("held the write lock for longer", "Find its transaction");
    run(&mut holder, "COMMIT").await;
    run(&mut other, "CREATE TABLE u(a)").await;
}

async fn outdated_transaction(site: &mut Deployment) {
    const INSERT: &str = "INSERT INTO u VALUES (1)";
    let (mut reader, mut other) = (session(site, "b").await, session(site, "b").await);
    run(&mut other, "CREATE TABLE u(a)").await;
    run(&mut reader, "BEGIN").await;
    run(&mut reader, "SELECT * FROM u").await;
    run(&mut other, INSERT).await;
    fails(&mut reader, INSERT, "database is locked").await;
    assert_advises(
        "read, then tried to write",
        "Retry it with `BEGIN IMMEDIATE`",
    );
    for sql in [
        "ROLLBACK",
        "BEGIN IMMEDIATE",
        "SELECT * FROM u",
        INSERT,
        "COMMIT",
    ] {
        run(&mut reader, sql).await;
    }
}

async fn too_large(site: &mut Deployment) {
    let insert =
        |rows| format!("INSERT INTO u SELECT randomblob(400000) FROM generate_series(1, {rows})");
    site.insist("ferrolite settings set max-transaction-mib 2")
        .await;
    site.sql_in("b", "CREATE TABLE IF NOT EXISTS u(a)").await;
    let mut writer = session(site, "b").await;
    fails(&mut writer, &insert(8), "transaction too large").await;
    assert_advises(
        "`transaction too large`",
        "Split it, or raise `--max-transaction-mib`",
    );
    run(&mut writer, &insert(4)).await;
    run(&mut writer, &insert(4)).await;
    site.insist("ferrolite settings set max-transaction-mib 8")
        .await;
    site.sql_in("b", &insert(8)).await;
}

async fn foreign_key_action(site: &mut Deployment) {
    let tables =
        "CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p REFERENCES p ON DELETE CASCADE);
        INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1), (2)";
    site.sql_in("b", tables).await;
    let refused = site.output(&["shell", "b", "DELETE FROM p"]).await;
    assert_says(
        &String::from_utf8_lossy(&refused.stderr),
        "FOREIGN KEY action refused",
    );
    assert_advises("FOREIGN KEY action refused", "`PRAGMA foreign_keys`");
    for (setting, id, children) in [("OFF", 1, "2"), ("ON", 2, "1")] {
        let sql = format!(
            "PRAGMA foreign_keys = {setting}; DELETE FROM p WHERE id = {id}; SELECT count(*) FROM c"
        );
        assert_eq!(site.sql_in("b", &sql).await, children);
    }
}

async fn write_in_stale_mode(site: &mut Deployment) {
    const WRITE: &str = "CREATE TABLE IF NOT EXISTS u(a)";
    // The leader accepts writes in stale mode.
    let error = eventually("a session on a follower", async || {
        let stale = client(site, "app").await.stale(Duration::from_secs(60));
        let mut session = stale.session().await.ok()?;
        session.execute(WRITE, params![]).await.err()
    });
    assert_says(&error.await.to_string(), "is for stale reads");
    assert_advises("is for stale reads", "Use another connection");
    run(&mut session(site, "app").await, WRITE).await;
}

async fn deleted_database(site: &mut Deployment) {
    let mut old = session(site, "b").await;
    run(&mut old, "CREATE TABLE u(a)").await;
    site.run("ferrolite drop b --yes").await;
    fails(&mut old, "INSERT INTO u VALUES (1)", "deleted").await;
    assert_advises("| 1032 |", "Reconnect");
    run(&mut session(site, "b").await, "CREATE TABLE u(a)").await;
}

async fn existing_database(site: &mut Deployment) {
    let file = site.cluster.root().join("app.sqlite");
    site.run(&format!("ferrolite export app {}", file.display()))
        .await;
    let import = format!("ferrolite import {}", file.display());
    assert_says(
        &site.try_run(&format!("{import} app")).await.1,
        "already exists",
    );
    assert_advises(
        "NAME already exists",
        "Import with `--replace` or under another name",
    );
    site.run(&format!("{import} app --replace")).await;
    site.run(&format!("{import} b")).await;
}

async fn missing_permission(site: &mut Deployment) {
    if site.access == Access::Open {
        return;
    }
    let user = site.run("ferrolite user add reader --read b --token").await;
    let administrator = std::mem::replace(&mut site.token, user.clone());
    let refused = site.output(&["shell", "app", "SELECT 1"]).await;
    assert_says(&String::from_utf8_lossy(&refused.stderr), "not authorized");
    assert_advises("may not …", "grant the");
    site.token.clone_from(&administrator);
    site.run("ferrolite user grant reader read app").await;
    site.token = user;
    site.sql("SELECT 1").await;
    site.token = administrator;
}

async fn slow_query(site: &mut Deployment) {
    const QUERY: &str = "SELECT count(*) FROM item WHERE kind = 7";
    let plan = format!("EXPLAIN QUERY PLAN {QUERY}");
    site.sql_in(
        "b",
        "CREATE TABLE item AS SELECT value AS kind FROM generate_series(1, 2000)",
    )
    .await;
    site.sql_in("b", QUERY).await;
    assert_advises("List the statements", "`ferrolite statements`");
    assert_says(&site.run("ferrolite statements").await, "FROM item");
    assert_says(&site.sql_in("b", &plan).await, "SCAN item");
    site.sql_in("b", "CREATE INDEX by_kind ON item(kind); ANALYZE")
        .await;
    assert_says(&site.sql_in("b", &plan).await, "SEARCH item USING");
}

async fn port_in_use(site: &mut Deployment) {
    site.stop(site.victim).await;
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut node = site.cluster.node(site.victim);
    node.spawn(&["--listen", &other.local_addr().unwrap().to_string()]);
    assert_eq!(node.ended().await.code(), Some(1));
    assert_says(&node.log(), "stop it or choose another address");
    node.start(&[]).await;
}

async fn forgotten_backup(site: &mut Deployment) {
    let bucket = site.cluster.root().join("bucket").display().to_string();
    for id in 1..=site.victim {
        site.stop(id).await;
        site.cluster.node(id).start(&["--backup", &bucket]).await;
    }
    site.lead().await;
    eventually("the backup is a setting of the cluster", async || {
        let listed = site.try_run("ferrolite settings --format json").await.1;
        let rows: Vec<serde_json::Value> = serde_json::from_str(&listed).ok()?;
        (rows.into_iter()).find(|it| it["name"] == "backup" && it["source"] == "cluster")
    })
    .await;
    site.stop(site.victim).await;
    let message = site.refusal(&[]).await;
    assert_says(&message, "Start it with the same --backup");
    assert_says(&message, "start each node with --change-setting backup");
    site.cluster
        .node(site.victim)
        .start(&["--backup", &bucket])
        .await;
    for id in 1..=site.victim {
        site.stop(id).await;
        site.cluster
            .node(id)
            .start(&["--change-setting", "backup"])
            .await;
    }
}

async fn majority_down(site: &mut Deployment) {
    [1, 2]
        .into_iter()
        .for_each(|id| site.cluster.node(id).kill());
    let has_failed = async || (!site.try_run("ferrolite status").await.0).then_some(());
    eventually("the status shows it", has_failed).await;
    assert_advises("Fewer than a majority", "Start the others");
    site.cluster.node(1).start(&[]).await;
}

/// With a secret, the second cluster is never called by the first.
async fn second_cluster(site: &mut Deployment) {
    if site.access == Access::Secret {
        return;
    }
    site.cluster.node(3).kill();
    remove(&site.path(""));
    let message = site.refusal(&["--bootstrap"]).await;
    assert_says(&message, "bootstrapped a second cluster");
    site.replace(&message).await;
}

async fn moved_directory(site: &mut Deployment) {
    site.lead().await;
    let mut node = site.cluster.node(site.victim);
    let (path, aside) = (
        node.directory.clone(),
        node.directory.with_extension("aside"),
    );
    std::fs::rename(&path, &aside).unwrap();
    std::fs::create_dir(&path).unwrap();
    assert!(!node.ended().await.success());
    assert_says(&node.log(), "was moved, replaced or covered by a mount");
    std::fs::remove_dir(&path).unwrap();
    std::fs::rename(aside, path).unwrap();
    node.start(&[]).await;
}
