//! Fuzz targets for joining a cluster: the strings that operators copy, and what a new node sends in its handshake.

use std::sync::{Arc, LazyLock};

use ferrolite_tls::managed::{Fingerprint, JoinString, Key, Presenter, server_config};
use ferrolite_tls::rustls::pki_types::CertificateDer;
use ferrolite_tls::rustls::{ServerConfig, ServerConnection};

use crate::Target;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[
    ("trust_handshake", trust_handshake),
    ("trust_invitation", trust_invitation),
];

/// The invitation of the corpus.
pub static INVITATION: LazyLock<JoinString> = LazyLock::new(|| {
    let text = format!(
        "ferrolite-invitation-{}@10.0.0.1:9001,[::1]:9001",
        "5a".repeat(32)
    );
    text.parse().expect("it is an invitation")
});

/// Returns the key of a node in the corpus. Only node 1 has the invitation.
#[must_use]
pub fn key_of(node: u8) -> Key {
    format!("{node:064x}").parse().expect("it is a key")
}

/// A string is rejected or round-trips, and its debug output hides it. No key that it yields can stand in for another.
pub fn trust_invitation(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let Ok(string) = text.parse::<JoinString>() else {
        return;
    };
    assert!(JoinString::is_meant(&text), "{text}");
    let exposed = string.expose();
    let again: JoinString = exposed.parse().expect("it was written");
    assert_eq!(again.is_invitation, string.is_invitation, "{text}");
    assert!(again.join_key() == string.join_key(), "{text}");
    assert_eq!(again.servers, string.servers, "{text}");
    assert!(
        string
            .servers
            .iter()
            .all(|it| !it.is_empty() && it.trim() == it),
        "{text}"
    );
    assert!(!format!("{string:?}").contains("ferrolite-"));
    let (join, welcome) = (string.join_key(), string.welcome_key());
    assert!(join != welcome && ![join, welcome].contains(&string.authority_key()));
}

/// Uses the input as a client's bytes, which cannot complete a handshake, because the server's key share is new. Also uses it as a
/// chain of certificates, each after its length as a `u16`. The invitation then admits only the node for which it was used.
pub fn trust_handshake(data: &[u8]) {
    static SERVER: LazyLock<Arc<ServerConfig>> = LazyLock::new(|| {
        server_config(Arc::new(Presenter::new(key_of(3), []))).expect("it is a configuration")
    });
    static KEYS: LazyLock<(Key, Key, Fingerprint)> = LazyLock::new(|| {
        let invited = key_of(1).public().fingerprint();
        (INVITATION.join_key(), INVITATION.welcome_key(), invited)
    });
    let mut server = ServerConnection::new(Arc::clone(&SERVER)).expect("it is a server");
    let mut unread = data;
    while server.read_tls(&mut unread).is_ok_and(|it| it > 0)
        && server.process_new_packets().is_ok()
    {}
    assert!(server.is_handshaking());

    let (mut rest, mut chain) = (data, Vec::new());
    while let Some((length, after)) = rest.split_first_chunk()
        && let Some((der, next)) = after.split_at_checked(u16::from_le_bytes(*length).into())
    {
        chain.push(CertificateDer::from(der));
        rest = next;
    }
    let (join, welcome, invited) = &*KEYS;
    if join.public().endorses(&chain) {
        assert_eq!(Fingerprint::of(&chain[0]), Some(*invited));
    }
    assert!(!welcome.public().endorses(&chain));
}
