//! Fuzz target for authentication input: tokens from clients, and keys, hashes and user files from administrators.

use ferrolite_users::{Directory, Entry, Key, Principal, password, rqlite};

use crate::Target;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[("users_text", users_text)];

/// The public key of the issuer of the tokens in the corpus.
const ISSUER: &str = "A6EHv_POEL4dcN0Y50vAmWfk1jCbpQ1fHdyGZBJVMbg";
/// The signatures of those tokens.
const SIGNATURES: [&str; 3] = [
    "6uL1SXMq0AOlSA5XUFzhTdr2x6MFFMQY9yY40RDQFdnlgkCS8xcEBFK4DGScyWRHEy_FiYJFUSahaBAL5sEkCg",
    "6XflmbLxCRB8TwYjBePbj8wANBie8MW9BCfr-WgjrRQqMwwCn4E6MzqCWHiY8eOSM7F8qVNiN1vmGOVVFAkyDg",
    "Gny3YyB3-AL2HLOae-4qOeT3uqeUJG9MnwoyMTQ048X88X6FiVj-4ixwb3U5NN-JzOV2ze9wD6sClbP9gbqCCw",
];
/// A time at which all of them are valid, in seconds since the Unix epoch.
const NOW: u64 = 1_800_000_000;

/// Only unmodified tokens from the issuer are accepted. A key round-trips through its stored form. The users of a file
/// have distinct names.
pub fn users_text(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let mut directory = Directory::default();
    let (name, key) = ("issuer".to_owned(), Key::read(ISSUER).expect("it is a key"));
    directory.insert(Entry::Key {
        name: name.clone(),
        key,
    });
    directory.insert(Entry::User {
        name,
        password: None,
    });
    if let Ok(person) = directory.bearer(&text, NOW) {
        assert!(matches!(person, Principal::Bearer(_)), "{text}");
        let signature = text.rsplit('.').next().expect("a token has parts");
        assert!(SIGNATURES.contains(&signature), "{text}");
    }
    if let Ok(key) = Key::read(&text) {
        assert_eq!(Key::of(key.as_bytes()), Some(key), "{text}");
    }
    if let Ok(users) = rqlite::read(&text) {
        for (at, user) in users.iter().enumerate() {
            let has_same_name = |other: &rqlite::ImportedUser| other.name == user.name;
            assert!(!users[..at].iter().any(has_same_name), "{text}");
        }
    }
    // Only parse the hash, because verifying a password against it may take a second.
    let _is_hash = password::is_hash(&text);
}
