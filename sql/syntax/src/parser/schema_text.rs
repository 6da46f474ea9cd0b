//! Schema text: a definition as SQLite stores it in `sqlite_schema`.
//!
//! ```sql
//! CREATE TEMP TABLE IF NOT EXISTS main.t ( a  INT )  ;
//! CREATE TABLE t ( a  INT )
//! ```
//!
//! The stored text is the kind of object, followed by the original text from the name on, with its whitespace, comments
//! and quotes. Applications search it for words that they wrote. Parts of a text are located by its tokens, because the
//! parser reports no positions.

use std::collections::BTreeMap;

use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use limbo_core::schema::{BTreeTable, Column};
use turso_parser::ast::Name;

/// Whether a text contains a name or word, in any spelling.
pub fn mentions(sql: &str, name: &str) -> bool {
    Scanner::new(sql).any(|token| token.value().eq_ignore_ascii_case(name))
}

/// Whether a name begins with a quote character. In some places the engine unquotes such a name again, or panics.
pub fn begins_with_quote(name: &str) -> bool {
    name.starts_with(['"', '\'', '`', '['])
}

/// Returns the name that a stored CREATE statement defines.
pub fn name(sql: &str) -> Option<String> {
    let mut tokens = Scanner::new(sql).skip(1).peekable();
    tokens.next_if(|token| token.is("unique"));
    tokens.next_if(|token| token.is_any(&["table", "index", "view", "trigger"]))?;
    let name = tokens.next()?;
    let is_condition = name.is("if") && tokens.next_if(|token| token.is("not")).is_some();
    let name = if is_condition { tokens.nth(1)? } else { name };
    Some(name.value().into_owned())
}

/// Returns the text that SQLite stores for a CREATE statement. Returns `None` for other statements and for CREATE TABLE
/// … AS.
pub fn kept(sql: &str) -> Option<String> {
    let all: Vec<Lexeme<'_>> = Scanner::new(sql).collect();
    let mut tokens = all.iter().peekable();
    tokens.next_if(|token| token.is("create"))?;
    tokens.next_if(|token| token.is_any(&["temp", "temporary"]));
    let is_unique = tokens.next_if(|token| token.is("unique")).is_some();
    let kind = tokens.next_if(|token| token.is_any(&["table", "index", "view", "trigger"]))?;
    let mut name = tokens.next()?;
    if name.is("if") && tokens.next_if(|token| token.is("not")).is_some() {
        tokens.next_if(|token| token.is("exists"))?;
        name = tokens.next()?;
    }
    if tokens.next_if(|token| token.is(".")).is_some() {
        name = tokens.next()?;
    }
    let semicolon = all.last().filter(|last| last.is(";"));
    let all = all.get(..all.len() - usize::from(semicolon.is_some()))?;
    let end = semicolon.map_or(sql.len(), |token| token.start);
    let (what, end) = if kind.is("table") {
        tokens.next_if(|token| token.is("("))?;
        // The table options after the columns keep their trailing whitespace.
        let close = closing(&mut tokens)?;
        let is_last = all.last() == Some(close);
        ("TABLE", if is_last { close.end() } else { end })
    } else if kind.is("trigger") {
        ("TRIGGER", all.last()?.end())
    } else if kind.is("view") {
        let text = sql.get(..end)?;
        ("VIEW", text.trim_ascii_end().len())
    } else {
        (if is_unique { "UNIQUE INDEX" } else { "INDEX" }, end)
    };
    Some(format!("CREATE {what} {}", sql.get(name.start..end)?))
}

/// Returns the parenthesis that closes the one that was just read.
fn closing<'a, 't>(tokens: &mut impl Iterator<Item = &'a Lexeme<'t>>) -> Option<&'a Lexeme<'t>> {
    let mut open = 1_usize;
    tokens.find(|token| {
        match token.text {
            "(" => open += 1,
            ")" => open -= 1,
            _ => {}
        }
        open == 0
    })
}

/// The positions of the columns in a CREATE TABLE, for ALTER TABLE to add or remove one.
pub struct Columns<'t> {
    text: &'t str,
    /// Each column's name.
    names: Vec<Lexeme<'t>>,
    /// The offset of the comma or parenthesis before each column, and of the one after the last.
    separators: Vec<usize>,
}

/// Keywords that begin a table constraint. A column cannot have such a name without quotes.
const CONSTRAINTS: &[&str] = &["check", "constraint", "foreign", "primary", "unique"];

impl<'t> Columns<'t> {
    pub fn of(text: &'t str) -> Option<Self> {
        let mut tokens = Scanner::new(text).skip_while(|token| !token.is("("));
        let mut found = Self {
            text,
            names: Vec::new(),
            separators: vec![tokens.next()?.start],
        };
        let mut open = 1_usize;
        let mut begins = true;
        for token in tokens {
            if std::mem::take(&mut begins) {
                if token.is_any(CONSTRAINTS) {
                    return Some(found);
                }
                found.names.push(token);
            }
            match token.text {
                "(" => open += 1,
                ")" => open -= 1,
                _ => {}
            }
            if open == 0 || open == 1 && token.is(",") {
                found.separators.push(token.start);
                begins = true;
            }
            if open == 0 {
                return Some(found);
            }
        }
        None
    }

    /// Returns the text with a column added.
    pub fn with(&self, definition: &str) -> Option<String> {
        let (before, behind) = self.text.split_at_checked(*self.separators.last()?)?;
        Some(format!("{before}, {definition}{behind}"))
    }

    /// Returns the text with a column removed.
    pub fn without(&self, name: &str) -> Option<String> {
        let is_it = |token: &Lexeme<'_>| token.value().eq_ignore_ascii_case(name);
        let nth = self.names.iter().position(is_it)?;
        let (from, to) = match self.names.get(nth + 1) {
            Some(next) => (self.names.get(nth)?.start, next.start),
            None => (*self.separators.get(nth)?, *self.separators.get(nth + 1)?),
        };
        Some([self.text.get(..from)?, self.text.get(to..)?].concat())
    }

    /// Returns the definition of a column, including its name.
    pub fn definition(&self, nth: usize) -> Option<&'t str> {
        let start = self.names.get(nth)?.start;
        let text = self.text.get(start..*self.separators.get(nth + 1)?)?;
        // Without a comment at its end.
        text.get(..Scanner::new(text).last()?.end())
    }

    /// Returns the type of a column as it was written, if the type has parentheses.
    pub(crate) fn type_with_brackets(&self, nth: usize) -> Option<&'t str> {
        let name = self.names.get(nth)?;
        let behind = self.text.get(name.end()..*self.separators.get(nth + 1)?)?;
        let all: Vec<Lexeme<'_>> = Scanner::new(behind).collect();
        let first = all.first()?;
        let mut rest = all.iter();
        rest.find(|token| token.is("("))?;
        behind.get(first.start..closing(&mut rest)?.end())
    }
}

/// Returns the text that SQLite stores for CREATE TABLE … AS. `engines` is the engine's text, which lists the columns
/// of the query.
pub fn of_query(name: &str, engines: &str) -> Option<String> {
    let columns = Columns::of(engines)?;
    let ident = |name: &str| Name::exact(name.to_owned()).as_ident();
    let len = |name: &str| name.len() + name.matches('"').count() + 2;
    let names = columns.names.iter().map(Lexeme::value);
    // Only a short definition is written on one line.
    let is_short = names.map(|name| len(&name) + 5).sum::<usize>() + len(name) < 50;
    let (first, next, end) = match is_short {
        true => ("(", ",", ")"),
        false => ("(\n  ", ",\n  ", "\n)"),
    };
    let mut text = format!("CREATE TABLE {}", ident(name));
    for (nth, column) in columns.names.iter().enumerate() {
        text.push_str(if nth == 0 { first } else { next });
        text.push_str(&ident(&column.value()));
        text.push_str(engines.get(column.end()..*columns.separators.get(nth + 1)?)?);
    }
    Some(text + end)
}

/// Types that SQLite reports in upper case, however they were written.
const STANDARD: &[&str] = &["ANY", "BLOB", "INT", "INTEGER", "REAL", "TEXT"];

/// Sets the declared types of a table's columns to what SQLite reports: as written, with their lengths.
pub fn keep_types(table: &mut BTreeTable, text: &str) {
    let has_brackets = |column: &Column| !column.ty_params.is_empty();
    let has_some = table.columns().iter().any(has_brackets);
    let written = has_some.then(|| Columns::of(text)).flatten();
    for (nth, column) in table.columns_mut().iter_mut().enumerate() {
        let declared = if has_brackets(column) {
            let written = written.as_ref();
            written.and_then(|written| written.type_with_brackets(nth))
        } else {
            let is_it = |standard: &&&str| column.ty_str.eq_ignore_ascii_case(standard);
            let standard = STANDARD.iter().find(is_it).copied();
            standard.filter(|standard| *standard != column.ty_str)
        };
        if let Some(declared) = declared {
            let name = std::mem::replace(&mut column.ty_str, declared.to_owned());
            // When the engine generates the text, it writes this name and adds the parentheses.
            column.written_ty_str.get_or_insert(name);
        }
    }
}

/// The definition of the column that an ALTER TABLE adds.
pub fn added_column(sql: &str) -> Option<&str> {
    let mut tokens = Scanner::new(sql).skip(2).peekable();
    // The table, with its schema or without.
    tokens.next()?;
    if tokens.next_if(|token| token.is(".")).is_some() {
        tokens.next()?;
    }
    tokens.next_if(|token| token.is("add"))?;
    tokens.next_if(|token| token.is("column"));
    let first = tokens.next()?;
    let last = tokens.take_while(|token| !token.is(";")).last();
    let mut end = last.unwrap_or(first).end();
    // Applications keep the description of a column in a comment after it.
    while let Some(comment) = sql.get(end..)?.trim_ascii_start().strip_prefix("/*")
        && let Some((_, rest)) = comment.split_once("*/")
    {
        end = sql.len() - rest.len();
    }
    sql.get(first.start..end)
}

/// Applies the edit that turns `before` into `after` to `written`, which is another spelling of `before`. The edit
/// replaces single names: `is_other` detects them, and `word` returns each replacement.
pub fn carried(
    written: &str,
    before: &str,
    after: &str,
    is_other: impl Fn(&Lexeme<'_>, &Lexeme<'_>) -> bool,
    word: impl Fn(&Lexeme<'_>, &Lexeme<'_>) -> String,
) -> Option<String> {
    let alike = |text: &str, wanted: &str| -> usize {
        Scanner::new(text)
            .filter(|token| token.value().eq_ignore_ascii_case(wanted))
            .count()
    };
    let mut changes = BTreeMap::new();
    let (mut old, mut new) = (Scanner::new(before), Scanner::new(after));
    loop {
        let (old, new) = match (old.next(), new.next()) {
            (Some(old), Some(new)) => (old, new),
            (None, None) => break,
            _ => return None,
        };
        if !is_other(&old, &new) {
            continue;
        }
        // The name is the same occurrence in both texts.
        let value = old.value();
        if alike(written, &value) != alike(before, &value) {
            return None;
        }
        let nth = alike(before.get(..old.start)?, &value);
        let mut same =
            Scanner::new(written).filter(|token| token.value().eq_ignore_ascii_case(&value));
        let replaced = same.nth(nth)?;
        changes.insert(replaced.start, (replaced.end(), word(&replaced, &new)));
    }
    let (mut changed, mut at) = (String::with_capacity(written.len()), 0);
    for (start, (end, new)) in changes {
        changed.push_str(written.get(at..start)?);
        changed.push_str(&new);
        at = end;
        if new.ends_with('"') && written.get(end..)?.starts_with('"') {
            changed.push(' ');
        }
    }
    changed.push_str(written.get(at..)?);
    Some(changed)
}

#[cfg(test)]
mod tests;
