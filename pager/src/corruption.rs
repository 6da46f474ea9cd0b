//! Page corruption: the error for a page that fails its checksum.

use std::io;

/// A page whose content differs from what was written, because of the disk and not because of a crash.
///
/// Reads return it wrapped in an I/O error, from which [`CorruptPage::of`] extracts it. The page can be fetched from
/// another node and restored with [`PageFile::repair`](crate::PageFile::repair).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("page {page_no} of {path} is corrupt: expected checksum {expected:08x}, {}", match found {
    Some(found) => format!("found {found:08x}"),
    None => "but the page cannot be read".to_owned(),
})]
#[non_exhaustive]
pub struct CorruptPage {
    /// The database file.
    pub path: String,
    /// The 1-based page number.
    pub page_no: u32,
    /// The log index of the last entry that wrote the page, or a later one.
    pub index: u64,
    /// The expected checksum.
    pub expected: u32,
    /// The actual checksum, or `None` if the file is too short or the disk cannot read the page.
    pub found: Option<u32>,
}

impl CorruptPage {
    /// Returns the corrupt page that a read error reports, if any.
    #[must_use]
    pub fn of(error: &io::Error) -> Option<&CorruptPage> {
        error.get_ref()?.downcast_ref()
    }

    pub(crate) fn into_io(self) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, self)
    }
}
