//! The compiled statements of a session that are found by their SQL.
//!
//! Many statements are never repeated, so only the last few new ones are kept. A statement that is repeated, even after
//! it was evicted, may stay among many more.

use std::collections::VecDeque;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use super::CachedStatement;

const MAX_STATEMENTS: usize = 256;
/// The number of statements that have not been repeated.
const MAX_NEW_STATEMENTS: usize = 32;
/// The number of evicted statements that are remembered.
const MAX_EVICTED: usize = 2 * MAX_STATEMENTS;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Cache {
    /// In least recently used order. A request looks up its statement several times, and finds it last by its address. An
    /// `LruCache` would hash the whole SQL each time.
    entries: VecDeque<(Arc<str>, Box<CachedStatement>)>,
    /// The hashes of the last evicted statements.
    evicted: VecDeque<u64>,
}

impl Cache {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    fn position(&self, sql: &str) -> Option<usize> {
        let is_it = |key: &str| std::ptr::eq(key, sql) || key == sql;
        self.entries.iter().rposition(|(key, _)| is_it(key))
    }

    /// Records a use of a statement, which makes the next lookups quick. Returns its key if it is cached.
    pub(super) fn touch(&mut self, sql: &str) -> Option<Arc<str>> {
        let (key, mut cached) = self.entries.remove(self.position(sql)?)?;
        cached.is_repeated = true;
        self.entries.push_back((Arc::clone(&key), cached));
        Some(key)
    }

    pub(super) fn get(&self, sql: &str) -> Option<&CachedStatement> {
        let (_, cached) = self.entries.get(self.position(sql)?)?;
        Some(cached)
    }

    pub(super) fn get_mut(&mut self, sql: &str) -> Option<&mut CachedStatement> {
        let (_, cached) = self.entries.get_mut(self.position(sql)?)?;
        Some(cached)
    }

    pub(super) fn take(&mut self, sql: &str) -> Option<Box<CachedStatement>> {
        let (_, cached) = self.entries.remove(self.position(sql)?)?;
        Some(cached)
    }

    /// Adds a statement that is not in the cache, unless it has no key.
    pub(super) fn put(&mut self, mut cached: Box<CachedStatement>) {
        let Some(key) = cached.key.clone() else {
            return;
        };
        cached.is_repeated = cached.is_repeated || self.evicted.contains(&hash(&key));
        if !cached.is_repeated {
            let entries = self.entries.iter().enumerate().rev();
            let mut new = entries.filter(|(_, (_, it))| !it.is_repeated);
            if let Some((position, _)) = new.nth(MAX_NEW_STATEMENTS - 1) {
                self.evict(position);
            }
        }
        if self.entries.len() >= MAX_STATEMENTS {
            self.evict_oldest();
        }
        self.entries.push_back((key, cached));
    }

    pub(super) fn evict_oldest(&mut self) {
        self.evict(0);
    }

    fn evict(&mut self, position: usize) {
        if self.evicted.len() >= MAX_EVICTED {
            self.evicted.pop_front();
        }
        let removed = self.entries.remove(position);
        self.evicted.extend(removed.map(|(key, _)| hash(&key)));
    }
}

pub(super) fn hash(text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}
