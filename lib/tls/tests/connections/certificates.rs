//! Certificates for tests, in files.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use ferrolite_tls::{Authority, Credentials, Files, Issued, Purpose, shared};

pub const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

pub fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// Writes a certificate and its key, with whom its holder trusts.
pub fn write(directory: &Path, holder: &str, issued: &Issued, trusted: &str) -> Files {
    let path = |end: &str| directory.join(format!("{holder}{end}"));
    let files = Files {
        certificate: path(".pem"),
        key: path("-key.pem"),
        trusted: path("-trusted.pem"),
    };
    fs::write(&files.certificate, &issued.certificate).unwrap();
    fs::write(&files.key, issued.key.as_bytes()).unwrap();
    fs::write(&files.trusted, trusted).unwrap();
    files
}

/// A cluster's authority, with a directory for what it signs.
pub struct Cluster {
    pub directory: tempfile::TempDir,
    pub authority: Authority,
    pub trusted: String,
}

impl Cluster {
    pub fn new() -> Self {
        let (authority, issued) = Authority::new(10 * YEAR).unwrap();
        Self {
            directory: tempfile::tempdir().unwrap(),
            authority,
            trusted: issued.certificate,
        }
    }

    pub fn files(&self, holder: &[&str], purpose: Purpose) -> Files {
        let issued = self.authority.issue(&names(holder), purpose, YEAR).unwrap();
        write(self.directory.path(), holder[0], &issued, &self.trusted)
    }

    pub fn node(&self) -> Credentials {
        Credentials::read(self.files(&["localhost", "127.0.0.1"], Purpose::Node)).unwrap()
    }

    pub fn client(&self) -> Credentials {
        Credentials::read(self.files(&["app"], Purpose::Client)).unwrap()
    }
}

/// One certificate for all, made here.
pub fn shared_files(directory: &Path) -> Files {
    let issued = shared(&names(&["localhost", "127.0.0.1"]), YEAR).unwrap();
    write(directory, "shared", &issued, &issued.certificate)
}

/// One certificate for all, made as dqlite's documentation says. `None`, with a word about it, where there is no OpenSSL.
pub fn openssl_files(directory: &Path, key: &[&str]) -> Option<Files> {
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
        .output();
    let Ok(made) = made else {
        eprintln!("skipped: there is no openssl on this machine");
        return None;
    };
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
    Some(files)
}

pub const RSA: &[&str] = &["-newkey", "rsa:4096"];
pub const P256: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"];
pub const P384: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384"];
pub const ED25519: &[&str] = &["-newkey", "ed25519"];
