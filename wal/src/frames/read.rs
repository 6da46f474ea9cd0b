//! Reading pages from the log by resolving delta chains.

use bytes::Bytes;

use super::delta::Delta;
use super::page::{Prefix, split, verify};
use super::{ENCODING_DELTA, FRAME_PREFIX_BYTES, Frame, decode_page};
use crate::error::Error;
use crate::log::Log;
use crate::view::FrameLocation;

/// Reads page `page_no` from `location` into `page`, whose length must be the page size. Verifies the checksum of every
/// image in the chain.
///
/// # Errors
/// - [`Error::Malformed`] if there is no such frame or its chain is invalid.
/// - [`Error::Compacted`] if an entry of the chain is no longer in the log.
/// - Any other error from [`Log::read_payload_at`].
pub fn page_at(
    log: &Log,
    page_no: u32,
    location: FrameLocation,
    page: &mut [u8],
) -> Result<(), Error> {
    let frame = read_frame(log, location, page.len())?;
    let (prefix, bytes) = split(&frame)?;
    if prefix.page_no != page_no {
        return Err(Error::malformed("page in the log", "it is another page"));
    }
    if prefix.encoding != ENCODING_DELTA {
        return image(prefix, bytes, page);
    }
    let delta = Delta::decode(bytes, page.len())?;
    base_of(log, location.index, page_no, &delta, page)?;
    delta.apply(page);
    verify(prefix.crc, page)
}

/// Returns the page image of an already decoded frame of entry `index`, whatever its encoding.
///
/// # Errors
/// Same as [`page_at`].
pub fn resolve(log: &Log, index: u64, frame: &Frame, page_size: u32) -> Result<Vec<u8>, Error> {
    let Some(delta) = frame.delta(page_size)? else {
        return frame.page(page_size);
    };
    let mut page = vec![0; usize::try_from(page_size).unwrap_or(0)];
    base_of(log, index, frame.page_no(), &delta, &mut page)?;
    frame.apply_delta(&mut page)?;
    Ok(page)
}

/// Reads the base image of `last` into `page`. `last` is a delta of page `page_no` in entry `index`.
fn base_of(
    log: &Log,
    index: u64,
    page_no: u32,
    last: &Delta<'_>,
    page: &mut [u8],
) -> Result<(), Error> {
    let broken = |reason| Error::malformed("delta chain in the log", reason);
    let before_the_log = || broken("a base is before the first entry");
    let root = last.root(index).ok_or_else(before_the_log)?;
    let mut location = last.base(index).ok_or_else(before_the_log)?;
    let mut frames: Vec<Bytes> = Vec::with_capacity(last.depth().into());
    let mut depth = last.depth();
    loop {
        let frame = read_frame(log, location, page.len())?;
        let (prefix, bytes) = split(&frame)?;
        if prefix.page_no != page_no || prefix.encoding != location.encoding {
            return Err(broken("a base is not the expected frame"));
        }
        depth -= 1; // a decoded delta has a depth of at least one
        if depth == 0 {
            image(prefix, bytes, page)?;
            break;
        }
        let delta = Delta::decode(bytes, page.len())?;
        if delta.depth() != depth || delta.root(location.index) != Some(root) {
            return Err(broken("a base belongs to another chain"));
        }
        location = delta.base(location.index).ok_or_else(before_the_log)?;
        frames.push(frame);
    }
    for frame in frames.iter().rev() {
        let (prefix, bytes) = split(frame)?;
        Delta::decode(bytes, page.len())?.apply(page);
        verify(prefix.crc, page)?;
    }
    Ok(())
}

/// Reads a frame, including its prefix.
fn read_frame(log: &Log, location: FrameLocation, page_size: usize) -> Result<Bytes, Error> {
    let wrong = |reason| Error::malformed("page location in the log", reason);
    let len = usize::try_from(location.len).unwrap_or(usize::MAX);
    let prefix = u32::try_from(FRAME_PREFIX_BYTES).unwrap_or(u32::MAX);
    let Some(offset) = location.offset.checked_sub(prefix) else {
        return Err(wrong("before the first frame"));
    };
    if len > page_size {
        return Err(wrong("longer than a page"));
    }
    let mut frame = vec![0; FRAME_PREFIX_BYTES + len];
    log.read_payload_at(location.index, offset, &mut frame)?;
    Ok(Bytes::from(frame))
}

fn image(prefix: Prefix, bytes: &[u8], page: &mut [u8]) -> Result<(), Error> {
    decode_page(prefix.encoding, bytes, page)?;
    verify(prefix.crc, page)
}
