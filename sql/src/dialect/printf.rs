//! `printf()` and `format()` give all that was asked for, or nothing.
//!
//! ```sql
//! SELECT printf('%.*c', 3000000, 'x')
//! ```
//!
//! SQLite takes any width and precision. The engine takes a million for all that are greater, and says nothing. So its function is called from
//! here, and a text that has been cut short is refused. One that is merely long, or that a great precision leaves as it is, is not.

use limbo_core::{LimboError, Value, exec_printf_values};

/// The function, and its other name.
pub(super) const PRINTF: &str = "printf";
pub(super) const FORMAT: &str = "format";

/// The greatest width and precision that the engine heeds.
const MOST: u64 = 1_000_000;

/// Makes the text.
pub(super) fn run(arguments: &[Value]) -> Result<Value, LimboError> {
    let Some((format, values)) = arguments.split_first() else {
        return Ok(Value::Null);
    };
    let made = exec_printf_values(format, &values.iter().collect::<Vec<_>>())?;
    // A text is cut in front of the character that does not fit, which has four bytes at most.
    let may_be_cut = matches!(&made, Value::Text(text) if text.as_str().len() as u64 + 4 > MOST);
    if may_be_cut && greatest(&format.to_string(), values)? > MOST {
        return Err(LimboError::ParseError(format!(
            "printf() takes a width or precision of {MOST} at most"
        )));
    }
    Ok(made)
}

/// The greatest width or precision that a format asks for.
fn greatest(mut format: &str, values: &[Value]) -> Result<u64, LimboError> {
    let mut values = values.iter();
    let mut greatest = 0;
    while let Some((_, rest)) = format.split_once('%') {
        let is_inside = |sign: char| sign.is_ascii_digit() || "-+ #,!.*lh".contains(sign);
        let (inside, rest) =
            rest.split_at(rest.find(|sign| !is_inside(sign)).unwrap_or(rest.len()));
        let written = inside.split(|sign: char| !sign.is_ascii_digit());
        for digits in written.filter(|digits| !digits.is_empty()) {
            greatest = greatest.max(digits.parse().unwrap_or(u64::MAX));
        }
        for given in values.by_ref().take(inside.matches('*').count()) {
            greatest = greatest.max(amount(given)?);
        }
        let mut rest = rest.chars();
        if !matches!(rest.next(), Some('%' | 'n')) {
            values.next();
        }
        format = rest.as_str();
    }
    Ok(greatest)
}

/// What a value says in the place of a `*`. Its sign is about the side on which to fill.
fn amount(given: &Value) -> Result<u64, LimboError> {
    let number = exec_printf_values(&Value::build_text("%d"), &[given])?.to_string();
    Ok(number.parse().map_or(u64::MAX, i64::unsigned_abs))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::tests::database;

    /// The length of what a call makes, or why it is refused.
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

    /// Protects: long texts from being stored shorter than they were asked for.
    #[test]
    fn nothing_is_cut_short_in_silence() {
        for call in [
            "printf('%1000001s', 'x')",
            "FORMAT('%.*c', 3000000, 'x')",
            "printf('%d%% %n%-*.2f', 7, '-2000000', 0.5)",
            "printf('%099999999999999999999999d', 7)",
            "printf('%.2000000s', 'x' || replace(hex(zeroblob(400000)), '00', '😀'))",
        ] {
            let said = length(call).unwrap_err();
            assert!(said.ends_with("of 1000000 at most"), "{call}: {said}");
        }
    }

    #[test]
    fn what_is_whole_may_be_long() {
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
