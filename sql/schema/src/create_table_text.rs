//! Editing of CREATE TABLE text: a minimal parser that allows single tokens to be replaced.
//!
//! A table is stored as its text. Where the engine cannot create the table that a text defines, the text is edited to
//! define a table with the same rows and constraints, and that text is compiled and stored. Everything else remains as
//! written, including comments, whitespace and names.

mod array_types;
pub mod constraint_syntax;
mod key_columns;
mod rowid_type;

use std::ops::{Deref, Range};

use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::parser::references_not_null;
use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use ferrolite_sql_text::literal;

use super::{stored_columns, without_rowid};

/// The text of the first statement, as it is compiled and stored.
#[derive(Debug, PartialEq, Eq)]
pub struct StoredText {
    pub text: String,
    /// The offset of the next statement in the original text.
    pub next: usize,
}

/// Returns the text to compile and store for the first statement of `sql`, or `None` if it needs no change.
///
/// # Errors
/// Returns SQLite's error for an invalid WITHOUT ROWID table.
pub fn kept(sql: &str) -> Result<Option<StoredText>> {
    // This quick test rules out most statements.
    let mut words = Scanner::new(sql);
    let begins = words.next().is_some_and(|word| word.is("create"));
    let changing = [
        "without",
        "stored",
        "references",
        "primary",
        "unique",
        "constraint",
        "deferrable",
        "check",
        "[]",
    ];
    if !begins || !changing.iter().any(|word| has_word(sql, word)) {
        return Ok(None);
    }
    let Some(TableText { end, next, .. }) = TableText::of(sql) else {
        return Ok(None);
    };
    let written = sql.get(..end).unwrap_or(sql);
    let text = kept_as(written, None)?.filter(|text| text != written);
    Ok(text.map(|text| StoredText { text, next }))
}

/// Returns the text to store for a table, optionally under another name. Returns `None` if `sql` is not a CREATE TABLE
/// with a column list.
///
/// # Errors
/// As for [`kept`].
pub fn kept_as(sql: &str, name: Option<&str>) -> Result<Option<String>> {
    let sql = &*key_columns::plain(sql);
    let Some(table) = TableText::of(sql) else {
        return Ok(None);
    };
    let mut edits = Edits::default();
    without_rowid::edit(&table, &mut edits)?;
    stored_columns::edit(&table, &mut edits);
    rowid_type::edit(&table, &mut edits);
    array_types::edit(&table, &mut edits);
    constraint_syntax::edit(&table, &mut edits);
    if let Some(name) = name {
        let name = literal::identifier(name);
        edits.replace(table.name.start..table.name.end(), name);
    }
    Ok(Some(references_not_null::spelled_out(edits.apply(sql))))
}

/// Returns a CREATE TABLE with only the edits that the engine's parser needs, or `None` for another statement.
pub fn with_parsable_constraints(sql: &str) -> Option<String> {
    with_edit(&key_columns::plain(sql), constraint_syntax::edit)
        .map(references_not_null::spelled_out)
}

/// Returns a CREATE TABLE with only the edit of its [key's type](rowid_type), or `None` for another statement.
pub fn with_rowid_type(sql: &str) -> Option<String> {
    with_edit(sql, rowid_type::edit)
}

fn with_edit(sql: &str, edit: fn(&TableText<'_>, &mut Edits)) -> Option<String> {
    let mut edits = Edits::default();
    edit(&TableText::of(sql)?, &mut edits);
    Some(edits.apply(sql))
}

fn has_word(sql: &str, word: &str) -> bool {
    let mut windows = sql.as_bytes().windows(word.len());
    windows.any(|window| window.eq_ignore_ascii_case(word.as_bytes()))
}

/// A token of a CREATE TABLE, with its nesting depth.
#[derive(Debug, Clone, Copy)]
pub struct Word<'t> {
    lexeme: Lexeme<'t>,
    /// The number of open parentheses around it, counted from the list that it belongs to. A parenthesis counts as
    /// outside of the pair that it opens or closes.
    depth: usize,
}

impl<'t> Deref for Word<'t> {
    type Target = Lexeme<'t>;

    fn deref(&self) -> &Lexeme<'t> {
        &self.lexeme
    }
}

/// A CREATE TABLE with a column list.
#[derive(Debug)]
pub struct TableText<'t> {
    text: &'t str,
    /// The table's name, without a schema qualifier.
    pub(crate) name: Lexeme<'t>,
    pub columns: Vec<Part<'t>>,
    pub constraints: Vec<Part<'t>>,
    /// The table options: STRICT, WITHOUT ROWID.
    pub(crate) options: Vec<Part<'t>>,
    /// The end of the column list.
    pub list_end: usize,
    /// The end of the statement, without its semicolon.
    pub(crate) end: usize,
    next: usize,
}

/// An element of a list.
#[derive(Debug, Default)]
pub struct Part<'t>(Vec<Word<'t>>);

impl<'t> Part<'t> {
    /// Returns the tokens outside of nested parentheses, and those parentheses themselves.
    pub fn outer(&self) -> impl DoubleEndedIterator<Item = &Word<'t>> + Clone {
        self.0.iter().filter(|word| word.depth == 0)
    }

    /// Returns the tokens in the first parentheses after the offset `start`.
    pub(crate) fn inner_from(&self, start: usize) -> impl Iterator<Item = &Word<'t>> {
        let mut behind = self.0.iter().filter(move |word| word.start >= start);
        let _open = behind.by_ref().find(|word| word.depth == 0 && word.is("("));
        behind.take_while(|word| !(word.depth == 0 && word.is(")")))
    }

    /// Returns the first token of each list element in those parentheses.
    pub(crate) fn inner_lists(&self, start: usize) -> impl Iterator<Item = &Word<'t>> {
        let mut is_first = true;
        let inner = self.inner_from(start);
        inner.filter(move |word| {
            let is_comma = word.depth == 1 && word.is(",");
            std::mem::replace(&mut is_first, is_comma) && !is_comma
        })
    }

    pub fn range(&self) -> Range<usize> {
        match (self.0.first(), self.0.last()) {
            (Some(first), Some(last)) => first.start..last.end(),
            _ => 0..0,
        }
    }
}

impl<'t> TableText<'t> {
    /// Returns a range of the text.
    pub fn text(&self, range: Range<usize>) -> &'t str {
        self.text.get(range).unwrap_or_default()
    }

    fn has_option(&self, keyword: &str) -> bool {
        let mut options = self.options.iter().flat_map(Part::outer);
        options.any(|word| word.is(keyword))
    }

    /// Returns the definition of the column that a token names.
    pub(crate) fn column(&self, name: &Word<'_>) -> Option<&Part<'t>> {
        let is_it = |first: &Word<'_>| first.value().eq_ignore_ascii_case(&name.value());
        let mut columns = self.columns.iter();
        columns.find(|column| column.outer().next().is_some_and(is_it))
    }

    /// Parses a CREATE TABLE. Returns `None` for other statements and for CREATE TABLE … AS.
    pub fn of(text: &'t str) -> Option<Self> {
        let mut words = Scanner::new(text);
        let _create = words.next()?;
        let mut word = words.next()?;
        if word.is("temp") || word.is("temporary") {
            word = words.next()?;
        }
        if !word.is("table") {
            return None;
        }
        let mut name = words.next()?;
        let open = loop {
            // IF NOT EXISTS and a schema qualifier may precede the name.
            match words.next()? {
                word if word.is("(") => break word,
                word if word.is("as") || word.is(";") => return None,
                word => name = word,
            }
        };
        let (list, list_end) = parts(&mut words, open.end(), 1);
        let (options, end) = parts(&mut words, list_end, 0);
        let (constraints, columns) = list.into_iter().partition(is_constraint);
        let next = words.find(|word| !word.is(";"));
        Some(Self {
            text,
            name,
            columns,
            constraints,
            options: options
                .into_iter()
                .filter(|part| !part.0.is_empty())
                .collect(),
            list_end,
            end,
            next: next.map_or(text.len(), |word| word.start),
        })
    }
}

fn is_constraint(part: &Part<'_>) -> bool {
    let begins = ["constraint", "primary", "unique", "check", "foreign"];
    part.0.first().is_some_and(|first| first.is_any(&begins))
}

/// Returns the elements up to the parenthesis that closes the list, or to the end of the statement, and the offset of
/// that end.
fn parts<'t>(words: &mut Scanner<'t>, start: usize, open: usize) -> (Vec<Part<'t>>, usize) {
    let mut parts = vec![Part::default()];
    let mut end = start;
    let mut depth = open;
    for lexeme in words.by_ref() {
        let mut word = Word { lexeme, depth: 0 };
        if word.is(";") {
            return (parts, end);
        }
        end = word.end();
        if word.is(")") {
            depth = depth.saturating_sub(1);
            if depth == 0 && open == 1 {
                return (parts, end);
            }
        }
        word.depth = depth.saturating_sub(open);
        if word.is("(") {
            depth += 1;
        }
        if word.is(",") && word.depth == 0 {
            parts.push(Part::default());
        } else if let Some(part) = parts.last_mut() {
            part.0.push(word);
        }
    }
    (parts, end)
}

/// Replacements of disjoint ranges of a text.
#[derive(Debug, Default)]
pub struct Edits(Vec<(Range<usize>, String)>);

impl Edits {
    pub fn replace(&mut self, range: Range<usize>, by: impl Into<String>) {
        self.0.push((range, by.into()));
    }

    pub(crate) fn insert(&mut self, at: usize, new: impl Into<String>) {
        self.replace(at..at, new);
    }

    pub fn apply(mut self, text: &str) -> String {
        self.0.sort_by_key(|(range, _)| range.start);
        let mut edited = String::with_capacity(text.len() + 64);
        let mut done = 0;
        for (range, new) in self.0 {
            edited.push_str(text.get(done..range.start).unwrap_or_default());
            edited.push_str(&new);
            done = range.end;
        }
        edited.push_str(text.get(done..).unwrap_or_default());
        edited
    }
}

#[cfg(test)]
mod tests;
