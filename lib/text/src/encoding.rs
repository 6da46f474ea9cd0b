//! Encodings, byte order marks and line endings.

use std::char::REPLACEMENT_CHARACTER;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::Error;

/// The size limit. The largest legitimate files are certificate revocation lists.
const MAX_MIB: u64 = 256;

pub(crate) const UNDECODABLE: &str = "unsupported text encoding: save the file as UTF-8";

/// Reads a file without decoding it.
///
/// # Errors
/// Fails if the file cannot be read or is larger than 256 MiB.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take((MAX_MIB << 20) + 1);
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        let reason = format!("the file is larger than {MAX_MIB} MiB");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

/// Reads a file with [`decode`].
///
/// # Errors
/// Returns the errors of [`read_bytes`] and [`decode`].
pub fn read(path: &Path) -> io::Result<String> {
    Ok(decode(&read_bytes(path)?)?)
}

/// Reads a file with [`decode_lossy`].
///
/// # Errors
/// Same as [`read_bytes`].
pub fn read_lossy(path: &Path) -> io::Result<String> {
    Ok(decode_lossy(&read_bytes(path)?))
}

/// Whether the bytes begin with the byte order mark of UTF-8 or UTF-16.
#[must_use]
pub fn has_byte_order_mark(bytes: &[u8]) -> bool {
    Encoding::for_bom(bytes).is_some()
}

/// Tells UTF-16 from UTF-8 by the start of a text. Also returns the length of the byte order mark, which is optional.
#[must_use]
pub fn detect(start: &[u8]) -> (&'static Encoding, usize) {
    Encoding::for_bom(start).unwrap_or_else(|| (unmarked_utf16(start).unwrap_or(UTF_8), 0))
}

/// ASCII characters have a zero byte in UTF-16. Text in any script begins with one, or ends its lines with one. Stray zero
/// bytes in other text do neither. No detection library recognizes UTF-16 without a mark.
fn unmarked_utf16(start: &[u8]) -> Option<&'static Encoding> {
    let pairs = start.as_chunks().0;
    let is_ascii = |unit: &u16| (1..0x80).contains(unit);
    let orders = [
        (UTF_16LE, u16::from_le_bytes as fn([u8; 2]) -> u16),
        (UTF_16BE, u16::from_be_bytes),
    ];
    let (encoding, units, ascii) = orders
        .map(|(encoding, unit)| (encoding, pairs.iter().copied().map(unit)))
        .map(|(encoding, units)| (encoding, units.clone(), units.filter(is_ascii).count()))
        .into_iter()
        .max_by_key(|(.., ascii)| *ascii)?;
    // The bytes of a line end also occur in other characters.
    let ends_lines = |end: &u8| {
        let ends = units.clone().filter(|unit| *unit == u16::from(*end));
        4 * ends.count() > start.iter().filter(|byte| *byte == end).count()
    };
    let is_text = is_ascii(&units.clone().next()?)
        || b"\n\r".iter().any(ends_lines) && !starts_with_ascii_line(start);
    (is_text && ascii >= pairs.len().min(2)).then_some(encoding)
}

/// Such a file is UTF-8, even if PowerShell's `>>` has appended UTF-16 to it.
fn starts_with_ascii_line(start: &[u8]) -> bool {
    let end = start
        .iter()
        .position(|it| !matches!(it, b' '..=b'~' | b'\t'));
    matches!(
        end.and_then(|at| start.split_at_checked(at)),
        Some(([_, _, _, ..], [b'\n' | b'\r', 1..=0xff, ..]))
    )
}

/// Decodes UTF-8 or UTF-16, removes byte order marks, and converts line endings to LF.
///
/// # Errors
/// Returns the first line that has another encoding.
pub fn decode(bytes: &[u8]) -> Result<String, Error> {
    let text = decode_lossy(bytes);
    match text.split_once(REPLACEMENT_CHARACTER) {
        Some((preceding, _)) => Err(Error::after(preceding, UNDECODABLE)),
        None => Ok(text),
    }
}

/// Like [`decode`], but undecodable input and NUL become U+FFFD. The parsers of this crate reject that character except in
/// comments, so a file in a legacy code page is accepted if its settings are ASCII.
#[must_use]
pub fn decode_lossy(bytes: &[u8]) -> String {
    let (text, _) = detect(bytes).0.decode_without_bom_handling(bytes);
    // The `copy` command of Windows appends Ctrl-Z, and concatenated files have a byte order mark each.
    text.trim_start_matches('\u{feff}')
        .trim_end_matches('\u{1a}')
        .replace("\r\n", "\n")
        .replace('\r', "\n")
        .replace("\n\u{feff}", "\n")
        .replace('\0', "\u{fffd}")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn every_way_of_saving_gives_the_same_text() {
        for mark in ["", "\u{feff}"] {
            for ending in ["\n", "\r\n", "\r"] {
                let text = format!("{mark}a é{ending}{mark}上🦀{ending}\u{1a}");
                let utf16 = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect();
                let utf8 = text.clone().into_bytes();
                for bytes in [utf8, utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                    assert_eq!(decode(&bytes).unwrap(), "a é\n上🦀\n", "{bytes:x?}");
                    assert_eq!(has_byte_order_mark(&bytes), !mark.is_empty());
                }
            }
        }
    }

    #[test]
    fn utf16_needs_no_byte_order_mark() {
        for text in [
            "a",
            "#上\nb",
            "名,市\n1,京",
            "一,二\r1,2\r",
            "上海\n不上\n",
            "海海\n海上\n",
        ] {
            let little = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
            let big = Vec::from_iter(text.encode_utf16().flat_map(u16::to_be_bytes));
            assert_eq!(detect(&little), (UTF_16LE, 0), "{text}");
            assert_eq!(detect(&big), (UTF_16BE, 0), "{text}");
        }
        for text in [
            "",
            "名,市",
            "a,b\nx\0,y\n1,2\n",
            "a\0,b\n1,2\n",
            "ab\nc\n\0\0\0\0\0",
            "a=1\nb\0=\x002\0\n\0",
        ] {
            assert_eq!(detect(text.as_bytes()), (UTF_8, 0), "{text:?}");
        }
    }

    #[test]
    fn other_encodings_are_rejected_with_their_line() {
        for (bytes, line) in [
            (&b"a\r\n\xe9"[..], 2),
            (b"ab\n\nc\0d\0", 3),
            (b"\xff\xfea\0\n\0b", 2),
            (b"\xff\xfe\0\0a\0\0\0", 1),
        ] {
            assert_eq!(decode(bytes).unwrap_err().line, line, "{bytes:x?}");
        }
    }
}
