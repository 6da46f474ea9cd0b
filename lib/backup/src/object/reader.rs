//! Object decoding, block by block.

use bytes::Bytes;
use chacha20poly1305::AeadInPlace;

use super::header::{self, Kind};
use super::writer::{HEAD_BYTES, IS_COMPRESSED, IS_LAST, MAX_BLOCK_BYTES, Seal};
use super::{Codec, MAX_CONTENT_BYTES};
use crate::{Error, Name};

/// Returns an object's format version and content. Fails unless the whole object is valid.
pub(super) fn read(
    codec: &Codec,
    kind: Kind,
    name: Name,
    object: &[u8],
) -> Result<(u32, Bytes), Error> {
    if let Some(key) = &codec.former_key
        && header::read(kind, name, Some(key), object).is_ok()
    {
        return read(&Codec::new(Some(key.clone())), kind, name, object);
    }
    let (version, header, mut rest) = header::read(kind, name, codec.key.as_ref(), object)?;
    let seal = Seal::of(codec, header);
    let mut content = Vec::new();
    let damaged = |why| Error::damaged(name, why);
    for number in 0.. {
        let block = Block::next(&seal, number, &mut rest);
        let block = block.ok_or_else(|| damaged("a block is truncated or corrupt"))?;
        if content.len() + block.length > MAX_CONTENT_BYTES {
            return Err(damaged("its declared size exceeds the maximum object size"));
        }
        let unpacked = block.unpack(&mut content);
        unpacked.ok_or_else(|| damaged("a block cannot be decompressed"))?;
        if block.flags & IS_LAST != 0 {
            break;
        }
    }
    if !rest.is_empty() {
        return Err(damaged("it has trailing data"));
    }
    Ok((version, content.into()))
}

struct Block<'a> {
    flags: u8,
    /// The uncompressed length.
    length: usize,
    stored: std::borrow::Cow<'a, [u8]>,
}

impl<'a> Block<'a> {
    /// Splits the next block off `rest`. Returns `None` if the block is truncated or fails verification.
    fn next(seal: &Seal, number: u64, rest: &mut &'a [u8]) -> Option<Self> {
        let object: &'a [u8] = rest;
        let (head, after) = object.split_first_chunk::<HEAD_BYTES>()?;
        let (lengths, flags) = head.split_first_chunk::<8>()?;
        let (stored, length) = lengths.split_first_chunk::<4>()?;
        let stored = usize::try_from(u32::from_le_bytes(*stored)).ok()?;
        let length = usize::try_from(u32::from_le_bytes(*length.first_chunk()?)).ok()?;
        let flags = *flags.first()?;
        let is_possible = stored <= length && length <= MAX_BLOCK_BYTES;
        if !is_possible || flags & !(IS_COMPRESSED | IS_LAST) != 0 {
            return None;
        }
        let (stored, after) = after.split_at_checked(stored)?;
        let stored = match seal {
            Seal::Sum(seed) => {
                let (sum, after) = after.split_first_chunk::<4>()?;
                *rest = after;
                (Seal::sum(*seed, number, head, stored) == *sum).then_some(stored.into())?
            }
            Seal::Cipher(cipher) => {
                let (tag, after) = after.split_first_chunk::<16>()?;
                *rest = after;
                let mut opened = stored.to_vec();
                let nonce = Seal::nonce(number).into();
                let tag = (*tag).into();
                let result = cipher.decrypt_in_place_detached(&nonce, head, &mut opened, &tag);
                result.ok().map(|()| opened.into())?
            }
        };
        Some(Self {
            flags,
            length,
            stored,
        })
    }

    fn unpack(&self, content: &mut Vec<u8>) -> Option<()> {
        if self.flags & IS_COMPRESSED == 0 {
            content.extend_from_slice(&self.stored);
            return (self.stored.len() == self.length).then_some(());
        }
        let begin = content.len();
        content.resize(begin + self.length, 0);
        let space = content.get_mut(begin..)?;
        let unpacked = lz4_flex::block::decompress_into(&self.stored, space).ok()?;
        (unpacked == self.length).then_some(())
    }
}
