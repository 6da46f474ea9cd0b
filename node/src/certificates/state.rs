//! The replicated state of managed trust: one record, in JSON. Keys are in the text forms of [`ferrolite_tls::managed`].

use std::collections::BTreeSet;

use ferrolite_consensus::{Change, Configuration, Records};
use ferrolite_tls::managed::{Fingerprint, JoinString, Key, PublicKey};
use ferrolite_tls::rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};

use super::recorded_keys;
use super::secured::STATE_RECORD;
use crate::error::Error;

/// Each invitation, and each membership key, makes every handshake about 400 bytes longer.
const MAX_INVITATIONS: usize = 32;
const MAX_MEMBERSHIP_KEYS: usize = 8;
/// A key that was removed before these is only unknown. Its node could join again with the secret, as it could with a new key.
const MAX_REMOVED: usize = 256;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// Counts the changes, so that a node that replays its log never goes back.
    pub(super) version: u64,
    /// The private key of the CA.
    pub(super) authority: String,
    pub(super) secret: Gate,
    pub(super) invitations: Vec<Invitation>,
    /// Private keys with which members endorse themselves to a node that has missed their admission, the newest first. Only that one is
    /// accepted, and it is replaced when a member leaves.
    pub(super) membership_keys: Vec<String>,
    /// The [short] fingerprints of those who have the newest membership key.
    pub(super) holders: BTreeSet<String>,
    /// The [short] fingerprints of former members, the latest first.
    pub(super) removed: Vec<String>,
}

/// What the cluster keeps of a secret or an invitation. It does not suffice to join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Gate {
    /// Public.
    join: String,
    /// Private.
    pub(super) welcome: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Invitation {
    pub(super) gate: Gate,
    /// Unix times in seconds.
    from: u64,
    until: u64,
    /// The [short] fingerprint of the node that it has admitted.
    pub(super) used_by: Option<String>,
}

/// The first 128 bits.
pub(super) fn short(key: Fingerprint) -> String {
    format!("{:.32}", key.to_string())
}

impl Gate {
    pub(super) fn of(string: &JoinString) -> Self {
        Self {
            join: string.join_key().public().to_string(),
            welcome: string.welcome_key().expose(),
        }
    }

    /// Whether the chain's owner has the string.
    pub(super) fn opens_for(&self, chain: &[CertificateDer<'_>]) -> bool {
        self.join
            .parse::<PublicKey>()
            .is_ok_and(|it| it.endorses(chain))
    }
}

impl Invitation {
    /// A clock that has gone back, as after a power cut, must not prolong it. An hour is left for clocks that differ.
    pub(super) fn is_valid(&self, now: u64) -> bool {
        (self.from.saturating_sub(3600)..self.until).contains(&now)
    }
}

impl State {
    pub(super) fn new(secret: &JoinString, configuration: &Configuration) -> Result<Self, Error> {
        Ok(Self {
            version: 0,
            authority: secret.authority_key().expose(),
            secret: Gate::of(secret),
            invitations: Vec::new(),
            membership_keys: vec![Key::random()?.expose()],
            holders: recorded_keys(configuration).map(short).collect(),
            removed: Vec::new(),
        })
    }

    pub(super) fn of(configuration: &Configuration) -> Option<Self> {
        serde_json::from_str(
            configuration
                .records()
                .get(Records::CLUSTER, STATE_RECORD)?,
        )
        .ok()
    }

    /// The change that makes this the next version.
    pub(super) fn into_change(mut self) -> Change {
        self.version += 1;
        let value = Some(serde_json::to_string(&self).unwrap_or_default());
        Change::SetRecord {
            owner: Records::CLUSTER,
            name: STATE_RECORD.to_owned(),
            value,
        }
    }

    /// Revokes those who have left the configuration, and forgets expired invitations.
    pub(super) fn update(&mut self, configuration: &Configuration, now: u64) -> Result<(), Error> {
        let members: BTreeSet<_> = recorded_keys(configuration).map(short).collect();
        let gone: Vec<_> = self.holders.difference(&members).cloned().collect();
        if !gone.is_empty() {
            self.membership_keys.insert(0, Key::random()?.expose());
            self.membership_keys.truncate(MAX_MEMBERSHIP_KEYS);
            self.removed.splice(..0, gone);
            self.removed.truncate(MAX_REMOVED);
        }
        self.holders = members;
        self.invitations.retain(|it| it.is_valid(now));
        Ok(())
    }

    pub(super) fn invite(
        &mut self,
        string: &JoinString,
        now: u64,
        seconds: u64,
    ) -> Result<(), Error> {
        if self.invitations.len() >= MAX_INVITATIONS {
            let oldest_used = self.invitations.iter().position(|it| it.used_by.is_some());
            self.invitations.remove(oldest_used.ok_or_else(|| {
                Error::Options(format!(
                    "{MAX_INVITATIONS} invitations are unused; let them be used or expire, or give the nodes the cluster secret"
                ))
            })?);
        }
        let until = now.saturating_add(seconds);
        self.invitations.push(Invitation {
            gate: Gate::of(string),
            from: now,
            until,
            used_by: None,
        });
        Ok(())
    }
}
