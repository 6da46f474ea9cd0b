//! Planned leadership transfers, as clients of all three protocols see them.

use std::sync::{Mutex, mpsc};
use std::time::Duration;

use ferrolite_client::{Client, Role};
use ferrolite_node::Node;
use ferrolite_node::functions::FunctionKind;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::client::{ask, post};
use super::{alone, ready, three};
use crate::support::eventually;

async fn pipeline(at: &str, baton: &Value, sql: &str) -> Value {
    let body = json!({ "baton": baton, "requests": [{ "type": "sequence", "sql": sql }] });
    let answer = post(at, "/hrana/v2/pipeline", &body).await;
    assert_eq!(answer["results"][0]["type"], "ok", "{answer}");
    answer
}

/// Returns once the leader holds new transactions, or has already handed over.
async fn held(leader: &Client) {
    let mut session = leader.session().await.unwrap();
    eventually("new transactions are held", async || {
        let begun = session.execute("BEGIN; ROLLBACK", ());
        let begun = timeout(Duration::from_millis(100), begun).await;
        (!matches!(begun, Ok(Ok(_)))).then_some(())
    })
    .await;
}

/// Open transactions commit during the handover that `start` begins, and requests that arrive meanwhile take effect once.
async fn transactions_finish(start: impl FnOnce(Client, &mut Vec<Node>) -> JoinHandle<()>) {
    let (_root, mut nodes) = three().await;
    let follower = nodes[2].address().to_owned();
    let client = Client::connect([nodes[0].address()]).await.unwrap();
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();
    pipeline(&follower, &Value::Null, "CREATE TABLE t(a)").await;
    let stream = pipeline(&follower, &Value::Null, "BEGIN; INSERT INTO t VALUES (1)").await;
    let mut transaction = client.transaction().await.unwrap();
    let insert = "INSERT INTO t VALUES (1)";
    transaction.execute(insert, ()).await.unwrap();

    let handover = start(client.clone(), &mut nodes);
    held(&client).await;
    let twice = format!("{insert}; {insert}");
    let mixed = json!(["SELECT 1", insert]);
    let (script, rqlite, _, ()) = tokio::join!(
        client.execute(&twice, ()),
        post(&follower, "/main/db/request", &mixed),
        pipeline(&follower, &Value::Null, &twice),
        async {
            // Queries are not held.
            client.query::<i64>("SELECT a FROM t", ()).await.unwrap();
            transaction.commit().await.unwrap();
            pipeline(&follower, &stream["baton"], "COMMIT").await;
        }
    );
    script.unwrap();
    assert_eq!(rqlite["results"][1]["rows_affected"], 1, "{rqlite}");
    handover.await.unwrap();
    let client = Client::connect([follower]).await.unwrap();
    assert_ne!(client.leader().await.unwrap().id, 1);
    for (database, rows) in [("main", 4), ("hrana", 3)] {
        let client = client.with_database(database);
        let count = client.query_one::<i64>("SELECT count(*) FROM t", ()).await;
        assert_eq!(count.unwrap(), rows, "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_lets_transactions_finish() {
    transactions_finish(|client, _| tokio::spawn(async move { client.transfer(2).await.unwrap() }))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_lets_transactions_finish() {
    transactions_finish(|_, nodes| {
        let leader = nodes.remove(0);
        tokio::spawn(async move { leader.shutdown().await.unwrap() })
    })
    .await;
}

/// A write that crosses the end of its connection is refused, so its outcome is not unknown.
#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_refuses_the_next_request_of_an_idle_client() {
    let (_root, node) = alone().await;
    let client = Client::connect([node.address()]).await.unwrap();
    let mut session = client.session().await.unwrap();
    session.execute("CREATE TABLE t(a)", ()).await.unwrap();
    node.shutdown().await.unwrap();
    let insert = session.execute("INSERT INTO t VALUES (1)", ()).await;
    let error = insert.unwrap_err();
    assert!(error.is_not_leader(), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_answers_a_running_request() {
    let root = tempfile::tempdir().unwrap();
    let (entered, mut has_entered) = tokio::sync::mpsc::unbounded_channel();
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let builder = Node::builder(1, "127.0.0.1:0", root.path()).bootstrap();
    let builder = builder.function("hold", 0, FunctionKind::Volatile, move |_| {
        entered.send(()).unwrap();
        assert!(released.lock().unwrap().recv().is_err());
        Ok(0_i64)
    });
    let node = ready(builder).await;
    let client = Client::connect([node.address()]).await.unwrap();
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();
    let mut other = client.session().await.unwrap();
    let insert = client.execute("INSERT INTO t VALUES (hold())", ());
    let (inserted, ()) = tokio::join!(insert, async {
        has_entered.recv().await.unwrap();
        let (stopped, ()) = tokio::join!(node.shutdown(), async {
            eventually("requests are refused", async || {
                other.execute("SELECT 1", ()).await.err()
            })
            .await;
            drop(release);
        });
        stopped.unwrap();
    });
    assert_eq!(inserted.unwrap().rows_affected, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_demotion_lets_transactions_finish() {
    transactions_finish(|client, _| {
        tokio::spawn(async move { client.assign(1, Role::Standby).await.unwrap() })
    })
    .await;
}

/// A transaction that stays open does not prevent the handover, and its client gets the documented error.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_transaction_is_rolled_back() {
    let (_root, nodes) = three().await;
    let at = nodes[0].address();
    let stream = pipeline(at, &Value::Null, "BEGIN; CREATE TABLE t(a)").await;
    let client = Client::connect([at]).await.unwrap();
    client.transfer(2).await.unwrap();
    let commit = json!([{ "type": "sequence", "sql": "COMMIT" }]);
    let body = json!({ "baton": stream["baton"], "requests": commit });
    let answer = ask(at, "POST /hrana/v2/pipeline", body.to_string()).await;
    assert_eq!(
        answer.json()["results"][0]["error"]["code"],
        "STREAM_EXPIRED"
    );
    pipeline(at, &Value::Null, "CREATE TABLE t(a)").await;
}

/// Heartbeats keep a client connected while its statement takes longer than the silence timeout.
#[tokio::test(flavor = "multi_thread")]
async fn a_long_statement_is_not_cut() {
    let (_root, node) = alone().await;
    let client = Client::connect([node.address()]).await.unwrap();
    let _writer = client.transaction().await.unwrap();
    let mut session = client.session().await.unwrap();
    let waiting = session.execute("PRAGMA busy_timeout = 3500; BEGIN IMMEDIATE", ());
    let error = waiting.await.unwrap_err();
    assert!(error.is_busy(), "{error}");
}
