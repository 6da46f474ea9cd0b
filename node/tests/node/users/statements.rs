//! Statement statistics are shown only to the readers of their database.

use super::revocation::cluster_without_timeouts;
use super::stop;
use super::web::{ask, hrana, post};

#[tokio::test(flavor = "multi_thread")]
async fn statements_are_shown_to_readers_of_their_database() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let (leader, follower) = (&nodes[0], &nodes[1]);
    post(
        leader,
        "root",
        "/other/db/execute",
        &["CREATE TABLE hidden(a)"],
    )
    .await;
    let select = ["SELECT a AS shown FROM t WHERE a = 'secret'"];
    hrana(leader, "ann", "app", &serde_json::Value::Null, &select).await;
    for (node, request) in [
        (leader, "GET /metrics"),
        (leader, "GET /overview?own"),
        (leader, "GET /overview"),
        (follower, "GET /overview"),
    ] {
        for user in ["root", "bob"] {
            let (_, body) = ask(node, user, request, "").await;
            let found = ["shown", "hidden", "secret", "password"].map(|word| body.contains(word));
            assert_eq!(
                found,
                [true, user == "root", false, false],
                "{user}, {request}: {body}"
            );
        }
        assert_eq!(ask(node, "eve", request, "").await.0, 401);
    }
    stop(nodes).await;
}
