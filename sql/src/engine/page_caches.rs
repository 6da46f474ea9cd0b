//! One bound for the page caches of all sessions.
//!
//! The engine gives each connection a cache of its own, and never empties one. With a thousand clients that is a thousand
//! times two megabytes, for good. So the sessions of a node share a bound, [`Caches`]:
//!
//! - Each may have a few pages, whatever the others do: what the way to a row takes.
//! - Beyond that, all that are at work get the same share, as long as something is left.
//! - The one that has its database's write lock gets as much as a session alone would: a transaction that does not fit
//!   writes its pages out again and again.
//! - A session that nobody has asked for anything for a while [rests](crate::Session::rest): it gives its pages back, and
//!   counts no more until it is asked again.
//!
//! Nobody takes pages from a session but itself: it looks at its share whenever one of its statements has ended. That costs
//! some loads from memory, and changes something only when there are twice or half as many at work.
//!
//! In a full cache the engine drops the pages that came last, so that those which filled it would stay for good, and a few that are
//! needed all the time would be read again and again. So a session clears a part of a full cache now and then.
//!
//! `PRAGMA cache_size` is a wish: a session does not get more than it, nor more than its share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use limbo_core::Connection;

/// What every session may have, in pages.
const MIN_PAGES: usize = 16;
/// What a session that writes may have in any case: what it would get by itself, in KiB.
const WRITER_KIB: usize = 2000;
/// After so many statements, one page of so many is made free.
const EVICTION_INTERVAL: usize = 256;
const EVICTED_FRACTION: usize = 16;
/// The bound of a database that is opened without one, in bytes.
const DEFAULT_BYTES: u64 = 64 << 20;

/// The bound of all page caches of some databases, whose sessions share it.
#[derive(Debug)]
pub struct Caches {
    limit_bytes: u64,
    granted_bytes: AtomicU64,
    active: AtomicU64,
}

impl Default for Caches {
    fn default() -> Self {
        Self::new(DEFAULT_BYTES)
    }
}

impl Caches {
    /// Sessions may cache so many bytes of pages together, beyond a few pages for each.
    #[must_use]
    pub fn new(limit_bytes: u64) -> Self {
        Self {
            limit_bytes,
            granted_bytes: AtomicU64::new(0),
            active: AtomicU64::new(0),
        }
    }

    /// What all sessions together may have in their caches at present, in bytes.
    #[must_use]
    pub fn granted_bytes(&self) -> u64 {
        self.granted_bytes.load(Ordering::Relaxed)
    }
}

/// What one session has of it.
#[derive(Debug)]
pub(crate) struct Share {
    caches: Arc<Caches>,
    page_bytes: u64,
    pages: AtomicUsize,
    is_active: AtomicBool,
    statements: AtomicUsize,
}

impl Share {
    pub(crate) fn new(caches: Arc<Caches>, page_size: u32) -> Self {
        Self {
            caches,
            page_bytes: u64::from(page_size.max(1)),
            pages: AtomicUsize::new(0),
            is_active: AtomicBool::new(false),
            statements: AtomicUsize::new(0),
        }
    }

    /// To be called before the session does anything.
    pub(crate) fn wake(&self, connection: &Connection) {
        if !self.is_active.load(Ordering::Relaxed) {
            self.fit(connection, false);
        }
    }

    /// Makes the session's cache as large as it may be now.
    pub(crate) fn fit(&self, connection: &Connection, writes: bool) {
        if !self.is_active.swap(true, Ordering::Relaxed) {
            self.caches.active.fetch_add(1, Ordering::Relaxed);
        }
        let requested = self.requested(connection.get_cache_size());
        let minimum = if writes {
            self.pages_of(WRITER_KIB << 10)
        } else {
            MIN_PAGES
        };
        let active = self.caches.active.load(Ordering::Relaxed).max(1);
        let share = self.pages_in(self.caches.limit_bytes / active);
        let had = self.pages.load(Ordering::Relaxed);
        let others = self.caches.granted_bytes() - self.bytes(had).min(self.caches.granted_bytes());
        let left = self.pages_in(self.caches.limit_bytes.saturating_sub(others));
        let available = share.min(left);
        // In powers of two, so that it does not change with everyone who comes and goes.
        let even = available.checked_ilog2().map_or(0, |log| 1 << log);
        let pages = if requested <= available {
            requested
        } else {
            even
        }
        .max(minimum.min(requested));
        self.grant(pages);
        let statements = self.statements.fetch_add(1, Ordering::Relaxed);
        if !writes && statements.is_multiple_of(EVICTION_INTERVAL) {
            self.resize(connection, pages - pages / EVICTED_FRACTION);
        }
        self.resize(connection, pages);
    }

    /// Empties the session's cache. The session is in no transaction.
    pub(crate) fn release(&self, connection: &Connection) {
        if !self.is_active.swap(false, Ordering::Relaxed) {
            return;
        }
        self.caches.active.fetch_sub(1, Ordering::Relaxed);
        // The engine never lets go of the first page.
        self.resize(connection, 1);
        self.grant(0);
    }

    fn grant(&self, pages: usize) {
        let had = self.pages.swap(pages, Ordering::Relaxed);
        let granted = &self.caches.granted_bytes;
        if pages >= had {
            granted.fetch_add(self.bytes(pages - had), Ordering::Relaxed);
        } else {
            granted.fetch_sub(self.bytes(had - pages), Ordering::Relaxed);
        }
    }

    /// The engine drops pages that are too many. Where it cannot drop enough, because they are in use or changed, it leaves the
    /// size as it was; the next statement's end tries again.
    fn resize(&self, connection: &Connection, pages: usize) {
        if let Err(error) = connection.get_pager().change_page_cache_size(pages) {
            log::debug!(error:%; "a session's page cache keeps its size");
        }
    }

    /// How many pages `PRAGMA cache_size` asks for: a negative number is one of KiB.
    fn requested(&self, cache_size: i32) -> usize {
        let size = usize::try_from(cache_size.unsigned_abs()).unwrap_or(usize::MAX);
        let pages = if cache_size < 0 {
            self.pages_of(size.saturating_mul(1 << 10))
        } else {
            size
        };
        pages.max(MIN_PAGES)
    }

    fn pages_of(&self, bytes: usize) -> usize {
        self.pages_in(bytes as u64)
    }

    fn pages_in(&self, bytes: u64) -> usize {
        usize::try_from(bytes / self.page_bytes).unwrap_or(usize::MAX)
    }

    fn bytes(&self, pages: usize) -> u64 {
        pages as u64 * self.page_bytes
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        if self.is_active.swap(false, Ordering::Relaxed) {
            self.caches.active.fetch_sub(1, Ordering::Relaxed);
        }
        self.grant(0);
    }
}
