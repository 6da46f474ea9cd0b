//! Per-session PRAGMA settings.

use std::time::Duration;

use super::catalog;

/// The PRAGMA settings of a client that differ from those of a new session.
///
/// They belong to the client, and are [applied](crate::Session::apply_settings) to its new session when the session is
/// replaced.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    changed: Vec<(&'static str, i64)>,
    /// The last `data_version` that the client may have seen.
    pub(crate) data_version: Option<i64>,
}

/// A change of one setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) name: &'static str,
    pub(crate) value: i64,
}

impl Change {
    /// Returns whether the change sets the default value.
    pub(crate) fn is_default(&self) -> bool {
        catalog::default(self.name) == self.value
    }
}

impl Settings {
    /// Returns the busy timeout, if the client has set one.
    #[must_use]
    pub fn busy_timeout(&self) -> Option<Duration> {
        let found = self
            .changed
            .iter()
            .find(|(name, _)| *name == catalog::BUSY_TIMEOUT);
        let milliseconds = u64::try_from(found?.1).ok()?;
        Some(Duration::from_millis(milliseconds))
    }

    /// Returns whether any of the settings changes the behaviour of statements.
    #[must_use]
    pub fn affect_statements(&self) -> bool {
        self.changed
            .iter()
            .any(|(name, _)| catalog::affects_statements(name))
    }

    pub(crate) fn get(&self, name: &str) -> i64 {
        let mut changed = self.changed.iter();
        let found = changed.find(|(known, _)| *known == name);
        found.map_or_else(|| catalog::default(name), |(_, value)| *value)
    }

    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.get(name) != 0
    }

    pub(crate) fn set(&mut self, Change { name, value }: Change) {
        self.changed.retain(|(known, _)| *known != name);
        // A busy timeout of zero differs from none, which leaves the timeout to the node.
        if value != catalog::default(name) || name == catalog::BUSY_TIMEOUT {
            self.changed.push((name, value));
        }
    }

    /// Returns the changes, in order.
    pub(crate) fn changes(&self) -> impl Iterator<Item = Change> + '_ {
        let changed = self.changed.iter();
        changed.map(|(name, value)| Change {
            name,
            value: *value,
        })
    }
}
