//! Certificates from PEM text in memory.

use ferrolite_tls::{Authority, ClientCredentials, Credentials, Files, Purpose};

use crate::certificates::{YEAR, names};
use crate::memory::connect;

#[test]
fn handshakes_need_no_files() {
    let (authority, root) = Authority::new(YEAR).unwrap();
    let pem = |name, purpose| {
        let own = authority.issue(&names(&[name]), purpose, YEAR).unwrap();
        Files::from_pem(&own.certificate, own.key.as_bytes(), &root.certificate)
    };
    let node = Credentials::load(pem("localhost", Purpose::Node).into(), None).unwrap();
    let handshake = |client: ClientCredentials| {
        let connected = connect(client.connection_to("localhost:1").unwrap(), node.server());
        connected.map(|(_, server)| server.peer_certificates().is_some())
    };
    let app = ClientCredentials::load(pem("app", Purpose::Client).into(), None);
    assert!(handshake(app.unwrap()).unwrap());
    let anonymous = ClientCredentials::trusting_pem(root.certificate.as_bytes());
    assert!(!handshake(anonymous.unwrap()).unwrap());
    let (_, other) = Authority::new(YEAR).unwrap();
    let stranger = ClientCredentials::trusting_pem(other.certificate.as_bytes());
    assert!(handshake(stranger.unwrap()).is_err());
}

/// Errors name the faulty part, an invalid replacement changes nothing, and the key is never printed.
#[test]
fn replacements_are_validated() {
    let (authority, root) = Authority::new(YEAR).unwrap();
    let issue = |name| authority.issue(&names(&[name]), Purpose::Node, YEAR);
    let (first, second) = (issue("first").unwrap(), issue("second").unwrap());
    let pem = Files::from_pem(&first.certificate, first.key.as_bytes(), &root.certificate);
    assert_eq!(format!("{pem:?}"), "Pem(…)");
    let credentials = Credentials::load(pem.clone().into(), None).unwrap();

    let (certificate, key, trusted) = (&*second.certificate, &**second.key, &*root.certificate);
    for (result, expected) in [
        (
            pem.replace("", key, trusted),
            "<certificate PEM>: no certificate found",
        ),
        (
            pem.replace(certificate, "", trusted),
            "<key PEM>: no private key found",
        ),
        (
            pem.replace(certificate, key, ""),
            "<trusted PEM>: no certificate found",
        ),
        (
            pem.replace(&first.certificate, key, trusted),
            "the key in <key PEM> does not match the certificate in <certificate PEM>",
        ),
    ] {
        assert_eq!(result.unwrap_err().to_string(), expected);
    }
    assert!(!credentials.refresh().unwrap());

    pem.replace(certificate, key, trusted).unwrap();
    assert!(credentials.refresh().unwrap());
    assert_eq!(credentials.details().name.unwrap(), "second");
}
