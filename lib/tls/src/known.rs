//! Replicated knowledge that changes how a node verifies certificates.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use rustls::pki_types::{CertificateDer, UnixTime};

use crate::Details;
use crate::managed::Fingerprint;

/// What a node's cluster has recorded about certificates from files.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Known {
    /// The keys of the members. Their certificates must still come from a trusted CA, but may have any dates and names.
    pub members: BTreeSet<Fingerprint>,
    /// The [revocations](crate::Credentials::revocations) that apply in addition to the node's own.
    pub revoked: BTreeSet<String>,
}

impl Known {
    pub(crate) fn is_member(&self, certificate: &CertificateDer<'_>) -> bool {
        !self.members.is_empty()
            && Fingerprint::of(certificate).is_some_and(|key| self.members.contains(&key))
    }

    /// The time at which a chain is judged. A member's has not expired. No server's is too new, because a clock may start in 1970, and
    /// a renewed certificate may have a key that is not recorded yet.
    pub(crate) fn time_for(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> UnixTime {
        if !Details::of(own).is_ok_and(|it| it.may_serve) {
            return now;
        }
        let is_member = self.is_member(own);
        let mut time = SystemTime::UNIX_EPOCH + Duration::from_secs(now.as_secs());
        for details in others
            .iter()
            .chain([own])
            .filter_map(|it| Details::of(it).ok())
        {
            time = if is_member {
                time.min(details.until)
            } else {
                time
            }
            .max(details.from);
        }
        UnixTime::since_unix_epoch(
            time.duration_since(SystemTime::UNIX_EPOCH)
                .unwrap_or_default(),
        )
    }
}
