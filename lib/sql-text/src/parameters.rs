//! The parameters of a statement, numbered as SQLite numbers them.
//!
//! `?` takes the number after the largest one so far, and `?5` takes the number 5. A name takes the next number when it first occurs
//! and keeps it. The prefix is part of the name, so `:a` and `@a` are two parameters. A number keeps the first name it was given: in
//! `:n + ?1` there is one parameter, named `:n`.

use std::collections::{BTreeMap, HashSet};

use crate::lexer::{Lexer, TokenKind, is_word};

/// The largest parameter number that the engine accepts. It reports larger ones itself.
const MAX_NUMBER: usize = 250_000;

/// The parameters that occur in one statement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Parameters<'t> {
    names: BTreeMap<usize, Option<&'t str>>,
}

impl<'t> Parameters<'t> {
    /// Finds the parameters of the first statement in `sql`.
    pub fn of(sql: &'t str) -> Self {
        let mut parameters = Self::default();
        let mut seen = HashSet::new();
        let (mut rest, mut lexer) = (crate::splitter::without_preamble(sql), Lexer::new());
        while let Some(token) = lexer.next_token(rest) {
            if token.kind == TokenKind::Semicolon {
                break;
            }
            let text = rest.get(token.range.start..).unwrap_or_default();
            let Some((marker, after)) = text.split_at_checked(marker_length(text)) else {
                continue;
            };
            let next = parameters.count() + 1;
            let (number, name) = match marker.strip_prefix('?') {
                Some("") => (next, None),
                Some(digits) => (digits.parse().unwrap_or(0), Some(marker)),
                None if marker.is_empty() => continue,
                None if seen.insert(marker) => (next, Some(marker)),
                None => (0, None),
            };
            if number > 0 && (number <= MAX_NUMBER || number == next) {
                let known = parameters.names.entry(number).or_default();
                *known = known.or(name);
            }
            (rest, lexer) = (after, Lexer::new());
        }
        parameters
    }

    /// The largest parameter number, as `sqlite3_bind_parameter_count` reports it.
    pub fn count(&self) -> usize {
        self.names.last_key_value().map_or(0, |(number, _)| *number)
    }

    /// The name of a parameter with its prefix. A plain `?` and a number that does not occur have none.
    pub fn name(&self, number: usize) -> Option<&'t str> {
        self.names.get(&number).copied().flatten()
    }

    /// The numbers that occur, in ascending order, with their names.
    pub fn iter(&self) -> impl Iterator<Item = (usize, Option<&'t str>)> {
        self.names.iter().map(|(number, name)| (*number, *name))
    }
}

/// The length of the parameter marker at the start of `text`, or 0. Names include Tcl's forms, `$ns::name` and `$name(index)`.
fn marker_length(text: &str) -> usize {
    let run = |bytes: &[u8], is_part: fn(u8) -> bool| {
        bytes.iter().take_while(|byte| is_part(**byte)).count()
    };
    let mut rest = match text.as_bytes() {
        [b'?', rest @ ..] => return 1 + run(rest, |byte| byte.is_ascii_digit()),
        [b':' | b'@' | b'$', rest @ ..] => rest,
        _ => return 0,
    };
    let mut has_name = false;
    loop {
        let word = run(rest, is_word);
        has_name |= word > 0;
        rest = rest.get(word..).unwrap_or_default();
        match rest.strip_prefix(b"::") {
            Some(after) => rest = after,
            None => break,
        }
    }
    if !has_name {
        return 0;
    }
    if rest.starts_with(b"(") {
        let index = run(rest, |byte| byte != b')' && !byte.is_ascii_whitespace());
        let after = rest.get(index..).and_then(|after| after.strip_prefix(b")"));
        rest = after.unwrap_or(rest);
    }
    text.len() - rest.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Numbers and names are those of `sqlite3_bind_parameter_name`.
    #[test]
    fn numbers_and_names() {
        for (sql, expected) in [
            (
                "SELECT ?, :a, ?, @a, $c, :a, a$d; SELECT :e",
                &["", ":a", "", "@a", "$c"][..],
            ),
            ("VALUES (?3, ?, :x)", &["", "", "?3", "", ":x"]),
            ("SELECT :n + ?1", &[":n"]),
            ("SELECT ?1 + :n", &["?1", ":n"]),
            (
                "SELECT ?, ?1, ?2a, :1, :A, :a",
                &["?1", "?2", ":1", ":A", ":a"],
            ),
            (
                "SELECT $a::b, $a(';), :größe",
                &["$a::b", "$a(';)", ":größe"],
            ),
            ("\u{feff} ; ;SELECT ?", &[""]),
            ("SELECT ':a', \"?\", [?] -- ?\n/* ? */, 'a' : b", &[]),
            ("SELECT ?0, ?99999999999999999999", &[]),
        ] {
            let parameters = Parameters::of(sql);
            let names = (1..=parameters.count()).map(|number| parameters.name(number));
            let names: Vec<_> = names.map(Option::unwrap_or_default).collect();
            assert_eq!(names, expected, "{sql}");
        }
    }
}
