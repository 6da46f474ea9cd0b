//! The input of an import, readable repeatedly as UTF-8.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use super::encoding::{Decoder, Encoding};
use super::options::ImportOptions;
use crate::error::{Error, Result};
use crate::transfer::file_type::{self, ExpectedType, FileType};

/// The size of the read buffer.
const BUFFER_BYTES: usize = 64 << 10;

/// A file with a known encoding.
#[derive(Debug)]
pub struct Source {
    /// The name that the user gave.
    pub name: String,
    /// The character encoding.
    pub encoding: Encoding,
    /// The file's length.
    pub bytes: u64,
    path: PathBuf,
    mark_bytes: u64,
    /// A copy of a pipe's content, because a pipe can be read only once.
    _copy: Option<NamedTempFile>,
}

impl Source {
    /// Opens the file and detects its type and encoding.
    ///
    /// # Errors
    /// Fails if the file is unreadable, empty or not text.
    pub fn open(options: &ImportOptions) -> Result<Self> {
        let given = Path::new(&options.file);
        let unable = || Error::file("cannot read", given);
        let mut file = match File::open(given) {
            Err(_) if options.file.starts_with('|') => return Err(Error::Input {
                message: format!("{}: running commands is not supported", options.file),
                advice: Some("pipe the command's output into the shell: COMMAND | ferrolite shell NAME '.import /dev/stdin \
                 TABLE'".to_owned()),
            }),
            opened => opened.map_err(unable())?,
        };
        let metadata = file.metadata().map_err(unable())?;
        if metadata.is_dir() {
            return Err(Error::input(format!("{} is a directory", options.file)));
        }
        let (path, copy) = match metadata.is_file() {
            true => (given.to_owned(), None),
            false => {
                let copied = NamedTempFile::new().and_then(|mut copy| {
                    io::copy(&mut file, &mut copy)?;
                    Ok(copy)
                });
                let copy = copied.map_err(Error::file("cannot buffer the contents of", given))?;
                (copy.path().to_owned(), Some(copy))
            }
        };
        let mut file = File::open(&path).map_err(unable())?;
        let bytes = file.metadata().map_err(unable())?.len();
        let start = file_type::start(&mut file).map_err(unable())?;
        if start.is_empty() {
            return Err(Error::input(format!("{} is empty", options.file)));
        }
        let is_explicit = options.encoding.is_some() || options.separator.is_some();
        match FileType::of(&start) {
            FileType::Text => {}
            // A table can begin like these types, so explicit options override the detection.
            FileType::Dump | FileType::ForeignDump(_) | FileType::Json | FileType::Markup
                if is_explicit => {}
            FileType::Unknown if options.encoding.is_some() => {}
            other => return Err(other.refuse(given, ExpectedType::Table)),
        }
        let (detected, mark) = Encoding::detect(&start);
        let encoding = match options.encoding {
            Some(asked) if mark == 0 => asked,
            // A byte order mark takes precedence over the option.
            _ => detected,
        };
        Ok(Self {
            name: options.file.clone(),
            encoding,
            bytes,
            path,
            mark_bytes: u64::try_from(mark).unwrap_or(0),
            _copy: copy,
        })
    }

    /// Returns a reader of the text from the beginning.
    ///
    /// # Errors
    /// Fails if the file cannot be reopened.
    pub fn text(&self) -> Result<Box<dyn BufRead + Send>> {
        let opened = File::open(&self.path).and_then(|mut file| {
            file.seek(SeekFrom::Start(self.mark_bytes))?;
            Ok(file)
        });
        let file = opened.map_err(Error::file("cannot read", &self.name))?;
        Ok(match self.encoding {
            Encoding::Utf8 => Box::new(BufReader::with_capacity(BUFFER_BYTES, file)),
            other => Box::new(BufReader::with_capacity(
                BUFFER_BYTES,
                Decoder::new(file, other),
            )),
        })
    }

    /// Returns the first bytes of the text.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn start(&self, bytes: u64) -> Result<Vec<u8>> {
        let mut start = Vec::new();
        let read = self.text()?.take(bytes).read_to_end(&mut start);
        read.map_err(Error::file("cannot read", &self.name))?;
        Ok(start)
    }

    /// Returns an error if a field cannot be stored as text.
    pub fn objection(&self, field: &[u8], line: u64, column: &str) -> Option<Error> {
        let text = std::str::from_utf8(field);
        if text.is_ok_and(|text| !text.contains('\0')) {
            return None;
        }
        let place = format!("{} line {line}, column {column}", self.name);
        let (message, advice) = match (text, Encoding::guess(field)) {
            (Ok(_), _) => (
                format!("{place}: the value contains a NUL character"),
                "remove NUL characters with: tr -d '\\000' < FILE > NEWFILE".to_owned(),
            ),
            (Err(_), Some((guess, text))) if self.encoding == Encoding::Utf8 => (
                format!("{place}: the value is not UTF-8"),
                format!(
                    "if it should read {text:?}, use --encoding {guess}; .help import lists other encodings"
                ),
            ),
            (Err(_), _) => (
                format!("{place}: the value is not {}", self.encoding.name()),
                "specify the file's encoding with --encoding".to_owned(),
            ),
        };
        Some(Error::Input {
            message,
            advice: Some(advice),
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    /// Files with a byte order mark, in UTF-16 or in a single-byte encoding are decoded, and non-text files are
    /// rejected.
    #[test]
    fn files_become_text() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("f.csv");
        let open = |content: &[u8], encoding: Option<&str>| {
            std::fs::write(&path, content).unwrap();
            Source::open(&ImportOptions {
                file: path.display().to_string(),
                encoding: encoding.map(|name| Encoding::named(name).unwrap()),
                ..ImportOptions::default()
            })
        };
        let utf16: Vec<u8> = "\u{feff}ä;b"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        for (content, encoding) in [
            ("\u{feff}ä;b".as_bytes(), None),
            (&utf16, None),
            (&utf16, Some("cp850")),
            (b"\xe4;b", Some("latin1")),
        ] {
            assert_eq!(
                open(content, encoding).unwrap().start(99).unwrap(),
                "ä;b".as_bytes()
            );
        }
        let source = open(b"\xe4;b", None).unwrap();
        assert!(source.objection("ä".as_bytes(), 1, "a").is_none());
        let error = source.objection(b"\xe4", 7, "a").unwrap();
        assert!(
            error
                .to_string()
                .ends_with("line 7, column a: the value is not UTF-8"),
            "{error}"
        );
        assert!(
            error
                .advice()
                .unwrap()
                .contains("\"ä\", use --encoding windows-1252")
        );
        assert!(
            source
                .objection(b"a\0", 7, "a")
                .unwrap()
                .to_string()
                .contains("NUL")
        );
        assert!(
            open(b"", None)
                .unwrap_err()
                .to_string()
                .ends_with("is empty")
        );
        let error = open(b"SQLite format 3\0", Some("latin1")).unwrap_err();
        assert!(
            error.advice().unwrap().contains("ferrolite import"),
            "{error}"
        );
    }
}
