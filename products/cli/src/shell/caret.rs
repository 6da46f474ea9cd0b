//! Error positions: a caret line below the statement, as in sqlite3.
//!
//! The server reports the offending token but not its position, so the statement is searched for it. If the position is
//! ambiguous, no caret is shown. Commands from other database shells get a suggestion instead.

use crate::render::cell;
use crate::sql::lexer::{Token, TokenKind, tokens};

/// The number of characters shown on each side of the position in a long line.
const AROUND_CHARS: usize = 35;

/// The prefixes of SQLite's messages that end with a name.
const BEFORE_NAMES: [&str; 7] = [
    "no such table: ",
    "no such column: ",
    "no such function: ",
    "no such index: ",
    "no such view: ",
    "no such collation sequence: ",
    "ambiguous column name: ",
];

/// Returns a suggestion if the statement is a command of another shell.
pub(super) fn suggestion(sql: &str) -> Option<&'static str> {
    let mut words = tokens(sql).map(|token| token.text(sql).to_ascii_lowercase());
    let (first, second) = (words.next()?, words.next().unwrap_or_default());
    Some(match (first.as_str(), second.as_str()) {
        ("use" | "connect", _) => ".use NAME switches to another database",
        ("show", _) => "use .tables, .databases, .schema NAME or .indexes",
        ("describe" | "desc", _) => ".schema NAME shows the definition of a table",
        ("source", _) => ".read FILE runs a file",
        ("create", "database") => ".use NAME creates the database if it does not exist",
        ("drop", "database") => ".drop NAME --yes deletes a database",
        ("set", _) => "use a PRAGMA or a shell command; see .help",
        _ => return None,
    })
}

/// Returns two lines: the offending line of the statement, and a caret below it.
pub(super) fn point(sql: &str, message: &str) -> Option<String> {
    let at = find(sql, message)?;
    let before = sql.get(..at)?;
    let line_start = before
        .rfind('\n')
        .map_or(0, |newline| newline.saturating_add(1));
    let line = sql.get(line_start..)?.lines().next()?;
    let (left, right) = line.split_at_checked(at.saturating_sub(line_start))?;
    let skipped = left.chars().count().saturating_sub(AROUND_CHARS);
    let left: String = left.chars().skip(skipped).collect();
    let right: String = right.chars().take(AROUND_CHARS).collect();
    let left = cell::escape_controls(left.replace('\t', " ").into(), false).into_owned();
    let right = cell::escape_controls(right.replace('\t', " ").into(), false);
    let indent = cell::columns(&left);
    Some(format!("  {left}{right}\n  {:indent$}^--- error here", ""))
}

/// Returns the byte offset of the token that a message refers to, if it can be determined.
fn find(sql: &str, message: &str) -> Option<usize> {
    let is = |token: &Token, name: &str| {
        let text = token.text(sql);
        let unquoted = match token.kind {
            TokenKind::Quoted => text.get(1..text.len().saturating_sub(1)).unwrap_or(text),
            _ => text,
        };
        unquoted.eq_ignore_ascii_case(name) || text == name
    };
    if let Some(near) = message.strip_prefix("near \"") {
        let (near, _) = near.rsplit_once("\": ")?;
        let mut places = tokens(sql).filter(|token| is(token, near));
        let first = places.next()?;
        return places.next().is_none().then_some(first.range.start);
    }
    let name = BEFORE_NAMES
        .iter()
        .find_map(|before| message.strip_prefix(before))?;
    // An invalid name is invalid at every occurrence, so use the first. A qualified name is found by its last part.
    let last = name.rsplit('.').next()?;
    let qualifies = name.len() > last.len();
    let all: Vec<Token> = tokens(sql).collect();
    let found = all.iter().enumerate().find(|(index, token)| {
        let before = index.checked_sub(1).and_then(|before| all.get(before));
        let is_qualified = before.is_some_and(|token| token.kind == TokenKind::Punctuation(b'.'));
        is(token, last) && is_qualified == qualifies
    });
    found.map(|(_, token)| token.range.start)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commands of other shells get a suggestion, and ordinary SQL gets none.
    #[test]
    fn other_shells_words_are_known() {
        for (sql, word) in [
            ("use shop;", ".use"),
            ("DESCRIBE t;", ".schema"),
            ("drop database x;", ".drop"),
        ] {
            assert!(
                suggestion(sql).is_some_and(|text| text.contains(word)),
                "{sql}"
            );
        }
        assert_eq!(suggestion("drop table t;"), None);
        assert_eq!(suggestion("drop"), None);
        assert_eq!(suggestion(""), None);
    }

    /// The caret is below the reported token for any line length and script, or is omitted.
    #[test]
    fn errors_are_pointed_at() {
        let long = format!("SELECT '{}', nope", "x".repeat(100));
        for (sql, message, shown) in [
            (
                "selec 1;",
                "near \"selec\": syntax error",
                Some("  selec 1;\n  ^--- error here"),
            ),
            (
                "SELECT a,\n  größe, nope\nFROM t",
                "no such column: nope",
                Some("    größe, nope\n           ^--- error here"),
            ),
            (
                "SELECT x, t.x FROM t",
                "no such column: t.x",
                Some("  SELECT x, t.x FROM t\n              ^--- error here"),
            ),
            (
                "SELECT * FROM \"No pe\"",
                "no such table: No pe",
                Some("  SELECT * FROM \"No pe\"\n                ^--- error here"),
            ),
            ("SELECT 1 + ; ;", "near \";\": syntax error", None),
            ("SELECT 1", "database is locked", None),
            ("SELECT 1", "no such table: v_inner", None),
        ] {
            assert_eq!(point(sql, message).as_deref(), shown, "{sql}");
        }
        let pointed = point(&long, "no such column: nope").unwrap_or_default();
        let lines: Vec<&str> = pointed.lines().collect();
        assert!(lines.iter().all(|line| line.len() < 80), "{pointed}");
        assert!(pointed.starts_with("  xxx") && pointed.contains("nope\n"));
    }
}
