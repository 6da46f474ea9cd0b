//! A field reader that tracks its location for error messages.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;

use crc::{Algorithm, Crc, Table};

use crate::error::{Error, Location, Result};

const BUFFER_BYTES: usize = 64 << 10;

/// Maximum length of a database name or member address. dqlite allows 512 bytes.
const MAX_TEXT_BYTES: usize = 4096;

/// dqlite's CRC: zlib's polynomial, most significant bit first, without inversion.
const ALGORITHM: Algorithm<u32> = Algorithm {
    width: 32,
    poly: 0x04c1_1db7,
    init: 0,
    refin: false,
    refout: false,
    xorout: 0,
    check: 0x89a1_897f,
    residue: 0,
};

pub(crate) static CHECKSUM: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&ALGORITHM);

/// Reads little-endian fields sequentially. It never reads past its end, which is the end of the file or of the
/// enclosing structure.
#[derive(Debug)]
pub(crate) struct Reader<R> {
    inner: R,
    place: Location,
    end: u64,
}

pub(crate) type FileReader = Reader<BufReader<File>>;

impl FileReader {
    pub fn open(path: &Arc<Path>) -> Result<Self> {
        let unreadable = |source| Error::io("read", path)(source);
        let file = File::open(path).map_err(unreadable)?;
        let bytes = file.metadata().map_err(unreadable)?.len();
        let inner = BufReader::with_capacity(BUFFER_BYTES, file);
        Ok(Self::new(inner, Arc::clone(path), bytes, false))
    }

    pub fn seek(&mut self, to: u64) -> Result<()> {
        // A relative seek keeps the buffer if possible.
        let by = i64::try_from(i128::from(to) - i128::from(self.place.offset));
        let moved = match by {
            Ok(by) => self.inner.seek_relative(by),
            Err(_) => self.inner.seek(SeekFrom::Start(to)).map(drop),
        };
        moved.map_err(|source| self.failed(source))?;
        self.place.offset = to;
        Ok(())
    }

    /// Returns the checksum of the next `bytes` bytes without advancing the reader.
    pub fn checksum(&mut self, bytes: u64) -> Result<u32> {
        self.require(bytes)?;
        let start = self.place.offset;
        let mut digest = CHECKSUM.digest();
        let mut piece = [0; 4096];
        let mut left = bytes;
        while left > 0 {
            let now = usize::try_from(left).unwrap_or(usize::MAX);
            let now = now.min(piece.len());
            let piece = piece.get_mut(..now).unwrap_or_default();
            self.fill(piece)?;
            digest.update(piece);
            left -= now as u64;
        }
        self.seek(start)?;
        Ok(digest.finalize())
    }
}

impl<R: Read> Reader<R> {
    pub fn new(inner: R, path: Arc<Path>, end: u64, unpacked: bool) -> Self {
        let place = Location {
            unpacked,
            ..Location::start(path)
        };
        Self { inner, place, end }
    }

    /// Returns the location of the next field.
    pub fn location(&self) -> Location {
        self.place.clone()
    }

    pub fn offset(&self) -> u64 {
        self.place.offset
    }

    pub fn end(&self) -> u64 {
        self.end
    }

    pub fn left(&self) -> u64 {
        self.end.saturating_sub(self.place.offset)
    }

    /// Limits reads to offsets before `end`, and returns the previous limit.
    pub fn set_end(&mut self, end: u64) -> u64 {
        std::mem::replace(&mut self.end, end)
    }

    pub fn inner(&mut self) -> &mut R {
        &mut self.inner
    }

    /// Fills `buffer`, or fails if too few bytes remain.
    pub fn fill(&mut self, buffer: &mut [u8]) -> Result<()> {
        let wanted = buffer.len() as u64;
        self.require(wanted)?;
        match self.inner.read_exact(buffer) {
            Ok(()) => {
                self.place.offset += wanted;
                Ok(())
            }
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(self.too_short(wanted)),
            Err(error) => Err(self.failed(error)),
        }
    }

    /// Reads up to `buffer.len()` bytes. Returns 0 only at the end of the input.
    pub fn read_some(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer)?;
        self.place.offset += read as u64;
        Ok(read)
    }

    /// Fails unless `wanted` more bytes precede the end.
    pub fn require(&self, wanted: u64) -> Result<()> {
        if wanted > self.left() {
            return Err(self.too_short(wanted));
        }
        Ok(())
    }

    /// Returns an [`Error::Damaged`] for the next field.
    pub fn expected(&self, expected: impl Into<String>) -> Error {
        self.place.expected(expected)
    }

    /// Returns the error for input that ends before `wanted` more bytes.
    fn too_short(&self, wanted: u64) -> Error {
        self.expected(format!("{wanted} more bytes before the end of the data"))
    }

    /// Converts an I/O or decompression error.
    pub fn failed(&self, source: io::Error) -> Error {
        if source
            .get_ref()
            .is_some_and(|inner| inner.is::<lz4_flex::frame::Error>())
        {
            return self.expected("intact LZ4 data");
        }
        self.location().failed("read", source)
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    pub fn u8(&mut self) -> Result<u8> {
        self.array().map(|[byte]| byte)
    }

    pub fn u16(&mut self) -> Result<u16> {
        self.array().map(u16::from_le_bytes)
    }

    pub fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_le_bytes)
    }

    /// Reads a format version, which is 1 in all of dqlite's formats.
    pub fn format(&mut self) -> Result<()> {
        let place = self.location();
        match self.u64()? {
            1 => Ok(()),
            other => Err(place.expected(format!("format 1, not {other}"))),
        }
    }

    /// Reads a NUL-terminated string.
    pub fn text(&mut self) -> Result<String> {
        let place = self.location();
        let mut bytes = Vec::new();
        loop {
            match self.u8()? {
                0 => break,
                byte => bytes.push(byte),
            }
            if bytes.len() > MAX_TEXT_BYTES {
                return Err(place.expected(format!("a string of at most {MAX_TEXT_BYTES} bytes")));
            }
        }
        String::from_utf8(bytes).map_err(|_| place.expected("a UTF-8 string"))
    }

    /// Reads a NUL-terminated string that is padded to a multiple of 8 bytes.
    pub fn padded_text(&mut self) -> Result<String> {
        let text = self.text()?;
        for _ in text.len() % 8..7 {
            self.u8()?;
        }
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The CRC matches the check value in the format description.
    #[test]
    fn the_checksum_is_the_right_one() {
        assert_eq!(CHECKSUM.checksum(b"123456789"), 0x89a1_897f);
    }
}
