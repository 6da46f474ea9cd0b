//! How the bytes of a text file are characters: recognised where that is certain, else asked for.
//!
//! A byte order mark and the zeros of UTF-16 are certain. Which of the many encodings with one byte for a
//! character a file has is not, so one that is not UTF-8 is refused until the user names it; the message
//! shows what the most common one would make of it.

use std::io::{self, Read};

/// An encoding of text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// What everything else is turned into.
    Utf8,
    /// What Excel calls "Unicode text".
    Utf16Le,
    /// The same in the other byte order.
    Utf16Be,
    /// ASCII, and 128 characters more.
    Bytes(&'static Table),
}

/// What the bytes from 128 on are.
#[derive(Debug, PartialEq, Eq)]
pub struct Table {
    name: &'static str,
    /// 128 characters, U+FFFD for those that there are not.
    high: &'static str,
}

/// Other names of encodings, in small letters and without `-`, `_` and blanks.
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
];

/// How many bytes are read at once.
const CHUNK_BYTES: usize = 64 << 10;
/// Stands for what is no character. It is no UTF-8 either, so that the reader of the text finds its line.
const NO_CHARACTER: u8 = 0xff;

impl Encoding {
    /// The encoding of that name.
    ///
    /// # Errors
    /// A message for the user, with those that there are.
    pub fn named(name: &str) -> Result<Self, String> {
        let plain = |name: &str| {
            let kept = name.chars().filter(|c| c.is_alphanumeric());
            kept.collect::<String>().to_ascii_lowercase()
        };
        let asked = plain(name);
        let alias = ALIASES.iter().find(|(alias, _)| *alias == asked);
        let asked = alias.map_or(asked, |(_, name)| plain(name));
        // `cp1252` is what Windows calls windows-1252, and the other way round.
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
                "unknown encoding {name}: there are utf-8, utf-16le, utf-16be, {}; for others convert the file: \
                 iconv -f {name} -t UTF-8 FILE > NEWFILE",
                names.join(", ")
            )
        })
    }

    /// Its name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Utf8 => "UTF-8",
            Self::Utf16Le => "UTF-16LE",
            Self::Utf16Be => "UTF-16BE",
            Self::Bytes(table) => table.name,
        }
    }

    /// What a file that begins with these bytes certainly is, else UTF-8, and the length of its byte order mark.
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
        // Separators, digits and line ends have a zero byte in any script. A single one may be a mistake.
        let (some, few) = ((pairs / 8).max(1), pairs / 50);
        if odd > some && even <= few {
            (Self::Utf16Le, 0)
        } else if even > some && odd <= few {
            (Self::Utf16Be, 0)
        } else {
            (Self::Utf8, 0)
        }
    }

    /// What the bytes would be in the most common encoding that is not UTF-8.
    pub fn guess(bytes: &[u8]) -> Option<(&'static str, String)> {
        let table = TABLES.iter().find(|table| table.name == "windows-1252")?;
        let mut text = Vec::new();
        Decoder::new(bytes, Self::Bytes(table))
            .read_to_end(&mut text)
            .ok()?;
        Some((table.name, String::from_utf8(text).ok()?))
    }
}

/// Turns text in another encoding into UTF-8 while it is read.
pub struct Decoder<R> {
    source: R,
    encoding: Encoding,
    high: Vec<char>,
    /// Bytes read and not decoded: half of a character.
    rest: Vec<u8>,
    text: Vec<u8>,
    served: usize,
}

impl<R: Read> Decoder<R> {
    /// Reads from `source`, which stands behind the byte order mark.
    pub fn new(source: R, encoding: Encoding) -> Self {
        let high = match encoding {
            Encoding::Bytes(table) => table.high.chars().collect(),
            _ => Vec::new(),
        };
        Self {
            source,
            encoding,
            high,
            rest: Vec::new(),
            text: Vec::new(),
            served: 0,
        }
    }

    fn put(&mut self, c: Option<char>) {
        match c {
            Some(c) if c != char::REPLACEMENT_CHARACTER => {
                let mut utf8 = [0; 4];
                self.text
                    .extend_from_slice(c.encode_utf8(&mut utf8).as_bytes());
            }
            _ => self.text.push(NO_CHARACTER),
        }
    }

    /// Decodes what has been read. At the file's end nothing is left for later.
    fn decode(&mut self, ends: bool) {
        let bytes = std::mem::take(&mut self.rest);
        let unit = match self.encoding {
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
                    self.put(c);
                }
                return;
            }
            Encoding::Utf16Le => u16::from_le_bytes,
            Encoding::Utf16Be => u16::from_be_bytes,
        };
        let (pairs, odd) = bytes.as_chunks::<2>();
        let mut units: Vec<u16> = pairs.iter().map(|pair| unit(*pair)).collect();
        // The first half of a surrogate pair waits for the second.
        let waits = !ends
            && units
                .last()
                .is_some_and(|last| (0xd800..0xdc00).contains(last));
        if waits {
            units.pop();
            self.rest
                .extend(pairs.last().into_iter().flatten().copied());
        }
        for decoded in char::decode_utf16(units) {
            self.put(decoded.ok());
        }
        match ends {
            true if !odd.is_empty() => self.put(None),
            _ => self.rest.extend_from_slice(odd),
        }
    }
}

impl<R: Read> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.served == self.text.len() {
            self.text.clear();
            self.served = 0;
            let before = self.rest.len();
            let most = u64::try_from(CHUNK_BYTES).unwrap_or(u64::MAX);
            self.source
                .by_ref()
                .take(most)
                .read_to_end(&mut self.rest)?;
            let ends = self.rest.len() == before;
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

/// From the mappings that the Unicode Consortium publishes. Control characters are left out: no text has them.
#[rustfmt::skip]
const TABLES: &[Table] = &[
    Table {
        name: "windows-1250",
        high: "€\u{fffd}‚\u{fffd}„…†‡\u{fffd}‰Š‹ŚŤŽŹ\u{fffd}‘’“”•–—\u{fffd}™š›śťžź\u{a0}ˇ˘Ł¤Ą¦§¨©Ş«¬\u{ad}®Ż°±˛ł´µ¶·¸ąş»Ľ˝ľżŔÁÂĂÄĹĆÇČÉĘËĚÍÎĎĐŃŇÓÔŐÖ×ŘŮÚŰÜÝŢßŕáâăäĺćçčéęëěíîďđńňóôőö÷řůúűüýţ˙",
    },
    Table {
        name: "windows-1251",
        high: "ЂЃ‚ѓ„…†‡€‰Љ‹ЊЌЋЏђ‘’“”•–—\u{fffd}™љ›њќћџ\u{a0}ЎўЈ¤Ґ¦§Ё©Є«¬\u{ad}®Ї°±Ііґµ¶·ё№є»јЅѕїАБВГДЕЖЗИЙКЛМНОПРСТУФХЦЧШЩЪЫЬЭЮЯабвгдежзийклмнопрстуфхцчшщъыьэюя",
    },
    Table {
        name: "windows-1252",
        high: "€\u{fffd}‚ƒ„…†‡ˆ‰Š‹Œ\u{fffd}Ž\u{fffd}\u{fffd}‘’“”•–—˜™š›œ\u{fffd}žŸ\u{a0}¡¢£¤¥¦§¨©ª«¬\u{ad}®¯°±²³´µ¶·¸¹º»¼½¾¿ÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏÐÑÒÓÔÕÖ×ØÙÚÛÜÝÞßàáâãäåæçèéêëìíîïðñòóôõö÷øùúûüýþÿ",
    },
    Table {
        name: "windows-1253",
        high: "€\u{fffd}‚ƒ„…†‡\u{fffd}‰\u{fffd}‹\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}‘’“”•–—\u{fffd}™\u{fffd}›\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{a0}΅Ά£¤¥¦§¨©\u{fffd}«¬\u{ad}®―°±²³΄µ¶·ΈΉΊ»Ό½ΎΏΐΑΒΓΔΕΖΗΘΙΚΛΜΝΞΟΠΡ\u{fffd}ΣΤΥΦΧΨΩΪΫάέήίΰαβγδεζηθικλμνξοπρςστυφχψωϊϋόύώ\u{fffd}",
    },
    Table {
        name: "windows-1254",
        high: "€\u{fffd}‚ƒ„…†‡ˆ‰Š‹Œ\u{fffd}\u{fffd}\u{fffd}\u{fffd}‘’“”•–—˜™š›œ\u{fffd}\u{fffd}Ÿ\u{a0}¡¢£¤¥¦§¨©ª«¬\u{ad}®¯°±²³´µ¶·¸¹º»¼½¾¿ÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏĞÑÒÓÔÕÖ×ØÙÚÛÜİŞßàáâãäåæçèéêëìíîïğñòóôõö÷øùúûüışÿ",
    },
    Table {
        name: "windows-1257",
        high: "€\u{fffd}‚\u{fffd}„…†‡\u{fffd}‰\u{fffd}‹\u{fffd}¨ˇ¸\u{fffd}‘’“”•–—\u{fffd}™\u{fffd}›\u{fffd}¯˛\u{fffd}\u{a0}\u{fffd}¢£¤\u{fffd}¦§Ø©Ŗ«¬\u{ad}®Æ°±²³´µ¶·ø¹ŗ»¼½¾æĄĮĀĆÄÅĘĒČÉŹĖĢĶĪĻŠŃŅÓŌÕÖ×ŲŁŚŪÜŻŽßąįāćäåęēčéźėģķīļšńņóōõö÷ųłśūüżž˙",
    },
    Table {
        name: "iso-8859-2",
        high: "\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{a0}Ą˘Ł¤ĽŚ§¨ŠŞŤŹ\u{ad}ŽŻ°ą˛ł´ľśˇ¸šşťź˝žżŔÁÂĂÄĹĆÇČÉĘËĚÍÎĎĐŃŇÓÔŐÖ×ŘŮÚŰÜÝŢßŕáâăäĺćçčéęëěíîďđńňóôőö÷řůúűüýţ˙",
    },
    Table {
        name: "iso-8859-15",
        high: "\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{a0}¡¢£€¥Š§š©ª«¬\u{ad}®¯°±²³Žµ¶·ž¹º»ŒœŸ¿ÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏÐÑÒÓÔÕÖ×ØÙÚÛÜÝÞßàáâãäåæçèéêëìíîïðñòóôõö÷øùúûüýþÿ",
    },
    Table {
        name: "koi8-r",
        high: "─│┌┐└┘├┤┬┴┼▀▄█▌▐░▒▓⌠■∙√≈≤≥\u{a0}⌡°²·÷═║╒ё╓╔╕╖╗╘╙╚╛╜╝╞╟╠╡Ё╢╣╤╥╦╧╨╩╪╫╬©юабцдефгхийклмнопярстужвьызшэщчъЮАБЦДЕФГХИЙКЛМНОПЯРСТУЖВЬЫЗШЭЩЧЪ",
    },
    Table {
        name: "macintosh",
        high: "ÄÅÇÉÑÖÜáàâäãåçéèêëíìîïñóòôöõúùûü†°¢£§•¶ß®©™´¨≠ÆØ∞±≤≥¥µ∂∑∏π∫ªºΩæø¿¡¬√ƒ≈∆«»…\u{a0}ÀÃÕŒœ–—“”‘’÷◊ÿŸ⁄€‹›ﬁﬂ‡·‚„‰ÂÊÁËÈÍÎÏÌÓÔ\u{f8ff}ÒÚÛÙıˆ˜¯˘˙˚¸˝˛ˇ",
    },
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
    Table {
        name: "cp866",
        high: "АБВГДЕЖЗИЙКЛМНОПРСТУФХЦЧШЩЪЫЬЭЮЯабвгдежзийклмноп░▒▓│┤╡╢╖╕╣║╗╝╜╛┐└┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀рстуфхцчшщъыьэюяЁёЄєЇїЎў°∙·√№¤■\u{a0}",
    },
];

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    /// Hands out a byte at a time.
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

    /// Protects: every character of files in other encodings, wherever a read ends; and that what is none is found.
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

    /// Protects: that every byte has its place in the tables.
    #[test]
    fn tables_are_whole() {
        for table in TABLES {
            assert_eq!(table.high.chars().count(), 128, "{}", table.name);
            assert_eq!(Encoding::named(table.name), Ok(Encoding::Bytes(table)));
        }
    }

    /// Protects: UTF-16 with and without its mark, and that UTF-8 is not taken for it.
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
