//! `sqlite_compileoption_used(name)`: whether an option that SQLite is built with holds for the engine, too.

use limbo_core::Value;

pub(super) const USED: &str = "sqlite_compileoption_used";

/// What programs may rely on.
const OPTIONS: &[&str] = &["ENABLE_JSON1", "ENABLE_MATH_FUNCTIONS", "THREADSAFE=1"];

/// NULL is no name. `SQLITE_` may stand in front, and a value may be left out.
pub(super) fn is_used(name: &Value) -> Value {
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
