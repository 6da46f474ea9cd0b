//! Former names of public methods, kept for compatibility and hidden from the documentation.

use crate::frames::{Delta, Frame, Part, PartWriter};
use crate::view::FrameLocation;
use crate::{Error, Log};

impl Log {
    #[doc(hidden)]
    #[must_use]
    pub fn has_remains(&self) -> bool {
        self.has_unerased_entries()
    }
}

impl Part {
    #[doc(hidden)]
    #[must_use]
    pub fn leans(&self) -> bool {
        self.allows_deltas()
    }
}

impl PartWriter {
    #[doc(hidden)]
    #[must_use]
    pub fn leaning(self, index: u64) -> Self {
        self.with_deltas(index)
    }
}

impl Frame {
    #[doc(hidden)]
    #[must_use]
    pub fn place(&self, index: u64) -> FrameLocation {
        self.location(index)
    }

    #[doc(hidden)]
    pub fn difference(&self, page_size: u32) -> Result<Option<Delta<'_>>, Error> {
        self.delta(page_size)
    }

    #[doc(hidden)]
    pub fn change(&self, page: &mut [u8]) -> Result<(), Error> {
        self.apply_delta(page)
    }
}

#[cfg(any(test, feature = "testing"))]
impl crate::backend::FaultBackend {
    #[doc(hidden)]
    pub fn take_back(&self) {
        self.clear_faults();
    }
}
