//! What each PRAGMA means here, and what the engine is asked in its place.

use std::borrow::Cow;

use ferrolite_sql_text::literal;
use limbo_core::Value;

use super::settings::{Change, Settings};
use super::{Pragma, schema_functions};
use crate::error::Error;

pub(super) const BUSY_TIMEOUT: &str = "busy_timeout";
pub(crate) const CASE_SENSITIVE_LIKE: &str = "case_sensitive_like";
pub(crate) const DEFER_FOREIGN_KEYS: &str = "defer_foreign_keys";
pub(crate) const FOREIGN_KEYS: &str = "foreign_keys";
pub(crate) const IGNORE_CHECK_CONSTRAINTS: &str = "ignore_check_constraints";
pub(crate) const LEGACY_ALTER_TABLE: &str = "legacy_alter_table";
/// Off disables the rewrites that only make a query faster.
pub(crate) const OPTIMIZER: &str = "ferrolite_optimizer";
pub(crate) const QUERY_ONLY: &str = "query_only";
pub(crate) const RECURSIVE_TRIGGERS: &str = "recursive_triggers";
const MMAP_SIZE: &str = "mmap_size";
const TEMP_STORE_DIRECTORY: &str = "temp_store_directory";
const WAL_AUTOCHECKPOINT: &str = "wal_autocheckpoint";
const DATA_VERSION: &str = "data_version";
const WAL_CHECKPOINT: &str = "wal_checkpoint";

/// A kind of setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// On or off, and statements do something else for it.
    Matters,
    /// On or off, and about files, memory or speed alone.
    Hint,
    /// A number, which is told when it is set. It is no less than this.
    Number(i64),
    /// A hint that is one of these names, or its position among them.
    Choice(&'static [&'static str]),
}

/// What a client can set for itself: the name, what a new session has, and what kind it is of.
const SETTINGS: &[(&str, i64, Kind)] = &[
    ("analysis_limit", 0, Kind::Number(0)),
    ("automatic_index", 1, Kind::Hint),
    (BUSY_TIMEOUT, 0, Kind::Number(0)),
    ("cache_spill", 1, Kind::Hint),
    (CASE_SENSITIVE_LIKE, 0, Kind::Matters),
    ("cell_size_check", 0, Kind::Hint),
    ("checkpoint_fullfsync", 0, Kind::Hint),
    (DEFER_FOREIGN_KEYS, 0, Kind::Matters),
    ("empty_result_callbacks", 0, Kind::Hint),
    (OPTIMIZER, 1, Kind::Matters),
    (FOREIGN_KEYS, 1, Kind::Matters),
    ("fullfsync", 0, Kind::Hint),
    ("hard_heap_limit", 0, Kind::Number(0)),
    (IGNORE_CHECK_CONSTRAINTS, 0, Kind::Matters),
    ("journal_size_limit", -1, Kind::Number(-1)),
    (LEGACY_ALTER_TABLE, 0, Kind::Matters),
    (QUERY_ONLY, 0, Kind::Matters),
    ("read_uncommitted", 0, Kind::Hint),
    (RECURSIVE_TRIGGERS, 0, Kind::Matters),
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
];

/// What is the same for everybody, always.
#[derive(Debug, Clone, Copy)]
struct Always {
    name: &'static str,
    /// What it answers.
    is: Is,
    /// What it may be set to, because that is so. If there is nothing here, whatever is asked for is so.
    accepts: &'static [&'static str],
    /// Whether it answers when it is set, too.
    tells: bool,
    /// Why it cannot be another.
    why: &'static str,
}

/// The answer of one that is always the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Is {
    Number(i64),
    Text(&'static str),
    /// No row.
    Nothing,
}

impl Is {
    pub(super) fn to_value(self) -> Value {
        match self {
            Self::Number(number) => Value::from_i64(number),
            Self::Text(text) => Value::from_text(text),
            Self::Nothing => Value::Null,
        }
    }

    /// A query that answers so.
    fn select(self, name: &str) -> String {
        match self {
            Self::Number(number) => format!("SELECT {number} AS {name}"),
            Self::Text(text) => format!("SELECT '{text}' AS {name}"),
            Self::Nothing => format!("SELECT NULL AS {name} WHERE FALSE"),
        }
    }
}

const OFF: &[&str] = &["0", "off", "no", "false", "none"];

const ALWAYS: &[Always] = &[
    Always {
        name: "auto_vacuum",
        is: Is::Number(0),
        accepts: OFF,
        tells: false,
        why: "the file layout of a replicated database is fixed",
    },
    Always {
        name: "encoding",
        is: Is::Text("UTF-8"),
        accepts: &["utf-8", "utf8"],
        tells: false,
        why: "all texts of a cluster are in UTF-8",
    },
    Always {
        name: "journal_mode",
        is: Is::Text("wal"),
        accepts: &["wal"],
        tells: true,
        why: "the databases of a cluster are always in WAL mode",
    },
    Always {
        name: "locking_mode",
        is: Is::Text("normal"),
        accepts: &["normal"],
        tells: true,
        why: "the node arbitrates between writers",
    },
    Always {
        name: MMAP_SIZE,
        is: Is::Number(0),
        accepts: &[],
        tells: true,
        why: "",
    },
    Always {
        name: "page_size",
        is: Is::Number(4096),
        accepts: &["4096"],
        tells: false,
        why: "all databases of a cluster have one page size",
    },
    Always {
        name: "secure_delete",
        is: Is::Number(0),
        accepts: OFF,
        tells: true,
        why: "what was deleted stays in the log of the nodes for a while",
    },
    Always {
        name: "synchronous",
        is: Is::Number(2),
        accepts: &[],
        tells: false,
        why: "commits are always durable on a quorum",
    },
    Always {
        name: TEMP_STORE_DIRECTORY,
        is: Is::Nothing,
        accepts: &[""],
        tells: false,
        why: "a client cannot choose files on a node",
    },
    Always {
        name: "writable_schema",
        is: Is::Number(0),
        accepts: &["0", "off", "no", "false", "reset"],
        tells: false,
        why: "writing to the schema table is unsafe",
    },
];

/// What the engine answers by itself.
const ENGINES: &[&str] = &[
    "application_id",
    "cache_size",
    "count_changes",
    "database_list",
    "freelist_count",
    "full_column_names",
    "function_list",
    "i_am_a_dummy",
    "integrity_check",
    "max_page_count",
    "module_list",
    "page_count",
    "quick_check",
    "require_where",
    "schema_version",
    "short_column_names",
    "user_version",
];

/// Those of them that have statements answer otherwise when they are set.
const PERSONAL: &[&str] = &[
    "count_changes",
    "full_column_names",
    "i_am_a_dummy",
    "require_where",
    "short_column_names",
];

/// Numbers that an application keeps in the file.
const IN_HEADER: [&str; 2] = ["application_id", "user_version"];

/// To the engine this is a PRAGMA that it does not know: it tells nothing, and does nothing.
pub(crate) const NOTHING: &str = "PRAGMA silence";

/// What is to be done for a PRAGMA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Plan<'a> {
    /// What the engine is to compile.
    pub(crate) text: Cow<'a, str>,
    /// What is to be set when the statement runs.
    pub(crate) change: Option<Change>,
    /// It only tells something, which takes little.
    pub(crate) tells: bool,
    /// It makes the session another than those that know nothing of it.
    pub(crate) is_personal: bool,
}

impl<'a> Plan<'a> {
    /// For the PRAGMA that `sql` begins with. `data_version` says how often others have changed the database.
    pub(crate) fn new(
        sql: &'a str,
        pragma: &Pragma<'_>,
        settings: &Settings,
        data_version: impl FnOnce() -> i64,
    ) -> Result<Self, Error> {
        let tell = |text: String| Self {
            text: Cow::Owned(text),
            change: None,
            tells: true,
            is_personal: false,
        };
        let nothing = || tell(NOTHING.to_owned());
        let name = pragma.name.to_ascii_lowercase();
        let value = pragma.plain_value();
        let value = value.as_deref();
        if let Some(always) = ALWAYS.iter().find(|always| always.name == name) {
            let Always { is, tells, .. } = always;
            let is_asked = value.is_none_or(|value| {
                let mut accepted = always.accepts.iter();
                always.accepts.is_empty() || accepted.any(|one| one.eq_ignore_ascii_case(value))
            });
            return match value {
                Some(_) if !is_asked => Err(always.refuse()),
                Some(_) if !tells => Ok(nothing()),
                _ => Ok(tell(is.select(&name))),
            };
        }
        if let Some((known, _, kind)) = SETTINGS.iter().find(|(known, ..)| *known == name) {
            let shown = column(known);
            let Some(value) = value else {
                if *known == CASE_SENSITIVE_LIKE {
                    return Ok(nothing());
                }
                let is = settings.get(known);
                return Ok(tell(format!("SELECT {is} AS {shown}")));
            };
            let value = match kind {
                Kind::Number(least) => number(value).max(*least),
                Kind::Hint | Kind::Matters => is_on(value).into(),
                Kind::Choice(names) => (0..)
                    .zip(*names)
                    .find(|(nth, name)| {
                        name.eq_ignore_ascii_case(value) || *nth == number(value) && *nth > 0
                    })
                    .map_or(0, |(nth, _)| nth),
            };
            let answer = match kind {
                Kind::Number(_) => tell(format!("SELECT {value} AS {shown}")),
                Kind::Hint | Kind::Matters | Kind::Choice(_) => nothing(),
            };
            let change = Change { name: known, value };
            return Ok(Self {
                change: Some(change),
                is_personal: *kind == Kind::Matters && !change.is_default(),
                ..answer
            });
        }
        if name == DATA_VERSION {
            return Ok(tell(format!("SELECT {} AS {name}", data_version())));
        }
        if name == WAL_CHECKPOINT {
            // Nothing is left that a client would have to wait for.
            return Ok(tell(
                "SELECT 0 AS busy, 0 AS log, 0 AS checkpointed".to_owned(),
            ));
        }
        if let Some(text) = schema_functions::select(&name, value, pragma.schema) {
            return Ok(tell(text));
        }
        if ENGINES.contains(&name.as_str()) {
            let text = match value {
                Some(value) if IN_HEADER.contains(&name.as_str()) => {
                    let schema = pragma
                        .schema
                        .map(|schema| format!("{}.", literal::identifier(schema)));
                    let schema = schema.unwrap_or_default();
                    Cow::Owned(format!("PRAGMA {schema}{name} = {}", small_number(value)))
                }
                _ => Cow::Borrowed(sql),
            };
            return Ok(Self {
                text,
                change: None,
                tells: false,
                is_personal: value.is_some() && PERSONAL.contains(&name.as_str()),
            });
        }
        Ok(nothing())
    }
}

impl Always {
    fn refuse(&self) -> Error {
        let Self { name, why, .. } = self;
        Error::not_authorized(&format!("setting PRAGMA {name}"), why)
    }
}

/// All that are known here, but for those that are table functions.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    let settings = SETTINGS.iter().map(|(name, ..)| *name);
    let always = ALWAYS.iter().map(|always| always.name);
    let others = ENGINES
        .iter()
        .copied()
        .chain([DATA_VERSION, WAL_CHECKPOINT]);
    settings.chain(always).chain(others)
}

/// Those that are table functions as well: the name, that of the column, and what they always are. As in SQLite, some are not.
pub(super) fn shown() -> impl Iterator<Item = (&'static str, &'static str, Option<Is>)> {
    let settings = SETTINGS.iter().map(|(name, ..)| (*name, None));
    let always = ALWAYS.iter().map(|always| (always.name, Some(always.is)));
    let all = settings
        .chain(always)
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

/// What the column is called that tells of a setting.
fn column(name: &'static str) -> &'static str {
    if name == BUSY_TIMEOUT {
        "timeout"
    } else {
        name
    }
}

/// What a new session has.
pub(super) fn default(name: &str) -> i64 {
    let mut settings = SETTINGS.iter();
    let known = settings.find(|(known, ..)| *known == name);
    known.map_or(0, |(_, default, _)| *default)
}

/// Whether statements do something else for a setting.
pub(super) fn matters(name: &str) -> bool {
    let mut settings = SETTINGS.iter();
    settings.any(|(known, _, kind)| *known == name && *kind == Kind::Matters)
}

/// What SQLite takes for on.
fn is_on(value: &str) -> bool {
    let words = ["on", "yes", "true"];
    value.starts_with(|first: char| first.is_ascii_digit()) && number(value) & 0xff != 0
        || words.iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// The whole number that a text begins with, as SQLite reads one.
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

/// A number of 32 bits as SQLite reads one: what is too large is 0.
fn small_number(value: &str) -> i32 {
    let digits = value
        .strip_prefix("0x")
        .or_else(|| value.strip_prefix("0X"));
    match digits {
        Some(digits) => i32::from_str_radix(digits, 16).unwrap_or(0),
        None => i32::try_from(number(value)).unwrap_or(0),
    }
}
