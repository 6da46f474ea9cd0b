//! SQLite's text encodings (section 1.3.13) and their conversion to UTF-8.

use std::borrow::Cow;

use crate::format::Header;

/// The text encoding of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Encoding {
    /// UTF-8.
    #[default]
    Utf8,
    /// UTF-16, little-endian.
    Utf16Le,
    /// UTF-16, big-endian.
    Utf16Be,
}

impl Encoding {
    /// Returns the encoding that a header declares.
    #[must_use]
    pub fn of(header: &Header) -> Self {
        Self::from_code(header.text_encoding)
    }

    /// Returns the encoding with this value of the header field.
    pub(crate) fn from_code(code: u32) -> Self {
        match code {
            2 => Self::Utf16Le,
            3 => Self::Utf16Be,
            _ => Self::Utf8,
        }
    }

    /// Converts `bytes` to UTF-8. Returns `None` if they are invalid in this encoding.
    #[must_use]
    pub fn read(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        if self == Self::Utf8 {
            return std::str::from_utf8(bytes).ok().map(Cow::Borrowed);
        }
        let (units, rest) = bytes.as_chunks::<2>();
        let text = char::decode_utf16(units.iter().map(|unit| self.unit(*unit)));
        let text: Result<String, _> = text.collect();
        text.ok().filter(|_| rest.is_empty()).map(Cow::Owned)
    }

    /// Converts `bytes` to UTF-8, replacing invalid sequences with U+FFFD.
    #[must_use]
    pub fn read_lossy(self, bytes: &[u8]) -> Cow<'_, str> {
        if self == Self::Utf8 {
            return String::from_utf8_lossy(bytes);
        }
        let (units, rest) = bytes.as_chunks::<2>();
        let text = char::decode_utf16(units.iter().map(|unit| self.unit(*unit)));
        let lost = std::iter::repeat_n(char::REPLACEMENT_CHARACTER, rest.len());
        text.map(|read| read.unwrap_or(char::REPLACEMENT_CHARACTER))
            .chain(lost)
            .collect::<String>()
            .into()
    }

    fn unit(self, bytes: [u8; 2]) -> u16 {
        match self {
            Self::Utf16Be => u16::from_be_bytes(bytes),
            _ => u16::from_le_bytes(bytes),
        }
    }
}
