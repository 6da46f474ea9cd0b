//! FTS3's variable-length integers: up to ten groups of seven bits, the least significant first.

use crate::{Error, Result};

/// Reads the integer at `at` and advances past it.
#[inline]
pub fn read(bytes: &[u8], at: &mut usize) -> Result<u64> {
    let (mut value, mut shift) = (0, 0);
    while let (Some(&byte), ..64) = (bytes.get(*at), shift) {
        *at += 1;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
        shift += 7;
    }
    Err(Error::Corrupt)
}

#[inline]
pub fn write(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.push((value & 0x7f) as u8);
}
