//! In rqlite's API, session state works within a request and is refused if it is meant for a later one.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::client::{ask, post};
use super::{alone, three};

async fn create(at: &str) {
    let create = json!([
        "CREATE TABLE shelf(id INTEGER PRIMARY KEY)",
        "CREATE TABLE book(shelf REFERENCES shelf ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED)",
        "INSERT INTO shelf VALUES (1)",
        "INSERT INTO book VALUES (1)",
    ]);
    post(at, "/db/execute", &create).await;
}

async fn books(at: &str) -> Value {
    let response = post(at, "/db/query", &json!(["SELECT shelf FROM book"])).await;
    response["results"][0]["values"].clone()
}

/// Every statement of a refused request reports the error, at the leader and through a follower, and none of them runs.
#[tokio::test(flavor = "multi_thread")]
async fn state_for_later_requests_is_refused() {
    let (_root, nodes) = three().await;
    create(nodes[0].address()).await;
    for at in [nodes[0].address(), nodes[1].address()] {
        for sql in [
            "PRAGMA foreign_keys = OFF",
            "PRAGMA defer_foreign_keys = ON",
            "PRAGMA case_sensitive_like = ON",
            "BEGIN",
            "SAVEPOINT a",
            "CREATE TEMP TABLE t(a)",
        ] {
            let request = json!(["DELETE FROM book", sql]);
            for path in ["/db/execute", "/db/request", "/db/query"] {
                let response = post(at, path, &request).await;
                let error = &response["error"];
                assert!(error.is_string(), "{path} {sql}: {response}");
                let each = json!([{ "error": error }, { "error": error }]);
                assert_eq!(response["results"], each);
            }
            let wrapped = post(at, "/db/execute?transaction", &json!([sql])).await;
            assert!(wrapped["results"][0]["error"].is_string(), "{wrapped}");
            let queued = ask(at, "POST /db/execute?queue&wait", request.to_string()).await;
            assert_eq!(queued.status, 400, "{sql}");
            let loaded = ask(at, "POST /db/load", format!("DELETE FROM book; {sql}")).await;
            assert!(loaded.text().contains("\"error\""), "{sql}");
        }
        assert_eq!(books(at).await, json!([[1]]));
    }
}

/// A table can be rebuilt with foreign keys off in one request, however the transaction is requested.
#[tokio::test(flavor = "multi_thread")]
async fn state_works_within_a_request() {
    let (_root, node) = alone().await;
    let at = node.address();
    create(at).await;
    let off = "PRAGMA foreign_keys = OFF";
    let rebuild = "CREATE TABLE wider(id INTEGER PRIMARY KEY); INSERT INTO wider SELECT id FROM shelf; \
        DROP TABLE shelf; ALTER TABLE wider RENAME TO shelf";
    for (path, request) in [
        ("/db/execute", json!([off, rebuild])),
        ("/db/execute?transaction", json!([off, rebuild])),
        ("/db/execute?queue&wait", json!([off, rebuild])),
        ("/db/request", json!([off, "BEGIN", rebuild, "COMMIT"])),
        // Two writes, which must not be combined into a transaction that would disable the PRAGMA.
        (
            "/db/execute",
            json!([format!("DELETE FROM book WHERE 0; {off}"), rebuild]),
        ),
    ] {
        let response = post(at, path, &request).await.to_string();
        assert!(!response.contains("error"), "{path}: {response}");
        assert_eq!(books(at).await, json!([[1]]), "{path}");
    }
}

/// Queued requests are combined into batches, but a setting affects only its own request.
#[tokio::test(flavor = "multi_thread")]
async fn queued_requests_share_no_state() {
    let (_root, nodes) = three().await;
    create(nodes[0].address()).await;
    let unchecked = json!(["PRAGMA foreign_keys = OFF", "INSERT INTO book VALUES (2)"]);
    let checked = json!(["INSERT INTO book VALUES (3)"]);
    // The COMMIT fails, which leaves the transaction open.
    let failing = json!(["BEGIN", "INSERT INTO book VALUES (4)", "COMMIT"]);
    let valid = json!(["INSERT INTO book VALUES (1)"]);
    for at in [nodes[0].address(), nodes[1].address()] {
        for request in [&unchecked, &checked, &failing] {
            post(at, "/db/execute?queue", request).await;
        }
        post(at, "/db/execute?queue&wait", &valid).await;
    }
    let at = nodes[2].address();
    let response = post(at, "/db/execute", &failing).await;
    assert_eq!(
        response["results"][2]["error"],
        "FOREIGN KEY constraint failed"
    );
    assert!(response["error"].as_str().unwrap().contains("rolled back"));
    assert_eq!(books(at).await, json!([[1], [2], [1], [2], [1]]));
}

/// Sends a request on a connection that stays open, and returns the body of the response.
async fn post_on(connection: &mut BufReader<TcpStream>, path: &str, body: &Value) -> Value {
    let body = body.to_string();
    let length = body.len();
    let request =
        format!("POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\n{body}");
    connection.write_all(request.as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert!(connection.read_line(&mut head).await.unwrap() > 0, "{head}");
    }
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap().parse().unwrap()];
    connection.read_exact(&mut body).await.unwrap();
    serde_json::from_slice(&body).unwrap()
}

/// A migration that is split over the requests of one connection does not cascade. Other connections and databases are not affected.
#[tokio::test(flavor = "multi_thread")]
async fn foreign_keys_stay_off_for_the_connection() {
    let (_root, nodes) = three().await;
    create(nodes[0].address()).await;
    let ask_setting = json!(["PRAGMA foreign_keys"]);
    let setting = |response: Value| response["results"][0]["values"][0][0].clone();
    for at in [nodes[0].address(), nodes[1].address()] {
        let mut connection = BufReader::new(TcpStream::connect(at).await.unwrap());
        let mut on_it = async |path: &str, body: &Value| post_on(&mut connection, path, body).await;
        on_it(
            "/db/execute",
            &json!(["PRAGMA foreign_keys = OFF", "DELETE FROM shelf"]),
        )
        .await;
        for path in [
            "/db/execute",
            "/db/execute?transaction",
            "/db/execute?queue&wait",
            "/db/request",
        ] {
            let response = on_it(
                path,
                &json!(["INSERT INTO shelf VALUES (1)", "DELETE FROM shelf"]),
            )
            .await;
            assert!(
                !response.to_string().contains("error"),
                "{path}: {response}"
            );
            assert_eq!(books(at).await, json!([[1]]), "{path}");
        }
        assert_eq!(setting(on_it("/db/query", &ask_setting).await), 0);
        assert_eq!(setting(on_it("/other/db/query", &ask_setting).await), 1);
        assert_eq!(setting(post(at, "/db/query", &ask_setting).await), 1);
        on_it("/db/execute", &json!(["PRAGMA foreign_keys = ON"])).await;
        assert_eq!(setting(on_it("/db/query", &ask_setting).await), 1);
    }
}
