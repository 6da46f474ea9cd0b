//! Encoding of body fields: integers, strings and blobs, each padded to a whole word.
//!
//! A [`Reader`] shares the body's memory and returns blobs as slices of it. It checks every length against the
//! remaining bytes, and never allocates based on an unchecked count.

use std::ffi::CStr;

use bytes::{BufMut, Bytes, BytesMut};

use crate::frame::WORD_BYTES;
use crate::{Header, WireError};

/// Converts a length to its wire type.
pub(crate) fn len_u64(len: usize) -> u64 {
    // No platform has a usize wider than 64 bits.
    u64::try_from(len).unwrap_or(u64::MAX)
}

/// Returns the number of zero bytes that pad `len` bytes to a whole word.
pub(crate) fn padding(len: usize) -> usize {
    len.wrapping_neg() % WORD_BYTES
}

/// A cursor over the body of one message.
#[derive(Debug)]
pub(crate) struct Reader {
    body: Bytes,
    position: usize,
}

impl Reader {
    pub(crate) fn new(body: Bytes) -> Self {
        Self { body, position: 0 }
    }

    fn rest(&self) -> &[u8] {
        self.body.get(self.position..).unwrap_or_default()
    }

    /// Returns the number of unread bytes.
    pub(crate) fn remaining(&self) -> usize {
        self.body.len().saturating_sub(self.position)
    }

    /// Returns the next word without consuming it.
    pub(crate) fn peek_word(&self) -> Option<[u8; WORD_BYTES]> {
        self.rest().first_chunk().copied()
    }

    /// Consumes `len` bytes and returns their offset.
    fn advance(&mut self, len: usize, what: &'static str) -> Result<usize, WireError> {
        if len > self.remaining() {
            return Err(WireError::Truncated(what));
        }
        let start = self.position;
        self.position += len;
        Ok(start)
    }

    fn array<const N: usize>(&mut self, what: &'static str) -> Result<[u8; N], WireError> {
        let bytes = *self
            .rest()
            .first_chunk::<N>()
            .ok_or(WireError::Truncated(what))?;
        self.position += N;
        Ok(bytes)
    }

    pub(crate) fn u8(&mut self, what: &'static str) -> Result<u8, WireError> {
        self.array::<1>(what).map(u8::from_le_bytes)
    }

    pub(crate) fn u32(&mut self, what: &'static str) -> Result<u32, WireError> {
        self.array(what).map(u32::from_le_bytes)
    }

    pub(crate) fn u64(&mut self, what: &'static str) -> Result<u64, WireError> {
        self.array(what).map(u64::from_le_bytes)
    }

    pub(crate) fn i64(&mut self, what: &'static str) -> Result<i64, WireError> {
        self.array(what).map(i64::from_le_bytes)
    }

    /// Reads `len` raw bytes, without padding.
    pub(crate) fn bytes(&mut self, len: usize, what: &'static str) -> Result<Bytes, WireError> {
        let start = self.advance(len, what)?;
        Ok(self.body.slice(start..start + len))
    }

    /// Skips to the next word boundary of the body.
    pub(crate) fn align(&mut self, what: &'static str) -> Result<(), WireError> {
        self.advance(padding(self.position), what).map(drop)
    }

    /// Reads the bytes of a NUL-terminated string, and skips the NUL and the padding.
    pub(crate) fn text_bytes(&mut self) -> Result<Bytes, WireError> {
        let text =
            CStr::from_bytes_until_nul(self.rest()).map_err(|_| WireError::UnterminatedText)?;
        let len = text.to_bytes().len();
        let bytes = self.bytes(len, "a string")?;
        self.advance(1 + padding(len + 1), "a string")?;
        Ok(bytes)
    }

    /// Reads a string that must be valid UTF-8.
    pub(crate) fn text(&mut self) -> Result<String, WireError> {
        let bytes = self.text_bytes()?;
        match std::str::from_utf8(&bytes) {
            Ok(text) => Ok(text.to_owned()),
            Err(_) => Err(WireError::InvalidUtf8),
        }
    }

    /// Reads the string of a parameter. go-dqlite sends one that contains a NUL as it is, and its rest then looks like padding.
    pub(crate) fn whole_text(&mut self) -> Result<String, WireError> {
        let start = self.position;
        let text = self.text()?;
        let mut padding = self
            .body
            .get(start + text.len()..self.position)
            .into_iter()
            .flatten();
        match padding.all(|byte| *byte == 0) {
            true => Ok(text),
            false => Err(WireError::NulInText),
        }
    }

    /// Reads a string with the layout of a blob, which may therefore contain NUL.
    pub(crate) fn counted_text(&mut self) -> Result<String, WireError> {
        let len = self.count("bytes of a string", 1)?;
        let bytes = self.rest().get(..len).unwrap_or_default();
        let text = str::from_utf8(bytes).map_err(|_| WireError::InvalidUtf8)?;
        let text = text.to_owned();
        self.advance(len + padding(len), "a string")?;
        Ok(text)
    }

    /// Reads a length-prefixed, padded blob. The result shares the body's memory.
    pub(crate) fn blob(&mut self) -> Result<Bytes, WireError> {
        let len = self.u64("a blob's length")?;
        let len = usize::try_from(len).map_err(|_| WireError::Truncated("a blob"))?;
        let bytes = self.bytes(len, "a blob")?;
        self.advance(padding(len), "a blob")?;
        Ok(bytes)
    }

    /// Reads a `u64` count, and checks that the rest of the body can hold that many items of `min_bytes` each.
    pub(crate) fn count(
        &mut self,
        what: &'static str,
        min_bytes: usize,
    ) -> Result<usize, WireError> {
        let count = self.u64(what)?;
        match usize::try_from(count) {
            Ok(n) if n <= self.remaining() / min_bytes => Ok(n),
            _ => Err(WireError::CountTooLarge { what, count }),
        }
    }
}

pub(crate) fn put_u32(out: &mut BytesMut, value: u32) {
    out.put_u32_le(value);
}

pub(crate) fn put_u64(out: &mut BytesMut, value: u64) {
    out.put_u64_le(value);
}

pub(crate) fn put_words(out: &mut BytesMut, words: &[u64]) {
    words.iter().for_each(|word| put_u64(out, *word));
}

/// Writes a string. Fails if it contains a NUL.
pub(crate) fn put_text(out: &mut BytesMut, text: &str) -> Result<(), WireError> {
    if contains_nul(text) {
        return Err(WireError::NulInText);
    }
    put_terminated(out, text);
    Ok(())
}

/// Writes a count-prefixed list of strings.
pub(crate) fn put_texts(out: &mut BytesMut, texts: &[String]) -> Result<(), WireError> {
    put_u64(out, len_u64(texts.len()));
    texts.iter().try_for_each(|text| put_text(out, text))
}

/// Writes a string that must be sent regardless, truncating it at the first NUL.
pub(crate) fn put_text_truncated(out: &mut BytesMut, text: &str) {
    put_terminated(out, text.split('\0').next().unwrap_or_default());
}

fn put_terminated(out: &mut BytesMut, text: &str) {
    let zeros = 1 + padding(text.len() + 1);
    out.reserve(text.len() + zeros);
    out.put_slice(text.as_bytes());
    out.put_bytes(0, zeros);
}

/// Returns whether a string contains a NUL. The loop has no early exit so that it is vectorized.
pub(crate) fn contains_nul(text: &str) -> bool {
    text.bytes().fold(false, |found, byte| found | (byte == 0))
}

pub(crate) fn put_blob(out: &mut BytesMut, blob: &[u8]) {
    let zeros = padding(blob.len());
    out.reserve(WORD_BYTES + blob.len() + zeros);
    put_u64(out, len_u64(blob.len()));
    out.put_slice(blob);
    out.put_bytes(0, zeros);
}

/// Appends a message whose body `write` produces, and fills in its header. On error, `out` is unchanged.
pub(crate) fn put_message(
    out: &mut BytesMut,
    kind: u8,
    schema: u8,
    write: impl FnOnce(&mut BytesMut) -> Result<(), WireError>,
) -> Result<(), WireError> {
    let start = out.len();
    out.put_bytes(0, Header::LEN_BYTES);
    let written = write(out).and_then(|()| seal_message(out, start, kind, schema));
    if written.is_err() {
        out.truncate(start);
    }
    written
}

/// Fills in the header of the message that spans from `start` to the end of the buffer.
pub(crate) fn seal_message(
    out: &mut BytesMut,
    start: usize,
    kind: u8,
    schema: u8,
) -> Result<(), WireError> {
    let body_len = out.len().saturating_sub(start + Header::LEN_BYTES);
    put_header(out, start, body_len, kind, schema)
}

/// Fills in the header at `start` for a body of `body_len` bytes, which need not be written yet.
pub(crate) fn put_header(
    out: &mut BytesMut,
    start: usize,
    body_len: usize,
    kind: u8,
    schema: u8,
) -> Result<(), WireError> {
    debug_assert_eq!(body_len % WORD_BYTES, 0, "fields are padded to words");
    let words = u32::try_from(body_len / WORD_BYTES).map_err(|_| WireError::TooLarge)?;
    let header = Header {
        words,
        kind,
        schema,
    }
    .encode();
    if let Some(place) = out.get_mut(start..start + Header::LEN_BYTES) {
        place.copy_from_slice(&header);
    }
    Ok(())
}
