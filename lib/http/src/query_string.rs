//! What stands behind the `?`, and in percent signs.

use std::time::Duration;

use percent_encoding::percent_decode_str;

use crate::refusal::Refusal;

/// The parameters of a request. Names are case-sensitive, and of a repeated one the first counts.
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

    /// All values of a name that may come several times.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let pairs = self.0.iter().filter(move |(known, _)| known == name);
        pairs.map(|(_, value)| value.as_str())
    }

    /// Whether a flag is set: it is when it is there, whatever its value.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// A length of time as Go writes it, such as `1m30s`.
    pub(crate) fn duration(&self, name: &str) -> Result<Option<Duration>, Refusal> {
        let Some(text) = self.get(name) else {
            return Ok(None);
        };
        let duration = duration(text);
        duration
            .map(Some)
            .ok_or_else(|| Refusal::bad_request(format!("{name} is not a valid duration")))
    }

    /// A whole number.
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

/// Reads a length of time. One before now is none.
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

/// Resolves percent signs. One that stands for nothing stays, and bytes that are no text are replaced.
pub(crate) fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    /// Flags count by their presence, names by their case, and the first of several.
    #[test]
    fn flags_and_values() {
        let given = QueryString::new(Some("pretty=false&q=SELECT+%27a%2Bb%27&q=x&wait&&%zz=1"));
        assert!(given.has("pretty") && given.has("wait") && !given.has("Pretty"));
        assert_eq!(given.get("q"), Some("SELECT 'a+b'"));
        assert_eq!(given.get("%zz"), Some("1"));
        assert!(!QueryString::new(None).has(""));
    }

    /// Go's durations, which clients send; a bare number is none.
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

    /// A name in a path may be written in any way, and nothing in it ends the node.
    #[test]
    fn percent_signs() {
        assert_eq!(decode("a%20b%C3%A4%"), "a bä%");
        assert_eq!(decode("%f"), "%f");
        assert_eq!(decode("%ff"), "\u{fffd}");
    }
}
