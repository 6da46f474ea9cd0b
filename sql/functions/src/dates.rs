//! Date and time functions in CHECK constraints, generated columns and indexes, where a call fails if it depends on the
//! clock or the time zone.
//!
//! The engine accepts only its own function names in these places, and may generate the stored text from the AST. A call
//! is therefore marked by the case of its name alone: `datE(a)` is `date(a)` in an index. Any other reader of that text
//! sees the ordinary function.

use limbo_core::functions::datetime;
use limbo_core::{Connection, Func, LimboError, Value};
use turso_parser::ast::{Expr, Literal, Name};

use super::arguments::{Result, bytes};

const NAMES: [&str; 7] = [
    "date",
    "datetime",
    "julianday",
    "strftime",
    "time",
    "timediff",
    "unixepoch",
];

/// `concaT('date', a)` is `date(a)` in an index. The engine takes it for `concat()` when it validates a partial index.
pub const INDIRECT: &str = "concaT";
/// The name of [`INDIRECT`] in a program, where it must not be mistaken for `concat()`.
const INDIRECT_CALL: &str = "ferrolite_indexed_date";

/// Where a function is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    Check,
    Generated,
    Index,
}

impl Place {
    /// Returns the name of a date and time function, marked for this place by the case of its last two letters.
    pub fn marked(self, name: &str) -> String {
        let letters = name.chars().zip((0..name.len()).rev());
        let cased = letters.map(|(letter, from_end)| match (self, from_end) {
            (Self::Index | Self::Generated, 0) | (Self::Check | Self::Generated, 1) => {
                letter.to_ascii_uppercase()
            }
            _ => letter.to_ascii_lowercase(),
        });
        cased.collect()
    }

    fn of(name: &str) -> Option<Self> {
        let [start @ .., second_last, last] = name.as_bytes() else {
            return None;
        };
        let place = match (second_last.is_ascii_uppercase(), last.is_ascii_uppercase()) {
            (false, false) => return None,
            (true, false) => Self::Check,
            (true, true) => Self::Generated,
            (false, true) => Self::Index,
        };
        (start.iter().all(u8::is_ascii_lowercase) && is_date_function(name)).then_some(place)
    }

    fn description(self) -> &'static str {
        match self {
            Self::Check => "a CHECK constraint",
            Self::Generated => "a generated column",
            Self::Index => "an index",
        }
    }
}

pub fn is_date_function(name: &str) -> bool {
    NAMES.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Whether a call depends on the current time or the time zone. An argument that is not a known string is empty.
pub(crate) fn reads_clock<'a>(name: &str, arguments: impl Iterator<Item = &'a [u8]>) -> bool {
    let is_any = |value: &[u8], words: &[&str]| {
        let mut words = words.iter();
        words.any(|word| value.eq_ignore_ascii_case(word.as_bytes()))
    };
    let mut values = arguments.skip(usize::from(name.eq_ignore_ascii_case("strftime")));
    is_date_function(name)
        && (values.next()).is_none_or(|time| {
            is_any(time, &["now", "subsec", "subsecond"])
                || values.any(|other| is_any(other, &["now", "localtime", "utc"]))
        })
}

/// Whether the literals in a call make it depend on the current time or the time zone.
pub fn literals_read_clock(function: &str, arguments: &[Box<Expr>]) -> bool {
    let strings = arguments.iter().map(|argument| match &**argument {
        Expr::Literal(Literal::String(text)) => text.trim_matches('\'').as_bytes(),
        _ => &[],
    });
    reads_clock(function, strings)
}

/// Whether a call is of a date and time function, and depends on the clock for some rows at most.
pub fn is_date_call(name: &Name, arguments: &[Box<Expr>]) -> bool {
    is_date_function(name.as_str()) && !literals_read_clock(name.as_str(), arguments)
}

/// Whether the calls inside this part of an index cannot be marked.
pub fn hides_calls(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::FunctionCall { .. } | Expr::Case { .. } | Expr::Like { .. }
    )
}

/// Resolves a marked name.
pub(crate) fn resolve(name: &str) -> Option<Func> {
    if name == INDIRECT {
        return Some(Func::Dialect(INDIRECT_CALL.to_owned()));
    }
    Place::of(name).map(|_| Func::Dialect(name.to_owned()))
}

/// Executes a function that [`resolve`] returned. Returns `None` for any other.
pub(crate) fn execute(
    connection: &Connection,
    name: &str,
    arguments: &[Value],
) -> Option<Result<Value>> {
    if name == INDIRECT_CALL {
        let (name, arguments) = arguments.split_first()?;
        return call(connection, &name.to_string(), Place::Index, arguments);
    }
    call(connection, name, Place::of(name)?, arguments)
}

fn call(
    connection: &Connection,
    name: &str,
    place: Place,
    arguments: &[Value],
) -> Option<Result<Value>> {
    let (name, pager) = (name.to_ascii_lowercase(), connection.get_pager());
    let clock = pager.io.as_ref();
    let result = match name.as_str() {
        "date" => datetime::exec_date(clock, arguments),
        "datetime" => datetime::exec_datetime_full(clock, arguments),
        "julianday" => datetime::exec_julianday(clock, arguments),
        "time" => datetime::exec_time(clock, arguments),
        "timediff" => datetime::exec_timediff(clock, arguments),
        "unixepoch" => datetime::exec_unixepoch(clock, arguments),
        "strftime" => {
            if let Err(error) = super::strings::admit_strftime(super::Arguments::Values(arguments))
            {
                return Some(Err(error));
            }
            datetime::exec_strftime(clock, arguments)
        }
        _ => return None,
    };
    if !matches!(result, Value::Null) && reads_clock(&name, arguments.iter().map(bytes)) {
        let place = place.description();
        let message = format!("non-deterministic use of {name}() in {place}");
        return Some(Err(LimboError::ParseError(message)));
    }
    Some(Ok(result))
}
