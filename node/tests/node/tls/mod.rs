//! TLS between nodes and clients: trust, rejection, and migration from clear text.

mod disclosure;
mod identity;
mod memory;
mod secret;

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::support::{eventually, rows, start};
use bytes::BytesMut;
use ferrolite_client::{Builder, Client, Error, params};
use ferrolite_node::{Certificates, Node, NodeBuilder};
use ferrolite_socket::Socket;
use ferrolite_tls::{Authority, ClientCredentials, Purpose, shared};
use ferrolite_users::schema::{DATABASE, TABLES};
use ferrolite_users::{Token, TokenHash};
use ferrolite_wire::{Request, Version};

/// The timeout for a node's response.
const TIMEOUT: Duration = Duration::from_secs(60);
pub const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// A certificate authority, and the files that it has issued.
pub struct Issuer {
    directory: tempfile::TempDir,
    authority: Authority,
    certificate: String,
}

impl Issuer {
    pub fn new() -> Self {
        let (authority, issued) = Authority::new(YEAR).unwrap();
        Self {
            directory: tempfile::tempdir().unwrap(),
            authority,
            certificate: issued.certificate,
        }
    }

    pub fn issue(&self, names: &[&str], purpose: Purpose, validity: Duration) -> Certificates {
        let owned: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let issued = self.authority.issue(&owned, purpose, validity).unwrap();
        let files = files(&self.directory.path().join(names[0]));
        fs::write(&files.certificate, &issued.certificate).unwrap();
        fs::write(&files.key, issued.key.as_bytes()).unwrap();
        fs::write(&files.trusted, &self.certificate).unwrap();
        files
    }

    pub fn node(&self) -> Certificates {
        self.issue(&["localhost", "127.0.0.1"], Purpose::Node, YEAR)
    }

    fn client(&self) -> Certificates {
        self.issue(&["app"], Purpose::Client, YEAR)
    }
}

fn files(directory: &Path) -> Certificates {
    fs::create_dir_all(directory).unwrap();
    Certificates {
        certificate: directory.join("cert.pem"),
        key: directory.join("key.pem"),
        trusted: directory.join("ca.pem"),
    }
}

fn node(id: u64, root: &Path) -> NodeBuilder {
    Node::builder(id, "127.0.0.1:0", root.join(id.to_string()))
}

/// Connects a client, and fails immediately if it is rejected.
async fn connect(builder: Builder, address: &str) -> Result<Client, Error> {
    let client = builder.servers([address]).connect().await?;
    let client = client.with_database("app");
    client
        .execute("CREATE TABLE IF NOT EXISTS t(a UNIQUE)", params![])
        .await?;
    Ok(client)
}

async fn refused(builder: Builder, address: &str) -> String {
    match connect(builder, address).await {
        Ok(_) => panic!("it was let in"),
        Err(error) => error.to_string(),
    }
}

/// A cluster with mutual TLS works, and each rejected client learns the reason.
#[tokio::test]
async fn a_cluster_with_certificates() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let secure = |id| node(id, root.path()).certificates(issuer.node());
    let first = secure(1).bootstrap().start().await.unwrap();
    let address = first.address().to_owned();
    let second = secure(2).join([&address]).start().await.unwrap();
    let third = secure(3).join([&address]).start().await.unwrap();
    let client = Client::builder().certificates(issuer.client());
    let client = connect(client, &address).await.unwrap();
    client
        .execute("INSERT INTO t VALUES (1), (2)", params![])
        .await
        .unwrap();
    // More than a socket buffer holds, sent from client to node, between nodes, and back.
    let large: Vec<u8> = (0..1_000_000_u32).map(|n| n.to_le_bytes()[1]).collect();
    let insert = "CREATE TABLE large(a); INSERT INTO large VALUES (?)";
    client
        .execute(insert, params![large.clone()])
        .await
        .unwrap();
    first.shutdown().await.unwrap();
    assert_eq!(rows(&client).await, [2, 3]);
    let select = client.query_one("SELECT a FROM large", params![]);
    let (back,): (Vec<u8>,) = select.await.unwrap();
    assert!(back == large);

    let address = second.address();
    let said = refused(Client::builder(), address).await;
    assert!(said.contains("requires TLS"), "{said}");
    let nobody = Client::builder().trusted(issuer.client().trusted);
    refused(nobody, address).await;
    let strangers = Issuer::new();
    let stranger = strangers.client();
    fs::write(&stranger.trusted, &issuer.certificate).unwrap();
    let said = refused(Client::builder().certificates(stranger), address).await;
    assert!(said.contains("does not trust this side"), "{said}");
    let distrustful = Client::builder().certificates(strangers.client());
    let said = refused(distrustful, address).await;
    assert!(said.contains("neither trusted nor signed"), "{said}");

    let mut http = TcpStream::connect(address).unwrap();
    http.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    let mut answer = String::new();
    http.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 400 ") && answer.contains("TLS"));

    assert_eq!(rows(&client).await, [2, 3]);
    third.stop().await;
    second.stop().await;
}

/// A client certificate does not let its holder become a member, which would receive all data.
#[tokio::test]
async fn a_client_certificate_is_not_a_node() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let builder = node(1, root.path()).certificates(issuer.node());
    let node = builder.bootstrap().start().await.unwrap();
    for (files, is_welcome) in [(issuer.client(), false), (issuer.node(), true)] {
        let credentials = ClientCredentials::read(files).unwrap();
        let connection = credentials.connection_to(node.address()).unwrap();
        let stream = tokio::net::TcpStream::connect(node.address()).await;
        let socket = Socket::secure(stream.unwrap(), connection);
        socket.handshake(None).await.unwrap();
        let mut said = BytesMut::from(&Version::One.encode()[..]);
        let connect = Request::Connect {
            id: 7,
            address: "127.0.0.1:1".to_owned(),
        };
        connect.encode(&mut said).unwrap();
        // An empty frame, which is not a valid handshake either.
        said.extend_from_slice(&[0; 8]);
        socket.write_all(&said).await.unwrap();
        let mut answer = BytesMut::new();
        while socket.read(&mut answer).await.unwrap() > 0 {}
        let answer = String::from_utf8_lossy(&answer);
        let is_refused = answer.contains("a node certificate");
        assert_eq!(is_refused, !is_welcome, "{answer}");
    }
    node.stop().await;
}

/// A malformed TLS handshake gets an alert and is closed. A stalled one costs only a socket, and only briefly.
#[tokio::test]
async fn malformed_handshakes() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let builder = node(1, root.path()).certificates(issuer.node());
    let node = builder.bootstrap().start().await.unwrap();
    let hello = |len: u8| {
        [
            &[0x16, 3, 1, 0, len, 1, 0, 0, len.wrapping_sub(4), 3, 3][..],
            &[7; 64],
        ]
        .concat()
    };
    let strange = [
        b"\x16\x03\x01\xff\xff\x01\xff\xff\xff".repeat(9000),
        vec![0x16; 1 << 20],
        hello(60),
        [hello(69), vec![0x17, 3, 3, 0, 1, 0]].concat(),
        b"\x16\x03\x01\0\0".repeat(100),
    ];
    let mut alerts = 0;
    for said in strange {
        let mut stream = TcpStream::connect(node.address()).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        // The node may close the connection before everything is written.
        drop(stream.write_all(&said));
        let mut answer = Vec::new();
        if stream.read_to_end(&mut answer).is_ok() {
            assert_eq!(answer.first(), Some(&0x15), "an alert");
            alerts += 1;
        }
    }
    assert!(alerts > 0);
    let waiting: Vec<_> = (0..100)
        .map(|_| {
            let mut stream = TcpStream::connect(node.address()).unwrap();
            stream.write_all(&hello(60)[..20]).unwrap();
            stream
        })
        .collect();
    let client = Client::builder().certificates(issuer.client());
    connect(client, node.address()).await.unwrap();
    drop(waiting);
    node.stop().await;
}

/// One certificate can serve for every node and address, as in dqlite's clusters.
#[tokio::test]
async fn one_certificate_for_all() {
    let root = tempfile::tempdir().unwrap();
    let issued = shared(&["cluster.example.com".to_owned()], YEAR).unwrap();
    let all = files(root.path());
    fs::write(&all.certificate, &issued.certificate).unwrap();
    fs::write(&all.trusted, &issued.certificate).unwrap();
    fs::write(&all.key, issued.key.as_bytes()).unwrap();
    let secure = |id| node(id, root.path()).certificates(all.clone());
    let first = secure(1).bootstrap().start().await.unwrap();
    let second = secure(2).join([first.address()]).start().await.unwrap();
    let client = Client::builder().certificates(all.clone());
    connect(client, second.address()).await.unwrap();
    second.stop().await;
    first.stop().await;
}

fn probe(address: &str, request: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(stream, "{request} HTTP/1.1\r\nHost: pod\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

/// Kubernetes probes use plain HTTP. They receive a status code, and nothing else is served in clear text.
#[tokio::test(flavor = "multi_thread")]
async fn probes_need_no_tls() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let secure = |id| node(id, root.path()).certificates(issuer.node());
    let leader = secure(1).bootstrap().start().await.unwrap();
    let waiting = secure(2).start().await.unwrap();
    eventually("serving", async || leader.is_serving().then_some(())).await;
    for (node, request, status) in [
        (&leader, "GET /livez", 200),
        (&leader, "GET /readyz?verbose", 200),
        (&waiting, "GET /livez", 200),
        (&waiting, "GET /readyz", 503),
        (&waiting, "HEAD /health", 503),
        (&leader, "GET /metrics", 400),
        (&leader, "GET /readyz/../status", 400),
        (&leader, "POST /readyz", 400),
    ] {
        let answer = probe(node.address(), request);
        assert!(
            answer.starts_with(&format!("HTTP/1.1 {status} ")),
            "{request}: {answer}"
        );
        assert_eq!(
            answer.ends_with("\r\n\r\n"),
            status != 400,
            "{request}: {answer}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_node_fails_readiness_probes() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let builder = node(1, root.path()).certificates(issuer.node());
    let node = builder.bootstrap().start().await.unwrap();
    let address = node.address().to_owned();
    let has_status = |status| probe(&address, "GET /readyz").starts_with(status);
    eventually("serving", async || node.is_serving().then_some(())).await;
    assert!(has_status("HTTP/1.1 200"));
    // An unfinished upload delays the shutdown.
    let upload = identity::open(&issuer.client(), &node).await;
    let head = b"POST /db/execute HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n";
    upload.write_all(head).await.unwrap();
    upload.read(&mut BytesMut::new()).await.unwrap();

    let stopping = tokio::spawn(node.shutdown());
    eventually("a failed probe", async || {
        has_status("HTTP/1.1 503").then_some(())
    })
    .await;
    drop(upload);
    stopping.await.unwrap().unwrap();
}

/// A node with an unusable certificate fails at startup, and a TLS client of a node without certificates fails
/// immediately. Both get the reason.
#[tokio::test]
async fn missing_or_unusable_certificates() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let expired = issuer.issue(&["localhost"], Purpose::Node, Duration::ZERO);
    let expired = node(1, root.path()).certificates(expired).bootstrap();
    let said = expired.start().await.unwrap_err().to_string();
    assert!(said.contains("has expired"), "{said}");
    let said = node(1, root.path()).tls_optional().bootstrap().launch();
    let said = said.unwrap_err().to_string();
    assert!(said.contains("requires a certificate"), "{said}");

    let clear = node(1, root.path()).bootstrap().start().await.unwrap();
    let client = Client::builder().certificates(issuer.client());
    let said = refused(client, clear.address()).await;
    assert!(said.contains("does not use TLS"), "{said}");
    connect(Client::builder(), clear.address()).await.unwrap();
    clear.stop().await;
}

/// A user who logs in needs no certificate, with or without TLS. In a cluster without certificates, a node joins as a
/// user.
#[tokio::test]
async fn users_log_in() {
    let issuer = Issuer::new();
    for is_secure in [false, true] {
        let root = tempfile::tempdir().unwrap();
        let (mut first, mut clients) = (node(1, root.path()), Client::builder());
        if is_secure {
            first = first.certificates(issuer.node());
            clients = clients.trusted(issuer.client().trusted);
        }
        let first = first.bootstrap().start().await.unwrap();
        let address = first.address();
        let founder = match is_secure {
            true => Client::builder().certificates(issuer.client()),
            false => Client::builder(),
        };
        let founder = connect(founder, address).await.unwrap();
        let mut founding = founder.with_database(DATABASE).transaction().await.unwrap();
        for table in TABLES {
            founding.execute(table, params![]).await.unwrap();
        }
        let token = Token::random().unwrap();
        let hash = TokenHash::of(token.as_str()).as_bytes().to_vec();
        let user = "INSERT INTO user VALUES ('root', NULL); INSERT INTO allowed VALUES ('root', '*', 'admin')";
        founding.execute(user, params![]).await.unwrap();
        let insert = "INSERT INTO token VALUES (?, 'root', 'test', NULL)";
        founding.execute(insert, params![hash]).await.unwrap();
        founding.commit().await.unwrap();

        refused(clients.clone(), address).await;
        let said = refused(clients.clone().token("guessed"), address).await;
        assert!(said.contains("wrong"), "{said}");
        connect(clients.token(token.as_str()), address)
            .await
            .unwrap();
        if !is_secure {
            let second = || node(2, root.path()).join([address]);
            let said = second().start().await.unwrap_err().to_string();
            assert!(said.contains("not authorized"), "{said}");
            let second = second().token(token.as_str()).start().await.unwrap();
            assert!(second.is_member());
            second.stop().await;
        }
        first.stop().await;
    }
}

/// An established connection is closed when its certificate is no longer trusted. Other connections stay open.
#[tokio::test]
async fn distrusted_connections_are_closed() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let (own, others) = (issuer.node(), Issuer::new());
    let both = [&*issuer.certificate, &others.certificate].concat();
    fs::write(&own.trusted, &both).unwrap();
    let builder = node(1, root.path()).certificates(own.clone());
    let node = builder.bootstrap().start().await.unwrap();
    let client = |files| Client::builder().certificates(files);
    let guest = others.client();
    fs::write(&guest.trusted, &issuer.certificate).unwrap();
    let guest = connect(client(guest), node.address()).await.unwrap();
    let friend = connect(client(issuer.client()), node.address())
        .await
        .unwrap();
    let mut guest = guest.session().await.unwrap();
    let mut friend = friend.session().await.unwrap();
    let one = "SELECT 1";
    guest.execute(one, params![]).await.unwrap();
    friend.execute(one, params![]).await.unwrap();
    fs::write(&own.trusted, &issuer.certificate).unwrap();
    node.reload_certificates();
    eventually("the guest is shown out", async || {
        guest.execute(one, params![]).await.err()
    })
    .await;
    friend.execute(one, params![]).await.unwrap();
    node.stop().await;
}

/// A running cluster switches to TLS node by node, under continuous writes.
#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_switches_to_tls() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let first = node(1, root.path()).bootstrap().start().await.unwrap();
    let seed = first.address().to_owned();
    let mut nodes = vec![first];
    for id in 2..=3 {
        let other = node(id, root.path()).join([&seed]);
        nodes.push(other.start().await.unwrap());
    }
    let addresses: Vec<String> = nodes.iter().map(|node| node.address().to_owned()).collect();
    let clear = Client::builder().retry_writes(true);
    let clear = clear.retry_deadline(Duration::from_secs(60));
    let secure = clear.clone().certificates(issuer.client());
    let mut written = 0;
    for (client, is_optional) in [(clear, true), (secure, false)] {
        let client = client.servers(addresses.clone());
        let client = connect(client, &seed).await.unwrap();
        let is_done = Arc::new(AtomicBool::new(false));
        let writing = tokio::spawn({
            let is_done = Arc::clone(&is_done);
            async move {
                while !is_done.load(Ordering::Relaxed) {
                    written += 1;
                    let insert = "INSERT OR IGNORE INTO t VALUES (?)";
                    client.execute(insert, params![written]).await.unwrap();
                }
                written
            }
        });
        for (id, address) in (1..).zip(&addresses) {
            nodes.remove(0).shutdown().await.unwrap();
            let builder = Node::builder(id, address, root.path().join(id.to_string()));
            let mut builder = builder.certificates(issuer.node());
            if is_optional {
                builder = builder.tls_optional();
            }
            let node = start(&builder).await;
            eventually("it finds the others", async || node.leader()).await;
            nodes.push(node);
        }
        is_done.store(true, Ordering::Relaxed);
        written = writing.await.unwrap();
    }
    let client = Client::builder().certificates(issuer.client());
    let client = connect(client, &seed).await.unwrap();
    let sum = written * (written + 1) / 2;
    assert_eq!(rows(&client).await, [written, sum]);
    refused(Client::builder(), &seed).await;
    for node in nodes {
        node.stop().await;
    }
}
