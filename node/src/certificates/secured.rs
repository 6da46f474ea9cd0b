//! What builds with and without the `tls` feature share: the result of a handshake, and the names of the records of trust.

use ferrolite_consensus::{Change, Configuration, Records};
use ferrolite_socket::Socket;
use ferrolite_wire::TrustAction;

use super::{Chain, Details, WatchGuard};
use crate::error::Error;

/// The cluster's record of managed trust. It has private keys, so it goes only to members.
pub(super) const STATE_RECORD: &str = "private.trust";

/// The file in which a node leaves the secret that it has generated.
pub(crate) const SECRET_FILE: &str = "secret";

/// An inbound connection whose handshake is complete.
pub(crate) struct Secured {
    pub(crate) socket: Socket,
    pub(crate) chain: Chain,
    pub(crate) standing: Standing,
    pub(crate) has_expired: bool,
    /// Must be kept as long as the connection lasts.
    pub(crate) watch: WatchGuard,
}

/// What the other side of a connection has proved.
#[derive(Debug, Clone, Default)]
pub(crate) struct Standing {
    /// Its certificate, if the operator's CA has signed it.
    pub(crate) certificate: Option<Details>,
    /// It is a node of this cluster, unless its certificate has the name of a user.
    pub(crate) is_node: bool,
    pub(crate) admission: Option<Admission>,
    /// The fingerprint of any other key, which may be a user's.
    pub(crate) key: Option<[u8; 32]>,
}

/// What a caller that is no member has towards becoming one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    /// A client has the cluster secret. It is no node.
    SecretOfClient,
    Secret,
    Invitation,
    /// A server certificate. One from another CA than ours suffices only while the cluster has no users.
    Certificate {
        is_ours: bool,
    },
    /// It was a member, and is not admitted again.
    Removed,
}

/// Whether only members may learn the value of a record.
pub(crate) fn is_private(name: &str) -> bool {
    name.starts_with("private.")
}

/// The next change with which a leader that was told to use no TLS ends its cluster's trust.
pub(crate) fn next_removal(configuration: &Configuration) -> Option<Change> {
    let mut records = configuration.records().iter();
    let (owner, name, _) =
        records.find(|(_, name, _)| *name == STATE_RECORD || name.starts_with("trust."))?;
    Some(Change::SetRecord {
        owner,
        name: name.to_owned(),
        value: None,
    })
}

/// Whether the cluster manages its own trust.
pub(super) fn is_managed(configuration: &Configuration) -> bool {
    configuration
        .records()
        .get(Records::CLUSTER, STATE_RECORD)
        .is_some()
}

/// The response of a cluster that has no secret.
pub(crate) fn without_secret(action: &TrustAction) -> Result<(Option<Change>, String), Error> {
    match action {
        TrustAction::ClientPrefix => Ok((None, String::new())),
        _ => Err(Error::Options(
            "this cluster has no secret, or not all of its nodes have it yet; see --secret-file in `ferrolite serve --help`".to_owned(),
        )),
    }
}
