//! What can be wrong with certificates and their files.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

use rustls::{AlertDescription as Alert, CertificateError};

/// Why there is no TLS.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// Why not.
        source: io::Error,
    },
    /// A file does not hold what it should.
    #[error("{}: {why}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// A private key and a certificate do not belong together.
    #[error("the key in {} is not the one of the certificate in {}", key.display(), certificate.display())]
    WrongKey {
        /// The certificate's file.
        certificate: PathBuf,
        /// The key's file.
        key: PathBuf,
    },
    /// Something is no certificate, or one that cannot be understood.
    #[error("not a certificate: {0}")]
    Certificate(#[from] x509_cert::der::Error),
    /// A text has no certificate, or is cut off.
    #[error("no certificate as PEM: {0}")]
    Pem(String),
    /// A name cannot be that of a certificate's holder.
    #[error(
        "{0:?} cannot be in a certificate: expected a DNS name, an IP address, or letters and digits with . - _ between them"
    )]
    Name(String),
    /// A certificate cannot be made.
    #[error("cannot make a certificate: {0}")]
    Making(String),
    /// What TLS itself has to say.
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}

/// What is wrong between the two sides of a connection, if its error is one of TLS: in words that follow the other side's name.
#[must_use]
pub fn explain(error: &io::Error) -> Option<String> {
    let words = match tls_error(error)? {
        rustls::Error::InvalidCertificate(error) => match error {
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                "its certificate has expired"
            }
            CertificateError::Revoked => "its certificate is revoked",
            // Authorities of several clusters may have the same name.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "its certificate is not among those that are trusted here, nor signed by one of them"
            }
            other => return Some(format!("its certificate is not accepted: {other}")),
        },
        rustls::Error::AlertReceived(alert) => match alert {
            Alert::CertificateRequired => "it wants to see a certificate",
            Alert::CertificateExpired => "it says that this side's certificate has expired",
            Alert::CertificateRevoked => "it reports that this side's certificate is revoked",
            Alert::UnknownCA
            | Alert::BadCertificate
            | Alert::UnsupportedCertificate
            | Alert::CertificateUnknown
            | Alert::AccessDenied
            | Alert::DecryptError => "it does not trust this side's certificate",
            Alert::HandshakeFailure | Alert::ProtocolVersion => "it does not speak TLS 1.3",
            other => return Some(format!("it has ended the connection: {other:?}")),
        },
        rustls::Error::InvalidMessage(_) => "it does not speak TLS",
        other => return Some(other.to_string()),
    };
    Some(words.to_owned())
}

/// Whether the other side of a handshake that has failed speaks TLS at all, as far as can be told.
#[must_use]
pub fn speaks_tls(error: &io::Error) -> bool {
    match tls_error(error) {
        Some(rustls::Error::InvalidMessage(_)) => false,
        Some(rustls::Error::AlertReceived(alert)) => *alert != Alert::HandshakeFailure,
        Some(_) => true,
        None => {
            let hung_up = [
                ErrorKind::UnexpectedEof,
                ErrorKind::ConnectionReset,
                ErrorKind::BrokenPipe,
            ];
            !hung_up.contains(&error.kind())
        }
    }
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}
