//! Character encoding detection and decoding.
//!
//! A byte order mark or the zero bytes of UTF-16 identify an encoding reliably. Single-byte encodings cannot be
//! distinguished, so a file that is not UTF-8 is rejected until the user names its encoding. The message shows the
//! plausible readings.

use std::io::{self, Read};

use encoding_rs::DecoderResult;
use ferrolite_text::Utf16;

/// A character encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8, to which all other encodings are converted.
    Utf8,
    /// Little-endian UTF-16, which Excel calls "Unicode text".
    Utf16Le,
    /// Big-endian UTF-16.
    Utf16Be,
    /// An extension of ASCII.
    Bytes(&'static Table),
}

/// The mapping of the bytes 128 to 255 in a single-byte encoding.
#[derive(Debug, PartialEq, Eq)]
pub struct Table {
    name: &'static str,
    /// 128 characters, with U+FFFD for unassigned bytes. Empty for a [`standard`] encoding.
    high: &'static str,
}

/// Aliases of encodings, in lower case and without `-`, `_` or spaces.
const ALIASES: &[(&str, &str)] = &[
    ("utf8", "utf-8"),
    ("utf16", "utf-16le"),
    ("unicode", "utf-16le"),
    ("ansi", "windows-1252"),
    ("latin1", "windows-1252"),
    ("iso88591", "windows-1252"),
    ("latin2", "iso-8859-2"),
    ("latin9", "iso-8859-15"),
    ("macroman", "macintosh"),
    ("sjis", "shift_jis"),
    ("cp932", "shift_jis"),
    ("ms932", "shift_jis"),
    ("windows31j", "shift_jis"),
    ("gbk", "gb18030"),
    ("gb2312", "gb18030"),
    ("cp936", "gb18030"),
    ("cp949", "euc-kr"),
    ("uhc", "euc-kr"),
    ("cp950", "big5"),
    ("big5hkscs", "big5"),
];

/// An encoding of the WHATWG standard, which `encoding_rs` provides.
const fn standard(name: &'static str) -> Table {
    Table { name, high: "" }
}

/// The size of one read.
const CHUNK_BYTES: usize = 16 << 10;
/// The replacement for undecodable input. It is invalid UTF-8, so that the record reader reports its line.
const NO_CHARACTER: u8 = 0xff;

impl Encoding {
    /// Looks up an encoding by name.
    ///
    /// # Errors
    /// Returns a message for the user that lists the supported encodings.
    pub fn named(name: &str) -> Result<Self, String> {
        let plain = |name: &str| {
            let kept = name.chars().filter(|c| c.is_alphanumeric());
            kept.collect::<String>().to_ascii_lowercase()
        };
        let asked = plain(name);
        let code_page = asked.replace("windows", "cp");
        let alias = ALIASES.iter().find(|it| it.0 == asked || it.0 == code_page);
        let asked = alias.map_or(asked, |(_, name)| plain(name));
        // `cp1252` and `windows-1252` name the same encoding.
        let without_maker = |name: &str| {
            name.trim_start_matches("windows")
                .trim_start_matches("cp")
                .trim_start_matches("ibm")
                .to_owned()
        };
        match asked.as_str() {
            "utf8" => return Ok(Self::Utf8),
            "utf16le" => return Ok(Self::Utf16Le),
            "utf16be" => return Ok(Self::Utf16Be),
            _ => {}
        }
        let table = TABLES.iter().find(|table| {
            let known = plain(table.name);
            known == asked || without_maker(&known) == without_maker(&asked)
        });
        table.map(Self::Bytes).ok_or_else(|| {
            let names: Vec<&str> = TABLES.iter().map(|table| table.name).collect();
            format!(
                "unknown encoding {name}: expected utf-8, utf-16le, utf-16be, {}; for other encodings, convert the \
                 file: iconv -f {name} -t UTF-8 FILE > NEWFILE",
                names.join(", ")
            )
        })
    }

    /// Returns the encoding's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Utf8 => "UTF-8",
            Self::Utf16Le => "UTF-16LE",
            Self::Utf16Be => "UTF-16BE",
            Self::Bytes(table) => table.name,
        }
    }

    /// Detects the encoding from the start of a file, with UTF-8 as the default. Also returns the length of the byte
    /// order mark.
    pub fn detect(start: &[u8]) -> (Self, usize) {
        match start {
            [0xef, 0xbb, 0xbf, ..] => return (Self::Utf8, 3),
            [0xff, 0xfe, ..] => return (Self::Utf16Le, 2),
            [0xfe, 0xff, ..] => return (Self::Utf16Be, 2),
            _ => {}
        }
        let zeros = |first: usize| {
            let bytes = start.iter().skip(first).step_by(2);
            bytes.filter(|byte| **byte == 0).count()
        };
        let (even, odd, pairs) = (zeros(0), zeros(1), start.len() / 2);
        // In UTF-16, separators, digits and line ends have a zero byte in any script. A single zero may be a stray
        // byte.
        let (some, few) = ((pairs / 8).max(1), pairs / 50);
        // Non-Latin text has few zeros, but each line end has one.
        let has_lines = |end: [u8; 2]| {
            let ends = start
                .as_chunks::<2>()
                .0
                .iter()
                .filter(|pair| **pair == end)
                .count();
            ends > 1 && ends * 4 > start.iter().filter(|byte| **byte == b'\n').count()
        };
        if (odd > some && even <= few) || (odd > even && has_lines([b'\n', 0])) {
            (Self::Utf16Le, 0)
        } else if (even > some && odd <= few) || (even > odd && has_lines([0, b'\n'])) {
            (Self::Utf16Be, 0)
        } else {
            (Self::Utf8, 0)
        }
    }

    /// Decodes the bytes as windows-1252, the most common encoding other than UTF-8.
    pub fn guess(bytes: &[u8]) -> Option<(&'static str, String)> {
        reading("windows-1252", bytes)
    }

    /// Returns the common encodings in which the bytes look like words, each with its text. Without any, it is a [`guess`](Self::guess).
    pub(super) fn readings(bytes: &[u8]) -> Vec<(&'static str, String)> {
        let common = [
            "windows-1252",
            "macintosh",
            "windows-1250",
            "windows-1251",
            "cp850",
        ];
        let mut found: Vec<(&str, String)> = Vec::new();
        for (name, text) in common.into_iter().filter_map(|name| reading(name, bytes)) {
            if found.len() < 3 && is_plausible(&text) && found.iter().all(|it| it.1 != text) {
                found.push((name, text));
            }
        }
        // All but the first also give ideographs for Cyrillic words.
        let count = if found.is_empty() { usize::MAX } else { 1 };
        let east_asian = ["shift_jis", "gb18030", "big5", "euc-kr"]
            .into_iter()
            .take(count);
        let east_asian = east_asian.filter_map(|name| reading(name, bytes));
        found.extend(east_asian.filter(|it| is_east_asian(&it.1)));
        match found.is_empty() {
            true => Vec::from_iter(Self::guess(bytes)),
            false => found,
        }
    }
}

fn reading(name: &'static str, bytes: &[u8]) -> Option<(&'static str, String)> {
    let mut text = Vec::new();
    Decoder::new(bytes, Encoding::named(name).ok()?)
        .read_to_end(&mut text)
        .ok()?;
    Some((name, String::from_utf8(text).ok()?))
}

/// A wrong encoding puts capitals, symbols or another script into words, or yields words of accents alone.
fn is_plausible(text: &str) -> bool {
    let is_cyrillic = |c: char| ('\u{400}'..='\u{4ff}').contains(&c);
    let is_accented = |c: &char| !c.is_ascii() && c.is_alphabetic() && !is_cyrillic(*c);
    let is_sign =
        |c: char| !c.is_ascii() && !c.is_alphabetic() && !"’‘“”–—…«»®™°€£\u{a0}".contains(c);
    let is_odd = |a: char, b: char| match (a.is_alphabetic(), b.is_alphabetic()) {
        _ if a.is_ascii() && b.is_ascii() => false,
        (true, true) => a.is_lowercase() && b.is_uppercase() || is_cyrillic(a) != is_cyrillic(b),
        (false, false) => false,
        _ => is_sign(a) || is_sign(b),
    };
    let chars: Vec<char> = text.chars().collect();
    !chars
        .windows(2)
        .any(|pair| matches!(*pair, [a, b] if is_odd(a, b)))
        && !chars.windows(4).any(|it| it.iter().all(is_accented))
}

/// Western text that is misread so has single ideographs in its words, or half-width kana.
fn is_east_asian(text: &str) -> bool {
    let is_wide = |c: &char| matches!(c, '\u{3000}'..='\u{9fff}' | '\u{ac00}'..='\u{d7a3}' | '\u{ff01}'..='\u{ff5e}');
    let chars: Vec<char> = text.chars().collect();
    chars.iter().all(|c| c.is_ascii() || is_wide(c))
        && chars.windows(2).any(|it| it.iter().all(is_wide))
}

/// A reader that converts text to UTF-8.
pub struct Decoder<R> {
    source: R,
    encoding: Encoding,
    high: Vec<char>,
    multibyte: Option<encoding_rs::Decoder>,
    /// The bytes of an incomplete character.
    rest: Vec<u8>,
    text: Vec<u8>,
    served: usize,
}

impl<R: Read> Decoder<R> {
    /// Reads from `source`, which must be positioned after the byte order mark.
    pub fn new(source: R, encoding: Encoding) -> Self {
        let (mut high, mut multibyte) = (Vec::new(), None);
        if let Encoding::Bytes(table) = encoding {
            match encoding_rs::Encoding::for_label(table.name.as_bytes()) {
                Some(known) if known.is_single_byte() => {
                    let bytes = Vec::from_iter(128..=u8::MAX);
                    high.extend(known.decode_without_bom_handling(&bytes).0.chars());
                }
                Some(known) => multibyte = Some(known.new_decoder_without_bom_handling()),
                None => high.extend(table.high.chars()),
            }
        }
        Self {
            source,
            encoding,
            high,
            multibyte,
            rest: Vec::new(),
            text: Vec::new(),
            served: 0,
        }
    }

    fn put(&mut self, c: Option<char>) {
        match c {
            Some(c) => {
                let mut utf8 = [0; 4];
                self.text
                    .extend_from_slice(c.encode_utf8(&mut utf8).as_bytes());
            }
            _ => self.text.push(NO_CHARACTER),
        }
    }

    /// Decodes the buffered bytes. If `ends` is set, an incomplete character is invalid.
    fn decode(&mut self, ends: bool) {
        let bytes = std::mem::take(&mut self.rest);
        if let Some(decoder) = &mut self.multibyte {
            decode_multibyte(decoder, &bytes, ends, &mut self.text);
            // A decoder must not be used after the end.
            self.multibyte.take_if(|_| ends);
            return;
        }
        let utf16 = match self.encoding {
            Encoding::Utf8 => {
                self.text.extend_from_slice(&bytes);
                return;
            }
            Encoding::Bytes(_) => {
                for &byte in &bytes {
                    let c = match byte {
                        0..=127 => Some(char::from(byte)),
                        _ => self.high.get(usize::from(byte & 127)).copied(),
                    };
                    // Text files do not contain the control characters above ASCII.
                    self.put(c.filter(|c| !matches!(c, '\u{80}'..='\u{9f}' | '\u{fffd}')));
                }
                return;
            }
            Encoding::Utf16Le => Utf16::LittleEndian,
            Encoding::Utf16Be => Utf16::BigEndian,
        };
        let (complete, rest) = bytes.split_at(match ends {
            true => bytes.len(),
            false => utf16.complete_bytes(&bytes),
        });
        utf16.characters(complete).for_each(|c| self.put(c));
        self.rest.extend_from_slice(rest);
    }
}

fn decode_multibyte(
    decoder: &mut encoding_rs::Decoder,
    mut bytes: &[u8],
    ends: bool,
    text: &mut Vec<u8>,
) {
    let mut part = [0; 4096];
    loop {
        let (result, read, written) =
            decoder.decode_to_utf8_without_replacement(bytes, &mut part, ends);
        text.extend(part.iter().take(written));
        bytes = bytes.split_at(read).1;
        match result {
            DecoderResult::InputEmpty => return,
            DecoderResult::OutputFull => {}
            DecoderResult::Malformed(..) => text.push(NO_CHARACTER),
        }
    }
}

impl<R: Read> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.served == self.text.len() {
            self.text.clear();
            self.served = 0;
            let before = self.rest.len();
            self.rest.resize(before + CHUNK_BYTES, 0);
            // A single read, so that a line from a pipe is available at once.
            let read = self.source.read(self.rest.split_at_mut(before).1);
            self.rest
                .truncate(before + read.as_ref().map_or(0, |read| *read));
            let ends = read? == 0;
            self.decode(ends);
            if ends && self.text.is_empty() {
                return Ok(0);
            }
        }
        let mut left = self.text.get(self.served..).unwrap_or_default();
        let read = left.read(buffer)?;
        self.served = self.served.saturating_add(read);
        Ok(read)
    }
}

/// The code pages of DOS that `encoding_rs` lacks are from the Unicode Consortium's mappings.
const TABLES: &[Table] = &[
    standard("shift_jis"),
    standard("euc-jp"),
    standard("iso-2022-jp"),
    standard("gb18030"),
    standard("big5"),
    standard("euc-kr"),
    standard("windows-1250"),
    standard("windows-1251"),
    standard("windows-1252"),
    standard("windows-1253"),
    standard("windows-1254"),
    standard("windows-1257"),
    standard("iso-8859-2"),
    standard("iso-8859-15"),
    standard("koi8-r"),
    standard("macintosh"),
    Table {
        name: "cp437",
        high: "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜ¢£¥₧ƒáíóúñÑªº¿⌐¬½¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐└┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u{a0}",
    },
    Table {
        name: "cp850",
        high: "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐└┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·¹³²■\u{a0}",
    },
    Table {
        name: "cp852",
        high: "ÇüéâäůćçłëŐőîŹÄĆÉĹĺôöĽľŚśÖÜŤťŁ×čáíóúĄąŽžĘę¬źČş«»░▒▓│┤ÁÂĚŞ╣║╗╝Żż┐└┴┬├─┼Ăă╚╔╩╦╠═╬¤đĐĎËďŇÍÎě┘┌█▄ŢŮ▀ÓßÔŃńňŠšŔÚŕŰýÝţ´\u{ad}˝˛ˇ˘§÷¸°¨˙űŘř■\u{a0}",
    },
    standard("cp866"),
];

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    /// A reader that returns one byte at a time.
    struct OneByteReader<'b>(&'b [u8]);

    impl Read for OneByteReader<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let most = buffer.len().min(1);
            self.0.read(&mut buffer[..most])
        }
    }

    fn decoded(bytes: &[u8], encoding: Encoding) -> Vec<u8> {
        let (mut fast, mut slow) = (Vec::new(), Vec::new());
        Decoder::new(bytes, encoding)
            .read_to_end(&mut fast)
            .unwrap();
        Decoder::new(OneByteReader(bytes), encoding)
            .read_to_end(&mut slow)
            .unwrap();
        assert_eq!(fast, slow);
        fast
    }

    /// Text is decoded correctly across read boundaries, and invalid input is marked.
    #[test]
    fn text_is_decoded() {
        let text = "naïve;7\r\n€ 饺 👩";
        let units: Vec<u16> = text.encode_utf16().collect();
        let le: Vec<u8> = units.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let be: Vec<u8> = units.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        assert_eq!(decoded(&le, Encoding::Utf16Le), text.as_bytes());
        assert_eq!(decoded(&be, Encoding::Utf16Be), text.as_bytes());
        assert_eq!(decoded(&le[..3], Encoding::Utf16Le), b"n\xff");
        assert_eq!(decoded(&[0x3d, 0xd8, b'a', 0], Encoding::Utf16Le), b"\xffa");
        let named = |name| Encoding::named(name).unwrap();
        assert_eq!(
            decoded(b"M\xfcller \x80", named("cp1252")),
            "Müller €".as_bytes()
        );
        assert_eq!(
            decoded(b"\xcc\xe8\xf0", named("Windows-1251")),
            "Мир".as_bytes()
        );
        assert_eq!(decoded(b"M\x81ller", named("850")), "Müller".as_bytes());
        assert_eq!(decoded(b"a\x81", named("latin1")), b"a\xff");
    }

    /// Every table maps all 128 bytes.
    #[test]
    fn tables_are_whole() {
        for table in TABLES {
            let decoder = Decoder::new(&b""[..], Encoding::Bytes(table));
            let expected = if decoder.multibyte.is_some() { 0 } else { 128 };
            assert_eq!(decoder.high.len(), expected, "{}", table.name);
            assert_eq!(Encoding::named(table.name), Ok(Encoding::Bytes(table)));
        }
    }

    /// UTF-16 is detected with and without a byte order mark, and UTF-8 is not mistaken for it.
    #[test]
    fn encodings_are_recognised() {
        let wide =
            |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_le_bytes).collect() };
        for (bytes, expected) in [
            (b"\xef\xbb\xbfa".to_vec(), (Encoding::Utf8, 3)),
            (b"\xff\xfea\0".to_vec(), (Encoding::Utf16Le, 2)),
            (b"\xfe\xff\0a".to_vec(), (Encoding::Utf16Be, 2)),
            (wide("名,市\n1,京\n"), (Encoding::Utf16Le, 0)),
            (b"\0a\0,\0b".to_vec(), (Encoding::Utf16Be, 0)),
            (b"a,b\nx\0,y\n1,2\n".to_vec(), (Encoding::Utf8, 0)),
            ("名,市".as_bytes().to_vec(), (Encoding::Utf8, 0)),
            (Vec::new(), (Encoding::Utf8, 0)),
        ] {
            assert_eq!(Encoding::detect(&bytes), expected, "{bytes:?}");
        }
    }
}
