//! Incremental decoding of an uploaded script in UTF-8 or UTF-16, with or without a byte order mark.

use ferrolite_text::encoding_rs::{self, DecoderResult, UTF_8};

use crate::refusal::Refusal;

/// SQL starts with ASCII characters, of which this many bytes identify the encoding.
const START_BYTES: usize = 8;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Decoder {
    /// The first bytes, until there are enough to choose the decoder.
    start: Vec<u8>,
    decoder: Option<encoding_rs::Decoder>,
}

impl Decoder {
    /// Appends the complete characters of the next chunk to `text`.
    pub(super) fn decode(
        &mut self,
        chunk: &[u8],
        is_last: bool,
        text: &mut String,
    ) -> Result<(), Refusal> {
        let Some(decoder) = &mut self.decoder else {
            self.start.extend_from_slice(chunk);
            if self.start.len() < START_BYTES && !is_last {
                return Ok(());
            }
            let start = std::mem::take(&mut self.start);
            self.decoder = Some(ferrolite_text::detect(&start).0.new_decoder());
            return self.decode(&start, is_last, text);
        };
        let room = decoder.max_utf8_buffer_length_without_replacement(chunk.len());
        let mut part = String::with_capacity(room.unwrap_or_default());
        let (result, _) = decoder.decode_to_string_without_replacement(chunk, &mut part, is_last);
        let is_utf8 = decoder.encoding() == UTF_8;
        // UTF-32 looks like UTF-16 with a NUL after each character.
        if result != DecoderResult::InputEmpty || !is_utf8 && part.contains('\0') {
            return Err(Refusal::bad_request(match is_utf8 {
                true => {
                    "request body is neither an SQLite file nor UTF-8 text; if it is compressed, decompress it"
                }
                false => "request body is truncated or invalid UTF-16",
            }));
        }
        text.push_str(&part);
        Ok(())
    }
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
        let utf32 = Vec::from_iter(sql.chars().map(u32::from).flat_map(u32::to_le_bytes));
        assert_eq!(decode(&utf32, 1), None);
    }
}
