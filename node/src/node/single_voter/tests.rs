//! Tests of starting a single voter.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
use std::io::{Read, Write};
use std::sync::Arc;

use bytes::BytesMut;
use ferrolite_wire::{Progress, Request, Response, Version, decode_response, take_message};

use crate::node::tests::slow_disk::{Gate, slow};
use crate::node::{Listener, Node};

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

    let gate = Gate::new("ferrolite-log");
    gate.close();
    let behind = Arc::clone(&gate);
    let starting = std::thread::spawn(move || {
        let node = builder.launch_in(|path| slow(path, behind)).unwrap();
        (node.leader(), node)
    });
    gate.wait_for_sync();
    let asked = ask_for_leader(&address);
    gate.open();
    let (leader, node) = starting.join().unwrap();
    assert_eq!(leader.map(|(id, _)| id), Some(1));
    let told = answer(asked);
    assert!(matches!(told, Response::Leader { id: 1, .. }), "{told:?}");
    node.close(false).unwrap();
}
