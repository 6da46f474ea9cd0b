//! Former names of public methods, kept for compatibility.

use crate::changes::{RowLocation, Rows};
use crate::checksums::PageChecksum;
use crate::{CorruptPage, Error, PageFile};

impl Error {
    #[doc(hidden)]
    #[must_use]
    pub fn is_rot(&self) -> bool {
        self.is_corrupt_page()
    }
}

impl PageFile {
    #[doc(hidden)]
    pub fn page_sum(&self, page_no: u32) -> Result<Option<PageChecksum>, Error> {
        self.page_checksum(page_no)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn rotten(&self) -> Vec<CorruptPage> {
        self.corrupt_pages()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn damaged_sums(&self) -> Vec<u64> {
        self.damaged_checksum_sectors()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        self.is_clean()
    }
}

impl Rows {
    #[doc(hidden)]
    pub fn gone(&self) -> impl Iterator<Item = RowLocation> + '_ {
        self.deleted()
    }

    #[doc(hidden)]
    pub fn come(&self) -> impl Iterator<Item = RowLocation> + '_ {
        self.inserted()
    }

    #[doc(hidden)]
    pub fn add_gone(&mut self, location: RowLocation) {
        self.add_deleted(location);
    }

    #[doc(hidden)]
    pub fn add_come(&mut self, location: RowLocation) {
        self.add_inserted(location);
    }

    #[doc(hidden)]
    #[must_use]
    pub fn places(&self) -> usize {
        self.stored_locations()
    }
}
