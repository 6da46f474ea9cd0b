//! Fuzz targets for the node's own files and its messages to peers.

use ferrolite_node::simulation::Format;

use crate::Target;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[("node_files", node_files), ("node_peer", node_peer)];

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

/// Returns whether the bytes are accepted. Decoding may ignore some of them, but nothing that the node itself writes.
fn round_trip(format: Format, bytes: &[u8]) -> bool {
    let Some(written) = format.reencode(bytes) else {
        return false;
    };
    let again = format.reencode(&written);
    assert_eq!(again.as_ref(), Some(&written), "{format:?}");
    true
}
