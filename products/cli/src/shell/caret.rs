//! Where in a statement an error is: a line below it that points there, as sqlite3 has it.
//!
//! The server names what it does not like and not the place. So the place is looked for, and where there could be
//! several, nothing is said. Who types what another database's shell would understand is told what it is called here.

use crate::render::cell;
use crate::sql::lexer::{Token, TokenKind, tokens};

/// So much of a long line is shown before the place, and behind it.
const AROUND_CHARS: usize = 35;

/// What SQLite's messages say before the name that they are about.
const BEFORE_NAMES: [&str; 7] = [
    "no such table: ",
    "no such column: ",
    "no such function: ",
    "no such index: ",
    "no such view: ",
    "no such collation sequence: ",
    "ambiguous column name: ",
];

/// What other shells understand, by its first words, and what does it here.
const FOREIGN_COMMANDS: [(&[&str], &str); 9] = [
    (&["use"], ".use NAME goes to another database"),
    (&["connect"], ".use NAME goes to another database"),
    (
        &["show"],
        "there are .tables, .databases, .schema NAME and .indexes",
    ),
    (&["describe"], ".schema NAME shows how a table was made"),
    (&["desc"], ".schema NAME shows how a table was made"),
    (&["source"], ".read FILE runs a file"),
    (
        &["create", "database"],
        ".use NAME makes a database that does not exist",
    ),
    (&["drop", "database"], ".drop NAME --yes deletes a database"),
    (
        &["set"],
        "settings are PRAGMAs, or commands of the shell: .help",
    ),
];

/// What to do instead, for who knows another shell.
pub(super) fn suggestion(sql: &str) -> Option<&'static str> {
    let words: Vec<_> = tokens(sql).take(2).collect();
    let begins = |known: &[&str]| {
        let pairs = known.iter().zip(&words);
        words.len() >= known.len()
            && pairs
                .into_iter()
                .all(|(word, token)| token.is_keyword(sql, word))
    };
    let found = FOREIGN_COMMANDS.iter().find(|(known, _)| begins(known));
    found.map(|(_, suggestion)| *suggestion)
}

/// Two lines: the one of the statement that the message is about, and a pointer.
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

/// The byte at which the name stands that a message is about, if there is one such place.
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
    // What is wrong with a name is wrong wherever it stands; a qualified one is looked for by its last part.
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

    /// Protects: those who come from other databases find their way, and nobody else is told anything.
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

    /// Protects: the pointer is below what the message names, in lines of any length and alphabet, or there is none.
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
