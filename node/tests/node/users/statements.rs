//! Statement statistics are shown only to the readers of every database that they use.

use ferrolite_wire::{ErrorCode, Request, Response};

use super::revocation::{administer, cluster_without_timeouts};
use super::web::{ask, hrana, post};
use super::{Wire, stop};
use crate::support::eventually;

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

/// Bob may read `app` and `public`, but not `staff`.
#[tokio::test(flavor = "multi_thread")]
async fn statements_on_attached_databases_need_rights_on_those() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let (leader, follower) = (&nodes[0], &nodes[1]);
    administer(
        leader,
        "INSERT INTO allowed VALUES ('bob', 'public', 'read')",
    )
    .await;
    let mut sessions = Vec::new();
    for (database, table) in [("public", "holiday"), ("staff", "dismissal")] {
        let create = format!("CREATE TABLE {table}(a); CREATE TABLE shared(a)");
        let mut owner = Wire::open(leader, "root", database).await;
        assert_eq!(owner.runs(&create, vec![]).await, None);
        let mut session = Wire::open(leader, "root", "app").await;
        for sql in [
            format!("ATTACH {database} AS x"),
            "SELECT a FROM x.shared".to_owned(),
            format!("CREATE TEMP VIEW of_{table} AS SELECT a FROM x.{table}"),
            format!("SELECT a FROM of_{table}"),
            "DETACH x".to_owned(),
            format!("DROP VIEW of_{table}"),
            format!("ATTACH {database} AS x"),
            "BEGIN".to_owned(),
            format!("SELECT a FROM x.{table} WHERE a = 'secret'"),
        ] {
            assert_eq!(session.runs(&sql, vec![]).await, None, "{sql}");
        }
        sessions.push(session);
    }
    eventually("the transactions are long", async || {
        let (_, body) = ask(follower, "root", "GET /overview", "").await;
        (body.matches("'secret'").count() == 2).then_some(())
    })
    .await;
    for (node, request) in [
        (leader, "GET /metrics"),
        (leader, "GET /overview?own"),
        (leader, "GET /overview"),
        (follower, "GET /overview"),
    ] {
        for (user, calls) in [("root", 2), ("bob", 1)] {
            let (_, body) = ask(node, user, request, "").await;
            let (is_root, is_page) = (user == "root", request.contains("overview"));
            let words = [
                "x.holiday WHERE a = ?",
                "dismissal",
                "staff",
                "secret",
                "(hidden)",
            ];
            assert_eq!(
                words.map(|word| body.contains(word)),
                [
                    true,
                    is_root,
                    is_root,
                    is_root && is_page,
                    !is_root && is_page
                ],
                "{user}, {request}: {body}"
            );
            let shared = match is_page {
                true => format!("x.shared\",\"calls\":{calls},"),
                false => format!("x.shared\"}} {calls}\n"),
            };
            assert!(body.contains(&shared), "{user}, {request}: {body}");
        }
    }
    for (user, is_root) in [("root", true), ("bob", false)] {
        let mut session = Wire::open(leader, user, "app").await;
        let Some(Response::Status { json }) = session.ask(Request::Statements).await else {
            panic!("{user} gets no statistics");
        };
        let found = ["x.holiday", "dismissal", "staff", "secret"].map(|word| json.contains(word));
        assert_eq!(found, [true, is_root, is_root, false], "{user}: {json}");
    }
    let refused = Wire::connect(leader).await.fails(Request::Statements).await;
    assert_eq!(refused, Some(ErrorCode::AUTH));
    stop(nodes).await;
}
