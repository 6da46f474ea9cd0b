//! Allocation and sorting that the host can refuse or interrupt.
//!
//! A collection whose size depends on an argument or on stored data grows only through this module, or after a call of
//! [`Store::reserve`].

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::VecDeque;

use crate::{Error, Result, Store, Value, ValueRef};

/// The number of bytes or tokens that a loop handles between two charges.
pub(crate) const STEP: usize = 4096;

/// A collection in one allocation.
pub(crate) trait Buffer {
    const ITEM_BYTES: usize;
    /// Returns the length and the capacity.
    fn extent(&self) -> (usize, usize);
    fn allocate(&mut self, additional: usize);
}

macro_rules! buffer {
    ($item:ty) => {
        const ITEM_BYTES: usize = size_of::<$item>();

        #[inline]
        fn extent(&self) -> (usize, usize) {
            (self.len(), self.capacity())
        }

        fn allocate(&mut self, additional: usize) {
            self.reserve_exact(additional);
        }
    };
}

impl<T> Buffer for Vec<T> {
    buffer!(T);
}

impl<T> Buffer for VecDeque<T> {
    buffer!(T);
}

impl Buffer for String {
    buffer!(u8);
}

/// Makes room for `additional` items.
#[inline(always)]
pub(crate) fn grow(store: &dyn Store, buffer: &mut impl Buffer, additional: usize) -> Result {
    let (length, capacity) = buffer.extent();
    if additional <= capacity - length {
        return Ok(());
    }
    reallocate(store, buffer, additional)
}

#[cold]
fn reallocate<B: Buffer>(store: &dyn Store, buffer: &mut B, additional: usize) -> Result {
    let (length, capacity) = buffer.extent();
    let wanted = length.saturating_add(additional).max(2 * capacity).max(4);
    store.reserve(wanted.saturating_mul(B::ITEM_BYTES))?;
    buffer.allocate(wanted - length);
    Ok(())
}

/// Returns an empty vector with room for `count` items.
pub(crate) fn vector<T>(store: &dyn Store, count: usize) -> Result<Vec<T>> {
    store.reserve(count.saturating_mul(size_of::<T>()))?;
    Ok(Vec::with_capacity(count))
}

#[inline(always)]
pub(crate) fn push<T>(store: &dyn Store, items: &mut Vec<T>, item: T) -> Result {
    grow(store, items, 1)?;
    items.push(item);
    Ok(())
}

#[inline]
pub(crate) fn extend<T: Copy>(store: &dyn Store, items: &mut Vec<T>, more: &[T]) -> Result {
    grow(store, items, more.len())?;
    items.extend_from_slice(more);
    Ok(())
}

pub(crate) fn copy<T: Copy>(store: &dyn Store, items: &[T]) -> Result<Vec<T>> {
    store.reserve(size_of_val(items))?;
    Ok(items.to_vec())
}

pub(crate) fn owned(store: &dyn Store, value: ValueRef<'_>) -> Result<Value> {
    store.reserve(value.payload())?;
    Ok(value.into())
}

/// Reads bytes as text. Fails if they are not valid UTF-8.
pub(crate) fn utf8<'a>(store: &dyn Store, bytes: &'a [u8]) -> Result<&'a str> {
    charge_bulk(store, bytes.len() / 16)?;
    str::from_utf8(bytes).map_err(|_| {
        Error::invalid(
            "a full-text query or excerpt has text that is not valid UTF-8: use the column itself, or convert the blob with hex()",
        )
    })
}

/// Returns a term as text, or as a blob if it is not valid UTF-8. A stemmer may have cut one of its characters.
pub(crate) fn term(store: &dyn Store, bytes: &[u8]) -> Result<Value> {
    charge_bulk(store, bytes.len() / 16)?;
    let value = str::from_utf8(bytes).map_or(ValueRef::Blob(bytes), ValueRef::Text);
    owned(store, value)
}

/// Converts like [`ValueRef::to_text`], but fails for a blob that is not valid UTF-8. NULL yields an empty string.
pub(crate) fn text<'a>(store: &dyn Store, value: ValueRef<'a>) -> Result<Cow<'a, str>> {
    match value {
        ValueRef::Blob(bytes) => utf8(store, bytes).map(Cow::Borrowed),
        other => Ok(other.to_text().unwrap_or_default()),
    }
}

/// Charges for a pass over `count` items, unless there are few. The caller's own charges must cover those.
#[inline(always)]
pub(crate) fn charge_bulk(store: &dyn Store, count: usize) -> Result {
    if count < 128 {
        return Ok(());
    }
    store.charge(count / 8)
}

/// Sorts in place, in steps that can be interrupted. The sort is not stable.
pub(crate) fn sort_by<T>(
    store: &dyn Store,
    items: &mut [T],
    compare: &impl Fn(&T, &T) -> Ordering,
) -> Result {
    /// Sorting this many items takes a few milliseconds.
    const AT_ONCE: usize = if cfg!(test) { 8 } else { 1 << 17 };
    let count = items.len();
    charge_bulk(store, count)?;
    if count <= AT_ONCE {
        items.sort_unstable_by(compare);
    } else if !items.is_sorted_by(|a, b| compare(a, b).is_le()) {
        let (lower, _, upper) = items.select_nth_unstable_by(count / 2, compare);
        sort_by(store, lower, compare)?;
        sort_by(store, upper, compare)?;
    }
    Ok(())
}

pub(crate) fn sort<T: Ord>(store: &dyn Store, items: &mut [T]) -> Result {
    sort_by(store, items, &|a: &T, b: &T| a.cmp(b))
}

/// Charges for a pass over a text.
pub(crate) struct Pace<'a> {
    pub store: &'a dyn Store,
    next: usize,
}

impl<'a> Pace<'a> {
    pub fn new(store: &'a dyn Store) -> Self {
        Self { store, next: STEP }
    }

    /// Records that the pass has reached a byte.
    #[inline(always)]
    pub fn reach(&mut self, at: usize) -> Result {
        if at < self.next {
            return Ok(());
        }
        let passed = at + STEP - std::mem::replace(&mut self.next, at + STEP);
        self.store.charge(passed / 4)
    }
}
