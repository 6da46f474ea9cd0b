//! Operating-system interfaces. All calls that are specific to Unix or Linux are made in this module.

pub(crate) mod descriptors;
pub(crate) mod fs;
pub(crate) mod listener;
pub(crate) mod memory;
pub(crate) mod process;
pub(crate) mod stream;
