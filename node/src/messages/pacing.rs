//! The messages with which a leader paces entries and snapshots.
//!
//! ```text
//! u8 'W' · u8 version = 1 · u8 kind
//!   0 fragment  u32 CRC-32 of the whole message · u32 its length · u32 offset · data
//!   1 marker    u64 number
//!   2 receipt   u64 number of the marker
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The first byte of these messages.
pub(super) const PACING: u8 = b'W';
const VERSION: u8 = 1;
const FRAGMENT: u8 = 0;
const MARKER: u8 = 1;
const RECEIPT: u8 = 2;

/// Maximum size of a message, whether it is sent whole or in fragments.
pub(crate) const MAX_MESSAGE_BYTES: u32 = 64 << 20;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PacingMessage {
    Fragment(Fragment),
    /// Requests a receipt.
    Marker(u64),
    /// The marker with this number has arrived, and thus everything that was sent before it.
    Receipt(u64),
}

/// A part of an encoded message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fragment {
    /// The checksum of the whole message, which identifies it.
    pub(crate) checksum: u32,
    /// The length of the whole message.
    pub(crate) len: u32,
    pub(crate) offset: u32,
    pub(crate) data: Bytes,
}

impl PacingMessage {
    /// Encodes the message in two parts, without copying a fragment's data.
    pub(super) fn encode(&self) -> (Bytes, Bytes) {
        let mut out = BytesMut::with_capacity(15);
        out.put_slice(&[PACING, VERSION]);
        let (kind, number) = match self {
            Self::Fragment(fragment) => {
                out.put_u8(FRAGMENT);
                out.put_u32_le(fragment.checksum);
                out.put_u32_le(fragment.len);
                out.put_u32_le(fragment.offset);
                return (out.freeze(), fragment.data.clone());
            }
            Self::Marker(number) => (MARKER, number),
            Self::Receipt(number) => (RECEIPT, number),
        };
        out.put_u8(kind);
        out.put_u64_le(*number);
        (out.freeze(), Bytes::new())
    }

    /// Returns `None` if the message is malformed or of a later version.
    pub(super) fn decode(mut bytes: Bytes) -> Option<Self> {
        let head = [bytes.try_get_u8().ok()?, bytes.try_get_u8().ok()?];
        if head != [PACING, VERSION] {
            return None;
        }
        let message = match bytes.try_get_u8().ok()? {
            FRAGMENT => {
                let fragment = Fragment {
                    checksum: bytes.try_get_u32_le().ok()?,
                    len: bytes.try_get_u32_le().ok()?,
                    offset: bytes.try_get_u32_le().ok()?,
                    data: bytes,
                };
                let end = u64::from(fragment.offset) + fragment.data.len() as u64;
                let fits = end <= fragment.len.into() && fragment.len <= MAX_MESSAGE_BYTES;
                return fits.then_some(Self::Fragment(fragment));
            }
            MARKER => Self::Marker(bytes.try_get_u64_le().ok()?),
            RECEIPT => Self::Receipt(bytes.try_get_u64_le().ok()?),
            _ => return None,
        };
        bytes.is_empty().then_some(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fragment(len: u32, offset: u32) -> PacingMessage {
        PacingMessage::Fragment(Fragment {
            checksum: 7,
            len,
            offset,
            data: Bytes::from_static(b"abc"),
        })
    }

    fn encoded(message: &PacingMessage) -> Bytes {
        let (head, data) = message.encode();
        [head, data].concat().into()
    }

    #[test]
    fn the_format_is_stable() {
        let cases: [(PacingMessage, &[u8]); 3] = [
            (fragment(5, 2), b"W\x01\0\x07\0\0\0\x05\0\0\0\x02\0\0\0abc"),
            (PacingMessage::Marker(9), b"W\x01\x01\x09\0\0\0\0\0\0\0"),
            (PacingMessage::Receipt(9), b"W\x01\x02\x09\0\0\0\0\0\0\0"),
        ];
        for (message, bytes) in cases {
            let bytes = Bytes::from_static(bytes);
            assert_eq!(encoded(&message), bytes);
            assert_eq!(PacingMessage::decode(bytes.slice(..10)), None);
            assert_eq!(PacingMessage::decode(bytes), Some(message));
        }
    }

    #[test]
    fn a_fragment_must_lie_within_a_message_of_valid_size() {
        for (len, offset) in [(5, 3), (5, u32::MAX), (MAX_MESSAGE_BYTES + 1, 0)] {
            assert_eq!(PacingMessage::decode(encoded(&fragment(len, offset))), None);
        }
    }
}
