//! Values that a thread-local variable has for the duration of a call.

use std::cell::Cell;
use std::thread::LocalKey;

/// Restores the previous value when it is dropped, also when the engine panics.
pub(crate) struct Scoped<T: Default + 'static>(&'static LocalKey<Cell<T>>, T);

impl<T: Default> Scoped<T> {
    #[inline]
    pub(crate) fn set(variable: &'static LocalKey<Cell<T>>, value: T) -> Self {
        Self(variable, variable.replace(value))
    }
}

impl<T: Default> Drop for Scoped<T> {
    #[inline]
    fn drop(&mut self) {
        self.0.set(std::mem::take(&mut self.1));
    }
}
