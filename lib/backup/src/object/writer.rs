//! Object encoding, block by block.

use bytes::Bytes;
use chacha20poly1305::{AeadInPlace, ChaCha20Poly1305};

use super::header::{self, Kind};
use super::{Codec, EncodedObject, MAX_CONTENT_BYTES};
use crate::{Error, Name};

/// Uncompressed size of a block. Readers accept up to [`MAX_BLOCK_BYTES`].
const BLOCK_BYTES: usize = 256 << 10;
/// Maximum block size that readers accept.
pub(super) const MAX_BLOCK_BYTES: usize = 1 << 20;
/// Size of a block header.
pub(super) const HEAD_BYTES: usize = 9;
/// Block flags.
pub(super) const IS_COMPRESSED: u8 = 1;
pub(super) const IS_LAST: u8 = 2;

/// How blocks are verified: by a CRC or an authentication tag that follows each block.
pub(super) enum Seal {
    /// The header's CRC, which seeds each block's CRC.
    Sum(u32),
    Cipher(Box<ChaCha20Poly1305>),
}

pub(super) struct Writer<'a> {
    codec: &'a Codec,
    name: Name,
    seal: Seal,
    object: Vec<u8>,
    /// Content buffered for the next block.
    block: Vec<u8>,
    number: u64,
    /// Total content bytes written.
    length: usize,
}

impl Seal {
    pub(super) fn of(codec: &Codec, header: &[u8]) -> Self {
        match &codec.key {
            // Use the stored CRC. A CRC over the header including its CRC would be the same for every header.
            None => Self::Sum(header.last_chunk().copied().map_or(0, u32::from_le_bytes)),
            Some(key) => Self::Cipher(Box::new(key.cipher(header))),
        }
    }

    /// Returns the checksum of an unencrypted block.
    pub(super) fn sum(seed: u32, number: u64, head: &[u8], stored: &[u8]) -> [u8; 4] {
        let mut sum = crc32fast::Hasher::new();
        for bytes in [&seed.to_le_bytes(), &number.to_le_bytes()[..], head, stored] {
            sum.update(bytes);
        }
        sum.finalize().to_le_bytes()
    }

    /// Returns a block's nonce, which is unique within its object.
    pub(super) fn nonce(number: u64) -> [u8; 12] {
        let mut nonce = [0; 12];
        for (byte, new) in nonce.iter_mut().zip(number.to_le_bytes()) {
            *byte = new;
        }
        nonce
    }
}

impl<'a> Writer<'a> {
    pub(super) fn begin(
        codec: &'a Codec,
        kind: Kind,
        version: u32,
        name: Name,
    ) -> Result<Self, Error> {
        let mut salt = [0; 16];
        let encryption = match &codec.key {
            None => None,
            Some(key) => {
                let filled = getrandom::fill(&mut salt);
                filled.map_err(|_| {
                    Error::unfit(name, "the system's random number generator failed")
                })?;
                Some((key, salt))
            }
        };
        let object = header::write(kind, version, &name.to_string(), encryption);
        Ok(Self {
            codec,
            name,
            seal: Seal::of(codec, &object),
            object,
            block: Vec::with_capacity(BLOCK_BYTES),
            number: 0,
            length: 0,
        })
    }

    pub(super) fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        self.length += bytes.len();
        if self.length > MAX_CONTENT_BYTES {
            return Err(Error::unfit(self.name, "it is too large for one object"));
        }
        while !bytes.is_empty() {
            // Keep a full block until more data arrives, because it may be the last block.
            if self.block.len() == BLOCK_BYTES {
                self.end_block(0)?;
            }
            let space = BLOCK_BYTES - self.block.len();
            let (now, later) = bytes.split_at(space.min(bytes.len()));
            self.block.extend_from_slice(now);
            bytes = later;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<EncodedObject, Error> {
        self.end_block(IS_LAST)?;
        Ok(EncodedObject {
            name: self.name.to_string(),
            bytes: Bytes::from(self.object),
        })
    }

    fn end_block(&mut self, mut flags: u8) -> Result<(), Error> {
        let length = self.block.len();
        if !self.codec.is_plain {
            let compressed = lz4_flex::block::compress(&self.block);
            if compressed.len() < length {
                self.block = compressed;
                flags |= IS_COMPRESSED;
            }
        }
        let word = |length: usize| u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes();
        let mut head = [0; HEAD_BYTES];
        let fields = [&word(self.block.len()), &word(length), &[flags][..]].concat();
        head.copy_from_slice(&fields);
        self.object.extend_from_slice(&head);
        match &self.seal {
            Seal::Sum(seed) => {
                let sum = Seal::sum(*seed, self.number, &head, &self.block);
                self.object.extend_from_slice(&self.block);
                self.object.extend_from_slice(&sum);
            }
            Seal::Cipher(cipher) => {
                let nonce = Seal::nonce(self.number).into();
                let sealed = cipher.encrypt_in_place_detached(&nonce, &head, &mut self.block);
                let tag = sealed.map_err(|_| Error::unfit(self.name, "it cannot be encrypted"))?;
                self.object.extend_from_slice(&self.block);
                self.object.extend_from_slice(&tag);
            }
        }
        self.number += 1;
        self.block.clear();
        Ok(())
    }
}
