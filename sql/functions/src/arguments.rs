//! Function arguments, and size checks for values.

use std::borrow::Cow;

use ferrolite_sql_runtime::budget::{admit_memory, check_interrupt, max_value_bytes};
use ferrolite_sql_text::literal;
use limbo_core::{LimboError, Numeric, Register, Value};

pub(crate) use ferrolite_sql_runtime::value::bytes;

pub(crate) type Result<T = ()> = std::result::Result<T, LimboError>;

/// How many times the largest value a function may use as scratch memory.
const SCRATCH_FACTOR: usize = 8;

/// The arguments of a call, in either form that the engine passes.
#[derive(Clone, Copy)]
pub(crate) enum Arguments<'a> {
    Values(&'a [Value]),
    Registers(&'a [Register]),
}

impl<'a> Arguments<'a> {
    pub(crate) fn len(self) -> usize {
        match self {
            Self::Values(values) => values.len(),
            Self::Registers(registers) => registers.len(),
        }
    }

    pub(crate) fn optional(self, index: usize) -> Option<&'a Value> {
        match self {
            Self::Values(values) => values.get(index),
            Self::Registers(registers) => registers.get(index).map(Register::get_value),
        }
    }

    /// An argument, or NULL if it was not given.
    pub(crate) fn get(self, index: usize) -> &'a Value {
        static NULL: Value = Value::Null;
        self.optional(index).unwrap_or(&NULL)
    }

    pub(crate) fn iter(self) -> impl ExactSizeIterator<Item = &'a Value> + Clone {
        (0..self.len()).map(move |index| self.get(index))
    }

    /// The accumulator of an aggregate, if the first argument is one.
    pub(crate) fn accumulator(self) -> &'a [Value] {
        use limbo_core::types::AggContext::Builtin;
        match self {
            Self::Registers([Register::Aggregate(Builtin(state)), ..]) => state,
            _ => &[],
        }
    }
}

/// The length in bytes of a value that is converted to a string. Invalid UTF-8 in a blob becomes U+FFFD.
pub(crate) fn text_size(value: &Value) -> usize {
    match value {
        Value::Null => 0,
        Value::Numeric(_) => value.to_string().len(),
        Value::Text(text) => text.as_str().len(),
        Value::Blob(blob) => sum(blob.utf8_chunks().map(|chunk| {
            let replaced = usize::from(!chunk.invalid().is_empty());
            chunk.valid().len() + replaced * char::REPLACEMENT_CHARACTER.len_utf8()
        })),
    }
}

/// Appends a value that is converted to a string. NULL adds nothing.
pub(crate) fn push_text(text: &mut String, value: &Value) {
    match value {
        Value::Text(string) => text.push_str(string.as_str()),
        Value::Numeric(Numeric::Integer(integer)) => literal::push_integer(text, *integer),
        Value::Numeric(Numeric::Float(real)) if literal::push_short_real(text, (*real).into()) => {}
        _ => text.push_str(&value.cast_text_ref().unwrap_or_default()),
    }
}

/// The bytes of a string or blob, or of a number as text. `None` for NULL.
pub(crate) fn content(value: &Value) -> Option<Cow<'_, [u8]>> {
    match value {
        Value::Null => None,
        Value::Numeric(_) => Some(value.to_string().into_bytes().into()),
        Value::Text(_) | Value::Blob(_) => Some(bytes(value).into()),
    }
}

pub(crate) fn before_nul(text: &str) -> &str {
    let end = memchr::memchr(0, text.as_bytes());
    end.and_then(|end| text.get(..end)).unwrap_or(text)
}

/// A sum that saturates.
pub(crate) fn sum(sizes: impl IntoIterator<Item = usize>) -> usize {
    sizes.into_iter().fold(0, usize::saturating_add)
}

/// Checks the size of a value that is already allocated.
pub(crate) fn check_size(size: usize) -> Result {
    if size > max_value_bytes() {
        return Err(LimboError::TooBig);
    }
    Ok(())
}

/// Returns a result unless it exceeds the largest value.
pub fn checked(value: Value) -> Result<Value> {
    check_size(bytes(&value).len())?;
    Ok(value)
}

/// Checks that a function may allocate `size` bytes of scratch memory.
pub(crate) fn admit_scratch(size: usize) -> Result {
    /// Less is not worth a measurement of the statement's memory.
    const LARGE: usize = 256 << 10;

    check_size(size / SCRATCH_FACTOR)?;
    if size < LARGE {
        return Ok(());
    }
    admit_memory(size as u64)
}

/// Admits a function whose result is at most `FACTOR` times as long as its arguments.
pub(crate) fn admit_growth<const FACTOR: usize>(arguments: Arguments<'_>) -> Result {
    admit_scratch(sum(arguments.iter().map(|it| bytes(it).len())).saturating_mul(FACTOR))
}

/// Checks for an interrupt in a loop that has processed `size` bytes. Each [`check_interrupt`] counts as a short step,
/// so a long step makes several calls.
pub(crate) fn account(size: usize) -> Result {
    const STEP_BYTES: usize = 16 << 10;

    (0..=size / STEP_BYTES).try_for_each(|_| check_interrupt())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_become_the_text_that_the_engine_writes() {
        let mut random = fastrand::Rng::with_seed(1);
        let integers = (0..20_000).map(|_| random.i64(..) >> random.u32(..64));
        for (integer, places) in integers.chain([i64::MIN]).zip((0..9).cycle()) {
            let real = integer as f64 / 10f64.powi(places);
            for value in [Value::from_i64(integer), Value::from_f64(real)] {
                let mut text = String::new();
                push_text(&mut text, &value);
                assert_eq!(Some(text.into()), value.cast_text_ref());
            }
        }
    }
}
