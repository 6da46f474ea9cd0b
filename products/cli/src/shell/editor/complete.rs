//! Tab completion of keywords, table and column names, and dot commands and their arguments.
//!
//! Completion must never wait for the network, so it uses cached names. The shell fetches them when it connects and
//! after schema changes.

use std::collections::BTreeMap;

use super::keywords::{BEFORE_TABLES, FUNCTIONS, KEYWORDS, PRAGMAS};
use crate::shell::{commands, dot};
use crate::sql::lexer::Lexer;

/// Tables and views, each with its columns.
pub type TableNames = BTreeMap<String, Vec<String>>;

/// The schema and database names available for completion.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Names {
    /// Tables and views, each with its columns.
    pub tables: TableNames,
    /// Databases of the cluster.
    pub databases: Vec<String>,
}

/// The candidates for the word at the cursor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Completion {
    /// Replacements for the text from byte `start` up to the cursor.
    Words {
        /// The byte offset of the word.
        start: usize,
        /// The candidates.
        words: Vec<String>,
    },
    /// The name of a file.
    FileName,
}

/// The maximum number of candidates.
const MAX_WORDS: usize = 200;

impl Names {
    /// Returns the completions for `line` with the cursor at byte `cursor`.
    pub fn complete(&self, line: &str, cursor: usize) -> Completion {
        let before = line.get(..cursor).unwrap_or(line);
        if before.trim_start().starts_with('.') {
            return self.complete_command(before);
        }
        let mut lexer = Lexer::new();
        let words = std::iter::from_fn(|| lexer.next_token(before));
        let words: Vec<_> = words.map(|token| token.range).collect();
        if lexer.is_open() {
            // Do not complete inside a string or comment.
            let start = before.len();
            return Completion::Words {
                start,
                words: Vec::new(),
            };
        }
        let start = before.trim_end_matches(is_in_word).len();
        let prefix = before.get(start..).unwrap_or("");
        let words = match before.get(..start).and_then(|text| text.strip_suffix('.')) {
            // After `name.`: the columns of that table, or of all tables if the name is an alias.
            Some(qualifier) => self.qualified_columns(qualifier, prefix),
            None if prefix.is_empty() => Vec::new(),
            None => {
                let earlier = words.iter().rev().find(|range| range.end <= start);
                let earlier = earlier.and_then(|range| before.get(range.clone()));
                let is = |known: &[&str]| {
                    let word = earlier.unwrap_or("");
                    known.iter().any(|known| word.eq_ignore_ascii_case(known))
                };
                if is(&BEFORE_TABLES) {
                    self.tables_like(prefix)
                } else if is(&["PRAGMA"]) {
                    starting_with(PRAGMAS, prefix).collect()
                } else {
                    self.words(prefix)
                }
            }
        };
        Completion::Words { start, words }
    }

    fn tables_like(&self, prefix: &str) -> Vec<String> {
        let tables = self.tables.keys().filter(|name| begins_with(name, prefix));
        tables.map(|name| quoted(name)).take(MAX_WORDS).collect()
    }

    fn words(&self, prefix: &str) -> Vec<String> {
        let lower = prefix.chars().next().is_some_and(char::is_lowercase);
        let names = self.tables.keys().chain(self.tables.values().flatten());
        let mut words: Vec<String> = names
            .filter(|name| begins_with(name, prefix))
            .map(|name| quoted(name))
            .collect();
        words.sort_unstable();
        words.dedup();
        let in_case = |word: String| if lower { word.to_lowercase() } else { word };
        words.extend(starting_with(KEYWORDS, prefix).map(in_case));
        words.extend(starting_with(FUNCTIONS, prefix));
        words.truncate(MAX_WORDS);
        words
    }

    fn qualified_columns(&self, qualifier: &str, prefix: &str) -> Vec<String> {
        let table = qualifier
            .rsplit(|c| !is_in_word(c))
            .find(|word| !word.is_empty())
            .unwrap_or("");
        let named = self
            .tables
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(table));
        let mut words: Vec<String> = match named {
            Some((_, columns)) => columns.clone(),
            None => self.tables.values().flatten().cloned().collect(),
        };
        words.retain(|name| begins_with(name, prefix));
        words.sort_unstable();
        words.dedup();
        words.truncate(MAX_WORDS);
        words.iter().map(|name| quoted(name)).collect()
    }

    fn complete_command(&self, before: &str) -> Completion {
        let start = before.trim_end_matches(|c: char| !c.is_whitespace()).len();
        let prefix = before.get(start..).unwrap_or("");
        let mut earlier = before.get(..start).unwrap_or("").split_whitespace();
        let words: Vec<String> = match earlier.next() {
            None | Some(".help") => commands::names().collect(),
            Some(".schema" | ".dump" | ".indexes" | ".indices" | ".tables") => {
                self.tables.keys().cloned().collect()
            }
            Some(".mode") => dot::mode_names().into_iter().map(str::to_owned).collect(),
            Some(".headers" | ".timer" | ".bail" | ".changes" | ".echo" | ".eqp" | ".pager") => {
                vec!["on".to_owned(), "off".to_owned()]
            }
            Some(".stale") => vec!["off".to_owned(), "unlimited".to_owned()],
            Some(".use" | ".open") => self.databases.clone(),
            Some(".import") if earlier.any(|word| !word.starts_with('-')) => {
                self.tables.keys().cloned().collect()
            }
            Some(".read" | ".import" | ".output" | ".once" | ".backup" | ".save" | ".cd") => {
                return Completion::FileName;
            }
            Some(_) => Vec::new(),
        };
        let words = words
            .into_iter()
            .filter(|word| begins_with(word, prefix))
            .take(MAX_WORDS)
            .collect();
        Completion::Words { start, words }
    }
}

fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '$'
}

fn starting_with(words: &[&str], prefix: &str) -> impl Iterator<Item = String> {
    let words = words.iter().filter(move |word| begins_with(word, prefix));
    words.map(|&word| word.to_owned())
}

fn begins_with(word: &str, prefix: &str) -> bool {
    word.get(..prefix.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}

/// Quotes a name if it is a keyword or not a plain identifier.
fn quoted(name: &str) -> String {
    let plain = name.chars().enumerate().all(|(index, c)| {
        c == '_' || c.is_alphabetic() || (index > 0 && (c.is_ascii_digit() || c == '$'))
    });
    let keyword = KEYWORDS
        .iter()
        .any(|keyword| keyword.eq_ignore_ascii_case(name));
    if plain && !keyword {
        name.to_owned()
    } else {
        crate::sql::literal::identifier(name)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    fn names() -> Names {
        let table = |name: &str, columns: &[&str]| {
            (
                name.to_owned(),
                columns.iter().map(|&c| c.to_owned()).collect(),
            )
        };
        Names {
            tables: BTreeMap::from([
                table("users", &["id", "email"]),
                table("Orders", &["id", "user_id", "order"]),
            ]),
            databases: vec!["main".to_owned(), "metrics".to_owned()],
        }
    }

    fn offered(line: &str) -> (usize, Vec<String>) {
        match names().complete(line, line.len()) {
            Completion::Words { start, words } => (start, words),
            Completion::FileName => panic!("a file name"),
        }
    }

    /// Each context offers the appropriate candidates.
    #[test]
    fn each_place_offers_its_words() {
        assert_eq!(offered("sel"), (0, vec!["select".to_owned()]));
        assert_eq!(offered("SELECT * FROM us"), (14, vec!["users".to_owned()]));
        assert_eq!(
            offered("SELECT us"),
            (7, vec!["user_id".into(), "users".into(), "using".into()])
        );
        assert_eq!(offered("SELECT coal"), (7, vec!["coalesce(".to_owned()]));
        assert_eq!(offered("pragma user"), (7, vec!["user_version".to_owned()]));
        assert_eq!(offered("SELECT 'us"), (10, vec![]), "inside of a text");
        assert_eq!(offered("SELECT orders.u"), (14, vec!["user_id".to_owned()]));
        assert_eq!(
            offered("SELECT orders.o"),
            (14, vec!["\"order\"".to_owned()])
        );
        assert_eq!(offered("SELECT x.e"), (9, vec!["email".to_owned()]));
        assert_eq!(offered("SELECT "), (7, vec![]));
        assert_eq!(offered(".ta"), (0, vec![".tables".to_owned()]));
        assert_eq!(offered(".schema O"), (8, vec!["Orders".to_owned()]));
        assert_eq!(offered(".use me"), (5, vec!["metrics".to_owned()]));
        assert_eq!(offered(".mode j"), (6, vec!["json".to_owned()]));
        assert_eq!(offered(".import x.csv us"), (14, vec!["users".to_owned()]));
        assert_eq!(names().complete(".read a", 7), Completion::FileName);
    }

    /// Completion does not panic for any input or cursor position.
    #[test]
    fn no_text_is_too_odd() {
        for line in [
            "ä",
            "größe.ß",
            ".\u{2003}",
            ".mode\u{2003}j",
            "é.",
            "\"",
            "漢字.漢",
        ] {
            for cursor in 0..=line.len() {
                names().complete(line, cursor);
            }
        }
    }
}
