//! Lets a thread that may block wait for memory instead of being refused.

use std::cell::Cell;

type Handler = Box<dyn FnMut() -> Remedy>;

thread_local! {
    static HANDLER: Cell<Option<Handler>> = const { Cell::new(None) };
    static CREDIT_BYTES: Cell<u64> = const { Cell::new(0) };
    static MAY_SEARCH: Cell<bool> = const { Cell::new(false) };
}

/// What becomes of a charge whose memory is in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remedy {
    /// It fails.
    Refuse,
    /// It is tried again.
    Retry,
    /// It is tried again. For the rest of the work, this many bytes of the process count as part of the reserve, because
    /// small allocations can reuse them. The last quarter of the reserve is replaced only by memory that the allocator
    /// is seen to retain.
    Credit(u64),
}

/// Runs `work`, and consults `handler` whenever a charge on this thread finds its memory [in use](crate::Cause::InUse).
/// The handler may block. Calls must not be nested.
pub fn on_shortage<T>(handler: impl FnMut() -> Remedy + 'static, work: impl FnOnce() -> T) -> T {
    struct Installed;

    impl Drop for Installed {
        fn drop(&mut self) {
            HANDLER.set(None);
            CREDIT_BYTES.set(0);
        }
    }

    HANDLER.set(Some(Box::new(handler)));
    let _installed = Installed;
    work()
}

/// Consults this thread's handler, if it has one.
pub(crate) fn should_retry() -> bool {
    let Some(mut handler) = HANDLER.take() else {
        return false;
    };
    let remedy = handler();
    HANDLER.set(Some(handler));
    if let Remedy::Credit(bytes) = remedy {
        CREDIT_BYTES.set(bytes);
        MAY_SEARCH.set(true);
    }
    remedy != Remedy::Refuse
}

pub(crate) fn credit_bytes() -> u64 {
    CREDIT_BYTES.get()
}

/// Runs a search for retained memory. One that fails grows the process, so the next needs a new credit.
pub(crate) fn search(finds: impl FnOnce() -> bool) -> bool {
    MAY_SEARCH.set(MAY_SEARCH.get() && finds());
    MAY_SEARCH.get()
}
