//! Catalog of the functions that stock SQLite can evaluate in a CHECK constraint, a generated column or an index.

use std::ops::RangeInclusive;

const VARIADIC: usize = usize::MAX;

/// Deterministic scalar functions, by their number of arguments. `regexp` and `soundex` are part of the `sqlite3` shell.
const DETERMINISTIC: [(RangeInclusive<usize>, &str); 9] = [
    (0..=0, "pi"),
    (
        1..=1,
        "abs acos acosh asin asinh atan atanh ceil ceiling cos cosh degrees exp floor hex json json_error_position json_quote \
         jsonb length likely ln log10 log2 lower octet_length quote radians sign sin sinh soundex sqrt subtype tan tanh trunc \
         typeof unicode unistr unistr_quote unlikely upper zeroblob",
    ),
    (
        1..=2,
        "json_array_length json_pretty json_type json_valid log ltrim round rtrim trim unhex",
    ),
    (
        2..=2,
        "atan2 glob ifnull instr json_patch jsonb_patch likelihood mod nullif pow power regexp timediff",
    ),
    (2..=3, "like substr substring"),
    (3..=3, "replace"),
    (1..=VARIADIC, "concat"),
    (2..=VARIADIC, "coalesce concat_ws if iif max min"),
    (
        0..=VARIADIC,
        "char date datetime format json_array json_extract json_insert json_object json_remove json_replace json_set jsonb_array \
         jsonb_extract jsonb_insert jsonb_object jsonb_remove jsonb_replace jsonb_set julianday printf strftime time unixepoch",
    ),
];

const VOLATILE: [(RangeInclusive<usize>, &str); 2] = [
    (
        0..=0,
        "changes last_insert_rowid random sqlite_source_id sqlite_version total_changes",
    ),
    (
        1..=1,
        "randomblob sqlite_compileoption_get sqlite_compileoption_used",
    ),
];

const AGGREGATES: &str = "avg count group_concat json_group_array json_group_object jsonb_group_array jsonb_group_object max \
                          median min percentile percentile_cont percentile_disc string_agg sum total";
const WINDOW: &str = "cume_dist dense_rank first_value lag last_value lead nth_value ntile percent_rank rank row_number";

/// How SQLite classifies a function call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Call {
    Deterministic,
    Volatile,
    Aggregate,
    Window,
    WrongArguments,
    Unknown,
}

pub(super) fn classify(name: &str, arguments: usize) -> Call {
    let is_in = |names: &str| names.split(' ').any(|one| one.eq_ignore_ascii_case(name));
    let deterministic = DETERMINISTIC.map(|(takes, names)| (takes, names, Call::Deterministic));
    let volatile = VOLATILE.map(|(takes, names)| (takes, names, Call::Volatile));
    let mut scalars = deterministic.into_iter().chain(volatile);
    match scalars.find(|(_, names, _)| is_in(names)) {
        Some((takes, _, call)) if takes.contains(&arguments) => call,
        _ if is_in(AGGREGATES) => Call::Aggregate,
        _ if is_in(WINDOW) => Call::Window,
        Some(_) => Call::WrongArguments,
        None => Call::Unknown,
    }
}
