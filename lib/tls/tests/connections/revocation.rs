//! Certificate revocation, for each file format and in both directions of a connection.

use std::fs;
use std::path::PathBuf;

use ferrolite_tls::rustls::pki_types::CertificateDer;
use ferrolite_tls::rustls::pki_types::pem::PemObject;
use ferrolite_tls::rustls::{CertificateError, Error, HandshakeKind};
use ferrolite_tls::{Credentials, Files, Purpose};
use x509_cert::Certificate;
use x509_cert::crl::{CertificateList, RevokedCert, TbsCertList};
use x509_cert::der::pem::LineEnding;
use x509_cert::der::{DecodePem, Encode, EncodePem};

use crate::certificates::{Cluster, shared_files};
use crate::memory::{ADDRESS, connect};

const REVOKED: Error = Error::InvalidCertificate(CertificateError::Revoked);

/// Credentials with an empty revocation file, and that file.
fn revoking(files: Files) -> (Credentials, PathBuf) {
    let path = files.key.with_extension("revoked");
    fs::write(&path, "# None yet.\n\n").unwrap();
    let credentials = Credentials::read_with_revocations(files, Some(path.clone()));
    (credentials.unwrap(), path)
}

fn handshake(client: &Credentials, server: &Credentials) -> Result<HandshakeKind, Error> {
    let (_, server) = connect(client.connection_to(ADDRESS).unwrap(), server.server())?;
    Ok(server.handshake_kind().unwrap())
}

/// A CRL with one entry. Its signature is arbitrary.
fn list_of(pem: &str) -> CertificateList {
    let certificate = Certificate::from_pem(pem).unwrap();
    let body = certificate.tbs_certificate();
    CertificateList {
        tbs_cert_list: TbsCertList {
            version: x509_cert::Version::V2,
            signature: body.signature().clone(),
            issuer: body.issuer().clone(),
            this_update: body.validity().not_before,
            next_update: Some(body.validity().not_before),
            revoked_certificates: Some(vec![RevokedCert {
                serial_number: body.serial_number().clone(),
                revocation_date: body.validity().not_before,
                crl_entry_extensions: None,
            }]),
            crl_extensions: None,
        },
        signature_algorithm: body.signature().clone(),
        signature: certificate.signature().clone(),
    }
}

/// Each form revokes that one certificate, as a client and as a server, although sessions could be resumed before.
#[test]
fn one_certificate_is_revoked() {
    let cluster = Cluster::new();
    let files = |name| cluster.files(&[name, "127.0.0.1"], Purpose::Node);
    let (node, path) = revoking(files("node"));
    let removed = files("removed");
    let pem = fs::read_to_string(&removed.certificate).unwrap();
    let removed = Credentials::read(removed).unwrap();
    let renewed = Credentials::read(files("removed")).unwrap();
    let list = list_of(&pem);
    for form in [
        pem.clone().into_bytes(),
        format!("with its chain\n{pem}{}", cluster.trusted).into_bytes(),
        CertificateDer::from_pem_slice(pem.as_bytes())
            .unwrap()
            .to_vec(),
        list.to_pem(LineEnding::CRLF).unwrap().into_bytes(),
        list.to_der().unwrap(),
    ] {
        for (client, server) in [(&removed, &node), (&node, &removed)] {
            handshake(client, server).unwrap();
            assert_eq!(handshake(client, server), Ok(HandshakeKind::Resumed));
        }
        fs::write(&path, form).unwrap();
        assert!(node.refresh().unwrap());
        assert_eq!(handshake(&removed, &node), Err(REVOKED));
        assert_eq!(handshake(&node, &removed), Err(REVOKED));
        handshake(&renewed, &node).unwrap();
        handshake(&node, &renewed).unwrap();
        fs::write(&path, "").unwrap();
        assert!(node.refresh().unwrap());
    }
}

/// A certificate that is trusted directly can be revoked, and so can an authority.
#[test]
fn trusted_certificates_are_revoked() {
    let cluster = Cluster::new();
    let shared = shared_files(cluster.directory.path());
    let signed = cluster.files(&["localhost", "127.0.0.1"], Purpose::Node);
    for files in [shared, signed] {
        let other = Credentials::read(files.clone()).unwrap();
        let (node, path) = revoking(files.clone());
        handshake(&other, &node).unwrap();
        fs::copy(&files.trusted, &path).unwrap();
        node.refresh().unwrap();
        handshake(&other, &node).unwrap_err();
        handshake(&node, &other).unwrap_err();
    }
}

/// A corrupt or missing file causes an error that names it, and restores no trust.
#[test]
fn an_invalid_file_changes_nothing() {
    let cluster = Cluster::new();
    let (node, path) = revoking(cluster.files(&["localhost", "127.0.0.1"], Purpose::Node));
    let files = cluster.files(&["app"], Purpose::Client);
    let pem = fs::read_to_string(&files.certificate).unwrap();
    let key = fs::read_to_string(&files.key).unwrap();
    let client = Credentials::read(files).unwrap();
    fs::write(&path, &pem).unwrap();
    node.refresh().unwrap();
    let mislabelled = pem.replace("CERTIFICATE", "X509 CRL");
    for text in ["01:02:03", &pem[..200], &key, &mislabelled] {
        fs::write(&path, text).unwrap();
        let error = node.refresh().unwrap_err().to_string();
        assert!(error.starts_with(path.to_str().unwrap()), "{error}");
    }
    fs::remove_file(&path).unwrap();
    node.refresh().unwrap_err();
    assert_eq!(handshake(&client, &node), Err(REVOKED));
}
