//! Certificate files for tests.

use std::fs;
use std::path::Path;
use std::time::Duration;

use ferrolite_tls::{Authority, Credentials, Files, Issued, Purpose, shared};

pub const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

pub fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// Writes a certificate, its key and a trust store.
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

/// A certificate authority and a directory for the certificates that it issues.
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

/// Writes a self-signed certificate for a whole cluster.
pub fn shared_files(directory: &Path) -> Files {
    let issued = shared(&names(&["localhost", "127.0.0.1"]), YEAR).unwrap();
    write(directory, "shared", &issued, &issued.certificate)
}
