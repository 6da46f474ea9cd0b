//! Validation and reloading of certificate files.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use ferrolite_tls::{Authority, ClientCredentials, Credentials, Files, Purpose, shared};

use crate::certificates::{Cluster, YEAR, names};

fn error_message(files: &Files) -> String {
    Credentials::read(files.clone()).unwrap_err().to_string()
}

/// Each error names the file and describes the problem.
#[test]
fn invalid_files_are_reported() {
    let cluster = Cluster::new();
    let good = cluster.files(&["localhost"], Purpose::Node);
    let other = cluster.files(&["other"], Purpose::Node);
    let new = |name: &str, text: &str| {
        let path = cluster.directory.path().join(name);
        fs::write(&path, text).unwrap();
        path
    };
    let (empty, garbage) = (new("empty.pem", ""), new("garbage.pem", "\0\u{1}what?"));
    let cut = "-----BEGIN CERTIFICATE-----\nMIIB\n";
    let hollow = format!("{cut}-----END CERTIFICATE-----\n");
    let (cut, hollow) = (new("cut.pem", cut), new("hollow.pem", &hollow));
    let missing = cluster.directory.path().join("missing.pem");

    let with = |change: &dyn Fn(&mut Files, &Path), path: &Path, words: &str| {
        let mut files = good.clone();
        change(&mut files, path);
        let message = error_message(&files);
        assert!(message.contains(path.to_str().unwrap()), "{message}");
        assert!(message.contains(words), "{message}");
    };
    let certificate = |files: &mut Files, path: &Path| files.certificate = path.to_owned();
    let key = |files: &mut Files, path: &Path| files.key = path.to_owned();
    let trusted = |files: &mut Files, path: &Path| files.trusted = path.to_owned();
    for path in [&empty, &garbage] {
        with(&certificate, path, "no certificate found");
        with(&trusted, path, "no certificate found");
        with(&key, path, "no private key found");
    }
    for path in [&cut, &hollow] {
        with(&certificate, path, "not ");
        with(&trusted, path, "not ");
    }
    for change in [&certificate as &dyn Fn(&mut Files, &Path), &key, &trusted] {
        with(change, &missing, "cannot read");
    }
    with(&key, &other.key, "does not match the certificate");
    with(&key, &good.certificate, "no private key found");
}

/// If the certificate and key are partly replaced or invalid, the old ones stay in use.
#[test]
fn changed_files_are_reloaded() {
    let cluster = Cluster::new();
    let files = cluster.files(&["first"], Purpose::Node);
    let credentials = Credentials::read(files.clone()).unwrap();
    assert!(!credentials.refresh().unwrap());
    let name = || credentials.details().name.unwrap();

    let new = cluster.files(&["second"], Purpose::Node);
    fs::copy(&new.key, &files.key).unwrap();
    assert!(credentials.refresh().is_err());
    assert_eq!(name(), "first");
    fs::copy(&new.certificate, &files.certificate).unwrap();
    assert!(credentials.refresh().unwrap());
    assert_eq!(name(), "second");
    fs::remove_file(&files.trusted).unwrap();
    assert!(credentials.refresh().is_err());
    assert_eq!(name(), "second");
}

/// A long-running client picks up a new certificate authority.
#[test]
fn clients_reload_the_trust_store() {
    let (old, new) = (Cluster::new(), Cluster::new());
    let files = old.files(&["app"], Purpose::Client);
    let nobody = ClientCredentials::without_certificate(files.trusted.clone()).unwrap();
    let app = ClientCredentials::read(files.clone()).unwrap();
    for client in [&nobody, &app] {
        assert!(!client.refresh().unwrap());
    }
    fs::write(&files.trusted, "").unwrap();
    for client in [&nobody, &app] {
        client.refresh().unwrap_err();
        client.connection_to("localhost:1").unwrap();
    }
    fs::write(&files.trusted, &new.trusted).unwrap();
    for client in [&nobody, &app] {
        assert!(client.refresh().unwrap());
        assert!(!client.refresh().unwrap());
    }
}

#[test]
fn days_until_expiry() {
    let details = Cluster::new().node().details();
    let now = SystemTime::now();
    assert!((364..=365).contains(&details.days_left(now)));
    assert!(details.days_left(now + 2 * YEAR) < 0);
}

/// Names must be valid in certificates, and the `certificate` command also uses them as file names.
#[test]
fn invalid_names_are_rejected() {
    let (authority, _) = Authority::new(YEAR).unwrap();
    for name in ["", "a,O=b", "a/b", "-", "ü", "a\nb"] {
        let issued = authority.issue(&names(&[name]), Purpose::Node, YEAR);
        assert!(issued.is_err(), "{name:?}");
    }
    assert!(authority.issue(&[], Purpose::Node, YEAR).is_err());
    assert!(shared(&names(&["10.0.0.1"]), YEAR).is_err());
}

/// An authority can be reloaded from its files, but only with the matching key.
#[test]
fn authorities_from_files() {
    let (_, first) = Authority::new(YEAR).unwrap();
    let (_, second) = Authority::new(YEAR).unwrap();
    assert!(Authority::from_pem(&first.certificate, &second.key).is_err());
    let authority = Authority::from_pem(&first.certificate, &first.key).unwrap();
    let leaf = authority
        .issue(&names(&["a"]), Purpose::Node, YEAR)
        .unwrap();
    assert!(Authority::from_pem(&leaf.certificate, &leaf.key).is_err());
}
