//! The engine's functions that a statement may call, and how each is kept within the statement's budget.
//!
//! A built-in function that is not listed here does not exist. A test compares the lists with the engine's, so that a function of a newer
//! engine has to be classified.

use std::cmp::Ordering;

use ferrolite_search::vector::{Metric, VectorType};
use limbo_core::{Connection, Value};

use super::arguments::{Arguments, Result, admit_growth};
use super::extensions::{self, vectors};
use super::json::{self, BINARY, Mode, TEXT};
use super::{search, strings};
use Guard::{Accumulated, Admitted, Bounded, Checked, Counted, Replaced, Swapped, Volatile};

/// An implementation that admits its result before it allocates. The size of the result is checked again afterwards.
pub(crate) type Run = fn(&Connection, Arguments<'_>) -> Result<Value>;
/// A check of the arguments of a call that the engine then makes.
pub(crate) type Admit = fn(Arguments<'_>) -> Result;

#[derive(Clone, Copy)]
pub(crate) enum Guard {
    /// The result is short or no longer than an argument, and the run time is linear.
    Bounded,
    /// As `Bounded`, with the least and most arguments. The engine does not count them, and panics if one is missing.
    Counted(usize, usize),
    /// The result is a few bytes for each argument or column, and is checked after the call.
    Checked,
    /// The result is admitted before the call, and its exact size is checked afterwards.
    Admitted(Admit),
    /// The compiled call is swapped for a replacement, which does not copy the arguments.
    Swapped(Run),
    /// As `Swapped`, for a vector distance, whose replacement [depends on the program](vectors::summation).
    Distance(Metric),
    /// The name resolves to a replacement, with the minimum and maximum number of arguments. That also holds in
    /// programs that are not patched, so this is for functions that can produce any size from short arguments, and for
    /// those that the engine gets wrong.
    Replaced(Run, usize, usize),
    /// As `Replaced`, for a function that is not deterministic.
    Volatile(Run, usize, usize),
    /// An aggregate whose result grows with each row. It is checked after each.
    Accumulated,
}

const ANY: usize = usize::MAX;

/// Sorted by name.
#[rustfmt::skip]
const GUARDED: &[(&str, Guard)] = &[
    ("->", Admitted(json::admit_selected)),
    ("->>", Admitted(json::admit_selected)),
    ("array_agg", Accumulated),
    ("array_append", Admitted(extensions::admit_arrays)),
    ("array_cat", Admitted(extensions::admit_arrays)),
    ("array_contains", Admitted(extensions::admit_arrays)),
    ("array_contains_all", Admitted(extensions::admit_arrays)),
    ("array_length", Admitted(extensions::admit_array_dimension)),
    ("array_overlap", Admitted(extensions::admit_arrays)),
    ("array_overlaps", Admitted(extensions::admit_arrays)),
    ("array_position", Admitted(extensions::admit_arrays)),
    ("array_prepend", Admitted(extensions::admit_arrays)),
    ("array_remove", Admitted(extensions::admit_arrays)),
    ("array_slice", Admitted(extensions::admit_arrays)),
    ("array_to_string", Admitted(extensions::admit_array_text)),
    ("array_upper", Admitted(extensions::admit_array_dimension)),
    ("bin_record_json_object", Admitted(admit_growth::<6>)),
    ("btrim", Swapped(search::trim::<true, true>)),
    ("char", Swapped(strings::char)),
    ("chr", Swapped(strings::char)),
    ("concat", Swapped(strings::concat)),
    ("concat_ws", Replaced(strings::concat_ws, 2, ANY)),
    ("currval", Counted(1, 1)),
    ("format", Replaced(strings::printf, 0, ANY)),
    ("get_byte", Counted(2, 2)),
    ("glob", Swapped(search::glob)),
    ("group_concat", Accumulated),
    ("hex", Replaced(strings::hex, 1, 1)),
    ("instr", Swapped(search::instr)),
    ("json", Admitted(json::admit_rendered)),
    ("json_array", Swapped(json::array::<TEXT>)),
    ("json_array_length", Admitted(json::admit_paths)),
    ("json_extract", Admitted(json::admit_extract::<TEXT>)),
    ("json_group_array", Accumulated),
    ("json_group_object", Accumulated),
    ("json_insert", Replaced(|_, it| json::write(it, Mode::Insert, TEXT), 0, ANY)),
    ("json_object", Swapped(json::object::<TEXT>)),
    ("json_patch", Replaced(json::patch::<TEXT>, 2, 2)),
    ("json_pretty", Replaced(json::pretty, 1, 2)),
    ("json_quote", Swapped(json::quote)),
    ("json_remove", Replaced(json::remove::<TEXT>, 0, ANY)),
    ("json_replace", Replaced(|_, it| json::write(it, Mode::Replace, TEXT), 0, ANY)),
    ("json_set", Replaced(|_, it| json::write(it, Mode::Set, TEXT), 0, ANY)),
    ("json_type", Admitted(json::admit_paths)),
    ("json_valid", Replaced(json::valid, 1, 2)),
    ("jsonb", Admitted(json::admit_parsed)),
    ("jsonb_array", Swapped(json::array::<BINARY>)),
    ("jsonb_extract", Admitted(json::admit_extract::<BINARY>)),
    ("jsonb_group_array", Accumulated),
    ("jsonb_group_object", Accumulated),
    ("jsonb_insert", Replaced(|_, it| json::write(it, Mode::Insert, BINARY), 0, ANY)),
    ("jsonb_object", Swapped(json::object::<BINARY>)),
    ("jsonb_patch", Replaced(json::patch::<BINARY>, 2, 2)),
    ("jsonb_remove", Replaced(json::remove::<BINARY>, 0, ANY)),
    ("jsonb_replace", Replaced(|_, it| json::write(it, Mode::Replace, BINARY), 0, ANY)),
    ("jsonb_set", Replaced(|_, it| json::write(it, Mode::Set, BINARY), 0, ANY)),
    ("like", Swapped(search::like)),
    ("lower", Swapped(strings::lower)),
    ("lpad", Replaced(strings::lpad, 2, 3)),
    ("ltrim", Swapped(search::trim::<true, false>)),
    ("make_date", Admitted(extensions::admit_time_fields)),
    ("make_timestamp", Admitted(extensions::admit_time_fields)),
    ("nextval", Counted(1, 1)),
    ("numeric_add", Admitted(extensions::admit_decimals)),
    ("numeric_decode", Admitted(extensions::admit_decimals)),
    ("numeric_div", Admitted(extensions::admit_decimals)),
    ("numeric_encode", Admitted(extensions::admit_decimals)),
    ("numeric_eq", Admitted(extensions::admit_decimals)),
    ("numeric_lt", Admitted(extensions::admit_decimals)),
    ("numeric_mul", Admitted(extensions::admit_decimals)),
    ("numeric_sub", Admitted(extensions::admit_decimals)),
    ("printf", Replaced(strings::printf, 0, ANY)),
    ("quote", Replaced(strings::quote, 1, 1)),
    ("randomblob", Volatile(strings::randomblob, 1, 1)),
    ("regexp", Swapped(search::regexp::run)),
    ("repeat", Replaced(strings::repeat, 2, 2)),
    ("replace", Replaced(strings::replace, 3, 3)),
    ("reverse", Admitted(strings::admit_text)),
    ("rpad", Replaced(strings::rpad, 2, 3)),
    ("rtrim", Swapped(search::trim::<false, true>)),
    ("sequence_watermark_experimental", Admitted(extensions::admit_sequence)),
    ("set_byte", Counted(3, 3)),
    ("setval", Counted(2, 3)),
    ("strftime", Admitted(strings::admit_strftime)),
    ("string_agg", Accumulated),
    ("string_reverse", Admitted(strings::admit_text)),
    ("string_to_array", Admitted(extensions::admit_arrays)),
    ("strpos", Swapped(search::instr)),
    ("table_columns_json_array", Checked),
    ("time_add", Admitted(extensions::admit_time)),
    ("time_add_date", Admitted(extensions::admit_time_offsets)),
    ("time_after", Admitted(extensions::admit_time)),
    ("time_before", Admitted(extensions::admit_time)),
    ("time_compare", Admitted(extensions::admit_time)),
    ("time_date", Admitted(extensions::admit_time_fields)),
    ("time_equal", Admitted(extensions::admit_time)),
    ("time_fmt_date", Admitted(extensions::admit_time)),
    ("time_fmt_datetime", Admitted(extensions::admit_time)),
    ("time_fmt_iso", Admitted(extensions::admit_time)),
    ("time_fmt_time", Admitted(extensions::admit_time)),
    ("time_get", Admitted(extensions::admit_time)),
    ("time_get_day", Admitted(extensions::admit_time)),
    ("time_get_hour", Admitted(extensions::admit_time)),
    ("time_get_isoweek", Admitted(extensions::admit_time)),
    ("time_get_isoyear", Admitted(extensions::admit_time)),
    ("time_get_minute", Admitted(extensions::admit_time)),
    ("time_get_month", Admitted(extensions::admit_time)),
    ("time_get_nano", Admitted(extensions::admit_time)),
    ("time_get_second", Admitted(extensions::admit_time)),
    ("time_get_weekday", Admitted(extensions::admit_time)),
    ("time_get_year", Admitted(extensions::admit_time)),
    ("time_get_yearday", Admitted(extensions::admit_time)),
    ("time_round", Admitted(extensions::admit_time)),
    ("time_since", Admitted(extensions::admit_time)),
    ("time_sub", Admitted(extensions::admit_time)),
    ("time_to_micro", Admitted(extensions::admit_time)),
    ("time_to_milli", Admitted(extensions::admit_time)),
    ("time_to_nano", Admitted(extensions::admit_time)),
    ("time_to_unix", Admitted(extensions::admit_time)),
    ("time_trunc", Admitted(extensions::admit_time)),
    ("time_until", Admitted(extensions::admit_time)),
    ("trim", Swapped(search::trim::<true, true>)),
    ("unhex", Swapped(search::unhex)),
    ("unistr", Admitted(admit_growth::<3>)),
    ("unistr_quote", Replaced(strings::unistr_quote, 1, 1)),
    ("upper", Swapped(strings::upper)),
    ("vector", Swapped(|_, it| vectors::convert(it, VectorType::Float32))),
    ("vector16", Replaced(|_, it| vectors::convert(it, VectorType::Float16), 1, 1)),
    ("vector1bit", Swapped(|_, it| vectors::convert(it, VectorType::Bit))),
    ("vector32", Swapped(|_, it| vectors::convert(it, VectorType::Float32))),
    ("vector32_sparse", Admitted(extensions::admit_sparse)),
    ("vector64", Swapped(|_, it| vectors::convert(it, VectorType::Float64))),
    ("vector8", Swapped(|_, it| vectors::convert(it, VectorType::Float8))),
    ("vector_concat", Admitted(|it| vectors::admit_copy(it).and(admit_growth::<1>(it)))),
    ("vector_distance_cos", Guard::Distance(Metric::Cosine)),
    ("vector_distance_dot", Guard::Distance(Metric::Dot)),
    ("vector_distance_jaccard", Swapped(vectors::jaccard)),
    ("vector_distance_l2", Guard::Distance(Metric::L2)),
    ("vector_extract", Swapped(vectors::extract)),
    ("vector_slice", Admitted(vectors::admit_copy)),
    ("vectorb16", Replaced(|_, it| vectors::convert(it, VectorType::BFloat16), 1, 1)),
    ("zeroblob", Replaced(strings::zeroblob, 1, 1)),
];

/// The functions that are [`Bounded`], sorted by name. Some aggregates among them keep their rows, which the statement's memory limit covers.
#[rustfmt::skip]
const BOUNDED: &[&str] = &[
    "abs", "acos", "acosh", "array", "array_element", "array_set_element", "asin", "asinh", "atan", "atan2", "atanh", "avg",
    "boolean_to_int", "ceil", "ceiling", "changes", "char_length", "character_length", "coalesce", "conn_txn_id", "cos", "cosh",
    "count", "cume_dist", "date", "date_minus", "date_plus", "datetime", "degrees", "dense_rank", "dur_h", "dur_m",
    "dur_ms", "dur_ns", "dur_s", "dur_us", "exp", "first_value", "floor", "gcd", "gen_random_uuid", "if", "ifnull", "iif",
    "int_to_boolean", "is_autocommit", "json_error_position", "julianday", "lag", "last_insert_rowid", "last_value",
    "lcm", "lead", "length", "likelihood", "likely", "ln", "load_extension", "log", "log10", "log2", "max", "median", "min", "mod",
    "nth_value", "ntile", "nullif", "octet_length", "percent_rank", "percentile", "percentile_cont", "percentile_disc",
    "pi", "pow", "power", "radians", "random", "rank", "round", "row_number",
    "sign", "sin", "sinh", "soundex", "sqlite_source_id", "sqlite_version", "sqrt", "stddev", "struct_extract", "struct_pack",
    "substr", "substring", "subtype", "sum", "tan", "tanh", "time", "time_micro", "time_milli", "time_nano", "time_now", "time_parse",
    "time_unix", "timediff", "to_timestamp", "total", "total_changes", "trunc", "turso_version", "typeof", "unicode", "union_extract",
    "union_tag", "union_value", "unixepoch", "unlikely", "uuid4", "uuid4_str", "uuid7", "uuid7_str", "uuid7_timestamp_ms",
    "uuid_blob", "uuid_str", "validate_ipaddr",
];

/// Looks up a function in any case. Returns its name in lowercase, and its guard.
pub(crate) fn find(name: &str) -> Option<(&'static str, Guard)> {
    let compare = |known: &str| -> Ordering {
        known
            .bytes()
            .cmp(name.bytes().map(|byte| byte.to_ascii_lowercase()))
    };
    if let Ok(index) = GUARDED.binary_search_by(|(known, _)| compare(known)) {
        return GUARDED.get(index).copied();
    }
    let index = BOUNDED.binary_search_by(|known| compare(known)).ok()?;
    Some((BOUNDED.get(index)?, Bounded))
}

/// Whether a statement may call the engine's function of this name.
pub fn exists(name: &str) -> bool {
    find(name).is_some()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::Arc;

    use limbo_core::{Database, MemoryIO, OpenFlags, OpenOptions, SqliteDialect};

    use super::*;

    #[test]
    fn lists_are_sorted_and_disjoint() {
        assert!(GUARDED.is_sorted_by(|a, b| a.0 < b.0));
        assert!(BOUNDED.is_sorted_by(|a, b| a < b));
        assert!(GUARDED.iter().all(|(name, _)| !BOUNDED.contains(name)));
    }

    /// A newer engine cannot expose a function without a guard.
    #[test]
    fn every_function_of_the_engine_is_classified() {
        let options = OpenOptions::new(Arc::new(SqliteDialect)).flags(OpenFlags::Create);
        let engine = Database::do_open(Arc::new(MemoryIO::new()), ":memory:", options).unwrap();
        let mut listed = engine
            .connect(limbo_core::ConnectOpts::new())
            .unwrap()
            .prepare("PRAGMA function_list")
            .unwrap();
        let rows = listed.run_collect_rows().unwrap();
        assert!(rows.len() > 200);
        for row in rows {
            let name = row.first().unwrap().to_string();
            assert_eq!(exists(&name), !name.starts_with("test_"), "{name}");
        }
    }

    /// An alias, which the engine compiles to a call of another name, cannot bypass the limits.
    #[test]
    fn aliases_have_the_guard_of_their_function() {
        for name in GUARDED.iter().map(|(name, _)| name).chain(BOUNDED) {
            let Ok(Some(function)) = limbo_core::Func::resolve_function(name, 2) else {
                continue;
            };
            let guard = |name: &str| std::mem::discriminant(&find(name).unwrap().1);
            assert_eq!(guard(name), guard(&function.to_string()), "{name}");
        }
    }
}
