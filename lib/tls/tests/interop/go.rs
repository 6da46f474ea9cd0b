//! Handshakes with Go's `crypto/tls`, configured as in go-dqlite, as both client and server.

use std::path::{Path, PathBuf};
use std::process::Command;

use ferrolite_tls::{Credentials, Files};

use crate::certificates::shared_files;
use crate::openssl::{ED25519, P256, RSA, openssl_files};
use crate::sockets::{Server, ask, path, run_client, serve_once};

/// Builds the Go peer.
fn peer(directory: &Path) -> PathBuf {
    let program = directory.join("peer");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/peer.go");
    let built = Command::new("go")
        .args(["build", "-o", path(&program), source])
        .env("GOCACHE", concat!(env!("CARGO_TARGET_TMPDIR"), "/go"))
        .env("GOTOOLCHAIN", "local")
        .output()
        .expect("go must be installed");
    assert!(
        built.status.success(),
        "{}",
        String::from_utf8_lossy(&built.stderr)
    );
    program
}

fn connects_as_client_and_server(peer: &Path, files: Files) {
    let credentials = Credentials::read(files.clone()).unwrap();
    let start = |what: &str, address: &str| {
        let mut command = Command::new(peer);
        command.args([what, address]);
        command.args([&files.certificate, &files.key, &files.trusted]);
        command
    };

    let address = serve_once(&credentials).to_string();
    let answer = run_client(&mut start("dial", &address), "a line\n");
    assert_eq!(answer, "heard a line\n");

    let server = Server::start(&mut start("listen", "127.0.0.1:0"));
    // The second connection resumes the session of the first.
    for _ in 0..2 {
        let answer = ask(&credentials, &server.address, "a line\n").unwrap();
        assert_eq!(answer, "heard a line\n");
    }
}

/// A go-dqlite application and a node interoperate, with an existing cluster certificate or with one issued by this
/// crate.
#[test]
fn applications_on_go_dqlite() {
    let directory = tempfile::tempdir().unwrap();
    let peer = peer(directory.path());
    connects_as_client_and_server(&peer, shared_files(directory.path()));
    for key in [RSA, P256, ED25519] {
        let files = openssl_files(directory.path(), key);
        connects_as_client_and_server(&peer, files);
    }
}
