//! Operating-system interfaces. All calls that are specific to a system are made in this module.

mod cgroup;
pub(crate) mod clock;
#[cfg_attr(windows, path = "descriptors_windows.rs")]
pub(crate) mod descriptors;
pub(crate) mod fs;
pub(crate) mod listener;
pub(crate) mod memory;
pub(crate) mod process;
pub(crate) mod stream;
