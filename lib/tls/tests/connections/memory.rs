//! In-memory handshakes, which test which peers are accepted.

use std::io;
use std::sync::Arc;

use ferrolite_tls::rustls::pki_types::CertificateDer;
use ferrolite_tls::rustls::pki_types::pem::PemObject;
use ferrolite_tls::rustls::{Connection, Error, ServerConfig, ServerConnection};
use ferrolite_tls::{ClientCredentials, Credentials, Details, Files, Purpose, explain, speaks_tls};

use crate::certificates::{Cluster, shared_files};

pub const ADDRESS: &str = "127.0.0.1:9001";

/// Delivers the pending TLS data of `from` to `to`. Returns whether there was any.
fn carry(from: &mut Connection, to: &mut Connection) -> Result<bool, Error> {
    let mut wire = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut wire).unwrap();
    }
    let mut wire = wire.as_slice();
    let says = !wire.is_empty();
    while !wire.is_empty() {
        to.read_tls(&mut wire).unwrap();
        to.process_new_packets()?;
    }
    Ok(says)
}

/// Exchanges data until both sides are idle. An error comes from the side that rejects the handshake.
pub fn connect(
    client: impl Into<Connection>,
    server: Arc<ServerConfig>,
) -> Result<(Connection, Connection), Error> {
    let mut client = client.into();
    let mut server = ServerConnection::new(server)?.into();
    while carry(&mut client, &mut server)? | carry(&mut server, &mut client)? {}
    assert!(!client.is_handshaking() && !server.is_handshaking());
    Ok((client, server))
}

fn shown(to: &Connection) -> Details {
    Details::of(&to.peer_certificates().unwrap()[0]).unwrap()
}

#[test]
fn clients_and_nodes_of_one_cluster() {
    let cluster = Cluster::new();
    let (node, client) = (cluster.node(), cluster.client());
    let to = |credentials: &Credentials, address| credentials.connection_to(address).unwrap();
    let (near, far) = connect(to(&client, "localhost:9001"), node.server()).unwrap();
    assert_eq!(shown(&near).name.as_deref(), Some("localhost"));
    assert_eq!(shown(&far).name.as_deref(), Some("app"));
    assert!(!shown(&far).may_serve);
    // A client certificate is not valid for a node.
    assert!(connect(to(&node, ADDRESS), client.server()).is_err());
    // A node's certificate is valid only for its own addresses.
    assert!(connect(to(&client, "10.1.2.3:9001"), node.server()).is_err());
}

#[test]
fn untrusted_peers_are_rejected_on_both_sides() {
    let (ours, theirs) = (Cluster::new().node(), Cluster::new().node());
    let ours_to_theirs = connect(ours.connection_to(ADDRESS).unwrap(), theirs.server());
    let words = explain(&io::Error::other(ours_to_theirs.unwrap_err())).unwrap();
    assert!(words.contains("neither trusted nor signed"), "{words}");

    // A client certificate is optional, but must be valid if it is presented.
    let cluster = Cluster::new();
    let node = cluster.node();
    let files = cluster.files(&["other"], Purpose::Client);
    let nobody = ClientCredentials::without_certificate(files.trusted.clone()).unwrap();
    let (_, server) = connect(nobody.connection_to(ADDRESS).unwrap(), node.server()).unwrap();
    assert!(server.peer_certificates().is_none());
    let elsewhere = Cluster::new();
    let stranger = ClientCredentials::read(Files {
        trusted: files.trusted,
        ..elsewhere.files(&["stranger"], Purpose::Client)
    });
    let stranger = stranger.unwrap().connection_to(ADDRESS).unwrap();
    assert!(connect(stranger, node.server()).is_err());
}

/// Certificates that cannot be parsed are skipped, as a system's root store may contain some.
#[test]
fn authorities_without_a_file() {
    let (cluster, other) = (Cluster::new(), Cluster::new());
    let authorities = |cluster: &Cluster| {
        let known = CertificateDer::pem_slice_iter(cluster.trusted.as_bytes());
        let known: Vec<_> = known.map(Result::unwrap).collect();
        let garbage = CertificateDer::from(b"garbage".to_vec());
        ClientCredentials::with_authorities([vec![garbage], known].concat())
    };
    let node = cluster.node();
    let client = authorities(&cluster).unwrap();
    assert!(!client.refresh().unwrap());
    connect(client.connection_to(ADDRESS).unwrap(), node.server()).unwrap();
    let stranger = authorities(&other).unwrap().connection_to(ADDRESS);
    connect(stranger.unwrap(), node.server()).unwrap_err();
    assert!(ClientCredentials::with_authorities([]).is_err());
}

/// A shared certificate is valid for every address.
#[test]
fn shared_certificate() {
    let directory = tempfile::tempdir().unwrap();
    let all = Credentials::read(shared_files(directory.path())).unwrap();
    let anywhere = all.connection_to("10.1.2.3:9001").unwrap();
    connect(anywhere, all.server()).unwrap();
    assert!(all.details().may_serve);
}

/// An accepted peer can be verified again after the trust store changes.
#[test]
fn trust_can_be_withdrawn() {
    let cluster = Cluster::new();
    let files = cluster.files(&["localhost"], Purpose::Node);
    let node = Credentials::read(files.clone()).unwrap();
    let client = cluster.client();
    let connection = client.connection_to("localhost:9001").unwrap();
    let (near, far) = connect(connection, node.server()).unwrap();
    let (near, far) = (
        near.peer_certificates().unwrap(),
        far.peer_certificates().unwrap(),
    );
    assert!(node.trusts_client(far) && !node.trusts_client(&[]));
    assert!(client.trusts_server(near, "localhost:1"));
    assert!(!client.trusts_server(near, "other:1"));
    let others = Cluster::new();
    std::fs::write(&files.trusted, &others.trusted).unwrap();
    assert!(node.refresh().unwrap());
    assert!(!node.trusts_client(far));
}

/// A node can detect in advance that its certificate does not match the address that its peers use.
#[test]
fn certificates_and_addresses() {
    let node = Cluster::new().node();
    node.check_address("localhost:9001").unwrap();
    node.check_address(ADDRESS).unwrap();
    let wrong = node.check_address("db-1.example.com:9001").unwrap_err();
    assert!(wrong.to_string().contains("db-1.example.com"), "{wrong}");
    let directory = tempfile::tempdir().unwrap();
    let all = Credentials::read(shared_files(directory.path())).unwrap();
    all.check_address("db-1.example.com:9001").unwrap();
}

/// A peer that responds in plaintext or disconnects does not support TLS. A peer that rejects the certificate does.
#[test]
fn plaintext_peers_are_detected() {
    let client = Cluster::new().client();
    let answer = |bytes: &[u8]| {
        let mut connection = client.connection_to(ADDRESS).unwrap();
        connection.read_tls(&mut &bytes[..]).unwrap();
        io::Error::other(connection.process_new_packets().unwrap_err())
    };
    let failure = [5, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0];
    let no_tls = [
        answer(&failure),
        answer(b"HTTP/1.1 400 Bad Request\r\n\r\n"),
        answer(&ferrolite_tls::NO_TLS),
        io::ErrorKind::UnexpectedEof.into(),
    ];
    for error in no_tls {
        assert!(!speaks_tls(&error), "{error}");
        let words = explain(&error).unwrap_or_default();
        assert!(words.is_empty() || words.contains("does not use TLS"));
    }
    let bad_certificate = answer(&[0x15, 3, 3, 0, 2, 2, 42]);
    assert!(speaks_tls(&bad_certificate));
}
