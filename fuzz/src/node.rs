//! Fuzz targets for the node's own files, its messages to peers, and the cluster's settings.

use ferrolite_node::simulation::{Format, SimSettings};

use crate::Target;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[
    ("node_files", node_files),
    ("node_peer", node_peer),
    ("node_settings", node_settings),
];

/// Where a manifest has the checksum of its body, the body's length, and the body.
const CHECKSUM_AT: usize = 12;
const LENGTH_AT: usize = 16;
const BODY_AT: usize = 24;

/// Uses the input as a manifest, a superblock and a hard state. Each is rejected or round-trips, also a manifest with a forged
/// checksum. A manifest with one changed byte is rejected.
pub fn node_files(data: &[u8]) {
    for format in [Format::Manifest, Format::Superblock, Format::HardState] {
        round_trip(format, data);
    }
    let Some((header, body)) = data.split_at_checked(BODY_AT) else {
        return;
    };
    let length = u64::from_le_bytes(header[LENGTH_AT..].try_into().expect("eight bytes"));
    let body = &body[..body
        .len()
        .min(usize::try_from(length).unwrap_or(usize::MAX))];
    let checksum = crc32fast::hash(body);
    let length = (body.len() as u64).to_le_bytes();
    let mut forged = [
        &header[..CHECKSUM_AT],
        &checksum.to_le_bytes(),
        &length,
        body,
    ]
    .concat();
    if round_trip(Format::Manifest, &forged) {
        let at = checksum as usize % forged.len();
        forged[at] ^= 1;
        assert_eq!(Format::Manifest.reencode(&forged), None, "byte {at}");
    }
}

/// Uses the input as a peer's hello, as the answer to one, and as a message. Each is rejected or round-trips.
pub fn node_peer(data: &[u8]) {
    for format in [Format::Hello, Format::Answer, Format::Message] {
        round_trip(format, data);
    }
}

/// Runs lines such as `set NAME VALUE`, `unset NAME`, `restart MEMBER NAME=VALUE…` and `record OWNER NAME VALUE`. A command that succeeds
/// takes effect on every member, whatever they were started with, and can be repeated. The leader's records come to rest.
pub fn node_settings(data: &[u8]) {
    let mut settings = SimSettings::default();
    for line in String::from_utf8_lossy(data).lines().take(16) {
        let words: Vec<_> = line.split(' ').collect();
        match words[..] {
            ["set", name, _] | ["unset", name] => {
                let Some(expected) = settings.command(name, words.get(2).copied()) else {
                    continue;
                };
                let values = settings.values().into_iter().filter(|it| it.0 == name);
                let values: Vec<_> = values.map(|it| it.1).collect();
                assert_eq!(values, [&*expected; 3], "{line}");
                let again = settings.command(name, Some(&expected));
                assert!(again.is_none_or(|it| it == expected), "{line}");
            }
            ["restart", member, ref options @ ..] => {
                let options: Vec<_> = options.iter().filter_map(|it| it.split_once('=')).collect();
                settings.restart(member.parse().unwrap_or(1), &options);
            }
            ["record", owner, name, value] => {
                settings.record(owner.parse().unwrap_or(0), name, value);
            }
            _ => {}
        }
    }
    settings.settle();
    let (before, values) = (settings.clone(), settings.values());
    settings.settle();
    assert_eq!((settings.values(), settings), (values, before));
}

/// Returns whether the bytes are accepted. Decoding may ignore some of them, but nothing that the node itself writes.
fn round_trip(format: Format, bytes: &[u8]) -> bool {
    let Some(written) = format.reencode(bytes) else {
        return false;
    };
    let again = format.reencode(&written);
    assert_eq!(again.as_ref(), Some(&written), "{format:?}");
    true
}
