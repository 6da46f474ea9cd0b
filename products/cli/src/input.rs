//! Input files: a path or standard input, optionally gzipped, in UTF-8 or UTF-16.
//!
//! [`Input`] can be read repeatedly, so it copies pipes and decompresses gzip into a temporary file. [`text`] decodes a
//! stream that is read only once.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use flate2::read::MultiGzDecoder;
use parking_lot::Mutex;
use tempfile::{NamedTempFile, TempPath};
use tokio::sync::oneshot;

use crate::error::{Error, Result};
use crate::progress;
use crate::shell::import::encoding::{Decoder, Encoding};
use crate::transfer::file_type::{self, FileType};

const BUFFER_BYTES: usize = 64 << 10;
const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
pub(crate) const ZIP_MAGIC: &[u8] = b"PK\x03\x04";
/// Compressed input may always expand to this size.
const FREE_EXPANSION_BYTES: u64 = 256 << 20;
/// The maximum compression ratio of larger input. Tables rarely exceed 50, and the limit of deflate is 1,032.
const MAX_RATIO: u64 = 200;

type Stream = Box<dyn Read + Send>;

/// An opened input whose type is known.
#[derive(Debug, Clone)]
pub struct Input {
    name: String,
    /// The user's path, without `.gz`. Empty for standard input.
    plain_name: PathBuf,
    path: PathBuf,
    contents: Contents,
    bytes: u64,
    start: Vec<u8>,
    _copy: Option<Arc<TempPath>>,
}

/// A file that is read in place, or a stream that must be copied first.
enum Opened {
    File(File),
    Stream(Stream),
}

impl Input {
    /// Like [`open_async`](Self::open_async), on this thread.
    #[cfg(test)]
    pub fn open(path: &Path) -> Result<Self> {
        match open(path)? {
            Opened::File(file) => Self::new(path, file, None),
            Opened::Stream(stream) => {
                let (file, copy) = temporary_file()?;
                Self::new(path, spool(path, stream, file, &|| true)?, Some(copy))
            }
        }
    }

    /// Opens a file, or standard input if the path is `-`. Dropping the future deletes the temporary file.
    ///
    /// # Errors
    /// Fails if the input is unreadable, or if its gzip data is corrupt or exceeds the expansion limit.
    pub async fn open_async(path: &Path) -> Result<Self> {
        let owned = path.to_owned();
        match in_background(move |_| open(&owned)).await? {
            Opened::File(file) => Self::new(path, file, None),
            Opened::Stream(stream) => {
                let (file, copy) = temporary_file()?;
                let owned = path.to_owned();
                let file = in_background(move |is_awaited| spool(&owned, stream, file, is_awaited));
                Self::new(path, file.await?, Some(copy))
            }
        }
    }

    fn new(path: &Path, file: File, copy: Option<TempPath>) -> Result<Self> {
        let bytes = file.metadata().map_err(unreadable(path))?.len();
        let contents = Contents::new(file);
        Ok(Self {
            name: name(path),
            plain_name: match extension(path).as_str() {
                _ if is_stdin(path) => PathBuf::new(),
                "gz" | "gzip" => path.with_extension(""),
                _ => path.to_owned(),
            },
            path: copy.as_deref().unwrap_or(path).to_owned(),
            start: file_type::start(&mut contents.clone()).map_err(unreadable(path))?,
            contents,
            bytes,
            _copy: copy.map(Arc::new),
        })
    }

    /// Returns the name for messages.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the file name without directory and extensions, or `None` for standard input.
    pub fn stem(&self) -> Option<&str> {
        self.plain_name.file_stem()?.to_str()
    }

    /// Returns the path of a regular file with the decompressed bytes.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the decompressed size.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Detects the type from the content. The file name decides between the text formats.
    pub fn file_type(&self) -> FileType {
        let mut detected = FileType::of(&self.start);
        let (encoding, mark) = Encoding::detect(&self.start);
        let mut text = Vec::new();
        let encoded = self.start.get(mark..).unwrap_or_default();
        let decoded = Decoder::new(encoded, encoding).read_to_end(&mut text);
        if decoded.is_ok() && matches!(detected, FileType::Text | FileType::Unknown) {
            detected = FileType::of(&text);
        }
        match (detected, self.extension().as_str()) {
            (FileType::Text, "sql") => FileType::Dump,
            (FileType::Text | FileType::ForeignDump(_), "json" | "jsonl" | "ndjson") => {
                FileType::Json
            }
            (FileType::Dump | FileType::ForeignDump(_) | FileType::Unknown, "csv" | "tsv") => {
                FileType::Text
            }
            (FileType::Compressed(_), "xlsx") if self.start.starts_with(ZIP_MAGIC) => {
                FileType::Workbook("Excel")
            }
            _ => detected,
        }
    }

    /// Returns the content as UTF-8 without a byte order mark. The `given` encoding applies unless the content has such a mark.
    /// Undecodable input yields invalid UTF-8.
    pub(crate) fn text_in(&self, given: Option<Encoding>) -> Result<Box<dyn BufRead + Send>> {
        let (encoding, mark) = self.encoding(given);
        decode(self.contents(), encoding, mark).map_err(Error::file("cannot read", &self.name))
    }

    /// Returns the encoding and the length of the byte order mark, which takes precedence over the `given` encoding.
    pub(crate) fn encoding(&self, given: Option<Encoding>) -> (Encoding, usize) {
        let (detected, mark) = Encoding::detect(&self.start);
        (given.filter(|_| mark == 0).unwrap_or(detected), mark)
    }

    /// Returns the extension before any `.gz`, in lowercase.
    pub(crate) fn extension(&self) -> String {
        extension(&self.plain_name)
    }

    /// Returns the first decompressed bytes.
    pub(crate) fn start(&self) -> &[u8] {
        &self.start
    }

    /// Returns a reader of the decompressed bytes, which stays valid after the temporary file is deleted.
    pub(crate) fn contents(&self) -> Contents {
        self.contents.clone()
    }
}

/// A reader of an open file. Each clone has its own position.
#[derive(Debug, Clone)]
pub(crate) struct Contents {
    file: Arc<Mutex<File>>,
    position: u64,
}

impl Contents {
    pub fn new(file: File) -> Self {
        Self {
            file: Arc::new(Mutex::new(file)),
            position: 0,
        }
    }

    /// Returns the position after the latest read of any clone, for a progress bar.
    pub fn latest_position(&self) -> u64 {
        self.file.lock().stream_position().unwrap_or(0)
    }
}

impl Read for Contents {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut file = self.file.lock();
        file.seek(SeekFrom::Start(self.position))?;
        let read = file.read(buffer)?;
        self.position += read as u64;
        Ok(read)
    }
}

impl Seek for Contents {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let mut file = self.file.lock();
        file.seek(SeekFrom::Start(self.position))?;
        self.position = file.seek(to)?;
        Ok(self.position)
    }
}

fn is_stdin(path: &Path) -> bool {
    path == Path::new("-")
}

fn name(path: &Path) -> String {
    match is_stdin(path) {
        true => "standard input".to_owned(),
        false => path.display().to_string(),
    }
}

fn extension(path: &Path) -> String {
    let extension = path.extension().unwrap_or_default();
    extension.to_string_lossy().to_ascii_lowercase()
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::file("cannot read", name(path))(error)
}

/// Wraps an error from creating or writing a temporary file.
pub(crate) fn temporary_file_error(error: io::Error) -> Error {
    Error::file("cannot write a temporary file in", std::env::temp_dir())(error)
}

fn temporary_file() -> Result<(File, TempPath)> {
    let file = NamedTempFile::new().map_err(temporary_file_error)?;
    Ok(file.into_parts())
}

fn open(path: &Path) -> Result<Opened> {
    if is_stdin(path) {
        return Ok(Opened::Stream(Box::new(io::stdin())));
    }
    if path.is_dir() {
        return Err(Error::input(format!("{} is a directory", path.display())));
    }
    let opened = File::open(path).and_then(|mut file| {
        if file.metadata()?.is_file() {
            if !file_type::start(&mut file)?.starts_with(GZIP_MAGIC) {
                return Ok(Opened::File(file));
            }
            file.rewind()?;
        }
        Ok(Opened::Stream(Box::new(file)))
    });
    opened.map_err(unreadable(path))
}

/// Decompresses or copies a stream into `file`.
fn spool(
    path: &Path,
    stream: Stream,
    mut file: File,
    is_awaited: &dyn Fn() -> bool,
) -> Result<File> {
    let mut stream = decompress(stream).map_err(unreadable(path))?;
    let bar = progress::bytes_counter("reading");
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut total = 0;
    while is_awaited() {
        let read = match stream.read(&mut buffer) {
            Ok(0) => return Ok(file),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            read => read.map_err(unreadable(path))?,
        };
        let chunk = buffer.get(..read).unwrap_or_default();
        file.write_all(chunk).map_err(temporary_file_error)?;
        total += read as u64;
        bar.set_position(total);
    }
    Err(Error::Interrupted)
}

/// Decompresses and decodes a stream to UTF-8 without a byte order mark. Each line is available as soon as it arrives.
///
/// # Errors
/// Fails if the first bytes cannot be read.
pub fn text(reader: impl Read + Send + 'static) -> io::Result<Box<dyn BufRead + Send>> {
    let (start, stream) = peek(decompress(Box::new(reader))?)?;
    let (encoding, mark) = Encoding::detect(&start);
    decode(stream, encoding, mark)
}

/// Skips a byte order mark of `mark` bytes, and converts the rest to UTF-8.
pub(crate) fn decode(
    mut reader: impl Read + Send + 'static,
    encoding: Encoding,
    mark: usize,
) -> io::Result<Box<dyn BufRead + Send>> {
    reader.read_exact(&mut vec![0; mark])?;
    let decoded: Stream = match encoding {
        Encoding::Utf8 => Box::new(reader),
        other => Box::new(Decoder::new(reader, other)),
    };
    Ok(Box::new(BufReader::with_capacity(BUFFER_BYTES, decoded)))
}

/// Returns the first bytes of a stream, and the whole stream. Waits only for four bytes or a complete line.
fn peek(stream: Stream) -> io::Result<(Vec<u8>, Stream)> {
    let mut reader = BufReader::new(stream);
    let mut start = Vec::new();
    while start.len() < 4 && !start.ends_with(b"\n") {
        let chunk = reader.fill_buf()?;
        let length = chunk.len();
        if length == 0 {
            break;
        }
        start.extend_from_slice(chunk);
        reader.consume(length);
    }
    let whole = io::Cursor::new(start.clone()).chain(reader.into_inner());
    Ok((start, Box::new(whole)))
}

fn decompress(stream: Stream) -> io::Result<Stream> {
    let (start, stream) = peek(stream)?;
    if !start.starts_with(GZIP_MAGIC) {
        return Ok(stream);
    }
    Ok(Box::new(Gunzip {
        decoder: MultiGzDecoder::new(stream.take(u64::MAX)),
        expanded: 0,
    }))
}

/// Rejects a decompression bomb.
pub(crate) fn check_expansion(compressed: u64, expanded: u64) -> io::Result<()> {
    if expanded <= FREE_EXPANSION_BYTES.max(compressed.saturating_mul(MAX_RATIO)) {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "the data expands beyond the limit of {} or {MAX_RATIO} times its compressed size",
        progress::bytes(FREE_EXPANSION_BYTES)
    )))
}

/// A gzip decoder that enforces the expansion limit.
struct Gunzip {
    /// The `Take` counts the compressed bytes.
    decoder: MultiGzDecoder<io::Take<Stream>>,
    expanded: u64,
}

impl Read for Gunzip {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.decoder.read(buffer).map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("corrupt or truncated gzip data: {error}"),
            )
        })?;
        self.expanded += read as u64;
        check_expansion(u64::MAX - self.decoder.get_ref().limit(), self.expanded).map_err(
            |error| {
                io::Error::other(format!(
                    "{error}; if you trust the file, decompress it first"
                ))
            },
        )?;
        Ok(read)
    }
}

/// Runs blocking work on a separate thread, so that Ctrl-C stays responsive. The work's argument returns false once the
/// future has been dropped.
pub(crate) async fn in_background<T: Send + 'static>(
    work: impl FnOnce(&dyn Fn() -> bool) -> Result<T> + Send + 'static,
) -> Result<T> {
    let (sender, receiver) = oneshot::channel();
    spawn(move || {
        let result = work(&|| !sender.is_closed());
        // If the receiver has been dropped, the result is not needed.
        let _ = sender.send(result);
    })?;
    let panicked = |_| Error::input("the reader of the file stopped unexpectedly");
    receiver.await.map_err(panicked)?
}

/// Starts a detached thread that reads a file.
pub(crate) fn spawn(work: impl FnOnce() + Send + 'static) -> Result<()> {
    let spawned = thread::Builder::new().name("input".to_owned()).spawn(work);
    let failed = Error::terminal("cannot start a thread to read the file");
    spawned.map(drop).map_err(failed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn every_encoding_and_compression_gives_the_same_text() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("data.txt.gz");
        for (content, file_type) in [
            ("a,b\nä,\u{fffd}😀\n", FileType::Text),
            ("наименование\nэлектрооборудование\n", FileType::Text),
            ("{\"a\":1}\n", FileType::Json),
            ("CREATE TABLE t(a);\n", FileType::Dump),
        ] {
            for marked in [content.to_owned(), format!("\u{feff}{content}")] {
                let utf16 =
                    |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
                let utf8 = marked.clone().into_bytes();
                for plain in [utf8, utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                    let members = [gzip(&plain[..1]), gzip(&plain[1..])].concat();
                    for bytes in [gzip(&plain), members, plain] {
                        std::fs::write(&path, &bytes).unwrap();
                        let input = Input::open(&path).unwrap();
                        assert_eq!((input.file_type(), input.stem()), (file_type, Some("data")));
                        for reader in [
                            input.text_in(None).unwrap(),
                            text(io::Cursor::new(bytes)).unwrap(),
                        ] {
                            assert_eq!(io::read_to_string(reader).unwrap(), content);
                        }
                    }
                }
            }
        }
    }

    #[test]
    fn truncated_gzip_and_bombs_are_rejected() {
        let member = gzip(&vec![b'a'; 1 << 20]);
        for (bytes, message) in [
            (member[..member.len() - 3].to_vec(), "truncated gzip"),
            (member.repeat(257), "limit of 256 MiB"),
        ] {
            let mut reader = text(io::Cursor::new(bytes)).unwrap();
            let error = io::copy(&mut reader, &mut io::sink()).unwrap_err();
            assert!(error.to_string().contains(message), "{error}");
        }
        check_expansion(10 << 20, 1 << 30).unwrap();
    }
}
