//! The parameters in a query string.

use std::time::Duration;

use ferrolite_time::{Units, parse_nanos};

use crate::refusal::Refusal;

/// The query parameters of a request. Names are case-sensitive, and the first of repeated parameters is used.
#[derive(Debug, Clone, Default)]
pub(crate) struct QueryString {
    /// The decoded names and values, without separators.
    text: String,
    /// Where each name and its value end. A head is far shorter than 4 GiB.
    ends: Vec<(u32, u32)>,
}

impl QueryString {
    pub(crate) fn new(query: Option<&str>) -> Self {
        let (mut text, mut ends) = (String::new(), Vec::new());
        let mut append = |part: &str| {
            text.push_str(part);
            u32::try_from(text.len()).unwrap_or(u32::MAX)
        };
        for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
            ends.push((append(&name), append(&value)));
        }
        Self { text, ends }
    }

    fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        let part = |start: u32, end: u32| self.text.get(start as usize..end as usize);
        self.ends.iter().scan(0, move |start, &(name, value)| {
            part(std::mem::replace(start, value), name).zip(part(name, value))
        })
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.pairs().find(|(known, _)| *known == name);
        found.map(|(_, value)| value)
    }

    /// All values of a repeatable parameter.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let pairs = self.pairs().filter(move |(known, _)| *known == name);
        pairs.map(|(_, value)| value)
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

    /// The parameter `timeout`.
    pub(crate) fn timeout(&self, default: Duration) -> Result<Duration, Refusal> {
        Ok(self.duration("timeout")?.unwrap_or(default))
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
    const SECOND: u128 = 1_000_000_000;
    let nanos = match text.strip_prefix(['-', '+']).unwrap_or(text) {
        "0" => 0,
        unsigned => parse_nanos(unsigned, Units::UpToHours)?,
    };
    if text.starts_with('-') {
        return Some(Duration::ZERO);
    }
    let seconds = (nanos / SECOND).try_into().ok()?;
    Some(Duration::new(seconds, (nanos % SECOND).try_into().ok()?))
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
            ("-9999999999999999999999h", 0),
            ("99999999999s", 99_999_999_999_000),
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
            "1d",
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
        let given = QueryString::new(Some("a=a%20b%C3%A4%&b=%f&c=%ff"));
        let values = ["a", "b", "c"].map(|name| given.get(name).unwrap());
        assert_eq!(values, ["a bä%", "%f", "\u{fffd}"]);
    }
}
