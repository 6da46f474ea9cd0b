//! Text file decoding for the encodings that editors write.

use std::io;
use std::path::Path;

/// Reads UTF-8 with or without a byte order mark, or UTF-16 with one, as Windows PowerShell writes it.
pub(crate) fn read_text(path: &Path) -> io::Result<String> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = bytes.chunks(2).map(|pair| pair.try_into().ok().map(unit));
        String::from_utf16(&units.collect::<Option<Vec<_>>>()?).ok()
    };
    let text = match std::fs::read(path)?.as_slice() {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    };
    let why = "unsupported text encoding: save the file as UTF-8";
    text.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, why))
}
