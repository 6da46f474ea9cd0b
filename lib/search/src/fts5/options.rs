//! Parses the arguments of `CREATE VIRTUAL TABLE … USING fts5`.
//!
//! An argument is a column (`name` or `name UNINDEXED`) or an option (`name = value`). As in SQLite, option names may be
//! abbreviated, and only the space character counts as whitespace.

use std::collections::HashSet;

use super::index::Detail;
use super::words::{split_bareword, split_quoted, split_word};
use crate::tokenize::Tokenizer;
use crate::{Definition, Error, Result};

/// SQLite's limit of 2,000 columns includes the two hidden ones.
const MAX_COLUMNS: usize = 1998;
const MAX_PREFIX_INDEXES: usize = 31;

/// An abbreviation selects the first name that begins with it.
const NAMES: [&str; 10] = [
    "prefix",
    "tokenize",
    "content",
    "contentless_delete",
    "contentless_unindexed",
    "content_rowid",
    "columnsize",
    "locale",
    "detail",
    "tokendata",
];

/// Where the column values are stored.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// In `%_content`.
    Own,
    /// In a table or view that the application maintains.
    External { table: String, rowid: String },
    /// Only the UNINDEXED columns are stored, in `%_content`.
    Unindexed,
    /// Nowhere.
    None,
}

/// A declared column.
#[derive(Debug)]
pub(super) struct Field {
    pub name: String,
    pub is_indexed: bool,
}

/// The validated arguments.
#[derive(Debug)]
pub(super) struct Options {
    pub fields: Vec<Field>,
    pub tokenizer: Tokenizer,
    pub prefixes: Vec<usize>,
    pub content: Content,
    pub contentless_delete: bool,
    pub columnsize: bool,
    pub detail: Detail,
}

impl Options {
    pub fn parse(definition: &Definition) -> Result<Self> {
        let table = &definition.name;
        if table.eq_ignore_ascii_case("rank") {
            return fail(format!("reserved fts5 table name: {table}"));
        }
        let mut arguments = Arguments::default();
        for argument in &definition.arguments {
            arguments.add(argument)?;
        }
        arguments.validate(table)
    }

    /// Returns whether the text of the indexed columns is unavailable.
    pub fn is_contentless(&self) -> bool {
        matches!(self.content, Content::Unindexed | Content::None)
    }

    /// Returns whether `%_content` exists.
    pub fn owns_content(&self) -> bool {
        matches!(self.content, Content::Own | Content::Unindexed)
    }

    /// Returns whether the content table has a column.
    pub fn stores(&self, field: &Field) -> bool {
        !self.is_contentless() || (self.content == Content::Unindexed && !field.is_indexed)
    }
}

#[derive(Default)]
struct Arguments {
    fields: Vec<Field>,
    prefixes: Vec<usize>,
    tokenize: Option<Vec<String>>,
    content: Option<String>,
    content_rowid: Option<String>,
    contentless_delete: bool,
    contentless_unindexed: bool,
    omit_columnsize: bool,
    locale: bool,
    tokendata: bool,
    detail: Option<Detail>,
}

impl Arguments {
    fn add(&mut self, argument: &str) -> Result {
        let malformed = || Error::invalid(format!("parse error in \"{argument}\""));
        let (name, rest) = split_word(argument).ok_or_else(malformed)?;
        let rest = rest.trim_start_matches(' ');
        let assigned = split_bareword(argument).and(rest.strip_prefix('='));
        let value = match assigned.unwrap_or(rest).trim_start_matches(' ') {
            "" => None,
            text => match split_word(text) {
                Some((value, "")) => Some(value),
                _ => return Err(malformed()),
            },
        };
        match assigned {
            Some(_) => self.add_option(&name, value.unwrap_or_default()),
            None => self.add_field(name, value),
        }
    }

    fn add_field(&mut self, name: String, option: Option<String>) -> Result {
        if name.eq_ignore_ascii_case("rank") || name.eq_ignore_ascii_case("rowid") {
            return fail(format!("reserved fts5 column name: {name}"));
        }
        let is_indexed = option.is_none();
        if let Some(option) = option.filter(|it| !it.eq_ignore_ascii_case("unindexed")) {
            return fail(format!("unrecognized column option: {option}"));
        }
        self.fields.push(Field { name, is_indexed });
        Ok(())
    }

    fn add_option(&mut self, written: &str, value: String) -> Result {
        let name = NAMES.into_iter().find(|name| abbreviates(written, name));
        let name = name.unwrap_or_default();
        let malformed = || Error::invalid(format!("malformed {name}=... directive"));
        let flag = || match value.as_str() {
            "0" => Ok(false),
            "1" => Ok(true),
            _ => Err(malformed()),
        };
        match name {
            "prefix" => self.add_prefixes(&value)?,
            "tokenize" if self.tokenize.is_none() => {
                let error = || Error::invalid("parse error in tokenize directive");
                self.tokenize = Some(tokenizer_arguments(&value).ok_or_else(error)?);
            }
            "content" if self.content.is_none() => self.content = Some(value),
            "content_rowid" if self.content_rowid.is_none() => self.content_rowid = Some(value),
            "tokenize" | "content" | "content_rowid" => {
                return fail(format!("multiple {name}=... directives"));
            }
            "contentless_delete" => self.contentless_delete = flag()?,
            "contentless_unindexed" => self.contentless_unindexed = flag()?,
            "columnsize" => self.omit_columnsize = !flag()?,
            "locale" => self.locale = flag()?,
            "tokendata" => self.tokendata = flag()?,
            "detail" if abbreviates(&value, "full") => self.detail = Some(Detail::Full),
            "detail" if abbreviates(&value, "columns") => self.detail = Some(Detail::Column),
            "detail" if abbreviates(&value, "none") => self.detail = Some(Detail::None),
            "detail" => return Err(malformed()),
            _ => return fail(format!("unrecognized option: \"{written}\"")),
        }
        Ok(())
    }

    /// Adds a list of lengths that are separated by spaces or commas.
    fn add_prefixes(&mut self, list: &str) -> Result {
        let mut rest = list.trim_matches(' ');
        let mut expects_length = !rest.is_empty();
        while expects_length {
            let (digits, after) =
                rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
            if digits.is_empty() {
                return fail("malformed prefix=... directive");
            }
            if self.prefixes.len() == MAX_PREFIX_INDEXES {
                return fail(format!(
                    "too many prefix indexes (max {MAX_PREFIX_INDEXES})"
                ));
            }
            let Ok(length @ 1..=999) = digits.parse() else {
                return fail("prefix length out of range (max 999)");
            };
            self.prefixes.push(length);
            expects_length = !after.is_empty();
            rest = after.trim_start_matches(' ');
            rest = rest
                .strip_prefix(',')
                .unwrap_or(rest)
                .trim_start_matches(' ');
        }
        Ok(())
    }

    fn validate(self, table: &str) -> Result<Options> {
        let is_contentless = self.content.as_deref() == Some("");
        if self.contentless_delete && !is_contentless {
            return fail("contentless_delete=1 requires a contentless table");
        }
        if self.contentless_delete && self.omit_columnsize {
            return fail("contentless_delete=1 is incompatible with columnsize=0");
        }
        if self.contentless_unindexed && !is_contentless {
            return fail("contentless_unindexed=1 requires a contentless table");
        }
        if self.locale {
            return fail("the fts5 option locale=1 is not supported");
        }
        if self.tokendata {
            return fail("the fts5 option tokendata=1 is not supported");
        }
        let tokenizer = Tokenizer::fts5(&self.tokenize.unwrap_or_default())?;
        let mut names = HashSet::from([table.to_ascii_lowercase()]);
        let are_unique = (self.fields.iter()).all(|it| names.insert(it.name.to_ascii_lowercase()));
        if !are_unique || !(1..=MAX_COLUMNS).contains(&self.fields.len()) {
            return fail(format!("vtable constructor failed: {table}"));
        }
        let has_unindexed = self.fields.iter().any(|field| !field.is_indexed);
        let content = match self.content {
            None => Content::Own,
            Some(_) if self.contentless_unindexed && has_unindexed => Content::Unindexed,
            Some(_) if is_contentless => Content::None,
            Some(table) => Content::External {
                table,
                rowid: self.content_rowid.unwrap_or_else(|| "rowid".into()),
            },
        };
        Ok(Options {
            fields: self.fields,
            tokenizer,
            prefixes: self.prefixes,
            content,
            contentless_delete: self.contentless_delete,
            columnsize: !self.omit_columnsize,
            detail: self.detail.unwrap_or(Detail::Full),
        })
    }
}

/// Splits the value of `tokenize` into barewords and string literals.
fn tokenizer_arguments(mut text: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    while !text.is_empty() {
        text = text.trim_start_matches(' ');
        let (word, rest) = match text.starts_with('\'') {
            true => split_quoted(text)?,
            false => split_bareword(text).map(|(word, rest)| (word.to_owned(), rest))?,
        };
        words.push(word);
        text = rest.trim_start_matches(' ');
    }
    Some(words)
}

fn abbreviates(written: &str, name: &str) -> bool {
    !written.is_empty() && name.starts_with(&written.to_ascii_lowercase())
}

fn fail<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::invalid(message))
}
