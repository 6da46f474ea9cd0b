//! Incremental decoding of an uploaded script in UTF-8 or UTF-16, with or without a byte order mark.

use ferrolite_text::{Utf16, byte_order_mark_bytes};

use crate::refusal::Refusal;

#[derive(Debug, Clone, Copy)]
enum Encoding {
    Utf8,
    Utf16(Utf16),
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Decoder {
    encoding: Option<Encoding>,
    /// The start of a character that continues in the next chunk.
    pending: Vec<u8>,
}

impl Decoder {
    /// Appends the complete characters of the next chunk to `text`.
    pub(super) fn decode(
        &mut self,
        chunk: &[u8],
        is_last: bool,
        text: &mut String,
    ) -> Result<(), Refusal> {
        self.pending.extend_from_slice(chunk);
        let encoding = match self.encoding {
            Some(encoding) => encoding,
            None if self.pending.len() < 3 && !is_last => return Ok(()),
            None => self.detect(),
        };
        let decoded = match encoding {
            Encoding::Utf8 => utf8(&self.pending, text),
            Encoding::Utf16(order) => utf16(&self.pending, order, text),
        };
        let decoded = decoded.filter(|bytes| !is_last || *bytes == self.pending.len());
        let decoded = decoded.ok_or_else(|| {
            Refusal::bad_request(match encoding {
                Encoding::Utf8 => "request body is neither an SQLite file nor UTF-8 text; if it is compressed, decompress it",
                Encoding::Utf16(_) => "request body is truncated or invalid UTF-16",
            })
        })?;
        self.pending.drain(..decoded);
        Ok(())
    }

    /// Consumes the byte order mark. SQL starts with an ASCII character, so a zero byte also identifies UTF-16.
    fn detect(&mut self) -> Encoding {
        let encoding = Utf16::detect(&self.pending).map_or(Encoding::Utf8, Encoding::Utf16);
        self.pending.drain(..byte_order_mark_bytes(&self.pending));
        *self.encoding.insert(encoding)
    }
}

/// Returns the number of bytes decoded, or `None` for invalid input.
fn utf8(bytes: &[u8], text: &mut String) -> Option<usize> {
    let valid = match std::str::from_utf8(bytes) {
        Ok(valid) => valid,
        Err(error) if error.error_len().is_none() => bytes.utf8_chunks().next()?.valid(),
        Err(_) => return None,
    };
    text.push_str(valid);
    Some(valid.len())
}

/// Returns the number of bytes decoded, or `None` for invalid input.
fn utf16(bytes: &[u8], order: Utf16, text: &mut String) -> Option<usize> {
    let complete = bytes.get(..order.complete_bytes(bytes))?;
    for character in order.characters(complete) {
        // UTF-32 looks like UTF-16 with a NUL after each character.
        text.push(character.filter(|character| *character != '\0')?);
    }
    Some(complete.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(bytes: &[u8], size: usize) -> Option<String> {
        let (mut decoder, mut text) = (Decoder::default(), String::new());
        for chunk in bytes.chunks(size) {
            decoder.decode(chunk, false, &mut text).ok()?;
        }
        decoder.decode(&[], true, &mut text).ok()?;
        Some(text)
    }

    /// A chunk may end anywhere, but the input may not end inside a character.
    #[test]
    fn every_encoding_in_every_chunk_size() {
        let sql = "SELECT 'ä\u{feff}€'; -- 😀";
        for text in [sql.to_owned(), format!("\u{feff}{sql}")] {
            let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for mut bytes in [text.into_bytes(), little, big] {
                for size in 1..=bytes.len() {
                    assert_eq!(decode(&bytes, size).as_deref(), Some(sql));
                }
                for _ in 0..3 {
                    bytes.pop();
                    assert_eq!(decode(&bytes, 5), None);
                }
            }
        }
        assert_eq!(decode(b"SELECT '\xe4';", 4), None);
    }
}
