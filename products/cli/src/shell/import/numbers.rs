//! Classification of strings as numbers.
//!
//! A value is stored as a number only if it round-trips. `01234`, `+49`, `1.10`, `1e5` and values of more than 15
//! digits are often codes, and remain strings.

/// The number of decimal digits that a double always preserves.
const MAX_DIGITS: usize = 15;
/// The maximum number of zeros after the point before a number is printed with an exponent.
const MAX_LEADING_ZEROS: usize = 3;

/// The class of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// An integer.
    Integer,
    /// A number with a fraction.
    Real,
    /// A numeric string that would not round-trip.
    Code,
    /// Anything else.
    Text,
}

impl Kind {
    /// Classifies a non-empty string.
    pub fn of(text: &str) -> Self {
        let digits = text.strip_prefix('-').unwrap_or(text);
        let (whole, fraction) = match digits.split_once('.') {
            Some((whole, fraction)) => (whole, Some(fraction)),
            None => (digits, None),
        };
        let all_digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
        if !all_digits(whole) || !fraction.is_none_or(all_digits) {
            return match text.parse::<f64>() {
                // `+5`, `1e5`, `.5`, but not `nan` and `inf`.
                Ok(_) if text.contains(|c: char| c.is_ascii_digit()) => Self::Code,
                _ => Self::Text,
            };
        }
        let fraction_digits = fraction.map_or(0, str::len);
        let too_long = whole.len().saturating_add(fraction_digits) > MAX_DIGITS;
        let leading_zero = whole.len() > 1 && whole.starts_with('0');
        if too_long || leading_zero {
            return Self::Code;
        }
        match fraction {
            None if text == "-0" => Self::Code,
            None => Self::Integer,
            Some(fraction) => {
                let zeros = fraction.bytes().take_while(|&byte| byte == b'0').count();
                let tiny = whole == "0" && zeros > MAX_LEADING_ZEROS;
                match fraction.ends_with('0') || tiny {
                    true => Self::Code,
                    false => Self::Real,
                }
            }
        }
    }
}

/// Converts a localized number to SQL syntax: with a decimal comma, `1.234,50` becomes `1234.50`. Returns `None` if the
/// string is not a number.
pub fn localized(text: &str, decimal: u8) -> Option<String> {
    let decimal = char::from(decimal);
    let other = if decimal == ',' { '.' } else { ',' };
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", text),
    };
    let (whole, fraction) = match digits.split_once(decimal) {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (digits, None),
    };
    let all_digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    let mark = whole.chars().find(|c| !c.is_ascii_digit());
    let whole = match mark {
        None => whole.to_owned(),
        Some(mark) if mark == other || matches!(mark, ' ' | '\u{a0}' | '\u{202f}' | '\'' | '’') =>
        {
            let mut groups = whole.split(mark);
            let first = groups.next().unwrap_or_default();
            let grouped = (1..=3).contains(&first.len()) && groups.all(|group| group.len() == 3);
            if !grouped {
                return None;
            }
            whole.replace(mark, "")
        }
        Some(_) => return None,
    };
    let is_code = whole.len() > 1 && whole.starts_with('0');
    let length = whole.len().saturating_add(fraction.map_or(0, str::len));
    if is_code || length > MAX_DIGITS || !all_digits(&whole) || !fraction.is_none_or(all_digits) {
        return None;
    }
    Some(match fraction {
        Some(fraction) => format!("{sign}{whole}.{fraction}"),
        None => format!("{sign}{whole}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Codes that look like numbers are not classified as numbers.
    #[test]
    fn only_what_comes_back_is_a_number() {
        for text in ["0", "-7", "42", "123456789012345"] {
            assert_eq!(Kind::of(text), Kind::Integer, "{text}");
        }
        for text in ["0.5", "-12.25", "0.0001", "99999.9"] {
            assert_eq!(Kind::of(text), Kind::Real, "{text}");
        }
        for text in [
            "01234",
            "+49151",
            "1.10",
            "2.000",
            "1e5",
            "12E3",
            "9e999",
            "-0",
            "0.00001",
            ".5",
            "5.",
            "0306406152",
            "12345678901234567890123",
            "1234567890123456",
        ] {
            assert_eq!(Kind::of(text), Kind::Code, "{text}");
        }
        for text in [
            "",
            "-",
            "x",
            "0x1F",
            "nan",
            "inf",
            "1,5",
            "1 2",
            "2024-01-15",
            "٣",
            "1.2.3",
        ] {
            assert_eq!(Kind::of(text), Kind::Text, "{text}");
        }
    }

    /// Decimal commas and thousands separators are parsed, and ambiguous strings are left unchanged.
    #[test]
    fn numbers_of_other_countries_are_read() {
        for (text, decimal, expected) in [
            ("12,5", b',', Some("12.5")),
            ("1.234.567,50", b',', Some("1234567.50")),
            ("-1 234,5", b',', Some("-1234.5")),
            ("1\u{a0}234", b',', Some("1234")),
            ("2.000", b',', Some("2000")),
            ("2,000", b'.', Some("2000")),
            ("1'234.5", b'.', Some("1234.5")),
            ("2.5", b',', None),
            ("12,34,5", b'.', None),
            ("1,5", b'.', None),
            ("01234", b'.', None),
            ("0.50", b'.', Some("0.50")),
            ("1,", b',', None),
            ("", b',', None),
            ("x", b',', None),
        ] {
            assert_eq!(localized(text, decimal).as_deref(), expected, "{text}");
        }
    }

    proptest! {
        /// Every value that is classified as a number round-trips through SQLite's number formatting.
        #[test]
        fn numbers_come_back(text in "-?[0-9]{1,9}(\\.[0-9]{1,8})?") {
            match Kind::of(&text) {
                Kind::Integer => prop_assert_eq!(text.parse::<i64>().map(|n| n.to_string()), Ok(text)),
                Kind::Real => {
                    let number: f64 = text.parse().unwrap_or(f64::NAN);
                    prop_assert_eq!(ferrolite_sql_text::literal::format_real(number), text);
                }
                _ => {}
            }
        }
    }
}
