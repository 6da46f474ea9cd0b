//! Query string parsing and percent-decoding.

use std::time::Duration;

use percent_encoding::percent_decode_str;

use crate::refusal::Refusal;

/// The query parameters of a request. Names are case-sensitive, and the first of repeated parameters is used.
#[derive(Debug, Clone, Default)]
pub(crate) struct QueryString(Vec<(String, String)>);

impl QueryString {
    pub(crate) fn new(query: Option<&str>) -> Self {
        let pairs = query.unwrap_or_default().split('&');
        let pairs = pairs.filter(|pair| !pair.is_empty());
        Self(
            pairs
                .map(|pair| {
                    let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                    let decoded = |text: &str| decode(&text.replace('+', " "));
                    (decoded(name), decoded(value))
                })
                .collect(),
        )
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let mut pairs = self.0.iter();
        pairs
            .find(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
    }

    /// All values of a repeatable parameter.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let pairs = self.0.iter().filter(move |(known, _)| known == name);
        pairs.map(|(_, value)| value.as_str())
    }

    /// Whether a flag is present. Its value is ignored.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Parses a parameter as a Go duration, such as `1m30s`.
    pub(crate) fn duration(&self, name: &str) -> Result<Option<Duration>, Refusal> {
        let Some(text) = self.get(name) else {
            return Ok(None);
        };
        let duration = duration(text);
        duration
            .map(Some)
            .ok_or_else(|| Refusal::bad_request(format!("{name} is not a valid duration")))
    }

    /// Parses a parameter as an unsigned integer.
    pub(crate) fn integer(&self, name: &str) -> Result<Option<u64>, Refusal> {
        let Some(text) = self.get(name) else {
            return Ok(None);
        };
        let integer = text.parse();
        integer
            .map(Some)
            .map_err(|_| Refusal::bad_request(format!("{name} is not a valid integer")))
    }
}

/// Parses a Go duration. A negative duration becomes zero.
fn duration(text: &str) -> Option<Duration> {
    let is_past = text.starts_with('-');
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    if rest.is_empty() {
        return None;
    }
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(|c: char| c != '.' && !c.is_ascii_digit())?);
        let (unit, tail) = tail.split_at(
            tail.find(|c: char| c == '.' || c.is_ascii_digit())
                .unwrap_or(tail.len()),
        );
        let scale = match unit {
            "ns" => 1e-9,
            "us" | "µs" | "μs" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3600.0,
            _ => return None,
        };
        seconds += number.parse::<f64>().ok()? * scale;
        rest = tail;
    }
    if is_past {
        return Some(Duration::ZERO);
    }
    Duration::try_from_secs_f64(seconds).ok()
}

/// Percent-decodes a string. Invalid escapes are kept, and invalid UTF-8 is replaced.
pub(crate) fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    /// Flags are set by their presence, names are case-sensitive, and the first value wins.
    #[test]
    fn flags_and_values() {
        let given = QueryString::new(Some("pretty=false&q=SELECT+%27a%2Bb%27&q=x&wait&&%zz=1"));
        assert!(given.has("pretty") && given.has("wait") && !given.has("Pretty"));
        assert_eq!(given.get("q"), Some("SELECT 'a+b'"));
        assert_eq!(given.get("%zz"), Some("1"));
        assert!(!QueryString::new(None).has(""));
    }

    /// Go durations are accepted. A number without a unit is not.
    #[test]
    fn durations() {
        for (text, milliseconds) in [
            ("500ms", 500),
            ("1.5s", 1500),
            ("2m30s", 150_000),
            ("1h", 3_600_000),
            ("+1s", 1000),
            ("2000us", 2),
            ("3000µs", 3),
            ("0", 0),
            ("-5s", 0),
        ] {
            assert_eq!(
                duration(text),
                Some(Duration::from_millis(milliseconds)),
                "{text}"
            );
        }
        for text in [
            "",
            "5",
            "s",
            "1x",
            "1.2.3s",
            "-",
            "1e9h",
            "1s5",
            "9999999999999999999999h",
        ] {
            assert_eq!(duration(text), None, "{text}");
        }
    }

    /// Decoding accepts any input.
    #[test]
    fn percent_signs() {
        assert_eq!(decode("a%20b%C3%A4%"), "a bä%");
        assert_eq!(decode("%f"), "%f");
        assert_eq!(decode("%ff"), "\u{fffd}");
    }
}
