//! Quotes and comments in files of `name = value` lines.

use crate::encoding::UNDECODABLE;

/// Whether the text is blank or a comment, which begins with `#`, `;` or `//`.
#[must_use]
pub fn is_comment(text: &str) -> bool {
    let text = text.trim_start();
    text.is_empty() || text.starts_with(['#', ';']) || text.starts_with("//")
}

/// The quotes that can close a value, if `opening` is a quote. Word processors substitute the typographic ones.
pub(crate) fn closing_quotes(opening: char) -> Option<&'static [char]> {
    Some(match opening {
        '"' => &['"'],
        '\'' => &['\''],
        '“' | '”' | '„' => &['“', '”', '"'],
        '‘' | '’' | '‚' => &['‘', '’', '\''],
        '«' | '»' => &['«', '»'],
        _ => return None,
    })
}

/// Returns the text after an equals sign without its quotes and its comment. There are no escape sequences.
///
/// # Errors
/// Fails if the quotes do not match, or the value has undecodable or invisible characters.
pub fn value(text: &str) -> Result<&str, &'static str> {
    let text = text.trim();
    let mut rest = text.chars();
    let value = match rest.next().and_then(closing_quotes) {
        Some(closing) => match rest.as_str().split_once(closing) {
            // French typography pads the quoted text.
            Some((value, tail)) if is_comment(tail) && text.starts_with('«') => value.trim(),
            Some((value, tail)) if is_comment(tail) => value,
            Some(_) => return Err("unexpected text after the closing quote"),
            None => return Err("the value's closing quote is missing"),
        },
        None => match without_comment(text) {
            value if value.ends_with(|last| closing_quotes(last).is_some()) => {
                return Err("quotes must enclose the whole value");
            }
            value => value,
        },
    };
    if value.contains(char::REPLACEMENT_CHARACTER) {
        return Err(UNDECODABLE);
    }
    let is_invisible = |c| {
        matches!(
            c,
            '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'
                ..='\u{202e}' | '\u{2060}' | '\u{feff}'
        )
    };
    if value.contains(is_invisible) {
        return Err("the value contains an invisible character: type it again");
    }
    Ok(value)
}

/// `#` and `;` inside a word are part of the value, as is `//` in a URL or at the start of a network path.
fn without_comment(text: &str) -> &str {
    let mut splits = text.char_indices().map(|(at, _)| text.split_at(at));
    let comment = splits.find(|(before, rest)| {
        let follows_space = before.ends_with(char::is_whitespace);
        match rest.strip_prefix(['#', ';']) {
            Some(after) => {
                follows_space
                    || before.is_empty()
                    || after.starts_with(char::is_whitespace)
                    || *rest == ";"
            }
            None => (follows_space && rest.starts_with("//")) || rest.starts_with("// "),
        }
    });
    comment.map_or(text, |(value, _)| value.trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_comments_are_removed() {
        for quoted in [
            "a b",
            "'a b'",
            "\"a b\"",
            "“a b”",
            "„a b“",
            "‘a b’",
            "« a b »",
        ] {
            for comment in [
                "",
                ";",
                " # it's",
                "\t; x # y",
                "; x",
                " // x",
                "\u{a0}#\u{fffd}",
            ] {
                assert_eq!(
                    value(&format!(" {quoted}{comment}")),
                    Ok("a b"),
                    "{quoted}{comment}"
                );
            }
        }
        assert_eq!(value("'a ; \"b\" # c'"), Ok("a ; \"b\" # c"));
        assert_eq!(value("; later"), Ok(""));
    }

    #[test]
    fn punctuation_inside_words_is_kept() {
        for text in [
            "a#b",
            "C#",
            "a;b",
            "s3://b/p",
            "//host/share",
            "Bob's data",
            r"C:\new\",
        ] {
            assert_eq!(value(text), Ok(text));
        }
    }

    #[test]
    fn unclear_values_are_rejected() {
        for text in [
            "'a",
            "a'",
            "\"a'",
            "'a' b",
            "~/\"a b\"",
            "d\u{fffd}ta",
            "\u{202a}C:",
        ] {
            assert!(value(text).is_err(), "{text}");
        }
    }
}
