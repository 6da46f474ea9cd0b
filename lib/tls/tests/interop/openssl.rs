//! Handshakes with OpenSSL's `s_client` and `s_server`.

use std::path::Path;
use std::process::Command;

use ferrolite_tls::{Credentials, Details, Files, Purpose};

use crate::certificates::{Cluster, shared_files};
use crate::sockets::{Server, ask, path, run_client, serve_once};

/// Creates a shared certificate as described in dqlite's documentation.
pub fn openssl_files(directory: &Path, key: &[&str]) -> Files {
    let files = Files {
        certificate: directory.join("cluster.crt"),
        key: directory.join("cluster.key"),
        trusted: directory.join("cluster.crt"),
    };
    let made = Command::new("openssl")
        .args(["req", "-x509", "-sha256", "-days", "3650", "-nodes"])
        .args(["-subj", "/CN=dqlite"])
        .args(["-addext", "subjectAltName=DNS:dqlite,IP:127.0.0.1"])
        .args(key)
        .arg("-keyout")
        .arg(&files.key)
        .arg("-out")
        .arg(&files.certificate)
        .output()
        .expect("openssl must be installed");
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
    files
}

pub const RSA: &[&str] = &["-newkey", "rsa:4096"];
pub const P256: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"];
pub const P384: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384"];
pub const ED25519: &[&str] = &["-newkey", "ed25519"];

fn openssl(what: &str, files: &Files) -> Command {
    let mut command = Command::new("openssl");
    command
        .args([what, "-tls1_3", "-verify_return_error"])
        .args(["-cert", path(&files.certificate)])
        .args(["-key", path(&files.key)])
        .args(["-CAfile", path(&files.trusted)]);
    command
}

fn connects_as_client_and_server(files: Files) {
    let credentials = Credentials::read(files.clone()).unwrap();

    let address = serve_once(&credentials).to_string();
    let mut client = openssl("s_client", &files);
    let client = client.args(["-quiet", "-verify_ip", "127.0.0.1", "-connect", &address]);
    assert_eq!(run_client(client, "a line\n"), "heard a line\n");

    // With `-rev`, the server returns each line reversed.
    let mut server = openssl("s_server", &files);
    let server = server.args(["-accept", "127.0.0.1:0", "-rev", "-Verify", "2"]);
    let server = Server::start(server);
    assert_eq!(
        ask(&credentials, &server.address, "a line\n").unwrap(),
        "enil a\n"
    );
}

/// The certificate from dqlite's documentation is self-signed and marked as a CA certificate.
#[test]
fn certificates_of_dqlite_clusters() {
    for key in [RSA, P256, P384, ED25519] {
        let directory = tempfile::tempdir().unwrap();
        let files = openssl_files(directory.path(), key);
        connects_as_client_and_server(files);
    }
}

#[test]
fn issued_certificates() {
    let cluster = Cluster::new();
    connects_as_client_and_server(cluster.files(&["localhost", "127.0.0.1"], Purpose::Node));
    connects_as_client_and_server(shared_files(cluster.directory.path()));
}

/// Keys in the PKCS#1 and SEC1 formats are accepted.
#[test]
fn legacy_key_formats() {
    for (key, convert) in [(RSA, "rsa"), (P256, "ec"), (P384, "ec")] {
        let directory = tempfile::tempdir().unwrap();
        let files = openssl_files(directory.path(), key);
        let old = directory.path().join("old.key");
        let mut command = Command::new("openssl");
        command.args([convert, "-in", path(&files.key), "-out", path(&old)]);
        if convert == "rsa" {
            command.arg("-traditional");
        }
        assert!(command.output().unwrap().status.success());
        let text = std::fs::read_to_string(&old).unwrap();
        assert!(text.contains("BEGIN RSA PRIVATE KEY") || text.contains("BEGIN EC PRIVATE KEY"));
        Credentials::read(Files { key: old, ..files }).unwrap();
    }
}

/// A trusted end-entity certificate authenticates its holder, but not the certificates that its holder signs.
#[test]
fn leaf_certificates_cannot_sign() {
    let directory = tempfile::tempdir().unwrap();
    let stranger = openssl_files(directory.path(), P256);
    let holder = shared_files(directory.path());
    let signed = signed_by(&holder, &stranger, directory.path());
    let text = std::fs::read_to_string(&signed).unwrap();
    assert!(!Details::of_pem(&text).unwrap().is_authority);
    let server = Credentials::read(holder.clone()).unwrap();
    let address = serve_once(&server).to_string();
    let client = Credentials::read(Files {
        certificate: signed,
        key: stranger.key,
        trusted: holder.trusted,
    });
    let refused = ask(&client.unwrap(), &address, "a line\n").unwrap_err();
    assert!(refused.to_string().contains("UnknownCA"), "{refused}");
}

/// Issues a certificate for the key of `stranger`, signed by `holder`.
fn signed_by(holder: &Files, stranger: &Files, directory: &Path) -> std::path::PathBuf {
    let (request, signed) = (directory.join("request"), directory.join("signed.pem"));
    let made = Command::new("openssl")
        .args(["req", "-new", "-subj", "/CN=localhost"])
        .args(["-key", path(&stranger.key), "-out", path(&request)])
        .output();
    assert!(made.unwrap().status.success());
    let extensions = directory.join("extensions");
    std::fs::write(&extensions, "subjectAltName=DNS:localhost\n").unwrap();
    let made = Command::new("openssl")
        .args(["x509", "-req", "-days", "10", "-set_serial", "7"])
        .args(["-in", path(&request), "-out", path(&signed)])
        .args(["-extfile", path(&extensions)])
        .args([
            "-CA",
            path(&holder.certificate),
            "-CAkey",
            path(&holder.key),
        ])
        .output()
        .unwrap();
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
    signed
}
