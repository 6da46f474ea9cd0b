//! The strings that operators copy: cluster secrets, invitations and client strings.

use std::fmt;
use std::str::FromStr;

use super::keys::from_hex;
use super::{Key, PublicKey};
use crate::Error;
use crate::issue::failed;

const SECRET: &str = "ferrolite-secret-";
const INVITATION: &str = "ferrolite-invitation-";
const CLIENT: &str = "ferrolite-client-";

/// A cluster secret or an invitation: a prefix and 32 random bytes in hexadecimal. `@` and the addresses of some nodes may follow.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinString {
    bytes: [u8; 32],
    /// Whether it admits only one node.
    pub is_invitation: bool,
    /// Where the cluster may be found.
    pub servers: Vec<String>,
}

impl JoinString {
    /// Generates a cluster secret.
    ///
    /// # Errors
    /// Returns [`Error::Making`] if the system's random number generator fails.
    pub fn secret() -> Result<Self, Error> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).map_err(failed)?;
        Ok(Self {
            bytes,
            is_invitation: false,
            servers: Vec::new(),
        })
    }

    /// Generates an invitation to the cluster of these nodes.
    ///
    /// # Errors
    /// Same as [`secret`](Self::secret).
    pub fn invitation(servers: Vec<String>) -> Result<Self, Error> {
        Ok(Self {
            is_invitation: true,
            servers,
            ..Self::secret()?
        })
    }

    /// Whether the text begins like a secret or an invitation.
    #[must_use]
    pub fn is_meant(text: &str) -> bool {
        [SECRET, INVITATION]
            .iter()
            .any(|prefix| text.trim_start().starts_with(prefix))
    }

    /// The key with which the holder of the string asks for admission. The cluster keeps only its public half.
    #[must_use]
    pub fn join_key(&self) -> Key {
        Key::derive(&self.bytes, "ferrolite join")
    }

    /// The key with which the members prove to the holder that they are its cluster.
    #[must_use]
    pub fn welcome_key(&self) -> Key {
        Key::derive(&self.bytes, "ferrolite welcome")
    }

    /// The key of the CA of a cluster that is created with this secret.
    #[must_use]
    pub fn authority_key(&self) -> Key {
        Key::derive(&self.bytes, "ferrolite authority")
    }

    /// Returns the text, which [`FromStr`] reads.
    #[must_use]
    pub fn expose(&self) -> String {
        let prefix = if self.is_invitation {
            INVITATION
        } else {
            SECRET
        };
        let at = if self.servers.is_empty() { "" } else { "@" };
        format!(
            "{prefix}{}{at}{}",
            hex::encode(self.bytes),
            self.servers.join(",")
        )
    }
}

impl FromStr for JoinString {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let invalid = || {
            Error::Text(
                "a cluster secret from `ferrolite secret`, or an invitation from `ferrolite cluster invite`",
            )
        };
        let text = text.trim();
        let (text, servers) = text.split_once('@').unwrap_or((text, ""));
        let servers = servers.split(',').map(str::trim);
        let digits = text.strip_prefix(SECRET).or(text.strip_prefix(INVITATION));
        Ok(Self {
            bytes: digits
                .and_then(|it| from_hex(it).ok())
                .ok_or_else(invalid)?,
            is_invitation: text.starts_with(INVITATION),
            servers: servers
                .filter(|it| !it.is_empty())
                .map(Into::into)
                .collect(),
        })
    }
}

impl fmt::Debug for JoinString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JoinString(…)")
    }
}

/// Returns the start of a client string, which names the key of the cluster's CA. A user's token follows it.
#[must_use]
pub fn client_prefix(authority: PublicKey) -> String {
    format!("{CLIENT}{authority}-")
}

/// The CA's key in a client string.
pub(super) fn authority_in(text: &str) -> Result<PublicKey, Error> {
    let key = text
        .strip_prefix(CLIENT)
        .and_then(|rest| rest.split_once('-')?.0.parse().ok());
    key.ok_or(Error::Text("a client string from `ferrolite user token`"))
}
