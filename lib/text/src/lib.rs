//! Reads the small text files that people write by hand: settings, credentials and certificates.
//!
//! Input means what its author intended, or it is rejected with its line number.
//!
//! - [`read`] and [`decode`] handle encodings, byte order marks and line endings. [`detect`] finds the encoding of a stream.
//! - [`ini`] parses the quotes and comments of `name = value` lines.
//! - [`json`] accepts comments and trailing commas in JSON.
//! - [`expand`] resolves `~` and environment variables.
//!
//! ```
//! let text = ferrolite_text::decode(b"\xef\xbb\xbf'my data' ; a comment\r\n")?;
//! assert_eq!(ferrolite_text::ini::value(&text), Ok("my data"));
//! # Ok::<(), ferrolite_text::Error>(())
//! ```

mod encoding;
pub mod expand;
pub mod ini;
pub mod json;

use std::{fmt, io};

pub use encoding::{
    decode, decode_lossy, detect, has_byte_order_mark, read, read_bytes, read_lossy,
};
pub use encoding_rs;

/// An invalid line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    line: usize,
    reason: &'static str,
}

impl Error {
    /// An error in the line on which the `preceding` text ends.
    fn after(preceding: &str, reason: &'static str) -> Self {
        let line = preceding.split('\n').count();
        Self { line, reason }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.reason)
    }
}

impl std::error::Error for Error {}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}
