//! Work in progress ends when its user is removed or demoted.

use std::path::Path;
use std::time::{Duration, SystemTime};

use bytes::BytesMut;
use ferrolite_node::{Node, NodeBuilder, Options};
use ferrolite_users::TokenHash;
use ferrolite_users::schema::DATABASE;
use ferrolite_wire::{ChangesFrom, ErrorCode, Request, Value};
use serde_json::json;
use tokio::io::AsyncWriteExt;

use super::web::{announce, ask, hrana, pipeline, post, read_until, response, rest, send, soon};
use super::{Wire, found, stop};
use crate::support::eventually;

const NO_BATON: &serde_json::Value = &serde_json::Value::Null;
const COUNTING: &str = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)";
const DEMOTE_ANN: &str = "UPDATE allowed SET level = 'read' WHERE user = 'ann'";
const PROMOTE_ANN: &str = "UPDATE allowed SET level = 'write' WHERE user = 'ann'";

/// A node on which no timeout ends a transaction or a wait during a test.
pub fn without_timeouts(root: &Path, id: u64) -> NodeBuilder {
    let mut options = Options::default();
    options.idle_transaction = Duration::from_secs(3600);
    options.idle_writer = options.idle_transaction;
    options.busy_timeout = options.idle_transaction;
    // The first node stays the leader, however busy endless queries keep the machine.
    options.voters = 1;
    Node::builder(id, "127.0.0.1:0", root.join(id.to_string())).options(options)
}

/// Starts a leader and a follower without timeouts, with the usual users and the table `app.t`.
pub async fn cluster_without_timeouts(root: &Path) -> Vec<Node> {
    let builder = |id| without_timeouts(root, id);
    let leader = builder(1).bootstrap().start().await.unwrap();
    let follower = builder(2).join([leader.address()]).start().await.unwrap();
    let mut anybody = Wire::connect(&leader).await;
    assert_eq!(anybody.opens("app").await, None);
    assert_eq!(anybody.runs("CREATE TABLE t(a)", vec![]).await, None);
    found(Wire::connect(&leader).await).await;
    eventually("the follower knows the users", async || {
        let (status, _) = ask(&follower, "eve", "GET /status", "").await;
        (status == 401).then_some(())
    })
    .await;
    vec![leader, follower]
}

/// Changes the users as the administrator.
pub async fn administer(leader: &Node, sql: &str) {
    let mut root = Wire::open(leader, "root", DATABASE).await;
    assert_eq!(root.runs(sql, vec![]).await, None, "{sql}");
}

/// Gives ann a token.
pub async fn add_token(leader: &Node, token: &str, until: Value) {
    let mut root = Wire::open(leader, "root", DATABASE).await;
    let hash = Value::Blob(TokenHash::of(token).as_bytes().to_vec().into());
    let add = "INSERT INTO token VALUES (?, 'ann', '', ?)";
    assert_eq!(root.runs(add, vec![hash, until]).await, None);
}

/// Waits until the follower has all changes of the users so far, which it has once it accepts the new `token`.
async fn propagate(nodes: &[Node], token: &str) {
    administer(&nodes[0], "DELETE FROM token").await;
    add_token(&nodes[0], token, Value::Null).await;
    eventually("the follower knows the token", async || {
        (ask(&nodes[1], token, "GET /status", "").await.0 == 200).then_some(())
    })
    .await;
}

/// Waits for the write lock, and returns the number of rows.
async fn rows_once_unlocked(leader: &Node) -> Option<i64> {
    let mut root = Wire::open(leader, "root", "app").await;
    assert_eq!(
        soon(root.runs("BEGIN IMMEDIATE; COMMIT", vec![])).await,
        None
    );
    root.count().await
}

/// The users of the long-running statements and transactions, sorted. Each node is asked, because a busy one may be
/// missing from another's overview.
async fn running(nodes: &[Node]) -> Vec<String> {
    let mut users = Vec::new();
    for node in nodes {
        let (_, overview) = ask(node, "root", "GET /overview", "").await;
        let overview: serde_json::Value = serde_json::from_str(&overview).unwrap();
        let members = overview["nodes"].as_array().unwrap();
        let own = members.iter().find(|it| it["id"] == node.id()).unwrap();
        let transactions = own["report"]["transactions"].as_array();
        for transaction in transactions.into_iter().flatten() {
            let client = transaction["client"].as_str().unwrap();
            users.push(client.split('"').nth(1).unwrap_or(client).to_owned());
        }
    }
    users.sort();
    users
}

impl Wire {
    /// Sends a request without waiting for its response.
    pub async fn send(&mut self, request: Request) {
        let mut message = BytesMut::new();
        request.encode(&mut message).unwrap();
        self.stream.write_all(&message).await.unwrap();
    }

    async fn start_query(&mut self, sql: &str) {
        let (sql, params) = (sql.to_owned(), Vec::new());
        self.send(Request::QuerySql { db: 0, sql, params }).await;
    }

    /// Reads all remaining data as a string.
    pub async fn rest(self) -> String {
        let rest = [&self.received[..], &rest(self.stream).await].concat();
        String::from_utf8_lossy(&rest).into_owned()
    }
}

fn follow() -> Request {
    Request::Changes {
        name: "app".to_owned(),
        from: ChangesFrom::Now,
        until_now: false,
        with_users: false,
        tables: Vec::new(),
        columns: Vec::new(),
    }
}

/// Queries by every protocol are listed under their user's name, and end with that user: at the leader, forwarded, stale, and
/// with a client that has stopped reading.
#[tokio::test(flavor = "multi_thread")]
async fn running_queries_end() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let (leader, follower) = (&nodes[0], &nodes[1]);
    let silent = format!("{COUNTING} SELECT count(*) FROM c");
    let endless = format!("{COUNTING} SELECT x, hex(zeroblob(5000)) FROM c");
    // The next user of this pooled session must not be listed as root.
    post(leader, "root", "/app/db/query", &["SELECT 1"]).await;
    // Password checks come first: they are slow once the queries run, and a stalled HTTP client is dropped after 30 seconds.
    let mut silent_wire = Wire::open(follower, "bob", "app?stale").await;
    let mut stalled_wire = Wire::open(leader, "bob", "app").await;
    let mut bystander = Wire::open(leader, "ann", "app").await;
    let insert = "BEGIN; INSERT INTO t VALUES (1)";
    assert_eq!(bystander.runs(insert, vec![]).await, None);

    let mut waiting = Vec::new();
    for (node, path, body) in [
        (leader, "/app/db/query", json!([silent]).to_string()),
        (follower, "/app/v2/pipeline", pipeline(NO_BATON, &[&silent])),
    ] {
        waiting.push(send(node, "bob", &format!("POST {path}"), body).await);
    }
    let mut stalled = Vec::new();
    for (node, level) in [(leader, "weak"), (follower, "weak"), (follower, "none")] {
        let request = format!("POST /app/db/query?level={level}");
        stalled.push(send(node, "bob", &request, json!([endless]).to_string()).await);
    }
    silent_wire.start_query(&silent).await;
    stalled_wire.start_query(&endless).await;
    let all = [&["ann"][..], &["bob"; 7]].concat();
    soon(eventually("all are listed", async || {
        let listed = running(&nodes).await;
        println!("{listed:?}");
        (listed == all).then_some(())
    }))
    .await;

    administer(leader, "DELETE FROM user WHERE name = 'bob'").await;
    eventually("only the bystander is left", async || {
        (running(&nodes).await == ["ann"]).then_some(())
    })
    .await;
    for stream in waiting {
        assert_eq!(response(stream).await.0, 403);
    }
    for stream in stalled {
        assert_eq!(response(stream).await.0, 200);
    }
    assert!(silent_wire.rest().await.contains("was revoked"));
    assert!(stalled_wire.rest().await.contains("0000"));
    assert_eq!(bystander.runs("COMMIT", vec![]).await, None);
    stop(nodes).await;
}

/// No feed delivers a change that was committed after its reader's revocation, whichever form that takes.
#[tokio::test(flavor = "multi_thread")]
async fn feeds_end() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let (leader, follower) = (&nodes[0], &nodes[1]);
    let mut bystander = send(leader, "root", "GET /app/db/changes", "").await;
    read_until(&mut bystander, "retry").await;
    add_token(leader, "a token", Value::Null).await;
    eventually("the follower knows the token", async || {
        (ask(follower, "a token", "GET /status", "").await.0 == 200).then_some(())
    })
    .await;
    let mut writer = Wire::open(leader, "root", "app").await;
    for (user, revocation) in [
        ("a token", "DELETE FROM token"),
        ("ann", "UPDATE user SET password = NULL WHERE name = 'ann'"),
        ("bob", "DELETE FROM allowed WHERE user = 'bob'"),
    ] {
        let (mut streams, mut wires) = (Vec::new(), Vec::new());
        for node in [leader, follower] {
            let mut stream = send(node, user, "GET /app/db/changes", "").await;
            read_until(&mut stream, "retry").await;
            streams.push(stream);
        }
        for node in [leader, follower] {
            let wire = eventually("the node keeps changes", async || {
                let mut wire = Wire::connect(node).await;
                let name = if user.contains(' ') { "" } else { user };
                assert_eq!(wire.log_in(name, user).await, None);
                wire.fails(follow()).await.is_none().then_some(wire)
            });
            wires.push(wire.await);
        }
        administer(leader, revocation).await;
        // A feed on a lagging follower may still deliver the row of the previous round.
        let secret = format!("hidden from {user}");
        let insert = format!("INSERT INTO t VALUES ('{secret}')");
        assert_eq!(writer.runs(&insert, vec![]).await, None);
        read_until(&mut bystander, &secret).await;
        for stream in streams {
            let events = String::from_utf8(rest(stream).await).unwrap();
            assert!(!events.contains(&secret), "{user}: {events}");
        }
        for wire in wires {
            let events = wire.rest().await;
            assert!(events.contains("was revoked"), "{user}: {events:?}");
            assert!(!events.contains(&secret), "{user}: {events:?}");
        }
    }
    drop(bystander);
    stop(nodes).await;
}

/// A demoted user's idle transaction releases the write lock without another request, and cannot be committed.
#[tokio::test(flavor = "multi_thread")]
async fn idle_transactions_roll_back() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let leader = &nodes[0];
    let begin = ["BEGIN", "INSERT INTO t VALUES (1)"];

    let mut ann = Wire::open(leader, "ann", "app").await;
    let mut idle = Wire::open(leader, "ann", "app").await;
    assert_eq!(ann.runs(&begin.join(";"), vec![]).await, None);
    administer(leader, DEMOTE_ANN).await;
    assert_eq!(rows_once_unlocked(leader).await, Some(0));
    assert_eq!(idle.count().await, Some(0));
    administer(leader, PROMOTE_ANN).await;
    assert_eq!(ann.runs("COMMIT", vec![]).await, Some(ErrorCode::AUTH));

    propagate(&nodes, "after the promotion").await;
    for node in nodes.iter().rev() {
        let (_, begun) = hrana(node, "ann", "app", NO_BATON, &begin).await;
        assert_eq!(begun["results"][1]["type"], "ok", "{begun}");
        administer(leader, DEMOTE_ANN).await;
        assert_eq!(rows_once_unlocked(leader).await, Some(0));
        propagate(&nodes, &format!("after demotion {}", node.id())).await;
        let (status, refused) = hrana(node, "ann", "app", &begun["baton"], &["COMMIT"]).await;
        let code = &refused["results"][0]["error"]["code"];
        assert_eq!((status, code), (200, &json!("STREAM_EXPIRED")));
        administer(leader, PROMOTE_ANN).await;
    }
    stop(nodes).await;
}

/// A token's expiry ends its transaction although nothing else happens.
#[tokio::test(flavor = "multi_thread")]
async fn tokens_expire() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let leader = &nodes[0];
    add_token(leader, "a token", Value::Null).await;
    let mut program = Wire::connect(leader).await;
    assert_eq!(program.log_in("", "a token").await, None);
    assert_eq!(program.opens("app").await, None);
    let begun = program.runs("BEGIN; INSERT INTO t VALUES (1)", vec![]);
    assert_eq!(begun.await, None);
    let mut feed = Wire::connect(leader).await;
    assert_eq!(feed.log_in("", "a token").await, None);
    assert_eq!(feed.fails(follow()).await, None);
    let mut events = send(leader, "a token", "GET /app/db/changes", "").await;
    read_until(&mut events, "retry").await;

    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    administer(leader, &format!("UPDATE token SET until = {}", now + 2)).await;
    assert_eq!(rows_once_unlocked(leader).await, Some(0));
    assert!(feed.rest().await.contains("was revoked"));
    rest(events).await;
    stop(nodes).await;
}

/// A baton is useless to other users, and their attempts do not disturb its owner.
#[tokio::test(flavor = "multi_thread")]
async fn batons_belong_to_their_users() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let (leader, follower) = (&nodes[0], &nodes[1]);
    let begin = ["BEGIN", "INSERT INTO t VALUES (1)"];
    let (_, begun) = hrana(follower, "ann", "app", NO_BATON, &begin).await;
    for (node, user) in [(leader, "bob"), (follower, "bob"), (leader, "root")] {
        let (status, refused) = hrana(node, user, "app", &begun["baton"], &["COMMIT"]).await;
        assert_eq!((status, &refused["code"]), (403, &json!("SQLITE_AUTH")));
    }
    administer(leader, "DELETE FROM user WHERE name = 'bob'").await;
    let (_, committed) = hrana(leader, "ann", "app", &begun["baton"], &["COMMIT"]).await;
    assert_eq!(committed["results"][0]["type"], "ok", "{committed}");
    assert_eq!(rows_once_unlocked(leader).await, Some(1));
    stop(nodes).await;
}

/// Writes that wait for the write lock, or in a node's queue, are discarded.
#[tokio::test(flavor = "multi_thread")]
async fn waiting_writes_are_discarded() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let leader = &nodes[0];
    let mut blocker = Wire::open(leader, "root", "app").await;
    assert_eq!(blocker.runs("BEGIN IMMEDIATE", vec![]).await, None);
    let insert = "INSERT INTO t VALUES (1)";
    let mut waiting = Vec::new();
    for node in &nodes {
        post(node, "ann", "/app/db/execute?queue", &[insert]).await;
        let body = json!([insert]).to_string();
        waiting.push(send(node, "ann", "POST /app/db/execute", body).await);
    }
    let mut ann = Wire::open(leader, "ann", "app").await;
    let (sql, params) = (insert.to_owned(), Vec::new());
    ann.send(Request::ExecSql { db: 0, sql, params }).await;
    eventually("all wait", async || {
        (running(&nodes).await == ["ann", "ann", "ann", "ann", "ann", "root"]).then_some(())
    })
    .await;

    administer(leader, DEMOTE_ANN).await;
    for stream in waiting {
        assert_eq!(response(stream).await.0, 403);
    }
    // The node cannot rule out that the write took effect, so it reports no outcome.
    assert_eq!(ann.rest().await, "");
    eventually("none waits", async || {
        (running(&nodes).await == ["root"]).then_some(())
    })
    .await;
    assert_eq!(blocker.runs("COMMIT", vec![]).await, None);
    for node in &nodes {
        post(node, "root", "/app/db/execute?queue&wait", &[insert]).await;
    }
    assert_eq!(rows_once_unlocked(leader).await, Some(2));
    stop(nodes).await;
}

/// Exports stop short, and imports release the write lock and change nothing.
#[tokio::test(flavor = "multi_thread")]
async fn transfers_end() {
    // More than sockets and queues can hold.
    const BYTES: usize = 40 << 20;
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let leader = &nodes[0];
    let fill = format!("{COUNTING} INSERT INTO t SELECT zeroblob(1 << 20) FROM c LIMIT 40");
    let mut ann = Wire::open(leader, "ann", "app").await;
    assert_eq!(ann.runs(&fill, vec![]).await, None);

    let mut backup = send(leader, "bob", "GET /app/db/backup", "").await;
    read_until(&mut backup, "SQLite format").await;
    let mut export = Wire::open(leader, "bob", "app?stale").await;
    let name = || "app".to_owned();
    assert_eq!(export.fails(Request::Export { name: name() }).await, None);
    administer(leader, "DELETE FROM user WHERE name = 'bob'").await;
    assert!(rest(backup).await.len() < BYTES);
    assert!(export.rest().await.len() < BYTES);

    administer(leader, "UPDATE allowed SET level = 'admin'").await;
    let import = Request::Import {
        name: name(),
        page_size: 4096,
        pages: 2,
        replace: true,
    };
    assert_eq!(ann.fails(import).await, None);
    administer(leader, PROMOTE_ANN).await;
    assert_eq!(rows_once_unlocked(leader).await, Some(40));
    let committed = ann.fails(Request::ImportCommit).await;
    assert_eq!(committed, Some(ErrorCode::AUTH));

    let mut load = announce(leader, "ann", "POST /app/db/load", 1 << 20).await;
    let script = "DELETE FROM t;\n".repeat(10);
    load.write_all(script.as_bytes()).await.unwrap();
    eventually("the script is in its transaction", async || {
        (running(&nodes).await == ["ann"]).then_some(())
    })
    .await;
    administer(leader, DEMOTE_ANN).await;
    assert_eq!(response(load).await.0, 403);
    assert_eq!(rows_once_unlocked(leader).await, Some(40));
    stop(nodes).await;
}

/// The commit by which administrators revoke their own access is acknowledged.
#[tokio::test(flavor = "multi_thread")]
async fn own_revocation_is_acknowledged() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let leader = &nodes[0];
    administer(leader, "UPDATE allowed SET database = '*', level = 'admin'").await;
    let remove = ["DELETE FROM user WHERE name = 'ann'"];
    let results = post(leader, "ann", "/ferrolite.users/db/execute", &remove).await;
    assert_eq!(results[0]["rows_affected"], 1);
    administer(leader, "DELETE FROM user WHERE name = 'root'").await;
    stop(nodes).await;
}
