//! A node embedded in a host process: it uses the host's listeners and streams, and leaks no resources.
//!
//! These tests are a separate program because they start child processes and examine process-wide state.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod common;
mod functions;
mod hosted_clusters;

use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};

use ferrolite_node::{Listener, Node};
use ferrolite_wire::{Request, Response, Role};
use rustix::process::{Signal, getpid, kill_process};
use tokio::signal::unix::{SignalKind, signal};

use common::{Wire, connect, eventually, is_alone, statement};

/// Starts a single-node cluster, and returns the node and its listen address.
fn single(directory: &std::path::Path) -> (Node, String) {
    let listener = Listener::bind("@").unwrap();
    let address = listener.address().to_owned();
    let builder = Node::builder(1, "1", directory).listen([listener]);
    let node = builder.bootstrap().launch().unwrap();
    eventually("the node leads", || node.is_serving().then_some(()));
    (node, address)
}

/// The descriptor count, thread count and resident KiB of this process.
fn resource_usage() -> (usize, usize, u64) {
    let count = |path| std::fs::read_dir(path).unwrap().count();
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let mut lines = status.lines();
    let memory = lines.find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    let memory = memory.trim().trim_end_matches(" kB").parse().unwrap();
    (count("/proc/self/fd"), count("/proc/self/task"), memory)
}

/// A host can open and close nodes indefinitely without leaks, even while clients are connected and running statements.
#[test]
fn a_closed_node_leaves_nothing_behind() {
    const WARM: usize = 20;
    if !is_alone("a_closed_node_leaves_nothing_behind") {
        return;
    }
    let root = tempfile::tempdir().unwrap();
    // The first runtime of a process creates two permanent sockets for signals.
    drop(tokio::runtime::Runtime::new().unwrap());
    let (descriptors, threads, _) = resource_usage();
    // The first node locks the process's directory for temporary files, for good.
    let descriptors = descriptors + 1;
    let mut warm = 0;
    for round in 0..std::env::var_os("FERROLITE_FULL_TESTS").map_or(30, |_| 100) {
        let (node, address) = single(&root.path().join((round % 2).to_string()));
        let mut client = Wire::open(&address);
        client.open_database();
        client.exec("CREATE TABLE IF NOT EXISTS t(a); INSERT INTO t VALUES (1)");
        // This query never ends.
        let endless = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT count(*) FROM n";
        client.send(&statement(endless)).unwrap();
        // A handover gives it a second to end.
        node.close(round % 3 == 0).unwrap();
        drop(client);
        eventually("descriptors and threads as before", || {
            let now = resource_usage();
            ((now.0, now.1) == (descriptors, threads)).then_some(())
        });
        if round == WARM {
            warm = resource_usage().2;
        }
    }
    let (_, _, memory) = resource_usage();
    // A leaked node would take several MiB.
    let grown = memory.saturating_sub(warm);
    assert!(grown < 16 << 10, "{warm} KiB have become {memory}");
}

/// Forwards data from one stream to the other until it ends.
fn forward(from: &UnixStream, to: &UnixStream) {
    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
    std::thread::spawn(move || {
        io::copy(&mut from, &mut to).ok();
        to.shutdown(std::net::Shutdown::Both).ok();
    });
}

/// A host can provide its own connections, for example with its own TLS. Members have names that only the host
/// understands, and it returns one end of a tunnel for each, after initial failures. The cluster replicates, and its
/// leader transfers leadership when it is closed.
#[test]
fn members_are_reached_through_tunnels_of_the_host() {
    let root = tempfile::tempdir().unwrap();
    let places = Arc::new(Mutex::new(HashMap::new()));
    let mut nodes = Vec::new();
    let names = ["one", "two", "the third"];
    for (id, name) in (1..).zip(names) {
        let listener = Listener::bind("@").unwrap().own_process_only();
        let place = listener.address().to_owned();
        places.lock().unwrap().insert(name.to_owned(), place);
        let known = Arc::clone(&places);
        let calls = AtomicUsize::new(0);
        let dial = move |name: &str| -> io::Result<OwnedFd> {
            match calls.fetch_add(1, Ordering::Relaxed) {
                0 => return Err(io::Error::other("nobody knows that name yet")),
                // The other end of this pair is closed immediately.
                1 => return Ok(UnixStream::pair()?.0.into()),
                _ => {}
            }
            let place = known.lock().unwrap().get(name).cloned();
            let far = connect(&place.ok_or(io::ErrorKind::NotFound)?)?;
            let (near, inner) = UnixStream::pair()?;
            forward(&inner, &far);
            forward(&far, &inner);
            Ok(near.into())
        };
        let directory = root.path().join(name);
        let mut builder = Node::builder(id, name, directory).listen([listener]);
        if id == 1 {
            builder = builder.bootstrap();
        }
        nodes.push(builder.dial(dial).launch().unwrap());
    }
    eventually("a leader", || nodes[0].is_serving().then_some(()));
    let place = |name: &str| places.lock().unwrap()[name].clone();
    let mut client = Wire::open(&place("one"));
    for (id, name) in (2..).zip(&names[1..]) {
        let address = (*name).to_owned();
        let added = client.call(&Request::Add { id, address });
        assert!(matches!(added, Response::Empty), "{added:?}");
        let role = Role::Voter;
        let assigned = client.call(&Request::Assign { id, role });
        assert!(matches!(assigned, Response::Empty), "{assigned:?}");
    }
    client.open_database();
    let written = client.exec("CREATE TABLE t(a); INSERT INTO t VALUES (7)");
    assert!(matches!(written, Response::Result { .. }), "{written:?}");

    nodes.remove(0).close(true).unwrap();
    let next = eventually("another leads", || nodes.iter().position(Node::is_serving));
    let mut client = Wire::open(&place(nodes[next].address()));
    client.open_database();
    let written = client.exec("UPDATE t SET a = a + 1 WHERE a = 7");
    assert!(
        matches!(
            written,
            Response::Result {
                rows_affected: 1,
                ..
            }
        ),
        "{written:?}"
    );
    for node in nodes {
        node.close(false).unwrap();
    }
}

/// A node can be closed while the host's dial function blocks, as it does for an unreachable machine. The node stops
/// first, then waits for the function, and drops what it has captured.
#[test]
fn a_node_closes_while_its_host_connects() {
    let root = tempfile::tempdir().unwrap();
    let listener = Listener::bind("@").unwrap();
    let address = listener.address().to_owned();
    let (begin, begun) = mpsc::channel();
    let (go_on, wait) = mpsc::channel::<()>();
    let wait = Arc::new(Mutex::new(wait));
    let used = Arc::downgrade(&wait);
    let dial = move |_: &str| {
        begin.send(()).unwrap();
        wait.lock().unwrap().recv().unwrap_err();
        Err(io::ErrorKind::TimedOut.into())
    };
    let node = Node::builder(1, "1", root.path()).listen([listener]);
    let node = node.dial(dial).bootstrap().launch().unwrap();
    eventually("the node leads", || node.is_serving().then_some(()));
    let mut client = Wire::open(&address);
    let other = "2".to_owned();
    let (id, role) = (2, Role::Standby);
    client.call(&Request::Add { id, address: other });
    client.send(&Request::Assign { id, role }).unwrap();
    begun.recv().unwrap();
    let closing = std::thread::spawn(move || node.close(true));
    eventually("nobody listens", || connect(&address).err());
    assert!(used.upgrade().is_some());
    drop(go_on);
    closing.join().unwrap().unwrap();
    eventually("the function is gone", || {
        used.upgrade().is_none().then_some(())
    });
}

/// Starting a second node on the same port or directory fails without affecting the first. Both are free once the first
/// is closed.
#[test]
fn a_used_port_or_directory_is_rejected() {
    let root = tempfile::tempdir().unwrap();
    let (one, two) = (root.path().join("1"), root.path().join("2"));
    let node = Node::builder(1, "127.0.0.1:0", &one).bootstrap();
    let node = node.launch().unwrap();
    let address = node.address().to_owned();
    let refused = |id, address: &str, directory| {
        let second = Node::builder(id, address, directory).bootstrap().launch();
        second.unwrap_err().to_string()
    };
    let port = refused(2, &address, &two);
    assert!(port.contains("is using this address"), "{port}");
    assert!(!two.exists());
    let directory = refused(1, "127.0.0.1:0", &one);
    assert!(directory.contains("in use"), "{directory}");
    eventually("the first leads", || node.is_serving().then_some(()));
    node.close(true).unwrap();
    let again = Node::builder(1, address, one).launch().unwrap();
    again.close(true).unwrap();
}

/// A listener restricted to its own process ignores other processes.
#[test]
fn other_processes_are_turned_away() {
    const SOCKET: &str = "FERROLITE_TEST_SOCKET";
    if let Ok(address) = std::env::var(SOCKET) {
        let mut stranger = connect(&address).unwrap();
        // The connection may already be closed.
        stranger.write_all(&[1, 0, 0, 0, 0, 0, 0, 0]).ok();
        let end = stranger.read(&mut [0]);
        assert!(matches!(end, Ok(0) | Err(_)), "{end:?}");
        return;
    }
    let root = tempfile::tempdir().unwrap();
    let listener = Listener::bind("@").unwrap().own_process_only();
    let address = listener.address().to_owned();
    let node = Node::builder(1, "1", root.path()).listen([listener]);
    let node = node.bootstrap().launch().unwrap();
    let mut other = Command::new(std::env::current_exe().unwrap());
    other.args(["other_processes_are_turned_away", "--exact"]);
    let output = other.env(SOCKET, &address).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let answer = Wire::open(&address).call(&Request::Leader);
    assert!(matches!(answer, Response::Leader { .. }), "{answer:?}");
    node.close(false).unwrap();
}

/// Writes fail once the node has closed the connection or has stopped. Some clients treat a failed write as a broken
/// connection, and a missing response as a failure.
#[test]
fn a_closed_connection_takes_no_request() {
    let root = tempfile::tempdir().unwrap();
    let (node, address) = single(root.path());
    for _ in 0..50 {
        let mut dropped = Wire::open(&address);
        // Announces a body longer than the maximum message size.
        dropped.stream.write_all(&[0xff; 8]).unwrap();
        while dropped.next().is_ok() {}
        let error = dropped.send(&Request::Leader).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
    }
    let mut client = Wire::open(&address);
    client.open_database();
    node.close(false).unwrap();
    let error = client.send(&Request::Leader).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
    connect(&address).unwrap_err();
}

/// A node that writes to a closed connection raises no SIGPIPE, which would terminate a host written in C.
#[test]
fn no_signal_reaches_the_host() {
    if !is_alone("no_signal_reaches_the_host") {
        return;
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let inside = runtime.enter();
    let mut pipe = signal(SignalKind::pipe()).unwrap();
    let mut last = signal(SignalKind::user_defined1()).unwrap();
    let root = tempfile::tempdir().unwrap();
    let (node, address) = single(root.path());
    let mut client = Wire::open(&address);
    client.open_database();
    client.exec("CREATE TABLE t(a); INSERT INTO t VALUES (zeroblob(1000000))");
    for _ in 0..50 {
        let mut browser = connect(&address).unwrap();
        browser.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
        let mut reader = Wire::open(&address);
        reader.open_database();
        let sql = "SELECT a FROM t".to_owned();
        let (db, params) = (0, Vec::new());
        reader.send(&Request::QuerySql { db, sql, params }).unwrap();
    }
    drop(inside);
    node.close(false).unwrap();
    // Signals are dispatched together, so any earlier one arrives with this one.
    kill_process(getpid(), Signal::USR1).unwrap();
    runtime.block_on(async {
        last.recv().await;
        let none = tokio::time::timeout(std::time::Duration::ZERO, pipe.recv()).await;
        assert!(none.is_err(), "SIGPIPE was raised");
    });
}

/// A disk failure stops one node, and neither the host nor its other nodes. The node reports the reason, and can be
/// closed.
#[test]
fn a_failed_disk_stops_one_node_only() {
    let root = tempfile::tempdir().unwrap();
    let (other, address) = single(&root.path().join("other"));
    let (node, _) = single(&root.path().join("gone"));
    assert_eq!(node.failure(), None);
    std::fs::remove_dir_all(root.path().join("gone")).unwrap();
    let reason = eventually("the node notices", || node.failure());
    assert!(!node.is_serving());
    let error = node.close(true).unwrap_err().to_string();
    assert!(error.contains(&reason), "{error}");
    let mut client = Wire::open(&address);
    client.open_database();
    let written = client.exec("CREATE TABLE t(a)");
    assert!(matches!(written, Response::Result { .. }), "{written:?}");
    other.close(true).unwrap();
}

/// Nodes can all start at once: `launch` does not wait for another node.
#[test]
fn a_node_is_launched_before_the_cluster_that_it_joins() {
    let root = tempfile::tempdir().unwrap();
    // A connection to this listener gets no response until the node starts.
    let listener = Listener::bind("127.0.0.1:0").unwrap();
    let address = listener.address().to_owned();
    let second = Node::builder(2, "127.0.0.1:0", root.path().join("2")).join([&address]);
    let second = second.launch().unwrap();
    assert!(!second.is_member());
    let first = Node::builder(1, &address, root.path().join("1")).listen([listener]);
    let first = first.bootstrap().launch().unwrap();
    eventually("the second node is a member", || {
        second.is_member().then_some(())
    });
    second.close(false).unwrap();
    first.close(false).unwrap();
}
