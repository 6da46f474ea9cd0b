//! Migrations and table rebuilds keep child rows in the shell, in rqlite's API, and for libSQL clients that lose their PRAGMA.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::harness::{Cluster, finished, program, text};

const REFUSED: &str = "FOREIGN KEY action refused";
const SCHEMA: &str = "CREATE TABLE author(id INTEGER PRIMARY KEY); CREATE TABLE book(author REFERENCES author ON DELETE CASCADE);
    INSERT INTO author VALUES (1); INSERT INTO book VALUES (1)";

struct Connection(BufReader<TcpStream>);

impl Connection {
    async fn to(address: &str) -> Self {
        Self(BufReader::new(TcpStream::connect(address).await.unwrap()))
    }

    async fn send(&mut self, database: &str, sql: &str) -> String {
        let body = json!({"requests": [{"type": "sequence", "sql": sql}, {"type": "close"}]});
        self.post(&format!("/{database}/v2/pipeline"), &body).await
    }

    async fn post(&mut self, path: &str, body: &Value) -> String {
        let body = body
            .as_str()
            .map_or_else(|| body.to_string(), str::to_owned);
        let mut head = String::new();
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.0.write_all(request.as_bytes()).await.unwrap();
        while self.0.read_line(&mut head).await.unwrap() > 2 {}
        let length = head
            .lines()
            .find_map(|it| it.strip_prefix("content-length: "));
        let mut body = vec![0; length.unwrap().parse().unwrap()];
        self.0.read_exact(&mut body).await.unwrap();
        String::from_utf8(body).unwrap()
    }
}

async fn send(address: &str, database: &str, sql: &str) -> String {
    Connection::to(address).await.send(database, sql).await
}

async fn books(cluster: &Cluster, database: &str) -> u64 {
    let client = cluster.client().await.with_database(database);
    client
        .query_one("SELECT count(*) FROM book", ())
        .await
        .unwrap()
}

#[tokio::test]
async fn the_shell_runs_actions_only_on_request() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    // The script, whether it is refused, and the child rows that remain.
    #[rustfmt::skip]
    let cases = [
        ("BEGIN; PRAGMA foreign_keys = OFF; DROP TABLE author; COMMIT", true, 1),
        ("REPLACE INTO author VALUES (1)", true, 1),
        ("BEGIN CONCURRENT; DELETE FROM author; COMMIT", true, 1),
        ("DELETE FROM author; INSERT INTO author VALUES (1)", true, 1),
        ("PRAGMA foreign_keys = OFF; DROP TABLE author", false, 1),
        ("PRAGMA foreign_keys = ON; DELETE FROM author", false, 0),
        // This command replaces the connection, as a failover does.
        ("PRAGMA foreign_keys = OFF;\n.stale off\nDELETE FROM author", false, 1),
    ];
    for (nth, (sql, is_refused, children)) in cases.into_iter().enumerate() {
        let database = format!("db{nth}");
        let output =
            finished(program().args(["shell", "--servers", &address, &database, SCHEMA, sql]))
                .await;
        let errors = text(&output.stderr);
        assert_eq!(
            (errors.contains(REFUSED), output.status.success()),
            (is_refused, !is_refused),
            "{sql}: {errors}"
        );
        assert_eq!(books(&cluster, &database).await, children, "{sql}");
    }
}

#[tokio::test]
async fn rqlites_api_runs_actions_only_on_request() {
    let mut cluster = Cluster::start(2).await;
    let paths = [
        "execute",
        "execute?transaction",
        "request",
        "execute?queue&wait",
        "load",
    ];
    for (id, (nth, path)) in [1, 2]
        .into_iter()
        .flat_map(|id| paths.into_iter().enumerate().map(move |it| (id, it)))
    {
        let (address, database) = (cluster.node(id).address.clone(), format!("db{id}{nth}"));
        let post = async |connection: &mut Connection, sql: &str| {
            let body = if path == "load" {
                json!(sql)
            } else {
                json!([sql])
            };
            connection
                .post(&format!("/{database}/db/{path}"), &body)
                .await
        };
        let (mut asking, mut other) = (
            Connection::to(&address).await,
            Connection::to(&address).await,
        );
        post(&mut other, SCHEMA).await;
        asking
            .post(
                &format!("/{database}/db/execute"),
                &json!(["PRAGMA foreign_keys = ON"]),
            )
            .await;
        // This leaves a pooled session with the compiled statement.
        post(&mut asking, "DELETE FROM author").await;
        assert_eq!(books(&cluster, &database).await, 0, "{path}");
        for sql in [
            "INSERT INTO author VALUES (1)",
            "INSERT INTO book VALUES (1)",
        ] {
            post(&mut other, sql).await;
        }
        for sql in [
            "DELETE FROM author",
            "REPLACE INTO author VALUES (1)",
            "DROP TABLE author",
        ] {
            let response = post(&mut other, sql).await;
            assert!(response.contains(REFUSED), "{path}, {sql}: {response}");
        }
        assert_eq!(books(&cluster, &database).await, 1, "{path}");
        post(&mut other, "PRAGMA foreign_keys = ON; DROP TABLE author").await;
        assert_eq!(books(&cluster, &database).await, 0, "{path}");
    }
}

#[tokio::test]
async fn child_rows_survive() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    // The PRAGMA, the name of the copy, whether the node restarts, and whether the table is dropped.
    #[rustfmt::skip]
    let cases = [
        ("pragma foreign_keys = off;", "author__temp_alter", false, true),
        ("/* x */ PRAGMA main.foreign_keys(0)", "writer", false, true),
        ("SELECT 1", "author_backup", false, false),
        ("PRAGMA foreign_keys=OFF", "writer", true, false),
    ];
    for (nth, (pragma, copy, restarts, is_dropped)) in cases.into_iter().enumerate() {
        let database = format!("db{nth}");
        let mut connection = Connection::to(&address).await;
        let mut send = async |sql: &str| connection.send(&database, sql).await;
        send(SCHEMA).await;
        send(pragma).await;
        let orphan = send("INSERT INTO book VALUES (2)").await;
        assert!(orphan.contains("FOREIGN KEY"), "another client is affected");
        send(&format!("CREATE TABLE {copy} AS SELECT * FROM author")).await;
        if restarts {
            cluster.node(1).kill();
            cluster.revive().await.unwrap();
            cluster.leader().await;
        }
        let response = self::send(&address, &database, "drop table if exists `AUTHOR`").await;
        assert_eq!(
            ["error", REFUSED].map(|it| response.contains(it)),
            [!is_dropped; 2],
            "{copy}: {response}"
        );
        assert_eq!(books(&cluster, &database).await, 1, "{copy}");
    }
}

#[tokio::test]
async fn a_lost_pragma_outlasts_the_leader_until_its_client_ends_it() {
    let mut cluster = Cluster::start(3).await;
    let address = cluster.node(2).address.clone();
    let (mut first, mut second) = (
        Connection::to(&address).await,
        Connection::to(&address).await,
    );
    first.send("app", SCHEMA).await;
    first.send("app", "PRAGMA foreign_keys = OFF").await;
    cluster.transfer(3).await;
    for sql in ["DELETE FROM author", "REPLACE INTO author VALUES (1)"] {
        assert!(second.send("app", sql).await.contains(REFUSED), "{sql}");
    }
    // Another client connects.
    send(&address, "app", "PRAGMA foreign_keys = ON").await;
    assert!(
        first
            .send("app", "DELETE FROM author")
            .await
            .contains(REFUSED)
    );
    second.send("app", "INSERT INTO author VALUES (2)").await;
    second.send("app", "PRAGMA foreign_keys = ON").await;
    cluster.transfer(1).await;
    assert_eq!(books(&cluster, "app").await, 1);
    first.send("app", "DELETE FROM author").await;
    assert_eq!(books(&cluster, "app").await, 0);
}

/// No node forwards a request, so only the cluster's data can carry the loss.
#[tokio::test]
async fn a_lost_pragma_follows_its_client_to_another_leader() {
    let mut cluster = Cluster::start(3).await;
    let [first, second, third] = [1, 2, 3].map(|id| cluster.node(id).address.clone());
    cluster.transfer(1).await;
    for database in ["app", "other"] {
        send(&first, database, SCHEMA).await;
    }
    send(&first, "app", "PRAGMA foreign_keys = OFF").await;
    cluster.transfer(2).await;
    for sql in ["DELETE FROM author", "REPLACE INTO author VALUES (1)"] {
        assert!(send(&second, "app", sql).await.contains(REFUSED), "{sql}");
    }
    send(&second, "other", "DELETE FROM author").await;
    assert_eq!(
        (books(&cluster, "app").await, books(&cluster, "other").await),
        (1, 0)
    );
    send(&second, "app", "PRAGMA foreign_keys = ON").await;
    cluster.transfer(3).await;
    send(&third, "app", "DELETE FROM author").await;
    assert_eq!(books(&cluster, "app").await, 0);
}

#[tokio::test]
async fn a_lost_pragma_turns_off_no_foreign_key_of_another_client() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    // The other client's statement, a part of its response, and the child rows that remain.
    let cases = [
        ("DELETE FROM author", REFUSED, 1),
        ("UPDATE author SET id = 2", "FOREIGN KEY", 1),
        ("INSERT INTO book VALUES (2)", "FOREIGN KEY", 1),
        ("DROP TABLE author", REFUSED, 1),
        ("CREATE TABLE new_author(id); DROP TABLE author", REFUSED, 1),
        ("PRAGMA foreign_keys = ON; DROP TABLE author", r#""ok""#, 0),
    ];
    for (nth, (sql, expected, children)) in cases.into_iter().enumerate() {
        let database = format!("db{nth}");
        let backup = "CREATE TABLE author_backup AS SELECT * FROM author";
        for sql in [SCHEMA, backup, "PRAGMA foreign_keys = OFF"] {
            send(&address, &database, sql).await;
        }
        let response = send(&address, &database, sql).await;
        assert!(response.contains(expected), "{sql}: {response}");
        let client = cluster.client().await.with_database(&database);
        let books: u64 = client
            .query_one("SELECT count(*) FROM book JOIN author ON id = author", ())
            .await
            .unwrap_or(0);
        assert_eq!(books, children, "{sql}");
        let all = client.query_one("SELECT count(*) FROM book", ()).await;
        assert_eq!(all.ok(), Some(books), "{sql} left an orphan");
    }
}

#[tokio::test]
async fn a_rebuild_may_use_a_pool_and_a_follower_while_others_turn_foreign_keys_on() {
    let mut cluster = Cluster::start(2).await;
    for (id, own_step) in [(1, 0), (2, 1), (2, 2)] {
        let (address, database) = (cluster.node(id).address.clone(), format!("db{own_step}"));
        let mut own = Connection::to(&address).await;
        own.send(&database, SCHEMA).await;
        own.send(&database, "PRAGMA foreign_keys = OFF").await;
        send(&address, &database, "PRAGMA foreign_keys = ON").await;
        let steps = [
            "CREATE TABLE new_author(id INTEGER PRIMARY KEY)",
            "INSERT OR IGNORE INTO `new_author` SELECT * FROM author",
            "DROP TABLE author",
        ];
        for (nth, sql) in steps.into_iter().enumerate() {
            let response = match nth == own_step {
                true => own.send(&database, sql).await,
                false => send(&address, &database, sql).await,
            };
            assert!(!response.contains("error"), "{sql}: {response}");
        }
        let client = cluster.client().await.with_database(&database);
        let books = client.query_one("SELECT count(*) FROM book", ()).await;
        assert_eq!(books.ok(), Some(1));
    }
}

/// MikroORM repeats the PRAGMA inside the transaction in which it drops tables.
#[tokio::test]
async fn a_pragma_in_a_transaction_counts_only_after_a_lost_one() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    for (first, is_refused) in [("pragma foreign_keys = off", false), ("SELECT 1", true)] {
        let database = format!("db{is_refused}");
        for sql in [SCHEMA, first] {
            send(&address, &database, sql).await;
        }
        let drop = "BEGIN; pragma foreign_keys = off; DROP TABLE author; COMMIT";
        let response = send(&address, &database, drop).await;
        assert_eq!(response.contains("error"), is_refused, "{response}");
        assert_eq!(books(&cluster, &database).await, 1, "{first}");
    }
}
