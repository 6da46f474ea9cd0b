//! What C holds of an object: a number in the shape of a pointer, which no memory has.
//!
//! No number is given twice. So what C hands over is looked up, never followed, and an object that was destroyed, or never was, is told
//! from one that is there.

use std::collections::BTreeMap;
use std::ptr::without_provenance_mut;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::ffi::Opaque;

/// The first number. Those below look like mistakes to some runtimes, as Go's.
const FIRST: usize = 0x10000;
/// Pointers to objects are aligned, and so these are.
const STEP: usize = 16;

/// The objects of one kind that C holds.
#[derive(Debug)]
pub(crate) struct Handles<T> {
    registry: Mutex<Registry<T>>,
}

#[derive(Debug)]
struct Registry<T> {
    next: usize,
    objects: BTreeMap<usize, Arc<T>>,
}

impl<T> Handles<T> {
    pub(crate) const fn new() -> Self {
        Self {
            registry: Mutex::new(Registry {
                next: FIRST,
                objects: BTreeMap::new(),
            }),
        }
    }

    /// Keeps an object until it is [taken out](Self::remove).
    pub(crate) fn insert(&self, object: T) -> *mut Opaque {
        let mut registry = self.registry.lock();
        let number = registry.next;
        registry.next = number.wrapping_add(STEP);
        registry.objects.insert(number, Arc::new(object));
        without_provenance_mut(number)
    }

    pub(crate) fn get(&self, handle: *mut Opaque) -> Option<Arc<T>> {
        self.registry.lock().objects.get(&handle.addr()).cloned()
    }

    pub(crate) fn remove(&self, handle: *mut Opaque) -> Option<Arc<T>> {
        self.registry.lock().objects.remove(&handle.addr())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Protects: a handle that C keeps after it has destroyed the object does not lead to another one.
    #[test]
    fn a_number_is_never_given_twice() {
        let handles = Handles::new();
        let first = handles.insert("first");
        assert_eq!(handles.remove(first).as_deref(), Some(&"first"));
        let second = handles.insert("second");
        assert_eq!(handles.get(first), None);
        assert_eq!(handles.remove(first), None);
        assert_eq!(handles.get(std::ptr::null_mut()), None);
        assert_eq!(handles.get(second).as_deref(), Some(&"second"));
    }
}
