//! The node's own formats, for fuzzing.

use bytes::Bytes;

use crate::messages::PeerMessage;
use crate::messages::announcements::Version;
use crate::peers::handshake::{Answer, Hello};
use crate::storage::identity::SavedHardState;
use crate::storage::proof::manifest::Manifest;
use crate::storage::proof::superblock::Evidence;

/// A format of `node/FORMATS.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// The file `manifest`.
    Manifest,
    /// The value of the slot file `superblock`.
    Superblock,
    /// The value of the slot file `hard-state`.
    HardState,
    /// The first frame of a peer connection.
    Hello,
    /// The response to it.
    Answer,
    /// Any later frame.
    Message,
}

impl Format {
    /// Decodes `bytes` and encodes the result again. Returns `None` if they are rejected.
    #[must_use]
    pub fn reencode(self, bytes: &[u8]) -> Option<Vec<u8>> {
        let frame = || Bytes::copy_from_slice(bytes);
        Some(match self {
            Self::Manifest => Manifest::decode(bytes).map(|(nth, it)| it.encode(nth))?,
            Self::Superblock => Evidence::decode(bytes)?.encode(),
            Self::HardState => SavedHardState::decode(bytes)?.encode(),
            Self::Hello => {
                let mut hello = Hello::decode(frame()).ok()?;
                // A malformed version is accepted, but never written.
                hello.version.get_or_insert_with(Version::own);
                hello.encode().into()
            }
            Self::Answer => Answer::decode(bytes)?.encode(),
            Self::Message => {
                let (head, tail) = PeerMessage::decode(1, frame()).ok()?.encode();
                [head, tail].concat()
            }
        })
    }
}
