//! A handle table. C receives integer ids in the form of pointers.
//!
//! Handles are looked up, never dereferenced, and never reused. A destroyed or invalid handle is therefore detected.

use std::collections::BTreeMap;
use std::ptr::without_provenance_mut;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::ffi::Opaque;

/// The first handle. Some runtimes, such as Go's, treat smaller pointers as invalid.
const FIRST: usize = 0x10000;
/// The distance between handles, which makes them look like aligned pointers.
const STEP: usize = 16;

/// The live objects of one type.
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

    /// Stores an object until it is [removed](Self::remove), and returns its handle.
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

    /// The handle of a destroyed object never refers to another object.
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
