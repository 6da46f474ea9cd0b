//! The catalog of PRAGMAs: the meaning of each, and the statement that the engine runs in its place.

use std::borrow::Cow;

use ferrolite_sql_runtime::context::settings::{
    BUSY_TIMEOUT, CASE_SENSITIVE_LIKE, Change, Kind, SETTINGS, Settings, WAL_AUTOCHECKPOINT,
};
use ferrolite_sql_runtime::error::Error;
use limbo_core::{Connection, Value};

use super::{Pragma, schema_functions};

const MMAP_SIZE: &str = "mmap_size";
const TEMP_STORE_DIRECTORY: &str = "temp_store_directory";
const DATA_VERSION: &str = "data_version";
const WAL_CHECKPOINT: &str = "wal_checkpoint";

/// A PRAGMA whose value is fixed for all sessions.
#[derive(Debug, Clone, Copy)]
struct Fixed {
    name: &'static str,
    /// The value that it returns.
    is: FixedValue,
    /// The values that a client may request, without effect. If the list is empty, it may request any.
    accepts: &'static [&'static str],
    /// Whether setting it also returns a row.
    reports: bool,
    /// Why it cannot be changed.
    why: &'static str,
}

/// The value of a fixed PRAGMA.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FixedValue {
    Number(i64),
    Text(&'static str),
    PageSize,
    /// No row.
    Nothing,
}

impl FixedValue {
    pub(super) fn to_value(self, connection: &Connection) -> Value {
        match self {
            Self::PageSize => Value::from_i64(connection.get_page_size().get().into()),
            Self::Number(number) => Value::from_i64(number),
            Self::Text(text) => Value::from_text(text),
            Self::Nothing => Value::Null,
        }
    }

    /// Returns a query that yields this value.
    fn select(self, name: &str) -> String {
        match self {
            Self::Number(number) => format!("SELECT {number} AS {name}"),
            Self::Text(text) => format!("SELECT '{text}' AS {name}"),
            Self::PageSize => format!("SELECT {name} FROM pragma_{name}"),
            Self::Nothing => format!("SELECT NULL AS {name} WHERE FALSE"),
        }
    }
}

const OFF: &[&str] = &["0", "off", "no", "false", "none"];

const FIXED: &[Fixed] = &[
    Fixed::ignored("auto_vacuum", FixedValue::Number(0)),
    Fixed {
        name: "encoding",
        is: FixedValue::Text("UTF-8"),
        accepts: &["utf-8", "utf8"],
        reports: false,
        why: "a cluster stores all text as UTF-8",
    },
    Fixed {
        name: "journal_mode",
        is: FixedValue::Text("wal"),
        accepts: &["wal", "delete", "truncate", "persist", "memory", "off"],
        reports: true,
        why: "the databases of a cluster are always in WAL mode",
    },
    Fixed::answered("locking_mode", FixedValue::Text("normal")),
    Fixed::answered(MMAP_SIZE, FixedValue::Number(0)),
    Fixed::answered("optimize", FixedValue::Nothing),
    Fixed::ignored("page_size", FixedValue::PageSize),
    Fixed {
        name: "secure_delete",
        is: FixedValue::Number(0),
        accepts: OFF,
        reports: true,
        why: "deleted data remains in the replicated log until it is compacted",
    },
    // Commits are always durable on a quorum.
    Fixed::ignored("synchronous", FixedValue::Number(2)),
    Fixed {
        name: TEMP_STORE_DIRECTORY,
        is: FixedValue::Nothing,
        accepts: &[""],
        reports: false,
        why: "a client cannot choose files on a node",
    },
];

/// The PRAGMAs that are passed to the engine.
const ENGINE_PRAGMAS: &[&str] = &[
    "application_id",
    "count_changes",
    "database_list",
    "freelist_count",
    "full_column_names",
    "function_list",
    "i_am_a_dummy",
    "integrity_check",
    "max_page_count",
    "page_count",
    "quick_check",
    "require_where",
    "schema_version",
    "short_column_names",
    "user_version",
];

/// The engine's PRAGMAs that change the results of statements when they are set.
const SESSION_PRAGMAS: &[&str] = &[
    "count_changes",
    "full_column_names",
    "i_am_a_dummy",
    "max_page_count",
    "require_where",
    "short_column_names",
];

/// Numbers that an application stores in the database header.
pub(crate) const IN_HEADER: [&str; 2] = ["application_id", "user_version"];

/// A PRAGMA that the engine does not know, so it returns nothing and has no effect.
pub const NOTHING: &str = "PRAGMA silence";

/// How a PRAGMA is executed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan<'a> {
    /// The statement that the engine compiles.
    pub text: Cow<'a, str>,
    /// The setting to change when the statement runs.
    pub change: Option<Change>,
    /// The statement only reports a value, which is cheap.
    pub reports: bool,
    /// The statement makes its session behave differently from a new one.
    pub is_session_specific: bool,
}

impl<'a> Plan<'a> {
    /// Plans the PRAGMA that `sql` begins with. `data_version` returns the session's counter of commits by other
    /// sessions.
    pub fn new(
        sql: &'a str,
        pragma: &Pragma<'_>,
        settings: &Settings,
        data_version: impl FnOnce() -> i64,
    ) -> Result<Self, Error> {
        let report = |text: String| Self {
            text: Cow::Owned(text),
            change: None,
            reports: true,
            is_session_specific: false,
        };
        let nothing = || report(NOTHING.to_owned());
        let name = pragma.name.to_ascii_lowercase();
        let value = pragma.plain_value();
        let value = value.as_deref();
        if let Some(fixed) = FIXED.iter().find(|fixed| fixed.name == name) {
            let Fixed { is, reports, .. } = fixed;
            let is_asked = value.is_none_or(|value| {
                let mut accepted = fixed.accepts.iter();
                fixed.accepts.is_empty() || accepted.any(|one| one.eq_ignore_ascii_case(value))
            });
            return match value {
                Some(_) if !is_asked => Err(fixed.refuse()),
                Some(_) if !reports => Ok(nothing()),
                _ => Ok(report(is.select(&name))),
            };
        }
        if let Some((known, _, kind)) = SETTINGS.iter().find(|(known, ..)| *known == name) {
            let shown = column(known);
            let Some(value) = value else {
                if *known == CASE_SENSITIVE_LIKE {
                    return Ok(nothing());
                }
                let is = settings.get(known);
                return Ok(report(format!("SELECT {is} AS {shown}")));
            };
            let value = match kind {
                Kind::Number(least) => number(value).max(*least),
                Kind::Size => number_i32(value).into(),
                Kind::Hint | Kind::Behavioral => is_on(value).into(),
                Kind::Choice(names) => (0..)
                    .zip(*names)
                    .find(|(nth, name)| {
                        name.eq_ignore_ascii_case(value) || *nth == number(value) && *nth > 0
                    })
                    .map_or(0, |(nth, _)| nth),
            };
            let answer = match kind {
                Kind::Number(_) => report(format!("SELECT {value} AS {shown}")),
                Kind::Hint | Kind::Behavioral | Kind::Size | Kind::Choice(_) => nothing(),
            };
            let change = Change { name: known, value };
            return Ok(Self {
                change: Some(change),
                is_session_specific: *kind == Kind::Behavioral && !change.is_default(),
                ..answer
            });
        }
        if name == DATA_VERSION {
            return Ok(report(format!("SELECT {} AS {name}", data_version())));
        }
        if name == WAL_CHECKPOINT {
            // A client never has to wait for a checkpoint.
            return Ok(report(
                "SELECT 0 AS busy, 0 AS log, 0 AS checkpointed".to_owned(),
            ));
        }
        if let Some(text) = schema_functions::select(&name, value, pragma.schema) {
            return Ok(report(text));
        }
        if ENGINE_PRAGMAS.contains(&name.as_str()) {
            let text = match value {
                Some(value) if IN_HEADER.contains(&name.as_str()) => {
                    let schema = super::qualifier(pragma.schema);
                    Cow::Owned(format!("PRAGMA {schema}{name} = {}", number_i32(value)))
                }
                _ => Cow::Borrowed(sql),
            };
            return Ok(Self {
                text,
                change: None,
                reports: false,
                is_session_specific: value.is_some() && SESSION_PRAGMAS.contains(&name.as_str()),
            });
        }
        Ok(nothing())
    }
}

impl Fixed {
    /// A PRAGMA that accepts any value, and then returns no row.
    const fn ignored(name: &'static str, is: FixedValue) -> Self {
        Self {
            name,
            is,
            accepts: &[],
            reports: false,
            why: "",
        }
    }

    /// A PRAGMA that accepts any value, and then returns its own.
    const fn answered(name: &'static str, is: FixedValue) -> Self {
        Self {
            reports: true,
            ..Self::ignored(name, is)
        }
    }

    fn refuse(&self) -> Error {
        let Self { name, why, .. } = self;
        Error::not_authorized(&format!("setting PRAGMA {name}"), why)
    }
}

/// Returns the names of all PRAGMAs in the catalog, which excludes the schema functions.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    let settings = SETTINGS.iter().map(|(name, ..)| *name);
    let fixed = FIXED.iter().map(|fixed| fixed.name);
    let others = ENGINE_PRAGMAS
        .iter()
        .copied()
        .chain([DATA_VERSION, WAL_CHECKPOINT]);
    settings.chain(fixed).chain(others)
}

/// Returns the PRAGMAs that are also table-valued functions, each with its column name and its fixed value, if any. As
/// in SQLite, some have no such function.
pub(super) fn shown() -> impl Iterator<Item = (&'static str, &'static str, Option<FixedValue>)> {
    let settings = SETTINGS.iter().map(|(name, ..)| (*name, None));
    let fixed = FIXED.iter().map(|fixed| (fixed.name, Some(fixed.is)));
    let all = settings
        .chain(fixed)
        .map(|(name, is)| (name, column(name), is));
    all.filter(|(name, ..)| {
        let without = [
            CASE_SENSITIVE_LIKE,
            MMAP_SIZE,
            TEMP_STORE_DIRECTORY,
            WAL_AUTOCHECKPOINT,
        ];
        !without.contains(name)
    })
}

/// Returns the name of the column that reports a setting.
fn column(name: &'static str) -> &'static str {
    if name == BUSY_TIMEOUT {
        "timeout"
    } else {
        name
    }
}

/// Parses a boolean as SQLite does.
fn is_on(value: &str) -> bool {
    let words = ["on", "yes", "true"];
    value.starts_with(|first: char| first.is_ascii_digit()) && number(value) & 0xff != 0
        || words.iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// Parses the integer at the start of a string as SQLite does.
fn number(value: &str) -> i64 {
    let digits = value.strip_prefix(['-', '+']).unwrap_or(value);
    let end = digits.find(|c: char| !c.is_ascii_digit());
    let digits = digits.get(..end.unwrap_or(digits.len())).unwrap_or("");
    let number = digits.parse().unwrap_or(0);
    if value.starts_with('-') {
        -number
    } else {
        number
    }
}

/// Parses a 32-bit integer as SQLite does: a value out of range is 0.
fn number_i32(value: &str) -> i32 {
    let digits = value
        .strip_prefix("0x")
        .or_else(|| value.strip_prefix("0X"));
    match digits {
        Some(digits) => i32::from_str_radix(digits, 16).unwrap_or(0),
        None => i32::try_from(number(value)).unwrap_or(0),
    }
}
