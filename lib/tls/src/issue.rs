//! Certificate issuance: a private certificate authority and the certificates that it signs.

use std::net::IpAddr;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use p256::ecdsa::{DerSignature, SigningKey, VerifyingKey};
use p256::elliptic_curve::Generate;
use p256::elliptic_curve::zeroize::Zeroizing;
use p256::pkcs8::{DecodePrivateKey, EncodePrivateKey, LineEnding};
use rustls::pki_types::DnsName;
use sha2::{Digest, Sha256};
use x509_cert::Certificate;
use x509_cert::builder::profile::BuilderProfile;
use x509_cert::builder::{self, Builder, CertificateBuilder};
use x509_cert::certificate::TbsCertificate;
use x509_cert::der::asn1::Ia5String;
use x509_cert::der::oid::db::rfc5280::{ID_KP_CLIENT_AUTH, ID_KP_SERVER_AUTH};
use x509_cert::der::{DecodePem, EncodePem};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{
    AuthorityKeyIdentifier, BasicConstraints, ExtendedKeyUsage, KeyUsage, KeyUsages,
    SubjectAltName, SubjectKeyIdentifier,
};
use x509_cert::ext::{Extension, ToExtension};
use x509_cert::name::Name;
use x509_cert::serial_number::SerialNumber;
use x509_cert::spki::{SubjectPublicKeyInfo, SubjectPublicKeyInfoRef};
use x509_cert::time::{Time, Validity};

use crate::Error;

/// How far the start of the validity period is backdated, to tolerate clocks that run late.
const BACKDATE: Duration = Duration::from_secs(24 * 60 * 60);

/// The common name of every [`Authority`].
pub(crate) const AUTHORITY_NAME: &str = "Ferrolite cluster authority";

/// A certificate and its private key, both in PEM format. Keys use ECDSA on P-256, which every TLS library supports.
#[derive(Clone)]
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// The private key in PKCS#8 format. It must be kept secret.
    pub key: Zeroizing<String>,
}

impl Issued {
    pub(crate) fn new(certificate: &Certificate, key: &SigningKey) -> Result<Self, Error> {
        Ok(Self {
            certificate: certificate.to_pem(LineEnding::LF)?,
            key: key.to_pkcs8_pem(LineEnding::LF).map_err(failed)?,
        })
    }
}

/// The intended use of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A node, which is both a server and a client of the other nodes.
    Node,
    /// A client, which cannot authenticate as a node.
    Client,
}

/// The certificate authority of a cluster.
pub struct Authority {
    name: Name,
    key: SigningKey,
}

impl Authority {
    /// Creates an authority with a new key.
    ///
    /// # Errors
    /// Returns [`Error::Making`] if the system's random number generator fails.
    pub fn new(lifetime: Duration) -> Result<(Self, Issued), Error> {
        let (name, key) = (common_name(AUTHORITY_NAME)?, new_key()?);
        let issued = authority_template(&name)?.sign(&key, &key, lifetime)?;
        Ok((Self { name, key }, issued))
    }

    /// Loads an existing authority, created by this crate or with the same type of key.
    ///
    /// # Errors
    /// Returns [`Error::Certificate`] if the certificate is malformed, and [`Error::Making`] if it is not a CA
    /// certificate, the key is malformed, or the two do not match.
    pub fn from_pem(certificate: &str, key: &str) -> Result<Self, Error> {
        let certificate = Certificate::from_pem(certificate)?;
        let key = SigningKey::from_pkcs8_pem(key)
            .map_err(|error| Error::Making(format!("invalid CA key: {error}")))?;
        let public = SubjectPublicKeyInfo::from_key(key.verifying_key()).map_err(failed)?;
        let body = certificate.tbs_certificate();
        let constraints = body.get_extension::<BasicConstraints>()?;
        if !constraints.is_some_and(|(_, constraints)| constraints.ca) {
            return Err(Error::Making(
                "its certificate is not a CA certificate".to_owned(),
            ));
        }
        if body.subject_public_key_info() != &public {
            return Err(Error::Making(
                "the CA key does not match the CA certificate".to_owned(),
            ));
        }
        Ok(Self {
            name: body.subject().clone(),
            key,
        })
    }

    /// Issues a certificate for `names`, the first of which becomes the common name. A node's certificate needs every
    /// DNS name and IP address at which the node is reached.
    ///
    /// # Errors
    /// Returns [`Error::Name`] if `names` is empty or contains an invalid name.
    pub fn issue(
        &self,
        names: &[String],
        purpose: Purpose,
        lifetime: Duration,
    ) -> Result<Issued, Error> {
        leaf_template(names, &self.name, purpose)?.sign(&new_key()?, &self.key, lifetime)
    }
}

/// Creates one self-signed certificate for a whole cluster and its clients, as is usual with dqlite. It must be trusted
/// directly. Go clients verify its first DNS name.
///
/// # Errors
/// Returns [`Error::Making`] if `names` contains no DNS name, or [`Error::Name`] if it contains an invalid name.
pub fn shared(names: &[String], lifetime: Duration) -> Result<Issued, Error> {
    if names.iter().all(|name| name.parse::<IpAddr>().is_ok()) {
        return Err(Error::Making(
            "a certificate for a whole cluster needs a DNS name".to_owned(),
        ));
    }
    let key = new_key()?;
    let name = common_name(names.first().map_or("", String::as_str))?;
    leaf_template(names, &name, Purpose::Node)?.sign(&key, &key, lifetime)
}

pub(crate) fn authority_template(name: &Name) -> Result<Template, Error> {
    let constraints = BasicConstraints {
        ca: true,
        path_len_constraint: Some(0),
    };
    Template::new(name, name)
        .with(&constraints)?
        .with(&KeyUsage(KeyUsages::KeyCertSign | KeyUsages::CRLSign))
}

pub(crate) fn leaf_template(
    names: &[String],
    issuer: &Name,
    purpose: Purpose,
) -> Result<Template, Error> {
    let first = names.first().map_or("", String::as_str);
    let alternatives: Result<Vec<GeneralName>, Error> =
        names.iter().map(|name| general_name(name)).collect();
    let usage = match purpose {
        Purpose::Node => vec![ID_KP_SERVER_AUTH, ID_KP_CLIENT_AUTH],
        Purpose::Client => vec![ID_KP_CLIENT_AUTH],
    };
    Template::new(&common_name(first)?, issuer)
        .with(&BasicConstraints {
            ca: false,
            path_len_constraint: None,
        })?
        .with(&KeyUsage(KeyUsages::DigitalSignature.into()))?
        .with(&ExtendedKeyUsage(usage))?
        .with(&SubjectAltName(alternatives?))
}

/// An unsigned certificate.
pub(crate) struct Template {
    subject: Name,
    issuer: Name,
    extensions: Vec<Extension>,
}

impl Template {
    pub(crate) fn new(subject: &Name, issuer: &Name) -> Self {
        Self {
            subject: subject.clone(),
            issuer: issuer.clone(),
            extensions: Vec::new(),
        }
    }

    fn with<E>(mut self, extension: E) -> Result<Self, Error>
    where
        E: ToExtension<Error = x509_cert::der::Error>,
    {
        let extension = extension.to_extension(&self.subject, &self.extensions)?;
        self.extensions.push(extension);
        Ok(self)
    }

    fn sign(
        self,
        key: &SigningKey,
        signer: &SigningKey,
        lifetime: Duration,
    ) -> Result<Issued, Error> {
        let until = SystemTime::now() + lifetime;
        Issued::new(
            &self.sign_for(key.verifying_key(), signer, Some(until))?,
            key,
        )
    }

    /// Without `until`, the certificate is valid at every date, and depends only on the template and the keys.
    pub(crate) fn sign_for(
        self,
        key: &VerifyingKey,
        signer: &SigningKey,
        until: Option<SystemTime>,
    ) -> Result<Certificate, Error> {
        let mut serial = [0; 16];
        let validity = if let Some(until) = until {
            getrandom::fill(&mut serial).map_err(failed)?;
            let from = (SystemTime::now() - BACKDATE).max(SystemTime::UNIX_EPOCH);
            Validity::new(Time::try_from(from)?, Time::try_from(until)?)
        } else {
            let hash = Sha256::digest(key.to_sec1_point(true));
            serial
                .iter_mut()
                .zip(hash)
                .for_each(|(to, from)| *to = from);
            Validity::new(Time::try_from(SystemTime::UNIX_EPOCH)?, Time::INFINITY)
        };
        let public = SubjectPublicKeyInfo::from_key(key).map_err(failed)?;
        CertificateBuilder::new(self, SerialNumber::new(&serial)?, validity, public)
            .and_then(|builder| builder.build::<_, DerSignature>(signer))
            .map_err(failed)
    }
}

impl BuilderProfile for Template {
    fn get_issuer(&self, _subject: &Name) -> Name {
        self.issuer.clone()
    }

    fn get_subject(&self) -> Name {
        self.subject.clone()
    }

    fn build_extensions(
        &self,
        key: SubjectPublicKeyInfoRef<'_>,
        signer: SubjectPublicKeyInfoRef<'_>,
        _body: &TbsCertificate,
    ) -> builder::Result<Vec<Extension>> {
        let own = SubjectKeyIdentifier::try_from(key)?;
        let issuer = AuthorityKeyIdentifier {
            key_identifier: Some(SubjectKeyIdentifier::try_from(signer)?.0),
            ..Default::default()
        };
        let mut extensions = self.extensions.clone();
        extensions.push((&own).to_extension(&self.subject, &extensions)?);
        extensions.push((&issuer).to_extension(&self.subject, &extensions)?);
        Ok(extensions)
    }
}

pub(crate) fn new_key() -> Result<SigningKey, Error> {
    SigningKey::try_generate_from_rng(&mut getrandom::SysRng).map_err(failed)
}

pub(crate) fn is_server_name(name: &str) -> bool {
    general_name(name).is_ok()
}

fn general_name(name: &str) -> Result<GeneralName, Error> {
    if let Ok(address) = name.parse::<IpAddr>() {
        return Ok(GeneralName::from(address));
    }
    DnsName::try_from(name).map_err(|_| Error::Name(name.to_owned()))?;
    Ok(GeneralName::DnsName(Ia5String::new(name)?))
}

pub(crate) fn common_name(name: &str) -> Result<Name, Error> {
    // Excludes the characters that separate the components of a distinguished name.
    let plain = |c: char| c.is_ascii_alphanumeric() || ".-_: ".contains(c);
    if name.is_empty() || !name.chars().all(plain) {
        return Err(Error::Name(name.to_owned()));
    }
    Ok(Name::from_str(&format!("CN={name}"))?)
}

pub(crate) fn failed(error: impl std::fmt::Display) -> Error {
    Error::Making(error.to_string())
}
