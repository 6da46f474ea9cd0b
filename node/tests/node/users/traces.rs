//! Reads leave no files, and requests leave nothing in pooled sessions.

use std::path::Path;

use ferrolite_wire::{ErrorCode, Request};
use serde_json::{Value, json};

use super::revocation::{administer, cluster_without_timeouts};
use super::web::{ask, hrana, post};
use super::{Wire, stop};

/// Whether the name of any file below `directory` contains `name`.
fn has_file(directory: &Path, name: &str) -> bool {
    let mut entries = std::fs::read_dir(directory).unwrap();
    entries.any(|entry| {
        let entry = entry.unwrap();
        entry.file_name().to_string_lossy().contains(name)
            || entry.path().is_dir() && has_file(&entry.path(), name)
    })
}

fn first_value(response: &Value, nth: usize) -> &Value {
    &response["results"][nth]["response"]["result"]["rows"][0][0]["value"]
}

/// A missing database reads as an empty one over HTTP, also for users who could create it.
#[tokio::test(flavor = "multi_thread")]
async fn reads_create_no_files() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let leader = &nodes[0];
    administer(leader, "UPDATE allowed SET database = '*'").await;
    super::eventually("the follower knows the rights", async || {
        let (status, _) = ask(&nodes[1], "bob", "GET /typo/db/sql?q=x", "").await;
        (status == 200).then_some(())
    })
    .await;
    let reads = ["SELECT 1", "SELECT * FROM t", "PRAGMA table_info(t)"];
    for node in &nodes {
        for user in ["bob", "ann"] {
            for path in ["/typo/db/query", "/typo/db/query?transaction"] {
                let results = post(node, user, path, &reads).await;
                assert_eq!(results[0]["values"], json!([[1]]), "{results}");
                assert_eq!(results[1]["error"], "no such table: t");
            }
            let statements = [&["BEGIN"][..], &reads, &["COMMIT"]].concat();
            let (_, read) = hrana(node, user, "typo", &Value::Null, &statements).await;
            assert_eq!(first_value(&read, 1), "1", "{read}");
            for (request, expected) in [
                ("GET /typo/db/backup?fmt=sql", 200),
                ("GET /typo/db/backup", 404),
                ("GET /typo/db/backup?noleader", 404),
                ("GET /typo/db/query?level=none&q=SELECT+1", 404),
            ] {
                assert_eq!(ask(node, user, request, "").await.0, expected, "{request}");
            }
        }
        let mut bob = Wire::connect(node).await;
        assert_eq!(bob.log_in("bob", "bob").await, None);
        let missing = Some(ErrorCode::DQLITE_NOTFOUND);
        assert_eq!(bob.opens("typo?stale").await, missing);
        let name = "typo".to_owned();
        assert_eq!(bob.fails(Request::Dump { name }).await, missing);
    }
    let create = ["CREATE TABLE t(a)"];
    let (_, refused) = hrana(leader, "bob", "typo", &Value::Null, &create).await;
    assert_eq!(refused["results"][0]["error"]["code"], "SQLITE_READONLY");
    assert!(!has_file(root.path(), "typo"));
    stop(nodes).await;
}

/// A stream that began before its database existed writes to the real one, and sees what others write.
#[tokio::test(flavor = "multi_thread")]
async fn the_first_write_creates_the_database() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let run = async |name: &str, baton: &Value, statements: &[&str]| {
        hrana(&nodes[0], "root", name, baton, statements).await.1
    };
    let (tables, create) = ("SELECT count(*) FROM sqlite_schema", "CREATE TABLE t(a)");
    let undone = run(
        "a",
        &Value::Null,
        &["BEGIN", tables, create, "ROLLBACK", tables],
    )
    .await;
    assert_eq!(undone["results"][3]["type"], "ok", "{undone}");
    assert_eq!(first_value(&undone, 4), "0");

    let unread = run("b", &Value::Null, &["BEGIN"]).await;
    let has_read = run("b", &Value::Null, &["BEGIN", tables]).await;
    run("b", &Value::Null, &["BEGIN", tables, create, "COMMIT"]).await;
    assert!(has_file(root.path(), "b.sqlite"));
    assert_eq!(
        first_value(&run("b", &unread["baton"], &[tables]).await, 0),
        "1"
    );
    let outdated = run("b", &has_read["baton"], &[tables, "CREATE TABLE u(a)"]).await;
    assert_eq!(first_value(&outdated, 0), "0");
    assert_eq!(outdated["results"][1]["error"]["code"], "SQLITE_BUSY");
    stop(nodes).await;
}

/// Whatever a request sets or counts, the next one finds a session that looks new.
#[tokio::test(flavor = "multi_thread")]
async fn sessions_keep_nothing() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let leader = &nodes[0];
    let close = async |user: &str, request: Value| {
        let body = json!({ "requests": [request, { "type": "close" }] }).to_string();
        let (status, body) = ask(leader, user, "POST /app/v2/pipeline", body).await;
        assert_eq!(status, 200, "{body}");
    };
    let value = async |user: &str, sql: &str| {
        post(leader, user, "/app/db/query", &[sql]).await[0]["values"].take()
    };
    for (name, setting) in [
        ("cache_size", 7),
        ("cache_spill", 0),
        ("temp_store", 2),
        ("automatic_index", 0),
        ("analysis_limit", 5),
        ("max_page_count", 9),
    ] {
        let question = format!("PRAGMA {name}");
        let before = value("ann", &question).await;
        assert_ne!(before, json!([[setting]]), "{name}");
        for kind in ["sequence", "describe"] {
            let sql = format!("/**/ PRAGMA {name} = {setting}");
            close("bob", json!({ "type": kind, "sql": sql })).await;
            assert_eq!(value("ann", &question).await, before, "{kind} {name}");
        }
    }

    let view = "CREATE VIEW counters AS SELECT last_insert_rowid(), changes(), total_changes()";
    post(leader, "ann", "/app/db/execute", &[view]).await;
    let direct = "SELECT last_insert_rowid(), changes(), total_changes()";
    for (user, question) in [
        ("bob", "SELECT * FROM counters"),
        ("bob", direct),
        ("ann", direct),
    ] {
        let sql = "BEGIN; INSERT INTO t VALUES (1), (2); COMMIT";
        close("ann", json!({ "type": "sequence", "sql": sql })).await;
        assert_eq!(value(user, question).await, json!([[0, 0, 0]]), "{user}");
    }
    let sql = "CREATE TEMP TABLE mine(a)";
    close("ann", json!({ "type": "sequence", "sql": sql })).await;
    assert_eq!(value("ann", "SELECT count(*) FROM mine").await, Value::Null);
    stop(nodes).await;
}
