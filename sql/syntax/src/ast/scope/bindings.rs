//! Bindings: the names that one clause declares, each with a value.

use std::borrow::Cow;

/// A list of names with values. Lookup ignores case, and the first of two equal names wins.
pub struct Bindings<'a, T>(Vec<(Cow<'a, str>, T)>);

impl<T> Default for Bindings<'_, T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'a, T> Bindings<'a, T> {
    pub fn bind(&mut self, name: impl Into<Cow<'a, str>>, value: T) {
        self.0.push((name.into(), value));
    }

    pub fn get(&self, name: &str) -> Option<&T> {
        let found = self.0.iter().find(|(it, _)| it.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value)
    }

    /// Returns the values in the order in which they were bound.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.0.iter().map(|(_, value)| value)
    }

    pub(super) fn at_mut(&mut self, position: usize) -> Option<&mut T> {
        self.0.get_mut(position).map(|(_, value)| value)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}
