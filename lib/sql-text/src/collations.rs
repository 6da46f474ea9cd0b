//! Replaces an application's collations with SQLite's own during an import.

use crate::lexer::Scanner;

/// Marks a replacement among the names of the objects that an import omits. No object can have such a name.
const PREFIX: &str = "sqlite_collation:";
const BUILT_IN: [&str; 3] = ["BINARY", "NOCASE", "RTRIM"];

/// The collation `name` becomes the built-in one `by`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replacement {
    name: String,
    by: &'static str,
}

impl std::str::FromStr for Replacement {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, by) = text.rsplit_once('=').unwrap_or_default();
        let by = BUILT_IN.into_iter().find(|it| it.eq_ignore_ascii_case(by));
        Ok(Self {
            name: name.to_owned(),
            by: by.ok_or("expected NAME=BINARY, NAME=NOCASE or NAME=RTRIM")?,
        })
    }
}

impl Replacement {
    /// Its form in the list of omitted objects.
    pub fn listed(&self) -> String {
        format!("{PREFIX}{}={}", self.name, self.by)
    }

    /// Reverses [`listed`](Self::listed).
    pub fn of_listed(name: &str) -> Option<Self> {
        name.strip_prefix(PREFIX)?.parse().ok()
    }
}

/// Returns a statement with its collations replaced, or `None` if it has none of them.
pub fn replace(sql: &str, replacements: &[Replacement]) -> Option<String> {
    let mut words = Scanner::new(sql);
    let (mut edited, mut copied) = (String::new(), 0);
    while !replacements.is_empty() && words.any(|it| it.is("COLLATE")) {
        let Some(name) = words.next() else { break };
        let mut all = replacements.iter();
        if let Some(found) = all.rfind(|it| it.name.eq_ignore_ascii_case(&name.value())) {
            edited += sql.get(copied..name.start)?;
            copied = name.end();
            // A quoted name needs no space around it.
            let space = |c: Option<char>| {
                if c.is_some_and(char::is_alphanumeric) {
                    " "
                } else {
                    ""
                }
            };
            let (before, after) = (
                edited.chars().next_back(),
                sql.get(copied..)?.chars().next(),
            );
            edited.extend([space(before), found.by, space(after)]);
        }
    }
    (copied > 0).then(|| edited + sql.get(copied..).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn only_the_names_of_collations_change() {
        let all =
            [
                Replacement::of_listed(&"uni=case=nocase".parse::<Replacement>().unwrap().listed())
                    .unwrap(),
            ];
        let sql = "CREATE TABLE t(a collate\"UNI=case\"NOT NULL, b DEFAULT 'COLLATE [uni=case]' COLLATE other, c COLLATE [uni=case])";
        let expected = "CREATE TABLE t(a collate NOCASE NOT NULL, b DEFAULT 'COLLATE [uni=case]' COLLATE other, c COLLATE NOCASE)";
        assert_eq!(replace(sql, &all).unwrap(), expected);
        assert_eq!(replace(expected, &all), None);
        assert!("a=de".parse::<Replacement>().is_err());
    }
}
