//! Invalid input and connection limits.
//!
//! A client that sends invalid input gets an error or is disconnected, and other clients are not affected.

use std::time::Duration;

use ferrolite_client::{Client, ErrorCode, params};
use ferrolite_wire::{Request, Response, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::harness::raw::open;
use crate::harness::{Cluster, RawConnection, WAIT_TIMEOUT, eventually};

/// Sends bytes and returns everything received until the server closes the connection.
pub(crate) async fn send_and_read(address: &str, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    // The server may close the connection before it has read everything.
    stream.write_all(bytes).await.ok();
    let mut heard = Vec::new();
    let end = timeout(WAIT_TIMEOUT, stream.read_to_end(&mut heard)).await;
    // A reset counts as closing.
    end.expect("the server ends the connection").ok();
    heard
}

async fn assert_serves(client: &Client, expected: &mut i64) {
    client
        .execute("INSERT INTO t VALUES (1)", params![])
        .await
        .unwrap();
    *expected += 1;
    let rows: i64 = client
        .query_one("SELECT count(*) FROM t", params![])
        .await
        .unwrap();
    assert_eq!(rows, *expected);
}

/// A node withstands another protocol, random bytes, an oversized length, a truncated handshake, a fake peer and many
/// idle connections.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_input_does_not_affect_other_clients() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    let client = cluster.client().await;
    client
        .execute("CREATE TABLE t(a)", params![])
        .await
        .unwrap();
    let mut rows = 0;

    // Input that starts with a letter is treated as HTTP.
    let answer = send_and_read(&address, b"EHLO localhost\r\n\r\n").await;
    let answer = String::from_utf8(answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
    assert_serves(&client, &mut rows).await;

    // Random bytes, with and without a valid handshake before them.
    let mut state = 0x2545_f491_4f6c_dd1d_u64;
    for round in 0..40 {
        let mut noise = Vec::new();
        if round % 2 == 0 {
            noise.extend_from_slice(&Version::One.encode());
        }
        for _ in 0..256 {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            noise.extend_from_slice(&state.to_le_bytes());
        }
        // Shut the write side down, because random bytes may look like the start of a long message.
        let mut stream = TcpStream::connect(&address).await.unwrap();
        stream.write_all(&noise).await.ok();
        stream.shutdown().await.ok();
        let mut heard = Vec::new();
        let end = timeout(WAIT_TIMEOUT, stream.read_to_end(&mut heard)).await;
        end.expect("the server ends the connection").ok();
    }
    assert_serves(&client, &mut rows).await;

    // A valid request type with the largest body length that a header can announce.
    let mut endless = Version::One.encode().to_vec();
    endless.extend_from_slice(&u32::MAX.to_le_bytes());
    endless.extend_from_slice(&[3, 0, 0, 0]);
    endless.extend_from_slice(&[0; 4096]);
    let answer = send_and_read(&address, &endless).await;
    assert!(
        String::from_utf8_lossy(&answer).contains("too large"),
        "{}",
        answer.escape_ascii()
    );
    assert_serves(&client, &mut rows).await;

    // A peer handshake followed by garbage.
    let mut peer = bytes::BytesMut::from(&Version::One.encode()[..]);
    Request::Connect {
        id: 9,
        address: "127.0.0.1:9".to_owned(),
    }
    .encode(&mut peer)
    .unwrap();
    peer.extend_from_slice(&[0xff; 64]);
    send_and_read(&address, &peer).await;
    assert_serves(&client, &mut rows).await;

    // Many connections that send nothing, part of a handshake, or part of a request.
    let mut silent = Vec::new();
    for count in 0..300 {
        let mut stream = TcpStream::connect(&address).await.unwrap();
        let words = [
            &Version::One.encode()[..],
            &[200, 0, 0, 0, 3, 0, 0, 0, 1, 1],
        ]
        .concat();
        stream
            .write_all(&words[..count % words.len()])
            .await
            .unwrap();
        silent.push(stream);
    }
    assert_serves(&client, &mut rows).await;
    drop(silent);
    assert_serves(&client, &mut rows).await;
    assert!(cluster.node(1).exited().is_none());
    let log = cluster.node(1).log();
    assert!(!log.contains("panicked"), "{log}");
}

/// Well-formed but invalid requests get an error, and the connection stays usable.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_requests_get_an_error() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    let mut connection = RawConnection::open_database(&address, "main").await;
    let senseless = [
        Request::ExecSql {
            db: 77,
            sql: "SELECT 1".to_owned(),
            params: Vec::new(),
        },
        Request::Exec {
            db: 0,
            stmt: 12,
            params: Vec::new(),
        },
        Request::Finalize { db: 0, stmt: 12 },
        Request::Open {
            name: "../../etc/passwd\u{7}".to_owned() + &"x".repeat(5000),
            flags: 0,
            vfs: String::new(),
        },
        Request::Dump {
            name: "there is none".to_owned(),
        },
        Request::Remove { id: 404 },
        Request::Transfer { id: 404 },
        Request::Add {
            id: 0,
            address: "127.0.0.1:1".to_owned(),
        },
        Request::ImportCommit,
    ];
    for request in senseless {
        let answer = timeout(Duration::from_secs(20), connection.call(&request)).await;
        let answer = answer.unwrap_or_else(|_| panic!("{request:?} is not answered"));
        let idempotent = matches!(request, Request::Remove { .. });
        match answer {
            Response::Failure { message, .. } => assert!(!message.is_empty(), "{request:?}"),
            Response::Empty if idempotent => {}
            other => panic!("{request:?} is answered with {other:?}"),
        }
    }
    let answer = connection.exec("SELEC 1").await;
    assert!(
        matches!(&answer, Response::Failure { code, .. } if *code == ErrorCode::ERROR),
        "{answer:?}"
    );
    assert!(matches!(
        connection.exec("CREATE TABLE t(a)").await,
        Response::Result { .. }
    ));
}

/// At the file descriptor limit, new clients get an immediate error, both on a raw connection and through the Rust
/// client. Existing clients and membership queries still work, and new clients are served once others have
/// disconnected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_beyond_the_limit_are_rejected() {
    const LIMIT: u64 = 400;
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    let client = cluster.client().await;
    client
        .execute("CREATE TABLE t(a)", params![])
        .await
        .unwrap();
    let mut rows = 0;
    assert_serves(&client, &mut rows).await;
    cluster.node(1).limit_descriptors(LIMIT);

    let mut idle = Vec::new();
    let refusal = loop {
        assert!(idle.len() < 400, "all were let in");
        let mut connection = RawConnection::open(&address).await;
        match connection.call(&open("main", "")).await {
            Response::Database { .. } => idle.push(connection),
            other => break other,
        }
    };
    assert!(idle.len() > 50, "only {} were let in", idle.len());
    let Response::Failure { code, message } = refusal else {
        panic!("{refusal:?}");
    };
    assert_eq!(code, ErrorCode::CANTOPEN);
    assert!(message.contains("file descriptor"), "{message}");
    let late = cluster.client().await;
    let error = late.execute("SELECT 1", params![]).await.unwrap_err();
    assert!(error.to_string().contains("file descriptor"), "{error}");
    assert!(late.cluster().await.is_ok_and(|members| members.len() == 1));
    // Connections that send nothing do not block others for long.
    let mut silent = Vec::new();
    for _ in 0..100 {
        silent.push(TcpStream::connect(&address).await.unwrap());
    }
    // Each database needs its own descriptors, and so does a growing log.
    for name in ["a", "b", "c"] {
        let sql = "CREATE TABLE t(a); INSERT INTO t VALUES (zeroblob(3000000))";
        idle[0].call(&open(name, "")).await;
        let request = Request::ExecSql {
            db: 1 + u64::from(name != "a") + u64::from(name == "c"),
            sql: sql.to_owned(),
            params: Vec::new(),
        };
        let answer = idle[0].call(&request).await;
        assert!(matches!(answer, Response::Result { .. }), "{answer:?}");
    }
    assert_serves(&client, &mut rows).await;

    drop((idle, silent));
    let what = "a new client is served when others have gone";
    eventually(what, async || {
        let mut connection = RawConnection::open(&address).await;
        let answer = connection.call(&open("main", "")).await;
        matches!(answer, Response::Database { .. }).then_some(())
    })
    .await;
    assert_serves(&client, &mut rows).await;
    assert!(cluster.node(1).exited().is_none());
}

/// When databases with open transactions have used up the file descriptors, opening another one fails with the reason.
/// Existing databases stay writable, the log can grow, and status requests work.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn databases_beyond_the_limit_are_refused() {
    const LIMIT: u64 = 120;
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    cluster.node(1).limit_descriptors(LIMIT);
    let mut connection = RawConnection::open(&address).await;
    let mut databases = 0;
    let refusal = loop {
        assert!(databases < LIMIT, "all were opened");
        match connection.call(&open(&databases.to_string(), "")).await {
            Response::Database { .. } => {}
            other => break other,
        }
        let begin = Request::ExecSql {
            db: databases,
            sql: "BEGIN".to_owned(),
            params: Vec::new(),
        };
        let answer = connection.call(&begin).await;
        assert!(matches!(answer, Response::Result { .. }), "{answer:?}");
        databases += 1;
    };
    assert!(databases > 10, "only {databases} were opened");
    let Response::Failure { code, message } = refusal else {
        panic!("{refusal:?}");
    };
    assert_eq!(code, ErrorCode::CANTOPEN);
    assert!(message.contains("another database"), "{message}");
    let create = r#"["CREATE TABLE t(a)"]"#;
    let request = format!(
        "POST /one-more/db/execute HTTP/1.1\r\nHost: node\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{create}",
        create.len()
    );
    let answer = send_and_read(&address, request.as_bytes()).await;
    let answer = String::from_utf8(answer).unwrap();
    assert!(answer.contains("another database"), "{answer}");
    let answer = connection.exec("COMMIT; CREATE TABLE t(a)").await;
    assert!(matches!(answer, Response::Result { .. }), "{answer:?}");
    for _ in 0..10 {
        let answer = connection
            .exec("INSERT INTO t VALUES (randomblob(2000000))")
            .await;
        assert!(matches!(answer, Response::Result { .. }), "{answer:?}");
    }
    assert_eq!(cluster.leader().await, 1);
    assert!(cluster.node(1).exited().is_none());
}
