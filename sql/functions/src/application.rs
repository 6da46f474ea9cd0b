//! Application-defined functions: their names, their registration with the engine, and the statements that call them.
//!
//! They cannot take the name of a built-in function outside the [library](crate::library), because rules rely on what those do.
//! A session's function of such a name gets a generated one, and the dialect renames the client's calls. Like
//! every function that SQLite lacks, they are refused in CHECK constraints, generated columns and indexes. The stored data
//! therefore never depends on a function that the next leader may lack or define differently.

mod calls;
pub mod session;

use std::ops::RangeInclusive;

use ferrolite_sql_runtime::context::functions::{Function, FunctionSet};
use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::virtual_tables::functions::OVERLOADED;
use limbo_core::native_ext::FunctionArity;
use limbo_core::{ExternalFunc, Func, OpenOptions};

use super::arguments::Result;
use super::table;

pub use ferrolite_sql_runtime::context::functions::find;

/// SQLite's limit for the name of a function.
const MAX_NAME_BYTES: usize = 255;
const RESERVED_PREFIXES: [&str; 2] = ["ferrolite_", "sqlite_"];
/// Names to which the parser or the planner gives a meaning of its own.
const RESERVED_NAMES: [&str; 8] = [
    "cast",
    "current_date",
    "current_time",
    "current_timestamp",
    "exists",
    "mode",
    "not",
    "raise",
];
/// The application-defined functions of a database. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Functions(FunctionSet);

impl Functions {
    /// Collects functions for [`provide`](Self::provide).
    ///
    /// # Errors
    /// Returns [`Error::Refused`] if a name is not an identifier, is that of a built-in function or occurs twice, or if
    /// an arity is an empty range.
    pub fn new(mut functions: Vec<Function>) -> std::result::Result<Self, Error> {
        functions.sort_by(|one, other| one.0.name.cmp(&other.0.name));
        let mut previous = None;
        for function in &functions {
            let name = function.0.name.as_str();
            let reason = if function.0.replaces.is_some() {
                continue;
            } else if !is_identifier(name) {
                "a name consists of up to 255 ASCII letters, digits and underscores, and does not begin with a digit"
            } else if is_reserved(name) {
                "the name is that of a built-in function, or is reserved"
            } else if previous.replace(name) == Some(name) {
                "it is already defined; to accept several numbers of arguments, give a range"
            } else if function.0.arity.is_empty() {
                "its range of argument counts is empty"
            } else {
                continue;
            };
            let message = format!("cannot define the SQL function {name:?}: {reason}");
            return Err(Error::Refused(message));
        }
        Ok(Self(FunctionSet(
            (!functions.is_empty()).then(|| functions.into()),
        )))
    }

    /// Runs `act`. Each database that it opens on this thread has these functions, including those
    /// that it opens to examine or convert a file.
    pub fn provide<T>(&self, act: impl FnOnce() -> T) -> T {
        let _scope = self.0.enter();
        act()
    }

    /// Marks a function that has just been defined as a session's. It may have any name.
    #[must_use]
    pub fn adopt(&self, function: Function) -> Function {
        let name = function.name();
        // The planner would take a call of a scalar function for one of the aggregate that the open database has.
        let is_taken = !function.is_aggregate() && super::library::is_aggregate(name)
            || !is_identifier(name)
            || is_reserved(name)
            || self.has(name);
        function.of_session(is_taken)
    }

    /// Whether one of the functions has this name, in any case.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|it| it.name().eq_ignore_ascii_case(name))
    }

    /// Returns these functions together with those that one session has [adopted](Self::adopt).
    ///
    /// # Errors
    /// Fails like [`new`](Self::new).
    pub fn with(&self, of_session: Vec<Function>) -> std::result::Result<Self, Error> {
        Self::new(self.0.iter().cloned().chain(of_session).collect())
    }

    #[doc(hidden)]
    pub fn set(&self) -> FunctionSet {
        self.0.clone()
    }

    /// Returns the name and arity of each function, sorted by name.
    pub fn signatures(&self) -> impl Iterator<Item = (&str, &RangeInclusive<usize>)> {
        self.0.iter().map(|it| (it.0.name.as_str(), &it.0.arity))
    }
}

fn is_identifier(name: &str) -> bool {
    name.len() <= MAX_NAME_BYTES
        && name.starts_with(|first: char| !first.is_ascii_digit())
        && name
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'_')
}

fn is_reserved(name: &str) -> bool {
    let is_known = |count| {
        !matches!(Func::resolve_function(name, count), Ok(None))
            || !matches!(super::resolve_built_in(name, count), Ok(None))
    };
    table::exists(name)
        || (0..=3).any(is_known) && !OVERLOADED.contains(&name)
        || RESERVED_NAMES.contains(&name)
        || RESERVED_PREFIXES.iter().any(|it| name.starts_with(it))
}

/// Adds the functions of the current thread to a database that is about to be opened.
pub fn register(options: OpenOptions) -> OpenOptions {
    let functions = FunctionSet::current();
    // This fails only for an invalid number of arguments.
    let external = functions.iter().flat_map(external);
    let external = external.chain(session::dispatcher());
    external.fold(options, OpenOptions::extension_function)
}

/// Wraps a function for the engine. The engine knows no ranges, so the arguments are counted elsewhere.
fn external(function: &Function) -> Result<ExternalFunc> {
    let (name, call) = (function.0.name.clone(), calls::Callable(function.clone()));
    if function.is_aggregate() {
        return ExternalFunc::new_native_aggregate(name, packed::ANY_COUNT, call);
    }
    ExternalFunc::new_native_scalar(name, FunctionArity::Variadic, !function.is_volatile(), call)
}

/// Resolves a call of a scalar function.
pub(crate) fn resolve(function: &Function, arguments: usize) -> Result<Func> {
    calls::check_count(function, arguments)?;
    Ok(Func::External(external(function)?.into()))
}
