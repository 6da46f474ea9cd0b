//! Table rebuilds by HTTP clients that give each statement a session of its own.

use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::harness::Cluster;

const SCHEMA: &str = "CREATE TABLE author(id INTEGER PRIMARY KEY); CREATE TABLE book(author REFERENCES author ON DELETE CASCADE);
    INSERT INTO author VALUES (1); INSERT INTO book VALUES (1)";

struct Connection(BufReader<TcpStream>);

impl Connection {
    async fn to(address: &str) -> Self {
        Self(BufReader::new(TcpStream::connect(address).await.unwrap()))
    }

    async fn send(&mut self, database: &str, sql: &str) -> String {
        let body = json!({"requests": [{"type": "sequence", "sql": sql}, {"type": "close"}]});
        let (body, mut head) = (body.to_string(), String::new());
        let request = format!(
            "POST /{database}/v2/pipeline HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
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

#[tokio::test]
async fn child_rows_survive() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    // The PRAGMA, the name of the copy, whether the leader changes, whether the table is dropped, and the child rows that remain.
    #[rustfmt::skip]
    let cases = [
        ("pragma foreign_keys = off;", "author__temp_alter", false, true, 1),
        ("/* x */ PRAGMA main.foreign_keys(0)", "__new_Author", false, true, 1),
        ("PRAGMA foreign_keys=OFF", "writer", false, false, 1),
        ("SELECT 1", "author_backup", false, true, 0),
        ("PRAGMA foreign_keys=OFF", "author_new", true, false, 1),
        ("SELECT 1", "writer", true, true, 0),
    ];
    for (nth, (pragma, copy, restarts, is_dropped, children)) in cases.into_iter().enumerate() {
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
            ["error", "in the same stream"].map(|it| response.contains(it)),
            [!is_dropped; 2],
            "{copy}: {response}"
        );
        let client = cluster.client().await.with_database(&database);
        let books: u64 = client
            .query_one("SELECT count(*) FROM book", ())
            .await
            .unwrap();
        assert_eq!(books, children, "{copy}");
    }
}

#[tokio::test]
async fn a_lost_pragma_turns_off_no_foreign_key_of_another_client() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    // The other client's statement, a part of its response, and the child rows that remain.
    let cases = [
        ("DELETE FROM author", r#""ok""#, 0),
        ("UPDATE author SET id = 2", "FOREIGN KEY", 1),
        ("INSERT INTO book VALUES (2)", "FOREIGN KEY", 1),
        ("DROP TABLE author", "in the same stream", 1),
        (
            "CREATE TABLE new_author(id); DROP TABLE author",
            "in the same stream",
            1,
        ),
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
    for (first, children) in [("pragma foreign_keys = off", 1), ("SELECT 1", 0)] {
        let database = format!("db{children}");
        let drop = "BEGIN; pragma foreign_keys = off; DROP TABLE author; COMMIT";
        for sql in [SCHEMA, first, drop] {
            let response = send(&address, &database, sql).await;
            assert!(!response.contains("error"), "{sql}: {response}");
        }
        let client = cluster.client().await.with_database(&database);
        let books = client.query_one("SELECT count(*) FROM book", ()).await;
        assert_eq!(books.ok(), Some(children), "{first}");
    }
}
