//! SQL functions that the embedding program defines.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use ferrolite_client::{Client, ImportOptions, params};
use ferrolite_node::functions::FunctionKind::{Deterministic, Fast, Volatile};
use ferrolite_node::functions::Value;
use ferrolite_node::{Error, Node, NodeBuilder, Options};
use serde_json::json;

use crate::common::eventually;

async fn client(address: &str) -> Client {
    let client = Client::connect([address]).await.unwrap();
    client.with_database("app")
}

/// Sends an HTTP request, and returns the body of the response.
fn post(address: &str, path: &str, body: &serde_json::Value) -> serde_json::Value {
    let (mut stream, body) = (TcpStream::connect(address).unwrap(), body.to_string());
    let head = format!(
        "POST {path} HTTP/1.0\r\nHost: {address}\r\nContent-Length: {}",
        body.len()
    );
    stream
        .write_all(format!("{head}\r\n\r\n{body}").as_bytes())
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap_or_default()
}

/// A node with one network thread. `node()` returns its id.
fn builder(id: u64, directory: &tempfile::TempDir) -> NodeBuilder {
    let mut options = Options::default();
    options.network_threads = 1;
    Node::builder(id, "127.0.0.1:0", directory.path().join(id.to_string()))
        .options(options)
        .function("node", 0, Volatile, move |_| Ok(id.cast_signed()))
        .function("half", 1, Fast, |args| {
            let number: i64 = args.get(0)?;
            assert!(number % 2 == 0, "{number} is odd");
            Ok(number / 2)
        })
        .function("repeated", 1..=2, Deterministic, |args| {
            let times: Option<u8> = args.get(1)?;
            Ok(args.get::<&str>(0)?.repeat(times.unwrap_or(2).into()))
        })
        .function("final", 1.., Fast, |args| args.get::<Value>(args.len() - 1))
        .function("parsed", 1, Fast, |args| {
            Ok(args.get::<&str>(0)?.parse::<bool>()?)
        })
        .aggregate(
            "dot",
            2,
            Fast,
            || 0.0,
            |sum, args| {
                *sum += args.get::<f64>(0)? * args.get::<f64>(1)?;
                Ok(())
            },
            Ok,
        )
}

async fn one(client: &Client, sql: &str) -> Result<Value, String> {
    let value = client.query_one(sql, params![]).await;
    value.map_err(|error| error.to_string())
}

#[tokio::test]
async fn arguments_results_and_errors() {
    let directory = tempfile::tempdir().unwrap();
    let node = builder(1, &directory).bootstrap().start().await.unwrap();
    // The database does not exist yet.
    let reply = post(
        node.address(),
        "/new/db/query",
        &json!(["SELECT half(4)", "SELECT half(3)"]),
    );
    assert_eq!(reply["results"][0]["values"], json!([[2]]), "{reply}");
    assert_eq!(reply["results"][1]["error"], "half() panicked: 3 is odd");

    let client = client(node.address()).await;
    for (call, wanted) in [
        ("repeated('ab')", Value::from("abab")),
        ("repeated('ab', 1)", "ab".into()),
        ("final(1, x'00ff')", b"\x00\xff".into()),
        ("final(1.5)", 1.5.into()),
        ("final(1, 2, NULL)", Value::Null),
        ("parsed('true')", 1.into()),
        ("dot(value + 1, 0.5) FROM generate_series(1, 3)", 4.5.into()),
        ("dot(1, 1) WHERE 0", 0.0.into()),
    ] {
        assert_eq!(
            one(&client, &format!("SELECT {call}")).await,
            Ok(wanted),
            "{call}"
        );
    }
    for (call, wanted) in [
        (
            "half(NULL)",
            "half(): argument 1 must be an integer, but is NULL",
        ),
        (
            "half(2.0)",
            "half(): argument 1 must be an integer, but is 2.0",
        ),
        (
            "repeated(x'00')",
            "repeated(): argument 1 must be text, but is a blob",
        ),
        (
            "repeated('', 256)",
            "argument 2 must be in the range of u8, but is 256",
        ),
        (
            "dot(1, 'a')",
            "dot(): argument 2 must be a number, but is text",
        ),
        (
            "parsed('')",
            "parsed(): provided string was not `true` or `false`",
        ),
        ("final()", "wrong number of arguments to function final()"),
    ] {
        let error = one(&client, &format!("SELECT {call}")).await.unwrap_err();
        assert!(error.contains(wanted), "{error}");
    }
    node.stop().await;

    let clash = builder(1, &directory).function("upper", 1, Fast, |_| Ok(()));
    assert!(
        matches!(clash.start().await, Err(Error::Options(reason)) if reason.contains("\"upper\""))
    );
}

/// Repeated statements of concurrent clients move to group commit.
#[tokio::test]
async fn a_panic_spares_concurrent_statements_and_an_export_can_be_imported() {
    let directory = tempfile::tempdir().unwrap();
    let node = builder(1, &directory).bootstrap().start().await.unwrap();
    let client = client(node.address()).await;
    let schema = "CREATE TABLE t(a); CREATE TABLE halves(h, n DEFAULT (half(2)));
        CREATE TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO halves(h) VALUES (half(new.a)); END;
        CREATE VIEW total AS SELECT dot(h + 0, n) AS sum FROM halves";
    client.execute(schema, params![]).await.unwrap();
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..4 {
        let client = client.clone();
        tasks.spawn(async move {
            for number in 0..20_i64 {
                let inserted = client
                    .execute("INSERT INTO t VALUES (?)", params![number])
                    .await;
                assert_eq!(inserted.is_ok(), number % 2 == 0, "{inserted:?}");
                let half = client
                    .query_one::<i64>("SELECT half(?)", params![number])
                    .await;
                assert_eq!(half.ok(), (number % 2 == 0).then_some(number / 2));
            }
        });
    }
    tasks.join_all().await;
    assert_eq!(one(&client, "SELECT count(*) FROM t").await, Ok(40.into()));

    let mut file = Vec::new();
    client.export_to("app", &mut file, drop).await.unwrap();
    let options = ImportOptions {
        database: "copy".to_owned(),
        page_size: 4096,
        pages: file.len() as u64 / 4096,
        replace: false,
    };
    client.import(&options, &*file, drop).await.unwrap();
    let copy = client.with_database("copy");
    copy.execute("INSERT INTO t VALUES (2)", params![])
        .await
        .unwrap();
    assert_eq!(one(&copy, "SELECT sum FROM total").await, Ok(181.0.into()));
    node.stop().await;
}

#[tokio::test]
async fn a_function_that_blocks_is_called_once_and_delays_no_other_client() {
    let directory = tempfile::tempdir().unwrap();
    let (entered, mut has_entered) = tokio::sync::mpsc::unbounded_channel();
    let (release, released) = mpsc::channel::<i64>();
    let released = Mutex::new(released);
    let node = builder(1, &directory).function("wait", 0, Volatile, move |_| {
        entered.send(())?;
        Ok(released.lock().unwrap().recv()?)
    });
    let node = node.bootstrap().start().await.unwrap();
    let (waiting, other) = (client(node.address()).await, client(node.address()).await);
    waiting
        .execute("CREATE TABLE t(a)", params![])
        .await
        .unwrap();
    for number in 0..20 {
        let read_meanwhile = async {
            has_entered.recv().await;
            assert_eq!(
                one(&other, "SELECT count(*) FROM t").await,
                Ok(number.into())
            );
            release.send(number).unwrap();
        };
        let insert = waiting.execute("INSERT INTO t VALUES (wait())", params![]);
        tokio::join!(insert, read_meanwhile).0.unwrap();
    }
    assert_eq!(one(&other, "SELECT sum(a) FROM t").await, Ok(190.into()));
    node.stop().await;
}

/// Collects the warnings about functions.
struct Warnings(Arc<Mutex<Vec<String>>>);

impl log::Log for Warnings {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        if record.args().to_string().contains("other SQL functions") {
            let peer = record.key_values().get("peer".into()).unwrap();
            self.0.lock().unwrap().push(peer.to_string());
        }
    }

    fn flush(&self) {}
}

#[tokio::test]
async fn each_node_has_its_own_functions() {
    let warnings = Arc::<Mutex<Vec<String>>>::default();
    log::set_logger(Box::leak(Box::new(Warnings(Arc::clone(&warnings))))).unwrap();
    log::set_max_level(log::LevelFilter::Warn);

    let directory = tempfile::tempdir().unwrap();
    let first = builder(1, &directory).bootstrap().start().await.unwrap();
    let second = builder(2, &directory)
        .join([first.address()])
        .start()
        .await
        .unwrap();
    let client = client(first.address()).await;
    let schema = "CREATE TABLE t(a); INSERT INTO t VALUES (node());
        CREATE VIEW v AS SELECT dot(a + 0, 10) + node() FROM t";
    client.execute(schema, params![]).await.unwrap();
    let value = eventually("the follower has the view", || {
        let path = "/app/db/query?level=none";
        let reply = post(second.address(), path, &json!(["SELECT * FROM v"]));
        reply["results"][0]["values"][0][0].as_f64()
    });
    assert_eq!(value, 12.0);
    assert!(warnings.lock().unwrap().is_empty());

    let third = Node::builder(3, "127.0.0.1:0", directory.path().join("3"));
    let third = third.join([first.address()]);
    let refusal = third.clone().start().await.unwrap_err().to_string();
    assert!(refusal.contains("Define the same functions"), "{refusal}");
    client.remove(3).await.unwrap();
    let third = third.change_setting("functions").start().await.unwrap();
    let transfer = async {
        // The new member has to become a voter first.
        while client.transfer(3).await.is_err() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), transfer)
        .await
        .unwrap();
    assert!(warnings.lock().unwrap().contains(&"3".to_owned()));
    let error = one(&client, "SELECT * FROM v").await.unwrap_err();
    assert!(error.contains("no such function"), "{error}");
    assert_eq!(one(&client, "SELECT a FROM t").await, Ok(1.into()));
    for node in [first, second, third] {
        node.stop().await;
    }
}
