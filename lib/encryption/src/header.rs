//! The first sector of an encrypted file. It is written once, and holds two copies of the header.

use std::io;

use ferrolite_wal::backend::{BackendFile, Layout};
use ferrolite_wal::format::{check_prefix, prefix, with_checksum};

pub(crate) const SECTOR_BYTES: usize = 512;
const MAGIC: &[u8; 8] = b"FERRCRYP";
const VERSION: u32 = 1;

pub(crate) type KeyId = [u8; 8];
pub(crate) type FileId = [u8; 8];

#[derive(Debug, Clone, Copy)]
pub(crate) struct Header {
    pub(crate) key: KeyId,
    pub(crate) file: FileId,
    pub(crate) layout: Layout,
}

/// The page size, or 0 for records.
pub(crate) fn layout_code(layout: Layout) -> u32 {
    match layout {
        Layout::Records => 0,
        Layout::Pages(bytes) => bytes,
    }
}

/// Returns the first `len` bytes, if their checksum follows them.
fn checked(copy: &[u8], len: usize) -> Option<&[u8]> {
    let (bytes, rest) = copy.split_at_checked(len)?;
    rest.starts_with(&crc32fast::hash(bytes).to_le_bytes())
        .then_some(bytes)
}

impl Header {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut fields = prefix(*MAGIC, VERSION);
        fields.extend(self.key);
        fields.extend(self.file);
        fields.extend(layout_code(self.layout).to_le_bytes());
        let mut copy = with_checksum(fields);
        copy.resize(SECTOR_BYTES / 2, 0);
        copy.repeat(2)
    }

    /// Returns `None` if the file has no valid header.
    pub(crate) fn read(file: &dyn BackendFile) -> io::Result<Option<Self>> {
        let mut sector = [0; SECTOR_BYTES];
        file.read_at(0, &mut sector)?;
        Self::find(&sector)
    }

    pub(crate) fn find(start: &[u8]) -> io::Result<Option<Self>> {
        for copy in start.chunks(SECTOR_BYTES / 2).take(2) {
            match check_prefix(*MAGIC, copy) {
                Some(VERSION) => {}
                Some(version) => {
                    let message = format!(
                        "the file has encryption format {version}, and this release reads format {VERSION}"
                    );
                    return Err(io::Error::new(io::ErrorKind::Unsupported, message));
                }
                None => continue,
            }
            if let Some(header) = Self::decode(copy) {
                return Ok(Some(header));
            }
        }
        Ok(None)
    }

    fn decode(copy: &[u8]) -> Option<Self> {
        let (key, rest) = checked(copy, 36)?.get(16..)?.split_first_chunk()?;
        let (file, rest) = rest.split_first_chunk()?;
        let layout = match u32::from_le_bytes(*rest.first_chunk()?) {
            0 => Layout::Records,
            bytes @ 512..=65_536 if bytes.is_power_of_two() => Layout::Pages(bytes),
            _ => return None,
        };
        Some(Self {
            key: *key,
            file: *file,
            layout,
        })
    }
}

/// Whether a file that begins with these 512 or more bytes is encrypted, by any release.
#[must_use]
pub fn is_encrypted(start: &[u8]) -> bool {
    !matches!(Header::find(start), Ok(None))
}
