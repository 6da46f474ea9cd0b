//! Certificate revocation, read from a file of certificates and certificate revocation lists (CRLs).
//!
//! The file is local configuration, like the trust store. A CRL therefore applies without a check of its signature or
//! its dates: an outdated list must neither restore trust nor disconnect every node. The CRL support of rustls is not
//! used, because it rejects the version 1 lists that `openssl ca` writes by default and does not cover certificates
//! that are trusted directly.

use std::collections::BTreeSet;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{PemObject, SectionKind};
use sha2::{Digest, Sha256};
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{Decode, Reader, SliceReader, Tag, Tagged};

/// The contents of a revocation file, as [`digest`]s.
///
/// A listed certificate is known by its signed part, because a holder can turn an ECDSA signature into another valid one. An entry of
/// a CRL is known by its issuer and serial number.
#[derive(Debug, Default)]
pub(crate) struct RevocationList(pub(crate) BTreeSet<String>);

/// The first 12 bytes of a SHA-256 hash, in hexadecimal. A collision could only revoke too much.
fn digest(parts: &[&[u8]]) -> String {
    let hash = parts.iter().fold(Sha256::new(), |hash, part| {
        hash.chain_update(Sha256::digest(part))
    });
    format!("{:.24}", hex::encode(hash.finalize()))
}

/// The digests under which a certificate can be revoked.
pub(crate) fn digests(certificate: &CertificateDer<'_>) -> impl Iterator<Item = String> {
    let identity = Identity::of(certificate).into_iter();
    identity.flat_map(|it| [digest(&[it.signed]), digest(&[it.issuer, it.serial])])
}

impl RevocationList {
    /// Parses PEM certificates and CRLs in any order, or one of either as DER. A file of blank lines and `#` comments revokes nothing.
    pub(crate) fn parse(text: &[u8]) -> Result<Self, String> {
        let sections: Result<Vec<_>, _> = <(SectionKind, Vec<u8>)>::pem_slice_iter(text).collect();
        let mut sections = sections.map_err(|error| format!("invalid PEM: {error}"))?;
        sections.retain(|(kind, _)| matches!(kind, SectionKind::Certificate | SectionKind::Crl));
        let mut revoked = Self::default();
        if sections.is_empty() && !is_blank(text) {
            match Identity::of(text) {
                Some(certificate) => revoked.add_certificate(&certificate),
                None => revoked
                    .add_list(text)
                    .ok_or("expected certificates or certificate revocation lists")?,
            }
        }
        let mut previous_issuer = None;
        for (kind, der) in &sections {
            if *kind == SectionKind::Crl {
                let added = revoked.add_list(der);
                added.ok_or("invalid certificate revocation list")?;
                previous_issuer = None;
                continue;
            }
            let certificate = Identity::of(der).ok_or("invalid certificate")?;
            // A certificate file often ends with its chain. Revoking that would revoke everything that the authority has signed.
            if previous_issuer != Some(certificate.subject) {
                revoked.add_certificate(&certificate);
            }
            previous_issuer = Some(certificate.issuer).filter(|name| *name != certificate.subject);
        }
        Ok(revoked)
    }

    fn add_certificate(&mut self, certificate: &Identity<'_>) {
        self.0.insert(digest(&[certificate.signed]));
    }

    /// Adds a `CertificateList` (RFC 5280, 5.1), or returns `None` if `der` is something else.
    fn add_list(&mut self, der: &[u8]) -> Option<()> {
        let fields = elements(signed_part(der)?)?;
        let is_time =
            |field: &AnyRef<'_>| matches!(field.tag(), Tag::UtcTime | Tag::GeneralizedTime);
        if !fields.iter().any(is_time) {
            return None;
        }
        // The sequences are the signature algorithm, the issuer and, unless there are none, the entries.
        let mut sequences = with_tag(&fields, Tag::Sequence).skip(1);
        let issuer = sequences.next()?;
        for entry in elements(sequences.next().unwrap_or_default())? {
            let entry = elements(entry.value())?;
            self.0
                .insert(digest(&[issuer, with_tag(&entry, Tag::Integer).next()?]));
        }
        Some(())
    }
}

/// The encoded fields that identify a certificate (RFC 5280, 4.1).
struct Identity<'d> {
    signed: &'d [u8],
    serial: &'d [u8],
    issuer: &'d [u8],
    subject: &'d [u8],
}

impl<'d> Identity<'d> {
    fn of(der: &'d [u8]) -> Option<Self> {
        let signed = signed_part(der)?;
        let fields = elements(signed)?;
        let sequences: Vec<_> = with_tag(&fields, Tag::Sequence).collect();
        let [_algorithm, issuer, _validity, subject, _key] = sequences[..] else {
            return None;
        };
        let serial = with_tag(&fields, Tag::Integer).next()?;
        Some(Self {
            signed,
            serial,
            issuer,
            subject,
        })
    }
}

/// The contents of the first element of a certificate or a CRL, which its signature covers.
fn signed_part(der: &[u8]) -> Option<&[u8]> {
    let whole = AnyRef::from_der(der).ok()?;
    Some(elements(whole.value())?.first()?.value())
}

/// Splits the contents of a sequence.
fn elements(contents: &[u8]) -> Option<Vec<AnyRef<'_>>> {
    let mut reader = SliceReader::new(contents).ok()?;
    let mut elements = Vec::new();
    while !reader.is_finished() {
        elements.push(AnyRef::decode(&mut reader).ok()?);
    }
    Some(elements)
}

fn with_tag<'d>(fields: &[AnyRef<'d>], tag: Tag) -> impl Iterator<Item = &'d [u8]> {
    let tagged = fields.iter().filter(move |field| field.tag() == tag);
    tagged.map(|field| field.value())
}

fn is_blank(text: &[u8]) -> bool {
    let mut lines = text.split(|byte| *byte == b'\n');
    lines.all(|line| matches!(line.trim_ascii(), [] | [b'#', ..]))
}
