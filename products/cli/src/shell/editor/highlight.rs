//! Colors for the SQL at the prompt.

use ferrolite_sql_text::lexer::{LexemeKind, Scanner};

use super::keywords::KEYWORDS;

/// Longer input is not colored, because each key redraws all of it.
const MAX_BYTES: usize = 16 << 10;

const KEYWORD: &str = "1;34";
const STRING: &str = "32";
const NUMBER: &str = "35";
const COMMENT: &str = "2";

/// Whether a line gets colors.
pub(super) fn applies(line: &str) -> bool {
    line.len() <= MAX_BYTES
        && !line.trim_start().starts_with('.')
        && std::env::var_os("NO_COLOR").is_none_or(|it| it.is_empty())
}

/// Returns the same text with escape sequences.
pub(super) fn colored(line: &str) -> String {
    let (mut out, mut copied) = (String::new(), 0);
    let mut put = |text: &str, color: Option<&str>| match color.filter(|_| !text.trim().is_empty())
    {
        Some(color) => out.extend(["\x1b[", color, "m", text, "\x1b[0m"]),
        None => out.push_str(text),
    };
    for word in Scanner::new(line) {
        put(
            line.get(copied..word.start).unwrap_or_default(),
            Some(COMMENT),
        );
        let color = match word.kind {
            LexemeKind::Word if word.is_any(KEYWORDS) => Some(KEYWORD),
            LexemeKind::Word if word.text.starts_with(|it: char| it.is_ascii_digit()) => {
                Some(NUMBER)
            }
            _ => word.text.starts_with('\'').then_some(STRING),
        };
        put(word.text, color);
        copied = word.end();
    }
    put(line.get(copied..).unwrap_or_default(), Some(COMMENT));
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn keywords_in_strings_and_comments_are_not_keywords() {
        assert_eq!(
            colored("select a, 1, 'from' -- where").replace('\x1b', ""),
            "[1;34mselect[0m a, [35m1[0m, [32m'from'[0m[2m -- where[0m"
        );
    }

    proptest! {
        #[test]
        fn the_text_stays(line in "(select|[ a1é'\"\\[\\]/*\n;?:-])*") {
            prop_assert_eq!(anstream::adapter::strip_str(&colored(&line)).to_string(), line);
        }
    }
}
