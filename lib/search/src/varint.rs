//! SQLite's variable-length integers: up to eight big-endian groups of seven bits, whose high bit announces another
//! byte, and a ninth byte with eight bits.

use crate::{Error, Result};

/// Reads an integer and advances `bytes` past it.
#[inline]
pub(crate) fn read(bytes: &mut &[u8]) -> Result<u64> {
    match **bytes {
        [first @ 0..0x80, ref rest @ ..] => {
            *bytes = rest;
            Ok(first.into())
        }
        _ => read_long(bytes),
    }
}

fn read_long(bytes: &mut &[u8]) -> Result<u64> {
    let mut value = 0;
    let mut length = 0;
    while let Some(&byte) = bytes.split_off_first() {
        length += 1;
        if length == 9 {
            return Ok(value << 8 | u64::from(byte));
        }
        value = value << 7 | u64::from(byte & 0x7f);
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(Error::Corrupt)
}

/// Returns the number of bytes that [`write()`] appends.
#[inline]
pub(crate) fn length(value: u64) -> usize {
    ((value | 1).ilog2() as usize / 7 + 1).min(9)
}

/// Encodes a sequence of integers.
pub(crate) fn encode<'a>(values: impl IntoIterator<Item = &'a i64>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for value in values {
        write(&mut bytes, value.cast_unsigned());
    }
    bytes
}

/// Appends an integer.
#[inline]
pub(crate) fn write(out: &mut Vec<u8>, value: u64) {
    let low = |value: u64| value.to_le_bytes()[0];
    if value < 0x80 {
        return out.push(low(value));
    }
    let length = length(value);
    let (groups, last) = match length {
        9 => (value >> 8, low(value)),
        _ => (value >> 7, low(value) & 0x7f),
    };
    out.extend(
        (0..length - 1)
            .rev()
            .map(|nth| low(groups >> (7 * nth)) | 0x80),
    );
    out.push(last);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_at_every_length_round_trip() {
        for value in (0..64).flat_map(|bit| [1 << bit, u64::MAX >> bit]) {
            let mut bytes = Vec::new();
            write(&mut bytes, value);
            assert_eq!(bytes.len(), length(value));
            assert_eq!(read(&mut bytes.as_slice()).ok(), Some(value));
            bytes.pop();
            assert!(read(&mut bytes.as_slice()).is_err());
        }
        assert_eq!(read(&mut [0x82, 0x2c].as_slice()).ok(), Some(300));
    }
}
