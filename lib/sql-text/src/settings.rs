//! The per-connection PRAGMAs that change the outcome of statements. Tuning hints such as `cache_size` do not.

/// The statements whose outcome depends on a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Affects {
    /// INSERT, UPDATE, DELETE, DROP and ALTER.
    Writes,
    /// Everything except PRAGMA and transaction control.
    Statements,
}

/// One of the [`SETTINGS`].
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    /// The name of the PRAGMA, in lowercase.
    pub name: &'static str,
    /// The state in a new session, if the setting is a flag.
    pub default: Option<bool>,
    /// The statements that depend on it.
    pub affects: Affects,
}

const fn setting(name: &'static str, default: Option<bool>, affects: Affects) -> Setting {
    Setting {
        name,
        default,
        affects,
    }
}

/// See the [module](self).
pub const SETTINGS: &[Setting] = &[
    setting("foreign_keys", Some(true), Affects::Writes),
    setting("defer_foreign_keys", Some(false), Affects::Writes),
    setting("count_changes", Some(false), Affects::Writes),
    setting("i_am_a_dummy", Some(false), Affects::Writes),
    setting("ignore_check_constraints", Some(false), Affects::Writes),
    setting("legacy_alter_table", Some(false), Affects::Writes),
    setting("recursive_triggers", Some(false), Affects::Writes),
    setting("require_where", Some(false), Affects::Writes),
    setting("writable_schema", Some(false), Affects::Writes),
    setting("busy_timeout", None, Affects::Statements),
    setting("case_sensitive_like", Some(false), Affects::Statements),
    setting("ferrolite_concurrent", None, Affects::Writes),
    setting(ForeignKeyActions::PRAGMA, None, Affects::Writes),
    setting("ferrolite_functions", None, Affects::Statements),
    setting("ferrolite_staleness", None, Affects::Statements),
    setting("full_column_names", Some(false), Affects::Statements),
    setting("max_page_count", None, Affects::Statements),
    setting("query_only", Some(false), Affects::Statements),
    setting("short_column_names", Some(true), Affects::Statements),
];

/// What a session does where a foreign key action would delete child rows or clear their keys. Setting `PRAGMA foreign_keys` selects
/// [`Run`](Self::Run).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ForeignKeyActions {
    /// The action runs.
    #[default]
    Run,
    /// The statement fails, because its client may expect foreign keys to be off.
    Refuse,
    /// The statement fails if it is a DROP TABLE.
    RefuseInDrop,
}

impl ForeignKeyActions {
    /// The PRAGMA that has this setting.
    pub const PRAGMA: &str = "ferrolite_foreign_key_actions";
    /// The values of the PRAGMA, in the order of the variants.
    pub const NAMES: &[&str] = &["run", "refuse", "refuse_in_drop"];
}

/// PRAGMAs that only read, with or without an argument.
pub const INSPECTING_PRAGMAS: [&str; 10] = [
    "foreign_key_check",
    "foreign_key_list",
    "index_info",
    "index_list",
    "index_xinfo",
    "integrity_check",
    "quick_check",
    "table_info",
    "table_list",
    "table_xinfo",
];
