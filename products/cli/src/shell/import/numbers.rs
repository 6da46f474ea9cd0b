//! Classification of strings as numbers.
//!
//! A value is a number if a 64-bit integer or a double preserves all its digits. Spellings such as `+49`, `12E3` and
//! `1.10` can also be codes; [`columns`](super::columns) decides from the other values of the column.

/// The number of decimal digits that a double always preserves.
const SAFE_DIGITS: usize = 15;
/// A double represents every integer up to this magnitude, 2^53.
pub(super) const EXACT_INTEGERS: f64 = 9_007_199_254_740_992.0;

/// The class of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// An integer.
    Integer,
    /// A number with a fraction.
    Real,
    /// A numeric string that may be a code, or that would lose digits.
    Code,
    /// Anything else.
    Text,
}

impl Kind {
    /// Classifies a non-empty string.
    pub fn of(text: &str) -> Self {
        match Number::parse(text).map(|number| (number.class, number.is_padded())) {
            None => Self::Text,
            Some((Class::Integer, _)) => Self::Integer,
            Some((Class::Real, false)) => Self::Real,
            Some(_) => Self::Code,
        }
    }
}

/// The spelling of a numeric string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Integer,
    Real,
    /// An integer with a plus sign, which may be a phone number.
    Plus,
    /// `12E3`, `5.` or `inf`: a number only among decimal fractions.
    Doubtful,
    /// A number that a double would round.
    Imprecise,
    /// A code with a leading zero.
    LeadingZero,
}

/// A numeric string.
#[derive(Debug, Clone, Copy)]
pub(super) struct Number<'t> {
    pub class: Class,
    pub value: f64,
    /// The digits before and after the point.
    pub whole: &'t [u8],
    pub fraction: &'t [u8],
    pub has_exponent: bool,
}

fn split_digits(bytes: &[u8]) -> (&[u8], &[u8]) {
    bytes.split_at(
        bytes
            .iter()
            .position(|byte| !byte.is_ascii_digit())
            .unwrap_or(bytes.len()),
    )
}

impl<'t> Number<'t> {
    /// Returns the nearest double.
    pub fn value_of(text: &str) -> Option<f64> {
        text.parse().ok().filter(|value: &f64| !value.is_nan())
    }

    pub fn parse(text: &'t str) -> Option<Self> {
        let unsigned = match text.as_bytes() {
            [b'+' | b'-', rest @ ..] | rest => rest,
        };
        let (whole, rest) = split_digits(unsigned);
        let (fraction, exponent) = rest
            .strip_prefix(b".")
            .map_or((&[][..], rest), split_digits);
        let mut number = Self {
            class: Class::Integer,
            value: 0.0,
            whole,
            fraction,
            has_exponent: !exponent.is_empty(),
        };
        let integer = rest.is_empty().then(|| text.parse::<i64>().ok()).flatten();
        number.value = match (integer, exponent.first()) {
            (Some(integer), _) => integer as f64,
            (_, None | Some(b'e' | b'E' | b'i' | b'I')) => Self::value_of(text)?,
            _ => return None,
        };
        number.class = match unsigned {
            [b'0', b'0'..=b'9', ..] => Class::LeadingZero,
            _ if integer.is_some() && text.starts_with('+') => Class::Plus,
            _ if integer.is_some() => Class::Integer,
            // SQLite's spellings of infinity, and those of other programs.
            b"Inf" | b"9.0e+999" => Class::Real,
            b"9e999" | b"1e999" | [b'i' | b'I', ..] => Class::Doubtful,
            _ if !number.round_trips() => Class::Imprecise,
            _ if !fraction.is_empty() || matches!(exponent, [_, b'+' | b'-', ..]) => Class::Real,
            _ => Class::Doubtful,
        };
        Some(number)
    }

    /// Whether the fraction ends with a zero that the number would not be printed with.
    pub fn is_padded(&self) -> bool {
        !self.has_exponent && matches!(self.fraction, [_, .., b'0'])
    }

    /// Whether printing the double, with as many digits or in its shortest form, reproduces all digits.
    fn round_trips(&self) -> bool {
        let length = self.whole.len() + self.fraction.len();
        if length <= SAFE_DIGITS && self.value.is_normal() {
            return true;
        }
        if !self.has_exponent && self.is_correctly_rounded() == Some(true) {
            return true;
        }
        let digits = String::from_iter(
            self.whole
                .iter()
                .chain(self.fraction)
                .map(|digit| char::from(*digit)),
        );
        let digits = digits.trim_matches('0');
        let matches = |printed: String| {
            let mantissa = printed.bytes().take_while(|byte| *byte != b'e');
            mantissa.filter(u8::is_ascii_digit).eq(digits.bytes())
        };
        // No double has more than 767 significant digits.
        digits.is_empty()
            || matches(format!("{:e}", self.value))
            || matches(format!("{:.*e}", digits.len().min(767) - 1, self.value))
    }

    /// Whether the double is within half a unit of the last digit. This is much faster than printing it, but returns
    /// `None` if 128 bits are not enough.
    fn is_correctly_rounded(&self) -> Option<bool> {
        let mut digits = self.whole.iter().chain(self.fraction);
        let decimal = digits.try_fold(0u64, |sum, digit| {
            sum.checked_mul(10)?.checked_add(u64::from(digit - b'0'))
        })?;
        // The double is `mantissa / unit`, and the string is `decimal / scale`.
        let bits = self.value.abs().to_bits();
        let mantissa = u128::from((bits & ((1 << 52) - 1)) | (1 << 52));
        let unit = 1u128.checked_shl(1075u32.checked_sub(u32::try_from(bits >> 52).ok()?)?)?;
        let scale = 10u128.checked_pow(u32::try_from(self.fraction.len()).ok()?)?;
        let error = mantissa
            .checked_mul(scale)?
            .abs_diff(u128::from(decimal).checked_mul(unit)?);
        Some(error < unit / 2)
    }
}

/// Removes currency symbols, percent signs and parentheses. Returns `None` quickly if the rest cannot be a number.
pub(super) fn undecorated(text: &str) -> Option<&str> {
    let is_decoration = |c| {
        matches!(
            c,
            ' ' | '\u{a0}'
                | '$'
                | '€'
                | '£'
                | '¥'
                | '₹'
                | '%'
                | '('
                | ')'
                | '<'
                | '>'
                | '+'
                | '-'
                | '−'
        )
    };
    let inner = text.trim_start_matches(is_decoration);
    let (digits, rest) = split_digits(inner.as_bytes());
    let is_date = matches!(rest, [b'-' | b'/' | b':', _, ..]);
    (!digits.is_empty() && !is_date).then(|| inner.trim_end_matches(is_decoration))
}

/// A percentage or an amount of money.
pub(super) struct Amount {
    pub symbol: char,
    /// The number with its sign, still localized.
    pub number: String,
}

/// Splits `9%`, `-$5`, `5 €` or an accountant's `($5)` into its symbol and number.
pub(super) fn amount(text: &str) -> Option<Amount> {
    let is_symbol = |c: &char| matches!(c, '%' | '$' | '¢'..='¥' | '\u{20a0}'..='\u{20c0}');
    let symbol = text.chars().find(is_symbol)?;
    let (start, end) = (
        text.find(|c: char| c.is_ascii_digit() || c == '.')?,
        text.rfind(|c: char| c.is_ascii_digit())?,
    );
    let around = text
        .get(..start)?
        .chars()
        .chain(['0'])
        .chain(text.get(end + 1..)?.chars());
    let around: String = around.filter(|c| !c.is_whitespace()).collect();
    let sign = match around.replacen(symbol, "", 1).as_str() {
        _ if !around.contains(symbol) => return None,
        "0" | "+0" => "",
        "-0" | "−0" | "(0)" => "-",
        _ => return None,
    };
    let number = [sign, text.get(start..=end)?].concat();
    Some(Amount { symbol, number })
}

/// Converts a localized number to SQL syntax: with a decimal comma, `1.234,50` becomes `1234.50`. Returns `None` if the
/// string is not a number.
pub fn localized(text: &str, decimal: u8) -> Option<String> {
    let decimal = char::from(decimal);
    let other = if decimal == ',' { '.' } else { ',' };
    if (decimal == '.' || !text.contains('.'))
        && let Some(number) = Number::parse(text)
    {
        return (number.class != Class::LeadingZero).then(|| text.to_owned());
    }
    let (sign, digits) = text.split_at(usize::from(text.starts_with(['+', '-'])));
    let (digits, exponent) = digits.split_at(digits.find(['e', 'E']).unwrap_or(digits.len()));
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
    if is_code || !all_digits(&whole) || !fraction.is_none_or(all_digits) {
        return None;
    }
    let point = if fraction.is_some() { "." } else { "" };
    let number = [sign, &whole, point, fraction.unwrap_or_default(), exponent].concat();
    (exponent.is_empty() || Number::value_of(&number).is_some()).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Codes that look like numbers are not classified as numbers.
    #[test]
    fn only_what_comes_back_is_a_number() {
        for text in [
            "0",
            "-7",
            "42",
            "9223372036854775807",
            "-9223372036854775808",
        ] {
            assert_eq!(Kind::of(text), Kind::Integer, "{text}");
        }
        for text in [
            "0.5",
            "-12.25",
            "0.0001",
            "99999.9",
            "0.00001",
            ".5",
            "+1.5",
            "1e-05",
            "2.0",
            "14.285714285714286",
            "0.10000000000000001",
            "1.000000000000000056e-01",
            "5e-324",
            "-Inf",
        ] {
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
            "5.",
            "0306406152",
            "12345678901234567890123",
            "9223372036854775809",
            "99999999999999.99",
            "1.5e-400",
            "1.5e+400",
        ] {
            assert_eq!(Kind::of(text), Kind::Code, "{text}");
        }
        for text in [
            "",
            "-",
            "x",
            "0x1F",
            "nan",
            "info",
            ".",
            "e5",
            "1e",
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
            ("1,5E-05", b',', Some("1.5E-05")),
            ("14,285714285714286", b',', Some("14.285714285714286")),
            ("1,5e", b',', None),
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

    /// Every double is a number in the usual output formats, and no accepted number loses a digit.
    #[test]
    fn numbers_come_back() {
        let mut random = fastrand::Rng::with_seed(1);
        let is_real =
            |text: &str| Number::parse(text).is_some_and(|number| number.class == Class::Real);
        for _ in 0..2000 {
            for value in [
                f64::from_bits(random.u64(..0x7ff0 << 48)),
                random.f64() * 1000.0,
            ] {
                for text in [
                    ferrolite_sql_text::literal::format_real(value),
                    format!("{value:.16e}"),
                ] {
                    assert!(is_real(&text), "{text}");
                }
            }
            let text = format!(
                "{}.{:08}1",
                random.u32(..99_999_999),
                random.u32(..99_999_999)
            );
            let comes_back = Number::value_of(&text)
                .is_some_and(|value| [format!("{value:.9}"), value.to_string()].contains(&text));
            assert_eq!(is_real(&text), comes_back, "{text}");
        }
    }
}
