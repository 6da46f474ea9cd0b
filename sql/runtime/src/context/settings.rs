//! Per-session PRAGMA settings.

use std::time::Duration;

use ferrolite_sql_text::settings::ForeignKeyActions;

use crate::engine::page_caches::DEFAULT_CACHE_SIZE;

/// The PRAGMA settings of a client that differ from those of a new session.
///
/// They belong to the client, and are applied to its new session when the session is
/// replaced.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    changed: Vec<(&'static str, i64)>,
    /// The last `data_version` that the client may have seen.
    #[doc(hidden)]
    pub data_version: Option<i64>,
}

/// A change of one setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    pub name: &'static str,
    pub value: i64,
}

impl Change {
    /// Returns whether the change sets the default value.
    pub fn is_default(&self) -> bool {
        default(self.name) == self.value
    }
}

impl Settings {
    /// Returns the busy timeout, if the client has set one.
    #[must_use]
    pub fn busy_timeout(&self) -> Option<Duration> {
        let found = self.changed.iter().find(|(name, _)| *name == BUSY_TIMEOUT);
        let milliseconds = u64::try_from(found?.1).ok()?;
        Some(Duration::from_millis(milliseconds))
    }

    /// Returns which foreign key actions the client's statements may run.
    #[must_use]
    pub fn foreign_key_actions(&self) -> ForeignKeyActions {
        let mut changed = self.changed.iter();
        match changed.find(|(name, _)| *name == ForeignKeyActions::PRAGMA) {
            None => ForeignKeyActions::Run,
            Some((_, value)) if *value == ForeignKeyActions::RefuseInDrop as i64 => {
                ForeignKeyActions::RefuseInDrop
            }
            Some(_) => ForeignKeyActions::Refuse,
        }
    }

    /// Sets which foreign key actions the client's statements may run.
    pub fn set_foreign_key_actions(&mut self, actions: ForeignKeyActions) {
        if actions != self.foreign_key_actions() {
            self.set(Change {
                name: ForeignKeyActions::PRAGMA,
                value: actions as i64,
            });
        }
    }

    /// Returns whether any of the settings changes the behaviour of statements.
    #[must_use]
    pub fn affect_statements(&self) -> bool {
        self.changed
            .iter()
            .any(|(name, _)| affects_statements(name))
    }

    #[doc(hidden)]
    pub fn get(&self, name: &str) -> i64 {
        let mut changed = self.changed.iter();
        let found = changed.find(|(known, _)| *known == name);
        found.map_or_else(|| default(name), |(_, value)| *value)
    }

    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.get(name) != 0
    }

    pub(crate) fn set(&mut self, Change { name, value }: Change) {
        self.changed.retain(|(known, _)| *known != name);
        // A busy timeout of zero differs from none, which leaves the timeout to the node.
        if value != default(name) || name == BUSY_TIMEOUT {
            self.changed.push((name, value));
        }
    }

    /// Returns the changes, in order.
    #[doc(hidden)]
    pub fn changes(&self) -> impl Iterator<Item = Change> + '_ {
        let changed = self.changed.iter();
        changed.map(|(name, value)| Change {
            name,
            value: *value,
        })
    }
}

pub const BUSY_TIMEOUT: &str = "busy_timeout";

/// In pages, or in KiB if it is negative.
pub const CACHE_SIZE: &str = "cache_size";

pub const CASE_SENSITIVE_LIKE: &str = "case_sensitive_like";

pub const DEFER_FOREIGN_KEYS: &str = "defer_foreign_keys";

pub const FOREIGN_KEYS: &str = "foreign_keys";

pub const IGNORE_CHECK_CONSTRAINTS: &str = "ignore_check_constraints";

pub const LEGACY_ALTER_TABLE: &str = "legacy_alter_table";

/// Off disables the rewrites that only make a query faster.
pub const OPTIMIZER: &str = "ferrolite_optimizer";

pub const QUERY_ONLY: &str = "query_only";

pub const RECURSIVE_TRIGGERS: &str = "recursive_triggers";

pub const WAL_AUTOCHECKPOINT: &str = "wal_autocheckpoint";

/// Allows only the INSERT with which a dump adds a virtual table to `sqlite_schema`.
pub const WRITABLE_SCHEMA: &str = "writable_schema";

/// A kind of setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A boolean that changes the behaviour of statements.
    Behavioral,
    /// A boolean that concerns only files, memory or speed.
    Hint,
    /// A number with this minimum. Setting it returns the new value.
    Number(i64),
    /// A hint that is a 32-bit number.
    Size,
    /// One of these names, or its position among them.
    Choice(&'static [&'static str]),
}

/// The per-session settings: name, default and kind.
pub const SETTINGS: &[(&str, i64, Kind)] = &[
    ("analysis_limit", 0, Kind::Number(0)),
    ("automatic_index", 1, Kind::Hint),
    (BUSY_TIMEOUT, 0, Kind::Number(0)),
    (CACHE_SIZE, DEFAULT_CACHE_SIZE as i64, Kind::Size),
    ("cache_spill", 1, Kind::Hint),
    (CASE_SENSITIVE_LIKE, 0, Kind::Behavioral),
    ("cell_size_check", 0, Kind::Hint),
    ("checkpoint_fullfsync", 0, Kind::Hint),
    (DEFER_FOREIGN_KEYS, 0, Kind::Behavioral),
    ("empty_result_callbacks", 0, Kind::Hint),
    // It makes no session private: a shared session leaves the statements with such actions to their client.
    (
        ForeignKeyActions::PRAGMA,
        0,
        Kind::Choice(ForeignKeyActions::NAMES),
    ),
    (OPTIMIZER, 1, Kind::Behavioral),
    (FOREIGN_KEYS, 1, Kind::Behavioral),
    ("fullfsync", 0, Kind::Hint),
    ("hard_heap_limit", 0, Kind::Number(0)),
    (IGNORE_CHECK_CONSTRAINTS, 0, Kind::Behavioral),
    ("journal_size_limit", -1, Kind::Number(-1)),
    (LEGACY_ALTER_TABLE, 0, Kind::Behavioral),
    (QUERY_ONLY, 0, Kind::Behavioral),
    ("read_uncommitted", 0, Kind::Hint),
    (RECURSIVE_TRIGGERS, 0, Kind::Behavioral),
    ("reverse_unordered_selects", 0, Kind::Hint),
    ("soft_heap_limit", 0, Kind::Number(0)),
    (
        "temp_store",
        0,
        Kind::Choice(&["default", "file", "memory"]),
    ),
    ("threads", 0, Kind::Number(0)),
    ("trusted_schema", 1, Kind::Hint),
    (WAL_AUTOCHECKPOINT, 1000, Kind::Number(0)),
    (WRITABLE_SCHEMA, 0, Kind::Behavioral),
];

/// Returns the value of a setting in a new session.
pub fn default(name: &str) -> i64 {
    let mut settings = SETTINGS.iter();
    let known = settings.find(|(known, ..)| *known == name);
    known.map_or(0, |(_, default, _)| *default)
}

/// Returns whether a setting changes the behaviour of statements.
pub(crate) fn affects_statements(name: &str) -> bool {
    let mut settings = SETTINGS.iter();
    settings.any(|(known, _, kind)| *known == name && *kind == Kind::Behavioral)
}
