//! Functions that SQLite's users get from extensions or from Django: hashes, encodings, statistics, and Django's
//! arithmetic with dates.
//!
//! Unlike the other built-in functions, these yield to an [application's](crate::application) function of the same name.
//! No rule relies on what they do.

mod aggregates;
mod django;
mod encodings;
mod replace;

use limbo_core::{Connection, Func, LimboError, OpenOptions, Value};

use crate::application;
use crate::arguments::{Arguments, Result, content};
use crate::table::Run;

/// The name, the implementation, the number of arguments, and whether the result depends only on the arguments.
type Scalar = (&'static str, Run, usize, bool);

#[rustfmt::skip]
const SCALARS: &[Scalar] = &[
    ("base64", encodings::base64, 1, true),
    ("base64_decode", encodings::base64_decode, 1, true),
    ("base64_encode", encodings::base64_encode, 1, true),
    ("bitxor", bitxor, 2, true),
    ("cot", cot, 1, true),
    ("django_date_extract", django::extract, 2, true),
    ("django_date_trunc", django::truncate_date, 4, true),
    ("django_datetime_cast_date", django::date_part, 3, true),
    ("django_datetime_cast_time", django::time_part, 3, true),
    ("django_datetime_extract", django::extract, 4, true),
    ("django_datetime_trunc", django::truncate, 4, true),
    ("django_format_dtdelta", django::combine, 3, true),
    ("django_time_diff", django::time_difference, 2, true),
    ("django_time_extract", django::extract_from_time, 2, true),
    ("django_time_trunc", django::truncate_time, 4, true),
    ("django_timestamp_diff", django::difference, 2, true),
    ("md5", encodings::hash::<md5::Md5>, 1, true),
    ("rand", rand, 0, false),
    ("regexp_replace", replace::run, 3, true),
    ("sha1", encodings::hash::<sha1::Sha1>, 1, true),
    ("sha224", encodings::hash::<sha2::Sha224>, 1, true),
    ("sha256", encodings::hash::<sha2::Sha256>, 1, true),
    ("sha384", encodings::hash::<sha2::Sha384>, 1, true),
    ("sha512", encodings::hash::<sha2::Sha512>, 1, true),
    ("uuidv4", |_, _| Ok(hex_uuid(uuid::Uuid::new_v4())), 0, false),
    ("uuidv7", |_, _| Ok(hex_uuid(uuid::Uuid::now_v7())), 0, false),
];

fn scalar(name: &str) -> Option<&'static Scalar> {
    SCALARS.iter().find(|it| it.0.eq_ignore_ascii_case(name))
}

/// Whether the library has a function of this name.
pub fn exists(name: &str) -> bool {
    scalar(name).is_some() || is_aggregate(name)
}

/// Whether the library has an aggregate of this name. Each takes one argument.
pub fn is_aggregate(name: &str) -> bool {
    aggregates::exists(name)
}

/// Whether the library has a function of this name whose result may differ between calls.
pub fn is_volatile(name: &str) -> bool {
    scalar(name).is_some_and(|(.., is_deterministic)| !is_deterministic)
}

/// Returns the name and the number of arguments of each scalar function that the application has not replaced.
pub fn scalars() -> impl Iterator<Item = (&'static str, usize)> {
    let visible = SCALARS
        .iter()
        .filter(|it| application::find(it.0).is_none());
    visible.map(|(name, _, arguments, _)| (*name, *arguments))
}

/// Adds the aggregates to a database that is about to be opened.
pub fn register(options: OpenOptions) -> OpenOptions {
    let visible = aggregates::all().filter(|it| application::find(&it.name).is_none());
    visible.fold(options, OpenOptions::extension_function)
}

/// Resolves a scalar function.
pub(crate) fn resolve(name: &str, arguments: usize) -> Option<Result<Func>> {
    Some(match *scalar(name)? {
        (_, _, count, _) if count != arguments => Err(crate::wrong_count(name)),
        (name, _, _, true) => Ok(Func::Dialect(name.to_owned())),
        // The engine assumes that a dialect's functions are deterministic.
        (name, run, _, false) => crate::guards::native(name, run),
    })
}

/// Calls a function that [`resolve`] returned as the dialect's.
pub(crate) fn execute(
    connection: &Connection,
    name: &str,
    arguments: &[Value],
) -> Option<Result<Value>> {
    let (name, run, ..) = SCALARS.iter().find(|it| it.0 == name)?;
    Some(
        run(connection, Arguments::Values(arguments)).map_err(|error| match error {
            LimboError::ExtensionError(reason) => invalid(format!("{name}(): {reason}")),
            other => other,
        }),
    )
}

/// The error for an invalid argument. The client protocol ends a message at its first NUL.
fn invalid(reason: impl AsRef<str>) -> LimboError {
    LimboError::ExtensionError(reason.as_ref().replace('\0', "\\0"))
}

/// Quotes an argument for an error message, and shortens it.
fn shown(text: &str) -> String {
    format!("{:?}", text.chars().take(64).collect::<String>())
}

/// Converts a value like `CAST(value AS INTEGER)`.
fn integer(value: &Value) -> Result<Option<i64>> {
    Ok(value.exec_cast("INTEGER")?.as_int())
}

/// Converts a value like `CAST(value AS REAL)`.
fn real(value: &Value) -> Result<Option<f64>> {
    Ok(match value.exec_cast("REAL")? {
        Value::Numeric(number) => Some(number.to_f64()),
        _ => None,
    })
}

fn bitxor(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let operands = integer(arguments.get(0))?.zip(integer(arguments.get(1))?);
    Ok(operands.map_or(Value::Null, |(left, right)| Value::from_i64(left ^ right)))
}

/// Like SQLite's mathematical functions, it returns NULL outside its domain.
fn cot(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let angle = real(arguments.get(0))?.filter(|angle| *angle != 0.0);
    Ok(angle.map_or(Value::Null, |angle| Value::from_f64(1.0 / angle.tan())))
}

/// A real from 0 up to, but not including, 1.
fn rand(connection: &Connection, _: Arguments<'_>) -> Result<Value> {
    let mut bytes = [0; 8];
    connection.get_pager().io.fill_bytes(&mut bytes);
    let mantissa = u64::from_le_bytes(bytes) >> (u64::BITS - f64::MANTISSA_DIGITS);
    let scale = 1_u64 << f64::MANTISSA_DIGITS;
    Ok(Value::from_f64(mantissa as f64 / scale as f64))
}

/// A UUID as Django stores it, without hyphens.
fn hex_uuid(uuid: uuid::Uuid) -> Value {
    Value::build_text(uuid.simple().to_string())
}
