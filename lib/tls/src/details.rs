//! What a certificate says about its holder.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_cert::Certificate;
use x509_cert::certificate::Version;
use x509_cert::der::Decode;
use x509_cert::der::oid::db::rfc5280::{ANY_EXTENDED_KEY_USAGE, ID_KP_SERVER_AUTH};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, SubjectAltName};

use crate::Error;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// What a certificate says. Whether that is true is for a handshake to find out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Details {
    /// The holder: the common name, or else the first DNS name.
    pub name: Option<String>,
    /// From when on it is valid.
    pub from: SystemTime,
    /// Until when it is valid.
    pub until: SystemTime,
    /// Whether its holder may sign certificates of others.
    pub is_authority: bool,
    /// Whether its holder may be a server. Nodes are; of clients only those that share a node's certificate.
    pub may_serve: bool,
}

impl Details {
    /// Reads a certificate.
    ///
    /// # Errors
    /// If it is none.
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
                // The oldest form has no room for it.
                None => body.version() == Version::V1,
            },
            may_serve: usage.is_none_or(|(_, usage)| {
                let serves = [ID_KP_SERVER_AUTH, ANY_EXTENDED_KEY_USAGE];
                usage.0.iter().any(|usage| serves.contains(usage))
            }),
        })
    }

    /// Reads the first certificate of a PEM file's text.
    ///
    /// # Errors
    /// If there is none.
    pub fn of_pem(text: &str) -> Result<Self, Error> {
        let certificate = CertificateDer::from_pem_slice(text.as_bytes());
        Self::of(&certificate.map_err(|error| Error::Pem(error.to_string()))?)
    }

    /// How many whole days are left at this time; less than none if it is over.
    #[must_use]
    pub fn days_left(&self, now: SystemTime) -> i64 {
        let days =
            |time: Duration| i64::try_from(time.as_secs() / DAY.as_secs()).unwrap_or(i64::MAX);
        match self.until.duration_since(now) {
            Ok(left) => days(left),
            Err(over) => -1 - days(over.duration()),
        }
    }

    pub(crate) fn is_valid(&self, now: SystemTime) -> bool {
        (self.from..=self.until).contains(&now)
    }
}

/// The DNS names and IP addresses among a certificate's subject alternative names.
///
/// # Errors
/// If the certificate cannot be parsed.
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
