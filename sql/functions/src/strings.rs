//! Functions that build strings and blobs. Each admits the size of its result before it builds it.

use ferrolite_sql_runtime::budget::admit_value;
use ferrolite_sql_text::literal;
use limbo_core::functions::string::{exec_lpad, exec_repeat, exec_rpad};
use limbo_core::{Connection, Numeric, Value};

use super::arguments::{Arguments, Result, bytes, content, push_text, sum, text_size};
use super::invalid_text::text_or_blob;
use super::json::reals;
use super::printf;

/// Room for a number as text.
const NUMBER_BYTES: usize = 24;

/// A length or count as the engine reads it. Negative numbers and anything that is not a number count as 0.
fn count(value: &Value) -> usize {
    #[allow(clippy::cast_possible_truncation, reason = "the cast saturates")]
    let count = match value {
        Value::Numeric(Numeric::Integer(integer)) => *integer,
        Value::Numeric(Numeric::Float(float)) => f64::from(*float) as i64,
        Value::Text(text) => text.as_str().parse().unwrap_or(0),
        Value::Null | Value::Blob(_) => 0,
    };
    usize::try_from(count.max(0)).unwrap_or(usize::MAX)
}

pub(crate) fn zeroblob(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    admit_value(count(arguments.get(0)))?;
    arguments.get(0).exec_zeroblob()
}

pub(crate) fn randomblob(connection: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    admit_value(count(arguments.get(0)))?;
    let fill = |blob: &mut [u8]| connection.get_pager().io.fill_bytes(blob);
    arguments.get(0).exec_randomblob(fill)
}

pub(crate) fn repeat(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let (text, times) = (arguments.get(0), arguments.get(1));
    admit_value(text_size(text).saturating_mul(count(times)))?;
    Ok(exec_repeat(text, times))
}

pub(crate) fn lpad(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    admit_value(padded_size(arguments))?;
    let fill = arguments.optional(2);
    Ok(exec_lpad(arguments.get(0), arguments.get(1), fill))
}

pub(crate) fn rpad(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    admit_value(padded_size(arguments))?;
    let fill = arguments.optional(2);
    Ok(exec_rpad(arguments.get(0), arguments.get(1), fill))
}

fn padded_size(arguments: Arguments<'_>) -> usize {
    let prefix = |text: &str, characters| sum(text.chars().take(characters).map(char::len_utf8));
    let Some(text) = arguments.get(0).cast_text_ref() else {
        return 0;
    };
    let wanted = count(arguments.get(1));
    let Some(missing) = wanted.checked_sub(text.chars().count()) else {
        return prefix(&text, wanted);
    };
    let fill = arguments.optional(2);
    let Some(fill) = fill.map_or(Some(" ".into()), Value::cast_text_ref) else {
        return 0;
    };
    match fill.chars().count() {
        0 => text.len(),
        period => sum([
            text.len(),
            (missing / period).saturating_mul(fill.len()),
            prefix(&fill, missing % period),
        ]),
    }
}

pub(crate) fn replace(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    /// Below this size the bound is cheaper than counting the matches, and as good.
    const SMALL: usize = 4096;

    let [source, pattern, replacement] = [0, 1, 2].map(|index| arguments.get(index));
    let inserted = text_size(replacement);
    let bound = text_size(source).saturating_mul(inserted.max(1));
    if bound > SMALL
        && let (Some(source), Some(pattern)) = (source.cast_text_ref(), pattern.cast_text_ref())
    {
        let is_ignored = pattern.is_empty() || pattern.starts_with('\0');
        let matches = if is_ignored {
            0
        } else {
            source.matches(&*pattern).count()
        };
        let kept = source.len() - matches * pattern.len();
        admit_value(kept.saturating_add(matches.saturating_mul(inserted)))?;
    }
    if let [Some(source), Some(pattern), Some(new)] =
        [source, pattern, replacement].map(Value::to_text)
        && pattern.bytes().next().is_some_and(|first| first != 0)
    {
        return Ok(Value::build_text(source.replace(pattern, new)));
    }
    Ok(Value::exec_replace(source, pattern, replacement)?)
}

pub(crate) fn printf(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    match arguments {
        Arguments::Values(values) => printf::run(values),
        Arguments::Registers(_) => printf::run(&arguments.iter().cloned().collect::<Vec<_>>()),
    }
}

pub(crate) fn hex(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let content = content(arguments.get(0)).unwrap_or_default();
    admit_value(content.len().saturating_mul(2))?;
    let mut digits = String::with_capacity(content.len() * 2);
    literal::push_hex(&mut digits, &content);
    Ok(Value::build_text(digits))
}

pub(crate) fn quote(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    admit_value(quoted_size(arguments.get(0)))?;
    let literal = match arguments.get(0).to_text() {
        Some(text) => Some(literal::text(super::arguments::before_nul(text))),
        None => reals::text(arguments.get(0)),
    };
    Ok(literal.map_or_else(|| arguments.get(0).exec_quote(), Value::build_text))
}

pub(crate) fn unistr_quote(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let value = arguments.get(0);
    let mut size = quoted_size(value);
    if matches!(value, Value::Text(_)) && before_nul(value).any(|byte| byte < b' ') {
        let escapes = before_nul(value).map(|byte| match byte {
            ..b' ' => "u0001".len(),
            b'\\' => 1,
            _ => 0,
        });
        size = sum([size, "unistr()".len(), sum(escapes)]);
    }
    admit_value(size)?;
    Ok(reals::text(value).map_or_else(|| value.exec_unistr_quote(), Value::build_text))
}

fn before_nul(value: &Value) -> impl Iterator<Item = u8> {
    bytes(value).iter().copied().take_while(|byte| *byte != 0)
}

fn quoted_size(value: &Value) -> usize {
    match value {
        Value::Blob(blob) => sum([blob.len(), blob.len(), "X''".len()]),
        _ => {
            let doubled = before_nul(value).map(|byte| 1 + usize::from(byte == b'\''));
            sum(doubled).saturating_add("''".len())
        }
    }
}

/// `CAST(… AS TEXT)`.
pub(crate) fn cast_to_text(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    match arguments.get(0) {
        number @ Value::Numeric(_) => joined([number].into_iter(), ""),
        other => mapped(other, <[u8]>::to_vec, str::to_owned),
    }
}

pub(crate) fn lower(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    mapped(
        arguments.get(0),
        <[u8]>::to_ascii_lowercase,
        str::to_ascii_lowercase,
    )
}

pub(crate) fn upper(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    mapped(
        arguments.get(0),
        <[u8]>::to_ascii_uppercase,
        str::to_ascii_uppercase,
    )
}

/// Returns text of the same length as a value, or a blob if that is not valid UTF-8.
fn mapped(value: &Value, blob: fn(&[u8]) -> Vec<u8>, text: fn(&str) -> String) -> Result<Value> {
    admit_value(bytes(value).len())?;
    Ok(match value {
        Value::Blob(bytes) => text_or_blob(blob(bytes)),
        _ => (value.cast_text_ref()).map_or(Value::Null, |it| Value::build_text(text(&it))),
    })
}

pub(crate) fn char(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    Ok(Value::exec_char(arguments.iter()))
}

/// Admits a result as long as the first argument is as a string.
pub(crate) fn admit_text(arguments: Arguments<'_>) -> Result {
    admit_value(text_size(arguments.get(0)))
}

pub(crate) fn concat(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    joined(arguments.iter(), "")
}

pub(crate) fn concat_ws(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let Some(separator) = arguments.get(0).cast_text_ref() else {
        return Ok(Value::Null);
    };
    let parts = arguments.iter().skip(1);
    joined(parts.filter(|it| !matches!(it, Value::Null)), &separator)
}

/// The `||` operator. The result is a blob if it is not valid UTF-8.
pub(crate) fn join(left: &Value, right: &Value) -> Result<Value> {
    if matches!(left, Value::Null) || matches!(right, Value::Null) {
        return Ok(Value::Null);
    }
    if !matches!(left, Value::Blob(_)) && !matches!(right, Value::Blob(_)) {
        return joined([left, right].into_iter(), "");
    }
    admit_value(sum([left, right].map(|it| bytes(it).len())))?;
    let parts = [left, right].map(|it| content(it).unwrap_or_default());
    Ok(text_or_blob(parts.concat()))
}

/// Joins values as text, with one allocation. The check of the result covers the few bytes of numbers.
fn joined<'v>(parts: impl Iterator<Item = &'v Value> + Clone, separator: &str) -> Result<Value> {
    let (mut size, mut numbers) = (0, 0);
    for part in parts.clone() {
        match part {
            Value::Numeric(_) => numbers += 1,
            _ => size = sum([size, text_size(part)]),
        }
        size = size.saturating_add(separator.len());
    }
    size = size.saturating_sub(separator.len());
    admit_value(size)?;
    let mut text = String::with_capacity(size + numbers * NUMBER_BYTES);
    for (nth, part) in parts.enumerate() {
        if nth > 0 && !separator.is_empty() {
            text.push_str(separator);
        }
        push_text(&mut text, part);
    }
    Ok(Value::build_text(text))
}

/// Admits the result of `strftime()`, counting the shortest expansion of each substitution.
pub(crate) fn admit_strftime(arguments: Arguments<'_>) -> Result {
    let mut format = bytes(arguments.get(0)).iter();
    let mut size = 0_usize;
    while let Some(byte) = format.next() {
        let expansion = match (*byte == b'%').then(|| format.next()).flatten() {
            Some(b'F') => 10,
            Some(b'T' | b'J') => 8,
            Some(b'f' | b'R') => 5,
            Some(b'Y' | b'G') => 4,
            _ => 1,
        };
        size = size.saturating_add(expansion);
    }
    admit_value(size)
}
