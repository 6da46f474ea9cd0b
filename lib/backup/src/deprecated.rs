//! Former names of public methods, kept for compatibility.

use crate::{Archive, Catalogue, Defect, Error, LogRange};

impl Archive {
    #[doc(hidden)]
    pub fn stretches(&self) -> impl Iterator<Item = LogRange> {
        self.log_ranges()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn troubles(&self) -> Vec<Defect> {
        self.defects()
    }
}

impl Catalogue {
    #[doc(hidden)]
    #[must_use]
    pub fn strangers(&self) -> usize {
        self.unknown_objects()
    }
}

impl Error {
    #[doc(hidden)]
    #[must_use]
    pub fn is_passing(&self) -> bool {
        self.is_transient()
    }
}
