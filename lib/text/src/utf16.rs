//! Detection and incremental decoding of UTF-16.

const HIGH_SURROGATES: std::ops::Range<u16> = 0xd800..0xdc00;

/// UTF-16 in one byte order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Utf16 {
    /// The order that Windows uses.
    LittleEndian,
    /// The most significant byte first.
    BigEndian,
}

impl Utf16 {
    /// Detects UTF-16 that starts with a byte order mark or an ASCII character.
    #[must_use]
    pub fn detect(start: &[u8]) -> Option<Self> {
        match start {
            [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => Some(Self::LittleEndian),
            [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => Some(Self::BigEndian),
            _ => None,
        }
    }

    /// Returns the number of bytes before an incomplete final character, which the next chunk may complete.
    #[must_use]
    pub fn complete_bytes(self, chunk: &[u8]) -> usize {
        size_of_val(match chunk.as_chunks().0 {
            [complete @ .., last] if HIGH_SURROGATES.contains(&self.unit(*last)) => complete,
            complete => complete,
        })
    }

    /// Decodes the bytes. An invalid or incomplete character is `None`.
    pub fn characters(self, bytes: &[u8]) -> impl Iterator<Item = Option<char>> {
        let (pairs, odd) = bytes.as_chunks();
        let decoded = char::decode_utf16(pairs.iter().map(move |pair| self.unit(*pair)));
        decoded.map(Result::ok).chain(odd.iter().map(|_| None))
    }

    fn unit(self, pair: [u8; 2]) -> u16 {
        match self {
            Self::LittleEndian => u16::from_le_bytes(pair),
            Self::BigEndian => u16::from_be_bytes(pair),
        }
    }
}
