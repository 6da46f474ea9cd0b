//! Clusters whose host program provides the connections and manages the members, as go-dqlite does.

use std::collections::HashMap;
use std::io;
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use ferrolite_node::{Listener, Node, Options};
use ferrolite_wire::{NodesFormat, Request, Response, Role};

use crate::common::{Wire, connect, eventually};

/// The state of a member's host program.
enum Host {
    /// It forwards connections to this socket.
    Running(String),
    /// It accepts and closes connections, which have arrived at these times.
    Closing(Vec<Instant>),
}

/// The hosts of a cluster. A member's address is its ID.
#[derive(Clone, Default)]
struct Hosts(Arc<Mutex<HashMap<String, Host>>>);

impl Hosts {
    /// Starts a node, and returns it with a client. Node 1 bootstraps the cluster.
    fn start(&self, id: u64, root: &Path) -> (Node, Wire) {
        let listener = Listener::bind("@").unwrap();
        let socket = listener.address().to_owned();
        self.set(id, Host::Running(socket.clone()));
        let mut options = Options::default();
        options.manage_roles = false;
        options.log_bytes = 1 << 20;
        options.checkpoint_bytes = 1 << 20;
        let hosts = self.clone();
        let node = Node::builder(id, id.to_string(), root.join(id.to_string()))
            .options(options)
            .listen([listener])
            .dial(move |address| hosts.dial(address));
        let node = if id == 1 { node.bootstrap() } else { node };
        (node.launch().unwrap(), Wire::open(&socket))
    }

    fn set(&self, id: u64, host: Host) {
        self.0.lock().unwrap().insert(id.to_string(), host);
    }

    fn dial(&self, address: &str) -> io::Result<OwnedFd> {
        match self.0.lock().unwrap().get_mut(address) {
            Some(Host::Running(socket)) => Ok(connect(socket)?.into()),
            Some(Host::Closing(arrivals)) => {
                arrivals.push(Instant::now());
                Ok(UnixStream::pair()?.0.into())
            }
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }
}

fn add(leader: &mut Wire, id: u64, role: Role) {
    let address = id.to_string();
    for request in [Request::Add { id, address }, Request::Assign { id, role }] {
        let response = leader.call(&request);
        assert!(matches!(response, Response::Empty), "{response:?}");
    }
}

fn members(client: &mut Wire) -> Vec<u64> {
    let format = NodesFormat::V1;
    match client.call(&Request::Cluster { format }) {
        Response::Nodes { nodes, .. } => nodes.iter().map(|node| node.id).collect(),
        other => panic!("{other:?}"),
    }
}

/// The index of the `first` or `last` log entry.
fn log_index(client: &mut Wire, which: &str) -> u64 {
    let Response::Status { json } = client.call(&Request::Status) else {
        panic!("no status");
    };
    let status: serde_json::Value = serde_json::from_str(&json).unwrap();
    status["log"][which].as_u64().unwrap()
}

/// The order is kept when the log no longer has the configuration: on the leader's disk, and in a snapshot.
#[test]
fn the_join_order_survives_log_compaction() {
    let (root, hosts) = (tempfile::tempdir().unwrap(), Hosts::default());
    let (leader, mut client) = hosts.start(1, root.path());
    add(&mut client, 9, Role::Spare);
    add(&mut client, 2, Role::Standby);
    add(&mut client, 5, Role::Spare);
    let configured = log_index(&mut client, "last");
    client.open_database();
    client.exec("CREATE TABLE t(a)");
    eventually("the log is compacted", || {
        client.exec("REPLACE INTO t(rowid, a) VALUES (1, randomblob(500000))");
        (log_index(&mut client, "first") > configured).then_some(())
    });
    leader.close(false).unwrap();
    let (leader, mut client) = hosts.start(1, root.path());
    assert_eq!(members(&mut client), [1, 9, 2, 5]);

    let (standby, mut client) = hosts.start(2, root.path());
    eventually("the snapshot is installed", || {
        standby.is_member().then_some(())
    });
    assert_eq!(members(&mut client), [1, 9, 2, 5]);
    standby.close(false).unwrap();
    leader.close(false).unwrap();
}

/// A host that has begun to close connections gets a second to finish, and its node is reached again after a restart.
#[test]
fn a_closing_host_is_left_alone() {
    let (root, hosts) = (tempfile::tempdir().unwrap(), Hosts::default());
    let (leader, mut client) = hosts.start(1, root.path());
    let (standby, _) = hosts.start(2, root.path());
    add(&mut client, 2, Role::Standby);
    eventually("it is a member", || standby.is_member().then_some(()));
    hosts.set(2, Host::Closing(Vec::new()));
    standby.close(false).unwrap();
    // The first attempt may have been prompted by the standby's last connection, so the later ones are compared.
    let pause = eventually("three attempts", || match &hosts.0.lock().unwrap()["2"] {
        Host::Closing(arrivals) => Some(*arrivals.get(2)? - arrivals[1]),
        Host::Running(_) => None,
    });
    assert!(pause >= Duration::from_secs(1), "{pause:?}");

    let (standby, _) = hosts.start(2, root.path());
    eventually("it follows the leader again", || standby.leader());
    standby.close(false).unwrap();
    leader.close(false).unwrap();
}

/// A node without a leader does not bypass its host to reach a member, even if the member's address is a TCP address.
#[test]
fn a_leaderless_node_reaches_members_only_through_its_host() {
    let (root, hosts) = (tempfile::tempdir().unwrap(), Hosts::default());
    let [member, seed] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let address = |listener: &TcpListener| listener.local_addr().unwrap().to_string();
    let (leader, mut client) = hosts.start(1, root.path());
    let (standby, _) = hosts.start(2, root.path());
    let added = client.call(&Request::Add {
        id: 3,
        address: address(&member),
    });
    assert!(matches!(added, Response::Empty), "{added:?}");
    add(&mut client, 2, Role::Standby);
    eventually("it is a member", || standby.is_member().then_some(()));
    leader.close(false).unwrap();
    standby.close(false).unwrap();

    let mut options = Options::default();
    options.latency = Duration::from_millis(1);
    let standby = Node::builder(2, "2", root.path().join("2"))
        .options(options)
        .listen([Listener::bind("@").unwrap()])
        .dial(|_| Err(io::ErrorKind::NotFound.into()))
        .join([address(&seed)]);
    let standby = standby.launch().unwrap();
    // Each search for a leader begins at the seed, so the first search is complete when the second begins.
    seed.set_nonblocking(true).unwrap();
    for _ in 0..2 {
        eventually("a search begins", || seed.accept().ok());
    }
    member.set_nonblocking(true).unwrap();
    let unused = member.accept().unwrap_err();
    assert_eq!(unused.kind(), io::ErrorKind::WouldBlock);
    standby.close(false).unwrap();
}
