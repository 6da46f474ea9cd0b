//! Decoding of full page images, uncompressed or LZ4.

use bytes::Buf;

use super::{ENCODING_DELTA, ENCODING_LZ4, ENCODING_WHOLE, FRAME_PREFIX_BYTES};
use crate::error::Error;

/// The fields that precede a frame's data.
#[derive(Debug, Clone, Copy)]
pub(super) struct Prefix {
    pub page_no: u32,
    pub crc: u32,
    pub encoding: u8,
}

/// Splits a frame into its prefix and its data.
pub(super) fn split(bytes: &[u8]) -> Result<(Prefix, &[u8]), Error> {
    let wrong = |reason| Error::malformed("page in the log", reason);
    let (mut prefix, bytes) = bytes
        .split_at_checked(FRAME_PREFIX_BYTES)
        .ok_or_else(|| wrong("too short"))?;
    let (page_no, crc) = (prefix.get_u32_le(), prefix.get_u32_le());
    let (len, encoding) = (prefix.get_u32_le(), prefix.get_u32_le());
    if usize::try_from(len) != Ok(bytes.len()) {
        return Err(wrong("its length differs from the declared length"));
    }
    let encoding = u8::try_from(encoding).unwrap_or(u8::MAX);
    let prefix = Prefix {
        page_no,
        crc,
        encoding,
    };
    Ok((prefix, bytes))
}

/// Checks a decoded page against the checksum of its frame.
pub(super) fn verify(crc: u32, page: &[u8]) -> Result<(), Error> {
    if crc32fast::hash(page) != crc {
        return Err(Error::malformed("page in the log", "its checksum is wrong"));
    }
    Ok(())
}

/// Decodes a full image into `page`. The caller must [`verify`] it.
///
/// # Errors
/// Returns [`Error::Malformed`] if the data does not decode to a page of that size.
pub(super) fn decode_page(encoding: u8, bytes: &[u8], page: &mut [u8]) -> Result<(), Error> {
    let wrong = |reason| Error::malformed("page in the log", reason);
    match encoding {
        ENCODING_WHOLE if bytes.len() == page.len() => {
            page.copy_from_slice(bytes);
            Ok(())
        }
        ENCODING_WHOLE => Err(wrong("its size differs from the database's page size")),
        ENCODING_LZ4 => match lz4_flex::block::decompress_into(bytes, page) {
            Ok(len) if len == page.len() => Ok(()),
            Ok(_) => Err(wrong(
                "its decompressed size differs from the database's page size",
            )),
            Err(_) => Err(wrong("it cannot be decompressed")),
        },
        ENCODING_DELTA => Err(wrong("it is a delta and requires its base")),
        _ => Err(wrong("its encoding is unknown")),
    }
}
