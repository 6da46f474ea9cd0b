//! Decrypted pages. Without them, the operating system's cache would save a read, but not the decryption.
//!
//! A page is still read from its file every time, and an entry applies only if the stored block is the one from which it was decrypted.
//! Writers therefore need not know of the cache, and it hides no corruption.

use parking_lot::RwLock;

use crate::cipher::NONCE_BYTES;
use crate::header::FileId;

const SLOT_BYTES: usize = 4096;

/// Identifies a stored block. Forging the checksum of a modified block would only yield the authentic page.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    pub(crate) file: FileId,
    pub(crate) index: u64,
    pub(crate) nonce: [u8; NONCE_BYTES],
    pub(crate) checksum: u32,
}

#[derive(Default)]
struct Slot {
    /// The block that was last decrypted.
    block: Fingerprint,
    /// Empty until that happens a second time, so that a scan takes no memory.
    text: Box<[u8]>,
}

/// A direct-mapped cache.
#[derive(Default)]
pub(crate) struct Cache(Box<[RwLock<Slot>]>);

impl std::fmt::Debug for Cache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Cache({} slots)", self.0.len())
    }
}

impl Cache {
    pub(crate) fn new(bytes: usize) -> Self {
        Self((0..bytes / SLOT_BYTES).map(|_| RwLock::default()).collect())
    }

    /// Larger pages use fewer of the slots.
    fn slot(&self, block: &Fingerprint, len: usize) -> Option<&RwLock<Slot>> {
        let slots = self.0.len() / (len / SLOT_BYTES).max(1);
        let place = u64::from_le_bytes(block.file).wrapping_add(block.index);
        self.0
            .get(usize::try_from(place.checked_rem(slots as u64)?).ok()?)
    }

    /// Replaces `text` with its decryption, if that is here.
    pub(crate) fn get(&self, block: &Fingerprint, text: &mut [u8]) -> bool {
        let slot = self.slot(block, text.len()).map(RwLock::read);
        let found = slot.filter(|it| it.block == *block && it.text.len() == text.len());
        found.map(|it| text.copy_from_slice(&it.text)).is_some()
    }

    /// Notes the authentic decryption of a block.
    pub(crate) fn put(&self, block: Fingerprint, text: &[u8]) {
        if let Some(mut slot) = self.slot(&block, text.len()).map(RwLock::write) {
            let text = if slot.block == block {
                text.into()
            } else {
                Box::default()
            };
            *slot = Slot { block, text };
        }
    }
}
