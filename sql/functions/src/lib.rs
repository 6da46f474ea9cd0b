//! SQL functions: which exist, their resource limits, and those that this crate adds.
//!
//! The engine allocates the results of functions without a check, and a failed allocation aborts the process. Every
//! function is therefore listed in a [table] that specifies how it is kept within the statement's
//! [budget](ferrolite_sql_runtime::budget): not at all if its result is bounded, by resolving its name to a replacement, or by
//! [patching the compiled program](guards), which also reaches operators and aggregates. None of this changes a
//! statement's AST, so column names, query plans and schema text do not depend on it.
//!
//! The added functions are those that rewrites call, which begin with `ferrolite_`, and those that SQLite has and the
//! engine lacks. A client can call all of them, with any arguments. The [library] has those of common extensions,
//! and an [application] can add further functions.
#![allow(
    missing_docs,
    rustdoc::private_intra_doc_links,
    reason = "only the crates in `sql/` use this interface"
)]

pub mod affinity;
pub mod application;
pub mod arguments;
pub mod compile_options;
pub mod dates;
pub mod declared_text;
mod extensions;
pub mod foreign_keys;
mod guards;
pub mod invalid_text;
pub mod json;
pub mod last_edits;
pub mod library;
pub mod like;
pub mod min_max_row;
pub mod pattern;
pub mod pattern_bound;
pub mod percentile;
pub(crate) mod printf;
mod search;
mod strings;
pub mod table;
pub mod table_arguments;
pub mod top_n;
pub(crate) mod total_changes;

use std::ops::RangeInclusive;

use ferrolite_sql_bytecode::programs::Handle;
use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_runtime::engine::subquery;
use limbo_core::{Connection, Dialect as _, Func, LimboError, SqliteDialect, Value};
use turso_parser::ast::{Expr, FunctionTail, Name};

use arguments::Arguments;
use table::Guard;

pub use arguments::checked;
pub use guards::{edit_programs, guard as add_checks};
pub use json::subtype;
pub use min_max_row::{BESIDE, Collation, Extreme};
pub(crate) use pattern::Pattern;
pub use pattern::{Case, MAX_PATTERN_BYTES};
pub use table::exists as function_exists;

/// Returns a statement that has just been prepared, with the [checks](add_checks) and [last edits](last_edits).
pub fn guard_functions<S: Handle>(statement: S) -> Result<S, LimboError> {
    last_edits::apply(add_checks(statement)?)
}

/// Always true. Resolving its name checks whether the statement that is being compiled has to stop.
pub const INTERRUPT_POINT: &str = "ferrolite_interrupt_point";

/// Always true. It marks the sort keys of a query.
pub const SORT_KEYS: &str = "ferrolite_sort_keys";

/// Always true. It marks the exit of a loop in an edited program.
pub const ORDERED_KEYS: &str = "ferrolite_ordered_keys";

/// Added functions that accept any number of arguments.
const OWN_FUNCTIONS: [&str; 6] = [
    SORT_KEYS,
    foreign_keys::ENFORCED,
    foreign_keys::CHECK_REPLACED,
    foreign_keys::RECORD_REPLACED,
    like::FUNCTION,
    foreign_keys::RECORD_DEFERRED,
];

/// Added functions with their numbers of arguments.
const FUNCTIONS: [(&str, RangeInclusive<usize>); 15] = [
    (affinity::NUMBER, 1..=1),
    (affinity::REAL, 1..=1),
    (affinity::TEXT, 1..=1),
    (subtype::WITH_SUBTYPE, 2..=2),
    (subtype::CAST_TO_TEXT, 1..=1),
    (packed::FUNCTION, 0..=usize::MAX),
    (min_max_row::MAX, 2..=3),
    (min_max_row::MIN, 2..=3),
    (min_max_row::BESIDE, 1..=1),
    (compile_options::USED, 1..=1),
    (pattern_bound::START, 2..=3),
    (pattern_bound::END, 2..=3),
    (search::MATCH, 2..=2),
    (top_n::FILTER, 1..=1),
    (top_n::RECORD, 3..=4),
];

/// Builds a function call.
pub fn expr(function: &str, arguments: Vec<Expr>) -> Expr {
    Expr::FunctionCall {
        name: Name::exact(function.to_owned()),
        distinctness: None,
        args: arguments.into_iter().map(Box::new).collect(),
        order_by: Vec::new(),
        within_group: Vec::new(),
        filter_over: FunctionTail {
            filter_clause: None,
            over_clause: None,
        },
    }
}

/// Returns the arity of an aggregate that the engine does not resolve as one of its own: a [percentile], its extension
/// `stddev()`, or one of the [application] or the [library].
pub fn added_aggregate(name: &str) -> Option<RangeInclusive<usize>> {
    percentile::arity(name).or_else(|| match application::find(name) {
        Some(function) => function.is_aggregate().then(|| function.0.arity.clone()),
        None => (library::is_aggregate(name)
            || name.eq_ignore_ascii_case("stddev")
            || name == application::session::DISPATCHER)
            .then_some(1..=1),
    })
}

/// Whether a call without OVER is that of an aggregate.
pub fn is_aggregate(name: &str, arguments: usize) -> bool {
    matches!(
        Func::resolve_function(name, arguments),
        Ok(Some(Func::Agg(_)))
    ) || added_aggregate(name).is_some()
}

/// Whether a function fails for some values, or may have effects. The limit for the size of values does not count.
pub fn can_fail(name: &str, arguments: usize) -> bool {
    const PREFIXES: [&str; 10] = [
        "->",
        "abs",
        "json",
        "load_extension",
        "randomblob",
        "regexp",
        "time_",
        "unistr",
        "vector",
        "zeroblob",
    ];
    let is = |other: &str| name.eq_ignore_ascii_case(other);
    let begins = |prefix: &&str| {
        name.get(..prefix.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(prefix))
    };
    PREFIXES.iter().any(begins) && !is("json_valid") && !is("json_error_position")
        || arguments == 3 && is("like")
        || application::find(name).is_some()
        || library::exists(name)
}

/// Resolves a function name for the engine.
pub fn resolve(name: &str, arguments: usize) -> Result<Option<Func>, LimboError> {
    // The planner finds an added aggregate among the registered functions. The result here only classifies the call: any
    // aggregate makes the engine refuse a misplaced one, which it would otherwise call as a scalar function, and panic.
    if added_aggregate(name).is_some() {
        return Func::resolve_function("total", 1);
    }
    match application::find(name) {
        Some(function) => application::resolve(&function, arguments).map(Some),
        None => match library::resolve(name, arguments) {
            Some(function) => function.map(Some),
            None => resolve_built_in(name, arguments),
        },
    }
}

fn resolve_built_in(name: &str, arguments: usize) -> Result<Option<Func>, LimboError> {
    if name == INTERRUPT_POINT {
        ferrolite_sql_runtime::budget::compilation::poll()?;
        return Ok(Some(Func::Dialect(INTERRUPT_POINT.to_owned())));
    }
    let mut own = OWN_FUNCTIONS.iter();
    if let Some(own) = own.find(|own| own.eq_ignore_ascii_case(name)) {
        return Ok(Some(Func::Dialect((*own).to_owned())));
    }
    if arguments == 0 && name.eq_ignore_ascii_case(total_changes::FUNCTION) {
        return Ok(Some(Func::Dialect(total_changes::FUNCTION.to_owned())));
    }
    if let Some(function) = subquery::function(name).or_else(|| dates::resolve(name)) {
        return Ok(Some(function));
    }
    let Some((name_in_table, guard)) = table::find(name) else {
        return resolve_own(name, arguments);
    };
    match guard {
        Guard::Replaced(_, min, max) | Guard::Volatile(_, min, max) | Guard::Counted(min, max)
            if !(min..=max).contains(&arguments) =>
        {
            Err(wrong_count(name))
        }
        Guard::Replaced(..) => Ok(Some(Func::Dialect(name_in_table.to_owned()))),
        // The engine assumes that a dialect's functions are deterministic.
        Guard::Volatile(run, ..) => guards::native(name_in_table, run).map(Some),
        _ => SqliteDialect.resolve_function(name, arguments),
    }
}

/// Fails with a message for the client.
pub fn refuse<T>(message: impl Into<String>) -> Result<T, LimboError> {
    Err(LimboError::ParseError(message.into()))
}

pub fn wrong_count(name: &str) -> LimboError {
    LimboError::ParseError(format!("wrong number of arguments to function {name}()"))
}

/// Executes a function that [`resolve`] returned as the dialect's.
pub fn execute(
    connection: &Connection,
    name: &str,
    arguments: &[Value],
) -> Result<Value, LimboError> {
    let is_added = name.starts_with("ferrolite_");
    checked(match (!is_added).then(|| table::find(name)).flatten() {
        Some((_, Guard::Replaced(run, ..))) => run(connection, Arguments::Values(arguments))?,
        _ => execute_own(connection, name, arguments)?,
    })
}

fn execute_own(
    connection: &Connection,
    name: &str,
    arguments: &[Value],
) -> Result<Value, LimboError> {
    if let Some(answer) = top_n::execute(connection, name, arguments) {
        return Ok(answer);
    }
    if let Some(answer) = dates::execute(connection, name, arguments) {
        return answer;
    }
    Ok(match (name, arguments) {
        (foreign_keys::ENFORCED, _) => Value::from_i64(connection.foreign_keys_enabled().into()),
        (INTERRUPT_POINT | SORT_KEYS | ORDERED_KEYS, _) => Value::from_i64(1),
        (packed::FUNCTION, _) => packed::pack(arguments)?,
        (like::FUNCTION, _) => like::run(arguments)?,
        (total_changes::FUNCTION, _) => total_changes::execute(connection),
        (foreign_keys::CHECK_REPLACED, _) => foreign_keys::look_up(connection)?,
        (foreign_keys::RECORD_REPLACED | foreign_keys::RECORD_DEFERRED, _) => {
            foreign_keys::note(connection, name, arguments);
            Value::Null
        }
        (affinity::NUMBER, [value, ..]) => affinity::as_number(value)?,
        (affinity::REAL, [value, ..]) => affinity::as_real(value)?,
        (affinity::TEXT, [value, ..]) => affinity::as_text(value)?,
        (subtype::WITH_SUBTYPE, [value, rest @ ..]) => subtype::set(value, rest.first()),
        (subtype::CAST_TO_TEXT, [value, ..]) => subtype::cast_to_text(value)?,
        (min_max_row::MAX, [_, ..]) => min_max_row::pack(Extreme::Max, arguments),
        (min_max_row::MIN, [_, ..]) => min_max_row::pack(Extreme::Min, arguments),
        (min_max_row::BESIDE, [packed, ..]) => min_max_row::unpack(packed),
        (pattern_bound::START | pattern_bound::END, [_, ..]) => pattern_bound::run(name, arguments),
        (search::MATCH, [_, ..]) => {
            refuse("unable to use function MATCH in the requested context")?
        }
        (compile_options::USED, [option, ..]) => compile_options::is_used(option),
        _ => library::execute(connection, name, arguments)
            .or_else(|| ferrolite_sql_runtime::virtual_tables::functions::execute(name, arguments))
            .unwrap_or_else(|| SqliteDialect.exec_scalar_function(connection, name, arguments))?,
    })
}

/// Resolves a name in [`FUNCTIONS`].
fn resolve_own(name: &str, arguments: usize) -> Result<Option<Func>, LimboError> {
    let mut known = FUNCTIONS.iter();
    let Some((name, takes)) = known.find(|(known, _)| known.eq_ignore_ascii_case(name)) else {
        return ferrolite_sql_runtime::virtual_tables::functions::resolve(name);
    };
    if !takes.contains(&arguments) {
        return Err(wrong_count(name));
    }
    Ok(Some(Func::Dialect((*name).to_owned())))
}
