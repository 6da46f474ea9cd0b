//! Keeps the interpreter's state for a thread of the node between calls.
//!
//! Python creates that state when a foreign thread takes the GIL, and destroys it when the thread releases the GIL. Both map memory,
//! and together take many times longer than a small function.
#![allow(
    unsafe_code,
    reason = "PyO3 has no safe form of an unbalanced PyGILState_Ensure"
)]

use std::cell::OnceCell;

use pyo3::ffi::{PyGILState_Ensure, PyGILState_Release, PyGILState_STATE};
use pyo3::prelude::*;

thread_local! {
    static KEPT: OnceCell<Kept> = const { OnceCell::new() };
}

/// A reference to the state of this thread.
struct Kept(PyGILState_STATE);

/// Keeps the current thread's state until the thread ends.
pub(crate) fn keep(_: Python<'_>) {
    // SAFETY: The thread has the GIL, so the call only counts a reference to its state.
    let reference = || Kept(unsafe { PyGILState_Ensure() });
    KEPT.with(|kept| {
        kept.get_or_init(reference);
    });
}

impl Drop for Kept {
    fn drop(&mut self) {
        // SAFETY: The thread has the GIL, as it had when it took the reference. The end of `try_attach` releases the last one.
        // After finalization, the interpreter has freed the state itself.
        Python::try_attach(|_| unsafe { PyGILState_Release(self.0) });
    }
}
