//! Encodes a long value in pieces, so that a response needs no more memory than a few chunks.
//!
//! A result can therefore not fail for lack of memory after its write has been committed.

use base64::Engine;
use base64::engine::GeneralPurpose;

use crate::body::Output;
use crate::failure::Failure;

/// A multiple of 3, so that only the last piece of Base64 is padded.
const PIECE_BYTES: usize = 6 << 10;

/// A value and its encoding.
#[derive(Clone, Copy)]
pub(crate) enum Long<'v> {
    Text(&'v str),
    Base64(&'static GeneralPurpose, &'v [u8]),
    /// An array of integers.
    Bytes(&'v [u8]),
}

impl Long<'_> {
    /// Whether a value of this size should be written in pieces.
    pub(crate) fn is_needed(bytes: usize) -> bool {
        bytes > PIECE_BYTES
    }

    pub(crate) async fn write(self, out: &mut Output) -> Result<(), Failure> {
        let (open, close) = match self {
            Self::Bytes(_) => ("[", "]"),
            _ => ("\"", "\""),
        };
        out.push(open);
        match self {
            Self::Text(text) => escape(out, text).await?,
            Self::Base64(alphabet, bytes) => {
                for piece in bytes.chunks(PIECE_BYTES) {
                    alphabet.encode_string(piece, out.text());
                    out.flush_if_full().await?;
                }
            }
            Self::Bytes(bytes) => {
                for (nth, piece) in bytes.chunks(PIECE_BYTES).enumerate() {
                    out.separate(nth);
                    super::list(out.text(), piece, super::number);
                    out.flush_if_full().await?;
                }
            }
        }
        out.push(close);
        Ok(())
    }
}

async fn escape(out: &mut Output, mut text: &str) -> Result<(), Failure> {
    while !text.is_empty() {
        let (piece, rest) = text.split_at(text.floor_char_boundary(PIECE_BYTES));
        super::escape(out.text(), piece);
        out.flush_if_full().await?;
        text = rest;
    }
    Ok(())
}
