//! Converts hand-written JSON to standard JSON. Lines and columns keep their numbers, so a parser's errors refer to the
//! original.
//!
//! The crate `json-strip-comments` removes the line ends in `/* */`, accepts an unclosed comment and explains no mistake.

use std::io;
use std::path::Path;

use crate::encoding::UNDECODABLE;
use crate::ini::closing_quotes;
use crate::{Error, read_lossy};

/// Reads a file with [`standardize`].
///
/// # Errors
/// Returns the errors of [`read_lossy`] and [`standardize`].
pub fn read(path: &Path) -> io::Result<String> {
    Ok(standardize(&read_lossy(path)?)?)
}

/// Replaces comments (`//`, `/* */`, `#`), trailing commas and no-break spaces with spaces.
///
/// # Errors
/// Fails for the mistakes that a JSON parser explains poorly, such as typographic quotes and single backslashes.
pub fn standardize(text: &str) -> Result<String, Error> {
    let mut json = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let invalid = |reason| Error::after(&json, reason);
        let (length, is_blank) = match first {
            '"' => (string_length(rest).map_err(invalid)?, false),
            _ if first == '#' || rest.starts_with("//") => {
                (rest.find('\n').unwrap_or(rest.len()), true)
            }
            _ if rest.starts_with("/*") => match rest.find("*/") {
                Some(end) => (end + 2, true),
                None => return Err(invalid("the comment's closing */ is missing")),
            },
            char::REPLACEMENT_CHARACTER => return Err(invalid(UNDECODABLE)),
            _ if closing_quotes(first).is_some() => {
                return Err(invalid("JSON requires straight double quotes (\")"));
            }
            _ => (first.len_utf8(), first.is_whitespace()),
        };
        if matches!(first, '}' | ']')
            && let Some(comma) = json.trim_end().strip_suffix(',').map(str::len)
        {
            json.replace_range(comma..=comma, " ");
        }
        let (token, tail) = rest.split_at(length);
        let blank = |c| if is_blank && c != '\n' { ' ' } else { c };
        json.extend(token.chars().map(blank));
        rest = tail;
    }
    Ok(json)
}

/// The length of the string literal that `text` begins with.
fn string_length(text: &str) -> Result<usize, &'static str> {
    let mut chars = text.char_indices().skip(1);
    loop {
        match chars.next() {
            Some((at, '"')) => return Ok(at + 1),
            Some((_, '\\')) => {
                let escape = chars.next().filter(|(_, c)| "\"\\/bfnrtu".contains(*c));
                escape.ok_or("invalid escape sequence: write a backslash as \\\\")?;
            }
            Some((_, char::REPLACEMENT_CHARACTER)) => return Err(UNDECODABLE),
            None | Some((_, '\n')) => return Err("the string's closing quote is missing"),
            Some(_) => {}
        }
    }
}

/// The number of the last line of standard JSON that has this key. Of duplicate keys, the last one takes effect.
#[must_use]
pub fn line_of(json: &str, key: &str) -> Option<usize> {
    let quoted = format!("\"{key}\"");
    let has_key = |line: &str| {
        let mut tails = line.split(&quoted).skip(1);
        tails.any(|tail| tail.trim_start().starts_with(':'))
    };
    let lines = (1..).zip(json.lines()).filter(|(_, line)| has_key(line));
    lines.last().map(|(number, _)| number)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn comments_and_trailing_commas_become_spaces() {
        let text = "# \u{fffd}'\n{\"a\":\u{a0}[1,], /* \"b\":\n*/ \"b\": \"//#,]\\\"“\", // c\n}";
        let json = standardize(text).unwrap();
        assert_eq!(
            json.replace(' ', ""),
            "\n{\"a\":[1],\n\"b\":\"//#,]\\\"“\"\n}"
        );
        assert_eq!(json.chars().count(), text.chars().count());
        assert_eq!(
            ["a", "b", "c"].map(|key| line_of(&json, key)),
            [Some(2), Some(3), None]
        );
    }

    #[test]
    fn mistakes_name_their_line() {
        for (text, reason) in [
            ("“a”", "straight"),
            ("'a'", "straight"),
            ("\"a”\n\"", "closing quote"),
            (r#""C:\data""#, "backslash"),
            ("\"\u{fffd}\"", "UTF-8"),
            ("/* a", "*/"),
        ] {
            let error = standardize(&format!("[\n{text}]")).unwrap_err();
            assert!(error.line == 2 && error.reason.contains(reason), "{error}");
        }
    }
}
