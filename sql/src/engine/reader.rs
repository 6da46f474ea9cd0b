//! The connection for which the engine reads on this thread.
//!
//! After a large VACUUM, the content of the database file [depends on the reader's snapshot][read] until the next
//! checkpoint. The engine does not tell its files which connection reads, so a connection is [entered](enter) while it
//! runs statements. Without one, a read of such a page fails.
//!
//! [read]: ferrolite_wal::view::WalView::read_unindexed

use std::cell::RefCell;
use std::sync::Arc;

use limbo_core::Connection;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Connection>>> = const { RefCell::new(None) };
}

/// Restores the previous reader when it is dropped.
#[must_use]
pub(crate) struct Scope(Option<Arc<Connection>>);

impl Drop for Scope {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Attributes the reads of this thread to `connection`.
pub(crate) fn enter(connection: &Arc<Connection>) -> Scope {
    Scope(CURRENT.replace(Some(Arc::clone(connection))))
}

/// Attributes the reads of this thread to no connection, while the engine creates one.
pub(crate) fn leave() -> Scope {
    Scope(CURRENT.take())
}

/// Returns the last frame of the reader's snapshot, including the frames that it has written itself.
pub(super) fn last_frame() -> Option<u64> {
    CURRENT.with_borrow(|reader| Some(reader.as_ref()?.wal_state().ok()?.max_frame))
}
