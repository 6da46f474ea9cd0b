//! Certificate inspection: subject, validity period and key usage.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use rustls::client::verify_server_name;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::ParsedCertificate;
use x509_cert::Certificate;
use x509_cert::certificate::Version;
use x509_cert::der::Decode;
use x509_cert::der::oid::db::rfc5280::{ANY_EXTENDED_KEY_USAGE, ID_KP_SERVER_AUTH};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, SubjectAltName};

use crate::issue::{AUTHORITY_NAME, common_name};
use crate::{Error, server_name};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The fields of a certificate. They are parsed but not verified; verification is part of the handshake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Details {
    /// The subject's common name or, if there is none, its first DNS name.
    pub name: Option<String>,
    /// The start of the validity period.
    pub from: SystemTime,
    /// The end of the validity period.
    pub until: SystemTime,
    /// Whether the certificate may sign other certificates.
    pub is_authority: bool,
    /// Whether the certificate is valid for server authentication. This is true for nodes, and for clients that share a
    /// node's certificate.
    pub may_serve: bool,
}

impl Details {
    /// Parses a DER certificate.
    ///
    /// # Errors
    /// Returns [`Error::Certificate`] if it is malformed.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Self, Error> {
        let certificate = Certificate::from_der(certificate)?;
        let body = certificate.tbs_certificate();
        let constraints = body.get_extension::<BasicConstraints>()?;
        let usage = body.get_extension::<ExtendedKeyUsage>()?;
        let common_name = body.subject().common_name()?;
        let name = match common_name {
            Some(name) => Some(name.value().into_owned()),
            None => first_dns_name(&certificate)?,
        };
        Ok(Self {
            name,
            from: body.validity().not_before.to_system_time(),
            until: body.validity().not_after.to_system_time(),
            is_authority: match constraints {
                Some((_, constraints)) => constraints.ca,
                // Version 1 certificates have no extensions.
                None => body.version() == Version::V1,
            },
            may_serve: usage.is_none_or(|(_, usage)| {
                let serves = [ID_KP_SERVER_AUTH, ANY_EXTENDED_KEY_USAGE];
                usage.0.iter().any(|usage| serves.contains(usage))
            }),
        })
    }

    /// Parses the first certificate in a PEM string.
    ///
    /// # Errors
    /// Returns [`Error::Pem`] if there is none, or [`Error::Certificate`] if it is malformed.
    pub fn of_pem(text: &str) -> Result<Self, Error> {
        let certificate = CertificateDer::from_pem_slice(text.as_bytes());
        Self::of(&certificate.map_err(|error| Error::Pem(error.to_string()))?)
    }

    /// Returns the number of whole days from `now` until expiry. The result is negative if the certificate has expired.
    #[must_use]
    pub fn days_left(&self, now: SystemTime) -> i64 {
        let days =
            |time: Duration| i64::try_from(time.as_secs() / DAY.as_secs()).unwrap_or(i64::MAX);
        match self.until.duration_since(now) {
            Ok(left) => days(left),
            Err(over) => -1 - days(over.duration()),
        }
    }

    /// Whether a certificate was issued by an [`Authority`](crate::Authority), according to the issuer's name.
    #[must_use]
    pub fn is_from_authority(certificate: &CertificateDer<'_>) -> bool {
        let issuer =
            Certificate::from_der(certificate).map(|it| it.tbs_certificate().issuer().clone());
        issuer.is_ok_and(|issuer| common_name(AUTHORITY_NAME).is_ok_and(|ours| ours == issuer))
    }

    pub(crate) fn is_valid(&self, now: SystemTime) -> bool {
        (self.from..=self.until).contains(&now)
    }
}

/// Returns the DNS names and IP addresses among a certificate's subject alternative names.
///
/// # Errors
/// Returns [`Error::Certificate`] if the certificate is malformed.
pub fn alternative_names(certificate: &CertificateDer<'_>) -> Result<Vec<String>, Error> {
    let names = general_names(&Certificate::from_der(certificate)?)?;
    let names = names.into_iter().filter_map(|name| match name {
        GeneralName::DnsName(name) => Some(name.as_str().to_owned()),
        GeneralName::IpAddress(address) => {
            let v4 = <[u8; 4]>::try_from(address.as_bytes()).map(IpAddr::from);
            let v6 = <[u8; 16]>::try_from(address.as_bytes()).map(IpAddr::from);
            Some(v4.or(v6).ok()?.to_string())
        }
        _ => None,
    });
    Ok(names.collect())
}

/// Whether a certificate has a name that matches the host of `HOST:PORT`.
#[must_use]
pub fn covers(certificate: &CertificateDer<'_>, address: &str) -> bool {
    let names = ParsedCertificate::try_from(certificate)
        .ok()
        .zip(server_name(address).ok());
    names.is_some_and(|(certificate, name)| verify_server_name(&certificate, &name).is_ok())
}

fn general_names(certificate: &Certificate) -> Result<Vec<GeneralName>, Error> {
    let body = certificate.tbs_certificate();
    let names = body.get_extension::<SubjectAltName>()?;
    Ok(names.map(|(_, names)| names.0).unwrap_or_default())
}

fn first_dns_name(certificate: &Certificate) -> Result<Option<String>, Error> {
    let names = general_names(certificate)?;
    Ok(names.into_iter().find_map(|name| match name {
        GeneralName::DnsName(name) => Some(name.as_str().to_owned()),
        _ => None,
    }))
}
