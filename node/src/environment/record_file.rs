//! What the small files of the data directory share: each is read and written whole, and has a checksum.
//!
//! A *hint* is a file whose loss does no harm. It is overwritten in place and never synced.

use std::io;

use ferrolite_wal::backend::{Backend, read_exact_at};

/// Reads a file, up to `max_bytes`. Returns `None` if it does not exist.
pub(crate) fn read(root: &dyn Backend, name: &str, max_bytes: u64) -> io::Result<Option<Vec<u8>>> {
    let file = match root.open(name, false) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let len = usize::try_from(file.len()?.min(max_bytes)).map_err(io::Error::other)?;
    let mut bytes = vec![0; len];
    read_exact_at(&*file, 0, &mut bytes)?;
    Ok(Some(bytes))
}

/// Replaces a file by way of `NAME.new`; durable on return.
pub(crate) fn replace(root: &dyn Backend, name: &str, bytes: &[u8]) -> io::Result<()> {
    let new = format!("{name}.new");
    let file = root.open(&new, true)?;
    // Discard the leftovers of an earlier attempt.
    file.set_len(0)?;
    file.write_at(0, bytes)?;
    file.sync()?;
    root.rename(&new, name)?;
    root.sync()
}

/// Reads a hint, up to `max_bytes`, if it is readable.
pub(crate) fn read_hint(root: &dyn Backend, name: &str, max_bytes: usize) -> Option<Vec<u8>> {
    let mut bytes = vec![0; max_bytes];
    let len = root.open(name, false).ok()?.read_at(0, &mut bytes).ok()?;
    bytes.truncate(len);
    Some(bytes)
}

pub(crate) fn write_hint(root: &dyn Backend, name: &str, bytes: &[u8]) -> io::Result<()> {
    let file = root.open(name, true)?;
    file.write_at(0, bytes)?;
    file.set_len(bytes.len() as u64)
}

/// Appends the CRC-32 of the bytes.
pub(crate) fn seal(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

/// The bytes that were [sealed](seal), if they are intact.
pub(crate) fn unseal(bytes: &[u8]) -> Option<&[u8]> {
    let (content, checksum) = bytes.split_last_chunk()?;
    (crc32fast::hash(content) == u32::from_le_bytes(*checksum)).then_some(content)
}

/// Precedes a body with the magic, the version and the body's CRC-32.
pub(crate) fn frame(magic: &[u8], version: u32, body: &[u8]) -> Vec<u8> {
    let checksum = crc32fast::hash(body).to_le_bytes();
    [magic, &version.to_le_bytes(), &checksum, body].concat()
}

/// The body that was [framed](frame) with this magic and version, if it is intact.
pub(crate) fn unframe<'a>(magic: &[u8], version: u32, bytes: &'a [u8]) -> Option<&'a [u8]> {
    let rest = bytes.strip_prefix(magic)?;
    let (checksum, body) = rest
        .strip_prefix(&version.to_le_bytes())?
        .split_first_chunk()?;
    (crc32fast::hash(body) == u32::from_le_bytes(*checksum)).then_some(body)
}
