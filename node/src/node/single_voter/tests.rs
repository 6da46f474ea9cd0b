//! Tests of starting a single voter.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};

use bytes::BytesMut;
use ferrolite_pager::Directory;
use ferrolite_wal::backend::{Backend, BackendFile};
use ferrolite_wire::{Progress, Request, Response, Version, decode_response, take_message};

use crate::environment::{Disk, Environment, Space};
use crate::error::Error;
use crate::node::{Listener, Node};

/// Blocks the syncs of the thread that writes the log and the votes, until the gate is opened.
#[derive(Debug, Default)]
struct Gate {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_open: bool,
    is_wanted: bool,
}

impl Gate {
    fn pass(&self) {
        if std::thread::current().name() != Some("ferrolite-log") {
            return;
        }
        self.state.lock().unwrap().is_wanted = true;
        self.changed.notify_all();
        self.wait(|state| state.is_open);
    }

    fn wait(&self, reached: impl Fn(&State) -> bool) {
        let state = self.state.lock().unwrap();
        drop(self.changed.wait_while(state, |state| !reached(state)));
    }

    fn open(&self) {
        self.state.lock().unwrap().is_open = true;
        self.changed.notify_all();
    }
}

/// A disk, directory or file on which nothing becomes durable before the gate is open.
#[derive(Debug)]
struct Slow<T> {
    inner: T,
    gate: Arc<Gate>,
}

impl Backend for Slow<Arc<dyn Backend>> {
    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn BackendFile>> {
        let (inner, gate) = (self.inner.open(name, create)?, Arc::clone(&self.gate));
        Ok(Arc::new(Slow { inner, gate }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        self.inner.sync()
    }
}

impl BackendFile for Slow<Arc<dyn BackendFile>> {
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.inner.read_at(offset, buf)
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        self.inner.write_at(offset, buf)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.inner.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.gate.pass();
        self.inner.sync()
    }
}

impl Disk for Slow<Arc<dyn Disk>> {
    fn path(&self) -> &Path {
        self.inner.path()
    }

    fn root(&self) -> Arc<dyn Backend> {
        let (inner, gate) = (self.inner.root(), Arc::clone(&self.gate));
        Arc::new(Slow { inner, gate })
    }

    fn part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        self.inner.part(name)
    }

    fn pages(&self) -> Directory {
        self.inner.pages()
    }

    fn space(&self) -> io::Result<Space> {
        self.inner.space()
    }
}

fn slow(directory: &Path, gate: Arc<Gate>) -> Result<Environment, Error> {
    let system = Environment::system(directory)?;
    let inner = system.disk;
    Ok(Environment {
        disk: Arc::new(Slow { inner, gate }),
        ..system
    })
}

/// Sends a LEADER request, as dqlite's clients do, without waiting for the response.
fn ask_for_leader(address: &str) -> std::net::TcpStream {
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    let mut request = BytesMut::from(&Version::One.encode()[..]);
    Request::Leader.encode(&mut request).unwrap();
    stream.write_all(&request).unwrap();
    stream
}

fn answer(mut stream: std::net::TcpStream) -> Response {
    let mut received = BytesMut::new();
    loop {
        if let Progress::Message(header, body) = take_message(&mut received, 4096).unwrap() {
            return decode_response(header, body).unwrap();
        }
        let mut bytes = [0; 64];
        let read = stream.read(&mut bytes).unwrap();
        assert!(read > 0, "the node hung up");
        received.extend_from_slice(&bytes[..read]);
    }
}

/// dqlite's clients, including LXD, start a single node and immediately request the leader; others connect during the
/// start. Both must wait until the vote is durable.
#[test]
fn a_node_without_others_leads_before_it_can_be_asked() {
    let directory = tempfile::tempdir().unwrap();
    let listener = Listener::bind("127.0.0.1:0").unwrap();
    let address = listener.address().to_owned();
    let builder = Node::builder(1, &address, directory.path()).listen([listener]);
    let founded = builder.clone().bootstrap().launch().unwrap();
    founded.close(false).unwrap();

    let gate = Arc::new(Gate::default());
    let behind = Arc::clone(&gate);
    let starting = std::thread::spawn(move || {
        let node = builder.launch_in(|path| slow(path, behind)).unwrap();
        (node.leader(), node)
    });
    gate.wait(|state| state.is_wanted);
    let asked = ask_for_leader(&address);
    gate.open();
    let (leader, node) = starting.join().unwrap();
    assert_eq!(leader.map(|(id, _)| id), Some(1));
    let told = answer(asked);
    assert!(matches!(told, Response::Leader { id: 1, .. }), "{told:?}");
    node.close(false).unwrap();
}
