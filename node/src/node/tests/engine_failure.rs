//! After a panic in the engine, the errors of other clients name that cause, and keep the codes that drivers retry on.

use std::sync::Arc;

use ferrolite_client::Client;
use ferrolite_wire::{ENGINE_RESTARTED, ErrorCode};
use tempfile::TempDir;

use super::session;
use crate::node::Node;

const DATABASE: &str = "main";

async fn start() -> (TempDir, Node, Client) {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let node = builder.bootstrap().start().await.unwrap();
    let client = Client::connect([node.address()]).await.unwrap();
    client.execute("CREATE TABLE t(n)", ()).await.unwrap();
    (directory, node, client)
}

/// Panics in the engine, and waits until the database is closed.
async fn fail(node: &Node) {
    let mut culprit = session(node, DATABASE, "SELECT 'secret'").await;
    let engine = Arc::clone(&culprit.session().unwrap().database);
    let panicked = culprit.run(|_| panic!("secret")).await;
    assert_eq!(panicked.unwrap_err().code, ErrorCode::INTERNAL);
    engine.closed().await;
}

fn assert_names_cause(message: &str) {
    assert!(message.contains(ENGINE_RESTARTED), "{message}");
    assert!(!message.contains("not leader"), "{message}");
    assert!(!message.contains("secret"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dqlite_client_can_retry_its_transaction() {
    let (_directory, node, client) = start().await;
    for next in [
        "COMMIT",
        "INSERT INTO t VALUES (2)",
        "DELETE FROM t; COMMIT",
    ] {
        let mut session = client.session().await.unwrap();
        session.execute("BEGIN", ()).await.unwrap();
        let insert = "INSERT INTO t VALUES (1)";
        session.execute(insert, ()).await.unwrap();
        fail(&node).await;
        let error = session.execute(next, ()).await.unwrap_err();
        assert_names_cause(&error.to_string());
        assert!(
            error.is_retryable() && !error.is_outcome_unknown(),
            "{error}"
        );
        let count = client.query_one::<i64>("SELECT count(*) FROM t", ()).await;
        assert_eq!(count.unwrap(), 0);
    }
}

#[cfg(feature = "http")]
#[tokio::test(flavor = "multi_thread")]
async fn a_hrana_client_is_told_why_its_stream_has_expired() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    let (_directory, node, client) = start().await;
    let post = async |baton: &str, statements: &[&str]| {
        let execute = |sql| format!(r#"{{"type":"execute","stmt":{{"sql":"{sql}"}}}}"#);
        let requests: Vec<String> = statements.iter().map(execute).collect();
        let body = format!(r#"{{"baton":{baton},"requests":[{}]}}"#, requests.join(","));
        let request = format!(
            "POST /dev/{DATABASE}/v2/pipeline HTTP/1.1\r\nhost: {}\r\nconnection: close\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            node.address(),
            body.len()
        );
        let mut stream = tokio::net::TcpStream::connect(node.address())
            .await
            .unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    };
    for (next, is_refused) in [("COMMIT", true), ("ROLLBACK", false)] {
        let begun = post("null", &["BEGIN", "INSERT INTO t VALUES (1)"]).await;
        let (_, rest) = begun.split_once(r#""baton":"#).unwrap();
        let (baton, _) = rest.split_once(',').unwrap();
        let count = client.query_one::<i64>("SELECT count(*) FROM t", ()).await;
        assert_eq!(count.unwrap(), 0);
        fail(&node).await;
        let response = post(baton, &[next]).await;
        if is_refused {
            assert_names_cause(&response);
            assert!(response.contains("STREAM_EXPIRED"), "{response}");
        } else {
            assert!(response.contains(r#""type":"ok""#), "{response}");
        }
    }
}
