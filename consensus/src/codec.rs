//! Bounds-checked decoding of untrusted bytes.
//!
//! Every format in this crate is little-endian and starts with a version byte. [`Reader`] checks each length against
//! the remaining input before it allocates or slices, so no input can cause a panic or an allocation larger than the
//! input.

use alloc::string::String;
use bytes::{Buf, Bytes, TryGetError};
use core::fmt;

/// An error from decoding a message, configuration or hard state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DecodeError {
    /// The input ends before the value does.
    Truncated,
    /// The input continues after the value.
    TrailingBytes,
    /// The format version is not supported.
    Version {
        /// The version in the input.
        found: u8,
        /// The highest supported version.
        known: u8,
    },
    /// The named field has an invalid value.
    Invalid(&'static str),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => f.write_str("unexpected end of data"),
            Self::TrailingBytes => f.write_str("unexpected trailing bytes"),
            Self::Version { found, known } => {
                write!(
                    f,
                    "format version {found} is not supported (the newest supported version is {known})"
                )
            }
            Self::Invalid(field) => write!(f, "the field `{field}` has an invalid value"),
        }
    }
}

impl core::error::Error for DecodeError {}

const fn truncated(_: TryGetError) -> DecodeError {
    DecodeError::Truncated
}

/// A cursor over shared bytes. The [`Bytes`] that it returns are slices of the input, not copies.
pub(crate) struct Reader {
    rest: Bytes,
}

impl Reader {
    pub(crate) const fn new(bytes: Bytes) -> Self {
        Self { rest: bytes }
    }

    pub(crate) fn u8(&mut self) -> Result<u8, DecodeError> {
        self.rest.try_get_u8().map_err(truncated)
    }

    pub(crate) fn u16(&mut self) -> Result<u16, DecodeError> {
        self.rest.try_get_u16_le().map_err(truncated)
    }

    pub(crate) fn u32(&mut self) -> Result<u32, DecodeError> {
        self.rest.try_get_u32_le().map_err(truncated)
    }

    pub(crate) fn u64(&mut self) -> Result<u64, DecodeError> {
        self.rest.try_get_u64_le().map_err(truncated)
    }

    pub(crate) fn u128(&mut self) -> Result<u128, DecodeError> {
        self.rest.try_get_u128_le().map_err(truncated)
    }

    /// Reads a byte that must be 0 or 1.
    pub(crate) fn flag(&mut self) -> Result<bool, DecodeError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(DecodeError::Invalid("flag")),
        }
    }

    /// Reads the version byte, which must equal `known`.
    pub(crate) fn version(&mut self, known: u8) -> Result<(), DecodeError> {
        match self.u8()? {
            found if found == known => Ok(()),
            found => Err(DecodeError::Version { found, known }),
        }
    }

    /// Reads bytes with a `u32` length prefix.
    pub(crate) fn bytes(&mut self) -> Result<Bytes, DecodeError> {
        let length = self.count(1)?;
        Ok(self.rest.split_to(length))
    }

    /// Reads a UTF-8 string with a `u16` length prefix.
    pub(crate) fn text(&mut self) -> Result<String, DecodeError> {
        let length = usize::from(self.u16()?);
        if length > self.rest.len() {
            return Err(DecodeError::Truncated);
        }
        let raw = self.rest.split_to(length);
        core::str::from_utf8(&raw)
            .map(String::from)
            .map_err(|_| DecodeError::Invalid("text"))
    }

    /// Reads a count of items that take at least `min_bytes` each. Fails if the remaining input cannot hold them.
    pub(crate) fn count(&mut self, min_bytes: usize) -> Result<usize, DecodeError> {
        let count = usize::try_from(self.u32()?).map_err(|_| DecodeError::Truncated)?;
        match count.checked_mul(min_bytes) {
            Some(minimum) if minimum <= self.rest.len() => Ok(count),
            _ => Err(DecodeError::Truncated),
        }
    }

    /// Checks that the input is fully consumed.
    pub(crate) fn finish(&self) -> Result<(), DecodeError> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(DecodeError::TrailingBytes)
        }
    }
}
