//! Bounded heap of sort keys for the [top-N sort](crate::optimizer::top_n_sort).

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use limbo_core::Value;

/// If more rows are requested, all rows are sorted.
const MAX_ROWS: usize = 10_000;

/// If a key is longer, all rows are sorted.
const MAX_KEY_BYTES: usize = 1_000;

/// The first N sort keys seen so far.
#[derive(Debug, Default)]
pub(crate) struct TopNKeys {
    keys: BinaryHeap<Key>,
    /// No row is filtered out.
    is_disabled: bool,
    is_full: bool,
}

/// A sort key. The key that sorts last is the greatest.
#[derive(Debug, PartialEq, Eq)]
struct Key {
    value: Value,
    descends: bool,
}

impl Key {
    fn order(&self, value: &Value) -> Ordering {
        let order = self.value.cmp(value);
        if self.descends {
            order.reverse()
        } else {
            order
        }
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        self.order(&other.value)
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl TopNKeys {
    pub(crate) fn may_be_in_top_n(&self, value: &Value) -> bool {
        let last = self.keys.peek().filter(|_| self.is_full);
        last.is_none_or(|last| last.order(value) != Ordering::Less)
    }

    pub(crate) fn note(&mut self, value: &Value, descends: bool, wanted: usize) {
        let bytes = match value {
            Value::Text(text) => text.as_str().len(),
            Value::Blob(blob) => blob.len(),
            _ => 0,
        };
        if self.is_disabled || wanted > MAX_ROWS || bytes > MAX_KEY_BYTES {
            *self = Self {
                is_disabled: true,
                ..Self::default()
            };
            return;
        }
        let last = self.keys.peek().filter(|_| self.is_full);
        if last.is_some_and(|last| last.order(value) != Ordering::Greater) {
            return;
        }
        self.keys.push(Key {
            value: value.clone(),
            descends,
        });
        if self.keys.len() > wanted {
            self.keys.pop();
        }
        self.is_full = self.keys.len() >= wanted;
    }
}
