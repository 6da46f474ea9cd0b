//! What a client has set for its session.

use std::time::Duration;

use super::catalog;

/// What a client has set for its session with PRAGMA, as far as it differs from what a new session has.
///
/// It belongs to the client. Where that gets another session, it [goes along](crate::Session::adopt).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    changed: Vec<(&'static str, i64)>,
    /// The last `data_version` that the client may have been told.
    pub(crate) data_version: Option<i64>,
}

/// A setting that is to be changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) name: &'static str,
    pub(crate) value: i64,
}

impl Change {
    /// Whether it sets what a new session has.
    pub(crate) fn is_default(&self) -> bool {
        catalog::default(self.name) == self.value
    }
}

impl Settings {
    /// How long the client's statements are to wait for others, if it has said so.
    #[must_use]
    pub fn busy_timeout(&self) -> Option<Duration> {
        let found = self
            .changed
            .iter()
            .find(|(name, _)| *name == catalog::BUSY_TIMEOUT);
        let milliseconds = u64::try_from(found?.1).ok()?;
        Some(Duration::from_millis(milliseconds))
    }

    /// Whether statements do something else for what was set.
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
        // To set no waiting at all is not to leave it to the node.
        if value != catalog::default(name) || name == catalog::BUSY_TIMEOUT {
            self.changed.push((name, value));
        }
    }

    /// What was set, in order.
    pub(crate) fn changes(&self) -> impl Iterator<Item = Change> + '_ {
        let changed = self.changed.iter();
        changed.map(|(name, value)| Change {
            name,
            value: *value,
        })
    }
}
