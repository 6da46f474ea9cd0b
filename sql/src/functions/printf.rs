//! `printf()` and `format()`: a result is never truncated silently.
//!
//! ```sql
//! SELECT printf('%.*c', 3000000, 'x')
//! ```
//!
//! SQLite accepts any width and precision. The engine silently caps both at one million. Its function is therefore
//! called from here, and a truncated result is an error. A result that is merely long, or that a large precision leaves
//! intact, is not.

use limbo_core::{LimboError, Value, exec_printf_values};

use crate::budget::{admit_value, check_interrupt};

/// The largest width and precision that the engine supports.
const MAX_WIDTH: u64 = 1_000_000;

/// Formats the string.
pub(crate) fn run(arguments: &[Value]) -> Result<Value, LimboError> {
    let Some((format, values)) = arguments.split_first() else {
        return Ok(Value::Null);
    };
    let text = format.cast_text_ref().unwrap_or_default();
    let mut greatest = 0;
    for conversion in conversions(&text, values) {
        greatest = greatest.max(conversion.greatest()?);
    }
    if may_be_long(arguments, text.len(), greatest) {
        admit(&text, values)?;
    }
    let made = exec_printf_values(format, &values.iter().collect::<Vec<_>>())?;
    // A string is truncated before the character that does not fit, which has at most four bytes.
    let may_be_cut =
        matches!(&made, Value::Text(text) if text.as_str().len() as u64 + 4 > MAX_WIDTH);
    if may_be_cut && greatest > MAX_WIDTH {
        return Err(LimboError::ParseError(format!(
            "printf() width or precision exceeds the limit of {MAX_WIDTH}"
        )));
    }
    Ok(made)
}

/// Whether the result is worth measuring first. If not, it has less than a megabyte.
fn may_be_long(arguments: &[Value], format_bytes: usize, greatest: u64) -> bool {
    const SHORT: u64 = 1 << 16;

    let sizes = arguments.iter().map(|value| match value {
        Value::Text(text) => text.as_str().len() as u64,
        Value::Blob(blob) => blob.len() as u64,
        // The largest float has this many digits.
        Value::Null | Value::Numeric(_) => 309,
    });
    sizes.fold(
        greatest.saturating_mul(format_bytes as u64),
        u64::saturating_add,
    ) > SHORT
}

/// Admits the result by formatting one conversion at a time.
fn admit(format: &str, values: &[Value]) -> Result<(), LimboError> {
    let mut size = 0_usize;
    for conversion in conversions(format, values) {
        let values: Vec<_> = conversion.values.iter().collect();
        let piece = exec_printf_values(&Value::build_text(conversion.text.to_owned()), &values)?;
        let Value::Text(piece) = piece else {
            // An unknown conversion ends the result.
            break;
        };
        size = size.saturating_add(conversion.literal_bytes + piece.as_str().len());
        admit_value(size)?;
        check_interrupt()?;
    }
    Ok(())
}

/// One conversion of a format, such as `%-*.2f`.
struct Conversion<'a> {
    /// The length of the literal text before it.
    literal_bytes: usize,
    text: &'a str,
    /// One for each `*`, and then the value to format.
    values: &'a [Value],
}

fn conversions<'a>(
    mut format: &'a str,
    mut values: &'a [Value],
) -> impl Iterator<Item = Conversion<'a>> {
    std::iter::from_fn(move || {
        let (literal, rest) = format.split_at(format.find('%')?);
        let is_inside = |sign: char| sign.is_ascii_digit() || "-+ #,!.*lh".contains(sign);
        let mut after = rest.get(1..)?.trim_start_matches(is_inside).chars();
        let has_value = !matches!(after.next(), Some('%' | 'n'));
        let (text, after) = rest.split_at(rest.len() - after.as_str().len());
        let count = text.matches('*').count() + usize::from(has_value);
        let (own, others) = values.split_at(count.min(values.len()));
        (format, values) = (after, others);
        Some(Conversion {
            literal_bytes: literal.len(),
            text,
            values: own,
        })
    })
}

impl Conversion<'_> {
    /// Returns the larger of its width and precision.
    fn greatest(&self) -> Result<u64, LimboError> {
        let mut greatest = 0;
        let written = self.text.split(|sign: char| !sign.is_ascii_digit());
        for digits in written.filter(|digits| !digits.is_empty()) {
            greatest = greatest.max(digits.parse().unwrap_or(u64::MAX));
        }
        for given in self.values.iter().take(self.text.matches('*').count()) {
            greatest = greatest.max(amount(given)?);
        }
        Ok(greatest)
    }
}

/// Returns the magnitude that a value supplies for a `*`. Its sign selects the side to pad.
fn amount(given: &Value) -> Result<u64, LimboError> {
    let number = exec_printf_values(&Value::build_text("%d"), &[given])?.to_string();
    Ok(number.parse().map_or(u64::MAX, i64::unsigned_abs))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::dialect::tests::database;

    /// Returns the length of a call's result, or its error.
    fn length(call: &str) -> Result<String, String> {
        let connection = database(&[]);
        let mut statement = connection
            .prepare(format!("SELECT length({call})"))
            .unwrap();
        let rows = statement
            .run_collect_rows()
            .map_err(|error| error.to_string())?;
        Ok(rows.concat().first().unwrap().to_string())
    }

    /// A long string is never stored shorter than requested.
    #[test]
    fn truncation_is_an_error() {
        for call in [
            "printf('%1000001s', 'x')",
            "FORMAT('%.*c', 3000000, 'x')",
            "printf('%d%% %n%-*.2f', 7, '-2000000', 0.5)",
            "printf('%099999999999999999999999d', 7)",
            "printf('%.2000000s', 'x' || replace(hex(zeroblob(400000)), '00', '😀'))",
        ] {
            let said = length(call).unwrap_err();
            assert!(
                said.ends_with("exceeds the limit of 1000000"),
                "{call}: {said}"
            );
        }
    }

    #[test]
    fn long_results_are_accepted() {
        for (call, wanted) in [
            ("printf('%.*c', 1000000, 'x')", "1000000"),
            ("printf('%.2000000s', 'abc')", "3"),
            (
                "printf('%s 5000000 %*d', hex(zeroblob(1000000)), 2, 5000000)",
                "2000016",
            ),
        ] {
            assert_eq!(length(call).as_deref(), Ok(wanted), "{call}");
        }
    }
}
