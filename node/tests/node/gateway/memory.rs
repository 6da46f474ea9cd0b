//! What a client holds or sends is charged to the node's account, and a refusal loses nothing.

use std::io::{Read, Write};

use ferrolite_node::memory::{Charge, Purpose};
use ferrolite_node::{Node, Options};
use ferrolite_wire::{ChangesFrom, ErrorCode, Request, Response, Value};

use super::{Wire, connect, exec, open, query};
use crate::support::eventually;

const MIB: usize = 1 << 20;
const LIMIT_BYTES: u64 = 64 << 20;

async fn small_node() -> (tempfile::TempDir, Node, Wire) {
    node_with(LIMIT_BYTES).await
}

async fn node_with(limit_bytes: u64) -> (tempfile::TempDir, Node, Wire) {
    let directory = tempfile::tempdir().unwrap();
    let mut options = Options::default();
    options.memory_bytes = Some(limit_bytes);
    let builder = Node::builder(1, "127.0.0.1:0", directory.path()).options(options);
    let node = builder.bootstrap().start().await.unwrap();
    let mut wire = Wire::open(node.address());
    wire.run("CREATE TABLE t(a)");
    (directory, node, wire)
}

/// Takes all that `purpose` can get, except for `left_bytes`.
fn occupy(node: &Node, purpose: Purpose, left_bytes: usize) -> Vec<Charge> {
    let reserve = |bytes| {
        let mut charge = node.memory().reserve(purpose, bytes).ok()?;
        charge.settle(bytes);
        Some(charge)
    };
    let _left = reserve(left_bytes).unwrap();
    std::iter::from_fn(|| reserve(4096)).collect()
}

#[track_caller]
fn assert_refused(response: Response, words: &str) {
    let is_refused = matches!(&response, Response::Failure { code: ErrorCode::NOMEM, message } if message.contains(words));
    assert!(is_refused, "{:.200}", format!("{response:?}"));
}

async fn until_released(node: &Node, purpose: Purpose) {
    let is_free = async || (node.memory().charged_for(purpose) == 0).then_some(());
    eventually("the memory is released", is_free).await;
}

fn prepare(sql: String) -> Request {
    let with_tail = false;
    Request::Prepare {
        db: 0,
        sql,
        with_tail,
    }
}

fn prepared(wire: &mut Wire, sql: String) -> Request {
    match wire.call(&prepare(sql)) {
        Response::Statement { db, id: stmt, .. } => Request::Query {
            db,
            stmt,
            params: Vec::new(),
        },
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_request_keeps_its_place_and_the_transaction() {
    let (_directory, node, mut wire) = small_node().await;
    let insert = |value: Value| exec("INSERT INTO t VALUES (?)", vec![value]);
    wire.run("BEGIN");
    wire.send(&insert(1.into()));
    wire.send(&insert(vec![0_u8; 48 * MIB].into()));
    // This one fits as a message, but not once it is decoded.
    wire.send(&exec("SELECT 1", vec![Value::Null; MIB]));
    wire.send(&insert("x".repeat(4 * MIB).into()));
    assert!(matches!(wire.next(), Response::Result { .. }));
    assert_refused(
        wire.next(),
        "too large for the node's memory limit of 64 MiB",
    );
    assert_refused(wire.next(), "memory limit of 64 MiB");
    assert!(matches!(wire.next(), Response::Result { .. }));
    wire.run("COMMIT");
    assert_eq!(wire.value(&query("SELECT count(*) FROM t")), 2.into());
    until_released(&node, Purpose::Requests).await;

    let embedded = node.client("app");
    let refused = embedded.execute("INSERT INTO t VALUES (?)", (vec![0_u8; 48 * MIB],));
    let error = refused.await.unwrap_err().to_string();
    assert!(error.contains("out of memory"), "{error}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn evicted_statements_keep_working() {
    let (_directory, node, mut wire) = small_node().await;
    let columns = ", 1".repeat(100);
    let statement = |n| prepared(&mut wire, format!("SELECT {n}{columns}"));
    let statements: Vec<_> = (0..300).map(statement).collect();
    let charged = node.memory().charged_for(Purpose::Prepared);
    assert!(
        (LIMIT_BYTES / 16..LIMIT_BYTES / 8).contains(&charged),
        "{charged}"
    );
    for (n, statement) in (0_i64..).zip(&statements).step_by(7) {
        assert_eq!(wire.value(statement), n.into());
    }

    let mut other = Wire::open(node.address());
    for n in 0..100 {
        prepared(&mut other, format!("SELECT {n}{columns}"));
    }
    for stmt in [250, 17] {
        assert_eq!(
            wire.call(&Request::Finalize { db: 0, stmt }),
            Response::Empty
        );
    }
    let reused = prepared(&mut wire, "SELECT 'new'".to_owned());
    assert_eq!(reused, statements[17]);
    assert_eq!(wire.value(&reused), "new".into());
    drop((wire, other));
    until_released(&node, Purpose::Prepared).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_connection_that_leaks_is_refused() {
    let (_directory, node, mut wire) = small_node().await;
    let first = prepared(&mut wire, "SELECT 1".to_owned());
    let long = prepare(format!("SELECT /* {} */ 2", "x".repeat(50_000)));
    let mut responses = (0..1000).map(|_| wire.call(&long));
    let refusal = responses.find(|it| matches!(it, Response::Failure { .. }));
    assert_refused(refusal.unwrap(), "this connection's prepared statements");
    assert_eq!(wire.value(&first), 1.into());
    let mut other = Wire::open(node.address());
    assert!(matches!(other.call(&long), Response::Statement { .. }));
    wire.call(&Request::Finalize { db: 0, stmt: 1 });
    wire.call(&Request::Finalize { db: 0, stmt: 2 });
    assert!(matches!(wire.call(&long), Response::Statement { .. }));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_beyond_their_share_are_turned_away() {
    let (directory, node, mut wire) = small_node().await;
    // A quarter of the memory holds a quarter of the clients that 256 MiB must serve.
    assert!(node.memory().charged_for(Purpose::Connections) * 250 <= LIMIT_BYTES / 4);
    let occupied = occupy(&node, Purpose::Connections, 0);
    assert_refused(wire.call(&open()), "close unused connections");
    let refusal = Wire::connect(node.address()).call(&open());
    assert!(format!("{refusal:?}").contains("close unused connections"));
    for (path, status) in [("/db/query?q=SELECT+1", " 503 "), ("/metrics", " 200 ")] {
        let (mut stream, mut response) = (connect(node.address()), String::new());
        let request = format!("GET {path} HTTP/1.0\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        assert!(
            response.lines().next().unwrap().contains(status),
            "{response}"
        );
    }
    let peer = Node::builder(2, "127.0.0.1:0", directory.path().join("peer"));
    let peer = peer.join([node.address()]).start().await.unwrap();
    wire.run("INSERT INTO t VALUES (1)");
    drop(occupied);
    Wire::open(node.address());
    peer.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn savepoints_and_temporary_tables_are_charged() {
    let (_directory, node, mut wire) = small_node().await;
    let charged = || node.memory().charged_for(Purpose::Connections);
    let before = charged();
    wire.run("BEGIN; INSERT INTO t VALUES (1)");
    let occupied = occupy(&node, Purpose::Connections, 16 << 10);
    let savepoints = exec(&"SAVEPOINT s;".repeat(100), Vec::new());
    assert_refused(wire.call(&savepoints), "out of memory");
    assert_refused(
        wire.call(&exec("CREATE TEMP TABLE u(a)", Vec::new())),
        "out of memory",
    );
    wire.run("COMMIT");
    assert_eq!(wire.value(&query("SELECT count(*) FROM t")), 1.into());
    drop(occupied);
    assert_eq!(charged(), before);
    wire.run("CREATE TEMP TABLE u AS SELECT zeroblob(1000000)");
    wire.run(
        "ATTACH ':memory:' AS m; CREATE TABLE m.v(a); INSERT INTO m.v VALUES (zeroblob(1000000))",
    );
    assert!(
        (2_000_000..3_000_000).contains(&(charged() - before)),
        "{}",
        charged()
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_returning_rows_leave_no_room_for_more() {
    let (_directory, node, mut wire) = node_with(512 << 20).await;
    wire.run("INSERT INTO t SELECT 0 FROM generate_series(1, 2500)");
    let returning = query("UPDATE t SET a = a + 1 RETURNING zeroblob(8000)");
    let mut slow = Wire::open(node.address());
    slow.send(&returning);
    let first = slow.next();
    assert!(matches!(first, Response::Rows(_)), "{first:?}");
    // The socket's buffers have taken the rest.
    assert!(node.memory().charged_for(Purpose::Responses) > 8_000_000);
    let occupied = occupy(&node, Purpose::Requests, 5 * MIB);
    assert_refused(wire.call(&returning), "out of memory");
    drop((occupied, slow));
    assert_eq!(wire.value(&query("SELECT sum(a) FROM t")), 2500.into());
    until_released(&node, Purpose::Responses).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_is_streamed() {
    let (_directory, node, mut wire) = small_node().await;
    wire.run("INSERT INTO t SELECT zeroblob(100000) FROM generate_series(1, 80)");
    let dump = Request::Dump {
        name: "app".to_owned(),
    };
    let occupied = occupy(&node, Purpose::Requests, MIB);
    assert_refused(wire.call(&dump), "out of memory");
    drop(occupied);
    let _occupied = occupy(&node, Purpose::Requests, 3 * MIB);
    let Response::Files(files) = wire.call(&dump) else {
        panic!("no files");
    };
    assert!(files[0].content.len() > 8_000_000 && files[0].content.starts_with(b"SQLite format 3"));
    assert_eq!(
        (files[1].name.as_str(), files[1].content.len()),
        ("app-wal", 0)
    );
    until_released(&node, Purpose::Responses).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_engines_take_no_room_from_connections_and_yield() {
    let (_directory, node, _wire) = node_with(1 << 30).await;
    let charged = |purpose| node.memory().charged_for(purpose);
    let mut clients: Vec<_> = (0..3).map(|_| Wire::open(node.address())).collect();
    let connections = charged(Purpose::Connections);
    for client in &mut clients {
        client.run("BEGIN CONCURRENT");
        client.value(&query("SELECT count(*) FROM t"));
    }
    clients.iter_mut().for_each(|it| it.run("COMMIT"));
    assert_eq!(charged(Purpose::Connections), connections);
    let each = charged(Purpose::Engines) / 3;
    drop(clients);
    let is_one = async || (charged(Purpose::Engines) == each).then_some(());
    eventually("one engine stays for the next connection", is_one).await;
    let mut client = Wire::open(node.address());
    client.run("BEGIN CONCURRENT");
    client.value(&query("SELECT count(*) FROM t"));
    client.run("COMMIT");
    assert!(each > 0 && charged(Purpose::Engines) == each);
    let mut others = node.memory().charge(Purpose::Requests);
    others.settle(node.memory().limit_bytes().try_into().unwrap());
    node.memory().reserve(Purpose::Requests, 1).unwrap_err();
    assert_eq!(charged(Purpose::Engines), 0);
    drop(others);
    assert_eq!(client.value(&query("SELECT count(*) FROM t")), 0.into());
    node.stop().await;
}

/// Subscribes to the changes of `app`, and reads the first heartbeat.
fn subscriber(node: &Node) -> Wire {
    let mut wire = Wire::connect(node.address());
    let first = wire.call(&Request::Changes {
        name: "app".to_owned(),
        from: ChangesFrom::Now,
        until_now: false,
        with_users: true,
        tables: Vec::new(),
        columns: Vec::new(),
    });
    assert!(matches!(first, Response::Changes { .. }), "{first:?}");
    wire
}

/// Skips heartbeats, and returns the size of the next changes.
fn next_changes(subscriber: &mut Wire) -> usize {
    loop {
        match subscriber.next() {
            Response::Changes { changes, .. } if changes.len() < 100 => {}
            Response::Changes { changes, .. } => return changes.len(),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribers_share_a_change_and_stalled_ones_hold_nobody_back() {
    // More than the buffers of a socket take.
    const ROW_BYTES: usize = 12_000_000;
    let (_directory, node, mut wire) = node_with(1 << 30).await;
    let charged = || usize::try_from(node.memory().charged_for(Purpose::Responses)).unwrap();
    let mut stalled: Vec<_> = (0..20).map(|_| subscriber(&node)).collect();
    let mut reading = subscriber(&node);
    wire.run(&format!("INSERT INTO t VALUES (zeroblob({ROW_BYTES}))"));
    assert!(next_changes(&mut reading) > ROW_BYTES);
    assert!(charged() < 3 * ROW_BYTES, "{}", charged());
    wire.run("INSERT INTO t VALUES (zeroblob(1000))");
    assert!(next_changes(&mut reading) < ROW_BYTES);
    assert!(next_changes(&mut stalled[0]) > ROW_BYTES);
    drop(reading);

    let mut others = node.memory().charge(Purpose::Requests);
    others.settle(1 << 30);
    let has_yielded = async || {
        node.memory().reserve(Purpose::Requests, 1).unwrap_err();
        (charged() < ROW_BYTES / 4).then_some(())
    };
    eventually("stalled subscribers lose their change", has_yielded).await;
    let mut rest = Vec::new();
    stalled[1].0.read_to_end(&mut rest).unwrap();
    assert!(rest.len() < ROW_BYTES && rest.ends_with(&[0; 4096]));
    node.stop().await;
}

/// A connection keeps some names after the request and its charge have ended.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_no_database_can_have_is_refused() {
    let (_directory, _node, mut wire) = small_node().await;
    let name = || "x".repeat(MIB);
    let watch = Request::Watch {
        name: name(),
        sql: "SELECT 1".to_owned(),
    };
    let import = Request::Import {
        name: name(),
        page_size: 4096,
        pages: 1,
        replace: false,
    };
    let token = Request::FencingToken {
        name: name(),
        least: 0,
    };
    for request in [watch, import, token, Request::Export { name: name() }] {
        let Response::Failure { code, message } = wire.call(&request) else {
            panic!("the name was accepted");
        };
        assert_eq!(code, ErrorCode::MISUSE, "{message:.200}");
        assert!(message.contains("not a valid database name") && message.len() < 200);
    }
    wire.run("INSERT INTO t VALUES (1)");
}
