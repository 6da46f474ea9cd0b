//! A shared memory limit for the page caches of all sessions.
//!
//! The engine gives each connection its own cache and never empties it, so a thousand clients would permanently hold
//! two megabytes each. The sessions of a node therefore share a limit, [`Caches`]:
//!
//! - Each session may always cache a few pages, enough for the path to a row.
//! - Beyond that, all active sessions get an equal share, as far as memory remains.
//! - The session that holds its database's write lock gets as much as a single session would, because a transaction
//!   that does not fit spills its pages repeatedly.
//! - A cache of the default size may [grow](Growth) for the work that it does.
//! - A session that has been idle for a while releases its pages and does not count
//!   until it is used again.
//!
//! Only a session resizes its own cache: it checks its share whenever one of its statements ends. The check costs a few
//! atomic loads, and changes the size only when the number of active sessions has doubled or halved.
//!
//! The engine evicts the most recently added pages from a full cache. The pages that first filled it would stay
//! forever, and a few hot pages would be read again and again. A session therefore evicts part of a full cache
//! periodically.
//!
//! Any other `PRAGMA cache_size` than the default is an upper bound: a session gets no more than it, and no more than its share.
//!
//! The engine's own setting of that name only sizes the buffer of a sort. It counts the bytes of the records, and small ones
//! take up to 16 times as much memory, so it is [limited](Share::request) further.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use limbo_core::Connection;

/// The default of `PRAGMA cache_size`. Sessions get less when there are many.
pub const DEFAULT_CACHE_SIZE: i32 = -2000;
/// The number of pages that every session may cache.
const MIN_PAGES: usize = 16;
/// The engine's least cache size.
const MIN_REQUESTED_PAGES: usize = 200;
/// The buffer of a sort gets this fraction of the node's memory, within these bounds. A sort of the buffer cannot be interrupted.
const SORT_FRACTION: u64 = 512;
const SORT_BYTES: RangeInclusive<u64> = 512 << 10..=4 << 20;
/// The guaranteed cache size of a session that writes, in KiB. It equals the default of a single session.
const WRITER_KIB: usize = 2000;
/// Every `EVICTION_INTERVAL` statements, one page in `EVICTED_FRACTION` is evicted.
const EVICTION_INTERVAL: usize = 256;
const EVICTED_FRACTION: usize = 16;
/// The limit for a database that is opened without one, in bytes.
const DEFAULT_BYTES: u64 = 64 << 20;

/// The page cache limit that the sessions of one or more databases share.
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
    /// Creates a limit of `limit_bytes` for all sessions together. Each session may cache a few pages beyond it.
    #[must_use]
    pub fn new(limit_bytes: u64) -> Self {
        Self {
            limit_bytes,
            granted_bytes: AtomicU64::new(0),
            active: AtomicU64::new(0),
        }
    }

    /// Returns the total cache size that is currently granted to sessions, in bytes.
    #[must_use]
    pub fn granted_bytes(&self) -> u64 {
        self.granted_bytes.load(Ordering::Relaxed)
    }
}

/// How far a cache of the default size may grow. The numbers are quarters of the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Growth {
    None = 0,
    /// A write that does not fit spills the same pages repeatedly, but its commit copies all changed pages of the cache.
    LargeWrite = 1,
    /// No other session commits, which would empty the cache.
    StaysWarm = 2,
}

/// One session's share of the limit.
#[derive(Debug)]
pub struct Share {
    caches: Arc<Caches>,
    page_bytes: u64,
    /// `PRAGMA cache_size`, in pages.
    requested: AtomicUsize,
    pages: AtomicUsize,
    is_active: AtomicBool,
    /// See [`Growth`].
    quarters: AtomicU64,
    statements: AtomicUsize,
}

impl Share {
    pub fn new(caches: Arc<Caches>, page_size: u32) -> Self {
        let mut share = Self {
            caches,
            page_bytes: u64::from(page_size.max(1)),
            requested: AtomicUsize::new(0),
            pages: AtomicUsize::new(0),
            is_active: AtomicBool::new(false),
            quarters: AtomicU64::new(0),
            statements: AtomicUsize::new(0),
        };
        *share.requested.get_mut() = share.pages_of_setting(DEFAULT_CACHE_SIZE.into());
        share
    }

    /// The size of the cache, in pages.
    pub fn pages(&self) -> usize {
        self.pages.load(Ordering::Relaxed)
    }

    /// What the cache can add to the memory of a statement, beyond a cache of the default size.
    pub fn extra_bytes(&self) -> u64 {
        (self.bytes(self.pages())).saturating_sub(WRITER_KIB as u64 * 1024)
    }

    /// Marks the session as active. Must be called before it runs a statement.
    pub fn wake(&self, connection: &Connection) {
        if !self.is_active.load(Ordering::Relaxed) {
            self.fit(connection, false);
        }
    }

    /// Checks the share of an active session that does not write. A released cache stays released.
    pub fn refit(&self, connection: &Connection) {
        if self.is_active.load(Ordering::Relaxed) {
            self.fit(connection, false);
        }
    }

    #[inline]
    pub fn enlarge(&self, connection: &Connection, growth: Growth, writes: bool) {
        if self.quarters.load(Ordering::Relaxed) != growth as u64 {
            self.quarters.store(growth as u64, Ordering::Relaxed);
            self.fit(connection, writes);
        }
    }

    /// Resizes the session's cache to its current share.
    pub fn fit(&self, connection: &Connection, writes: bool) {
        if !self.is_active.swap(true, Ordering::Relaxed) {
            self.caches.active.fetch_add(1, Ordering::Relaxed);
        }
        let mut requested = self.requested();
        let quarters = self.quarters.load(Ordering::Relaxed);
        if quarters > 0 && requested == self.pages_of_setting(DEFAULT_CACHE_SIZE.into()) {
            requested = requested.max(self.pages_in(self.caches.limit_bytes / 4 * quarters));
        }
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
        // Rounded to a power of two, so that it does not change whenever a session comes or goes.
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

    /// Empties the session's cache. The session must not be in a transaction.
    pub fn release(&self, connection: &Connection) {
        if !self.is_active.swap(false, Ordering::Relaxed) {
            return;
        }
        self.caches.active.fetch_sub(1, Ordering::Relaxed);
        // The engine never evicts the first page.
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

    /// The engine evicts the excess pages. If too many are pinned or dirty, it keeps the old size, and the end of the
    /// next statement tries again.
    fn resize(&self, connection: &Connection, pages: usize) {
        if let Err(error) = connection.get_pager().change_page_cache_size(pages) {
            log::debug!(error:%; "a session's page cache keeps its size");
        }
    }

    /// Requests a cache of this many pages, on a node with this much memory.
    pub fn request(&self, connection: &Connection, pages: usize, memory_bytes: u64) {
        self.requested
            .store(pages.max(MIN_PAGES), Ordering::Relaxed);
        let sort_bytes =
            (memory_bytes / SORT_FRACTION).clamp(*SORT_BYTES.start(), *SORT_BYTES.end());
        let sort_pages = self.requested().min(self.pages_in(sort_bytes));
        // A change makes the engine compile its statements again.
        if self.pages_for(connection.get_cache_size().into()) != sort_pages {
            connection.set_cache_size(i32::try_from(sort_pages).unwrap_or(i32::MAX));
        }
    }

    /// Returns `PRAGMA cache_size` in pages.
    pub fn requested(&self) -> usize {
        self.requested.load(Ordering::Relaxed)
    }

    /// Converts a value of `PRAGMA cache_size`.
    pub fn pages_of_setting(&self, cache_size: i64) -> usize {
        self.pages_for(cache_size).max(MIN_REQUESTED_PAGES)
    }

    /// A negative size is in KiB.
    fn pages_for(&self, cache_size: i64) -> usize {
        let size = usize::try_from(cache_size.unsigned_abs()).unwrap_or(usize::MAX);
        match cache_size {
            ..0 => self.pages_of(size.saturating_mul(1 << 10)),
            _ => size,
        }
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
