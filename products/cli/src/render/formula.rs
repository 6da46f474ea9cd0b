//! Detection of text that a spreadsheet program would evaluate when it opens a CSV file (CSV injection).

use std::borrow::Cow;

/// The characters that start a formula. East Asian editions of Excel also accept the full-width forms.
const SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Removes the leading characters that some programs ignore.
fn trimmed(text: &str) -> &str {
    text.trim_start_matches(|c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}')
}

/// Whether the text would run as a formula. A signed number and a lone sign do not.
pub(crate) fn is_formula(text: &str) -> bool {
    let text = trimmed(text);
    let operand = text.strip_prefix(SIGNS);
    operand.is_some_and(|it| !it.is_empty()) && !text.parse().is_ok_and(f64::is_finite)
}

/// Puts an apostrophe before text that starts like a formula.
pub(super) fn neutralized(text: &str) -> Cow<'_, str> {
    match text.starts_with(['\t', '\r']) || trimmed(text).starts_with(SIGNS) {
        true => format!("'{text}").into(),
        false => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_are_found_and_neutralized() {
        for text in [
            "=1+1", "+A1", "-2+3", "@SUM(A1)", " =1", "\t=1", "\r\n=1", "＝1", "-inf",
        ] {
            assert!(is_formula(text), "{text:?}");
            assert_eq!(neutralized(text), format!("'{text}"));
        }
        for text in ["", "a=1", "a@example.com", "'=1"] {
            assert!(!is_formula(text), "{text:?}");
            assert_eq!(neutralized(text), text);
        }
        assert!(!["-", "-1.5", "+49301234"].into_iter().any(is_formula));
        assert_eq!(neutralized("+49301234"), "'+49301234");
    }
}
