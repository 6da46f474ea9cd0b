//! File type detection for imports, with advice for files of the wrong type.
//!
//! If a command cannot read a file, the error explains how to import or convert it.

use std::io::{self, Read};
use std::path::Path;

use crate::error::Error;
use crate::sql::lexer::tokens;
use crate::sql::literal;

/// The number of leading bytes needed for detection.
const START_BYTES: u64 = 4096;

/// The type of file that a command expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpectedType {
    /// A database, for `ferrolite import`.
    Database,
    /// A table, for `.import`.
    Table,
}

/// The detected type of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileType {
    /// An SQLite database.
    Database,
    /// Any other text, possibly a table.
    Text,
    /// An SQL dump in SQLite's dialect.
    Dump,
    /// SQL in the dialect of another product.
    ForeignDump(&'static str),
    /// JSON.
    Json,
    /// HTML or XML, which some programs export as a spreadsheet.
    Markup,
    /// A workbook of the named program.
    Workbook(&'static str),
    /// A compressed file, with the command that decompresses it.
    Compressed(&'static str),
    /// A file of the named type, which cannot be imported.
    Other(&'static str),
    /// Unrecognized binary data, such as an encrypted database.
    Unknown,
}

const COMPRESSED: &[(&[u8], &str)] = &[
    (b"\x1f\x8b", "gunzip --keep"),
    (b"BZh", "bunzip2 --keep"),
    (b"\xfd7zXZ\0", "unxz --keep"),
    (b"\x28\xb5\x2f\xfd", "unzstd"),
    (b"\x04\x22\x4d\x18", "unlz4"),
];
const PARQUET: &str = "a Parquet file";
const POSTGRES: &str = "a PostgreSQL custom-format dump";
const ACCESS: &str = "an Access database";
const WORD: &str = "a Word document";
const SLIDES: &str = "a presentation";
const OTHER: &[(&[u8], &str)] = &[
    (b"PAR1", PARQUET),
    (b"%PDF", "a PDF"),
    (b"PGDMP", POSTGRES),
    (b"\0\x01\0\0Standard ", ACCESS),
];
/// Whether a text begins like an SQL statement. A table's header may begin with one of these words, but not with a pair.
fn is_statement(text: &str) -> bool {
    let mut words = tokens(text).map(|token| token.text(text).to_ascii_uppercase());
    let [first, second] = [words.next(), words.next()].map(Option::unwrap_or_default);
    let followers: &[&str] = match first.as_str() {
        "BEGIN" => &["TRANSACTION", "IMMEDIATE", "EXCLUSIVE", "DEFERRED", ";"],
        "CREATE" => &[
            "TABLE", "VIRTUAL", "TEMP", "INDEX", "UNIQUE", "VIEW", "TRIGGER", "DATABASE", "SCHEMA",
        ],
        "DROP" => &["TABLE", "INDEX", "VIEW", "TRIGGER", "DATABASE"],
        "INSERT" => &["INTO", "OR"],
        "REPLACE" => &["INTO"],
        "PRAGMA" => &[
            "FOREIGN_KEYS",
            "JOURNAL_MODE",
            "ENCODING",
            "USER_VERSION",
            "PAGE_SIZE",
            "SYNCHRONOUS",
        ],
        _ => &[],
    };
    followers.contains(&second.as_str())
}

/// Reads the leading bytes that [`FileType::of`] needs.
///
/// # Errors
/// Fails if the file cannot be read.
pub fn start(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    file.take(START_BYTES).read_to_end(&mut start)?;
    Ok(start)
}

impl FileType {
    /// Detects the type of a file from its leading bytes.
    pub fn of(start: &[u8]) -> Self {
        if start.starts_with(ferrolite_pager::format::MAGIC) {
            return Self::Database;
        }
        if start.starts_with(b"PK\x03\x04") {
            return zip(start);
        }
        if start.starts_with(b"\xd0\xcf\x11\xe0") {
            return Self::Workbook("Excel");
        }
        let known = |magics: &'static [(&[u8], &'static str)]| {
            let found = magics.iter().find(|(magic, _)| start.starts_with(magic));
            found.map(|(_, what)| *what)
        };
        if let Some(command) = known(COMPRESSED) {
            return Self::Compressed(command);
        }
        if let Some(what) = known(OTHER) {
            return Self::Other(what);
        }
        match start {
            // UTF-16, whose zero bytes are not control characters.
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Self::Text,
            _ if is_binary(start) => Self::Unknown,
            _ => text(&String::from_utf8_lossy(start)),
        }
    }

    /// Returns the error for a file of this type where another type is expected.
    pub fn refuse(self, path: &Path, wanted: ExpectedType) -> Error {
        let file = path.display();
        let quoted = shell_word(&file.to_string());
        let import = format!("ferrolite import {quoted} --database NAME");
        let is = |what: &str, advice: &str| Error::advised(format!("{file} is {what}"), advice);
        match self {
            Self::Database => is("an SQLite database", &import),
            Self::Text => is(
                "a text file, not an SQLite database",
                &format!("if it is a CSV or TSV file, run {import}"),
            ),
            Self::Dump if wanted == ExpectedType::Database => is("SQL", &import),
            Self::Dump => is("SQL", &format!("run it: .read {quoted}")),
            Self::ForeignDump(product) => is(
                &format!("a dump of {product}, whose SQL dialect is not supported"),
                "write each table as a CSV file, and import that",
            ),
            Self::Json => is("JSON", &import),
            Self::Markup => is(
                "HTML or XML",
                "save it as xlsx or CSV UTF-8 in a spreadsheet program, and import that",
            ),
            Self::Workbook(program) => is(
                &format!("a workbook of {program}"),
                "save it as xlsx without a password or as CSV UTF-8, and import that",
            ),
            Self::Compressed(command) => is(
                "compressed",
                &format!("{command} {quoted}, then import the decompressed file"),
            ),
            Self::Other(kind) => {
                let way = match kind {
                    PARQUET => Some(format!(
                        "convert it to CSV, for example with DuckDB's COPY {} TO 'FILE.csv'",
                        literal::text(&file.to_string())
                    )),
                    POSTGRES => Some("write each table as CSV with psql's \\copy".to_owned()),
                    ACCESS => Some("export each table from Access as a UTF-8 text file".to_owned()),
                    _ => None,
                };
                Error::Input {
                    message: format!("{file} is {kind}, which cannot be imported"),
                    advice: way.map(|way| format!("{way}, and import that")),
                }
            }
            Self::Unknown => is(
                match wanted {
                    ExpectedType::Database => "not an SQLite database, or it is encrypted",
                    ExpectedType::Table => "not text",
                },
                "if it is an encrypted database, decrypt it first, for example with SQLCipher's sqlcipher_export",
            ),
        }
    }
}

/// Quotes a word for `sh` and for dot commands, if necessary.
pub fn shell_word(text: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || "/._-+,:@%".contains(c);
    match !text.is_empty() && text.chars().all(plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', "'\\''")),
    }
}

/// Classifies a ZIP archive by its first entries.
fn zip(start: &[u8]) -> FileType {
    let has = |part: &[u8]| start.windows(part.len()).any(|window| window == part);
    if has(b"opendocument.spreadsheet") {
        FileType::Workbook("LibreOffice")
    } else if has(b"word/") {
        FileType::Other(WORD)
    } else if has(b"ppt/") {
        FileType::Other(SLIDES)
    } else if has(b"[Content_Types].xml") || has(b"xl/") {
        FileType::Workbook("Excel")
    } else if has(b"Index/") && has(b".iwa") {
        FileType::Workbook("Numbers")
    } else {
        FileType::Compressed("unzip")
    }
}

/// Whether the data has too many control characters to be text in any encoding. Zeros do not count, because UTF-16
/// without a byte order mark has one in nearly every other byte.
fn is_binary(start: &[u8]) -> bool {
    let control = |byte: &&u8| matches!(**byte, 1..=8 | 11 | 14..=26 | 127);
    let others = start.iter().filter(control).count();
    others.saturating_mul(50) > start.len()
}

fn text(text: &str) -> FileType {
    for (product, mark) in [
        ("PostgreSQL", "-- PostgreSQL database"),
        ("MySQL", "-- MySQL dump"),
        ("MariaDB", "-- MariaDB dump"),
        ("MySQL", "/*!40"),
    ] {
        if text.contains(mark) {
            return FileType::ForeignDump(product);
        }
    }
    let text = text.trim_start_matches('\u{feff}').trim_start();
    let begins = |with: &str| {
        let start = text.get(..with.len());
        start.is_some_and(|start| start.eq_ignore_ascii_case(with))
    };
    if ["<!doctype", "<html", "<?xml", "<table"]
        .into_iter()
        .any(begins)
    {
        return FileType::Markup;
    }
    let mut after_bracket = text.chars().filter(|c| !c.is_whitespace());
    match (after_bracket.next(), after_bracket.next()) {
        (Some('{'), Some('"' | '}')) | (Some('['), Some('{' | '[' | ']' | '"')) => FileType::Json,
        _ if is_statement(text) => FileType::Dump,
        _ => FileType::Text,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    /// Each file type is detected and gets the appropriate advice.
    #[test]
    fn files_are_told_apart() {
        // Uniformly distributed bytes, as in encrypted data.
        let random: Vec<u8> = (0..=255).map(|n: u8| n.wrapping_mul(167)).collect();
        let utf16: Vec<u8> = "a,b\n1,2\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        for (start, expected, database, table) in [
            (
                b"SQLite format 3\0".as_slice(),
                FileType::Database,
                "",
                "ferrolite import",
            ),
            (
                b"-- made today\nPRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;",
                FileType::Dump,
                "ferrolite import",
                ".read",
            ),
            (
                b"create table t(a);",
                FileType::Dump,
                "ferrolite import",
                ".read",
            ),
            (
                b"--\n-- PostgreSQL database dump\n--\nSET x = 0;",
                FileType::ForeignDump("PostgreSQL"),
                "CSV",
                "CSV",
            ),
            (
                b"Create,Insert\n1,2\n",
                FileType::Text,
                "ferrolite import",
                "",
            ),
            (
                b"begin date;end date\n1;2\n",
                FileType::Text,
                "ferrolite import",
                "",
            ),
            (b"\xff\xfea\0,\0", FileType::Text, "ferrolite import", ""),
            (&utf16, FileType::Text, "ferrolite import", ""),
            (b"M\xfcller;1\n", FileType::Text, "ferrolite import", ""),
            (
                b" [\n {\"a\": 1}]",
                FileType::Json,
                "ferrolite import",
                "ferrolite import",
            ),
            (b"<html><table>", FileType::Markup, "CSV UTF-8", "CSV UTF-8"),
            (
                b"\x1f\x8b\x08\0",
                FileType::Compressed("gunzip --keep"),
                "gunzip",
                "gunzip",
            ),
            (
                b"PK\x03\x04\x14\0a.csv",
                FileType::Compressed("unzip"),
                "unzip",
                "unzip",
            ),
            (
                b"PK\x03\x04\x14\0[Content_Types].xml",
                FileType::Workbook("Excel"),
                "CSV UTF-8",
                "CSV UTF-8",
            ),
            (
                b"PK\x03\x04\x14\0[Content_Types].xml word/document.xml",
                FileType::Other(WORD),
                "",
                "",
            ),
            (
                b"PK\x03\x04\x14\0mimetypeapplication/vnd.oasis.opendocument.spreadsheet",
                FileType::Workbook("LibreOffice"),
                "CSV UTF-8",
                "CSV UTF-8",
            ),
            (
                b"PK\x03\x04\x14\0Index/Document.iwa",
                FileType::Workbook("Numbers"),
                "CSV UTF-8",
                "CSV UTF-8",
            ),
            (
                b"PAR1\x15\0",
                FileType::Other(PARQUET),
                "DuckDB",
                "import that",
            ),
            (
                b"\0\x01\0\0Standard ACE DB\0",
                FileType::Other(ACCESS),
                "Access",
                "import that",
            ),
            (
                &random,
                FileType::Unknown,
                "sqlcipher_export",
                "sqlcipher_export",
            ),
        ] {
            assert_eq!(FileType::of(start), expected, "{start:?}");
            let path = Path::new("it's a");
            for (wanted, advice) in [
                (ExpectedType::Database, database),
                (ExpectedType::Table, table),
            ] {
                let error = expected.refuse(path, wanted);
                assert!(error.to_string().starts_with("it's a is "), "{error}");
                assert!(
                    error.advice().unwrap_or_default().contains(advice),
                    "{error}: {advice}"
                );
            }
        }
        assert_eq!(shell_word("a b"), "'a b'");
        assert_eq!(shell_word("dir/a.csv"), "dir/a.csv");
    }
}
