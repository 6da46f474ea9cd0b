//! `sqlite_compileoption_used(name)`: whether one of SQLite's compile-time options also holds for the engine.

use limbo_core::Value;

pub(crate) const USED: &str = "sqlite_compileoption_used";

/// The options that applications may rely on, as `PRAGMA compile_options` lists them.
pub const OPTIONS: [&str; 11] = [
    "ENABLE_DBSTAT_VTAB",
    "ENABLE_FTS3",
    "ENABLE_FTS3_PARENTHESIS",
    "ENABLE_FTS4",
    "ENABLE_FTS5",
    "ENABLE_JSON1",
    "ENABLE_MATH_FUNCTIONS",
    "ENABLE_RTREE",
    "OMIT_LOAD_EXTENSION",
    "OMIT_SHARED_CACHE",
    "THREADSAFE=1",
];

/// Returns NULL for NULL. The prefix `SQLITE_` and the option's value are optional.
pub(crate) fn is_used(name: &Value) -> Value {
    if matches!(name, Value::Null) {
        return Value::Null;
    }
    let name = name.to_string();
    let prefix = "SQLITE_";
    let name = match name.get(..prefix.len()) {
        Some(start) if start.eq_ignore_ascii_case(prefix) => &name[prefix.len()..],
        _ => &name,
    };
    let is_meant = |option: &&str| {
        let short = option.split('=').next().unwrap_or(option);
        [*option, short]
            .iter()
            .any(|option| option.eq_ignore_ascii_case(name))
    };
    Value::from_i64(i64::from(OPTIONS.iter().any(is_meant)))
}
