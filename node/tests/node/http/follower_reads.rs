//! Linearizable reads on followers.

use serde_json::json;

use super::client::{ask, post};
use super::three;
use crate::support::eventually;

/// Each node serves `level=linearizable` itself, and sees the latest write. Its responses are those of the leader.
#[tokio::test(flavor = "multi_thread")]
async fn followers_serve_linearizable_reads() {
    let (_root, nodes) = three().await;
    let (first, execute) = (nodes[0].address(), "/shop/db/execute");
    let query = "POST /shop/db/query?level=linearizable";
    for node in &nodes {
        let empty = ask(node.address(), query, r#"["SELECT 1"]"#).await.json();
        assert_eq!(empty["results"][0]["values"], json!([[1]]), "{empty}");
    }
    post(first, execute, &json!(["CREATE TABLE t AS SELECT 0 AS a"])).await;
    let mut number = 0;
    for at in nodes.iter().cycle().take(12).map(|node| node.address()) {
        // On a busy machine, a follower may have to forward a read.
        eventually("the node serves the read", async || {
            number += 1;
            post(first, execute, &json!([["UPDATE t SET a = ?", number]])).await;
            let answer = ask(at, query, r#"["SELECT a FROM t"]"#).await;
            assert_eq!(answer.json()["results"][0]["values"], json!([[number]]));
            (answer.header("x-rqlite-served-by") == Some(&format!("http://{at}"))).then_some(())
        })
        .await;
    }
    for parameters in ["", "&transaction"] {
        let request = format!("{query}{parameters}");
        let body = r#"["SELECT a FROM t", "DELETE FROM t", "SELECT * FROM u"]"#;
        let expected = ask(first, &request, body).await.json();
        assert_eq!(
            ask(nodes[1].address(), &request, body).await.json(),
            expected
        );
    }
}
