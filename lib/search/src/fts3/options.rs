//! The arguments of `fts3(…)` and `fts4(…)`. FTS3 treats every argument except the tokenizer as a column.

use std::collections::HashSet;

use crate::definition::unquote;
use crate::tokenize::Tokenizer;
use crate::{Catalog, Definition, Direction, Error, Result};

/// SQLite's limit on columns, including the hidden ones.
const MAX_COLUMNS: usize = 2000;
/// SQLite ignores longer prefixes.
const MAX_PREFIX: usize = 10_000_000;

/// The place of the indexed text.
#[derive(Debug, PartialEq, Eq)]
pub enum Content {
    /// `%_content`.
    Own,
    /// A table of the application.
    External(String),
    /// The text is not stored.
    None,
}

#[derive(Debug)]
pub struct Options {
    pub is_fts4: bool,
    /// The names of the visible columns.
    pub columns: Vec<String>,
    /// Whether each of them is indexed.
    pub indexed: Vec<bool>,
    pub tokenizer: Tokenizer,
    pub content: Content,
    pub has_docsize: bool,
    pub direction: Direction,
    /// The number of each prefix index, and its length in bytes.
    pub prefixes: Vec<(u8, usize)>,
}

impl Options {
    pub fn parse(definition: &Definition, catalog: Catalog<'_>) -> Result<Self> {
        let is_fts4 = definition.module.eq_ignore_ascii_case("fts4");
        let mut options = Self {
            is_fts4,
            columns: Vec::new(),
            indexed: Vec::new(),
            tokenizer: Tokenizer::fts3(&[])?,
            content: Content::Own,
            has_docsize: is_fts4,
            direction: Direction::Ascending,
            prefixes: Vec::new(),
        };
        let (mut has_tokenizer, mut not_indexed) = (false, Vec::new());
        for argument in &definition.arguments {
            if let Some(words) = tokenizer_words(argument).filter(|_| !has_tokenizer) {
                options.tokenizer = Tokenizer::fts3(&words)?;
                has_tokenizer = true;
            } else if let Some((name, value)) = argument.split_once('=').filter(|_| is_fts4) {
                match name.to_ascii_lowercase().as_str() {
                    "notindexed" => not_indexed.push(unquote(value)),
                    name => options.set(name, unquote(value), argument)?,
                }
            } else {
                options
                    .columns
                    .push(words(argument).next().unwrap_or_default());
            }
        }
        if options.columns.is_empty() {
            let missing =
                |table| Error::invalid(format!("no such table: {}.{table}", definition.schema));
            options.columns = match &options.content {
                Content::Own => vec!["content".into()],
                Content::External(table) => {
                    catalog(table).ok_or_else(|| missing(table.as_str()))?
                }
                Content::None => return Err(missing("")),
            };
        }
        options.check_columns(&definition.name)?;
        let contains =
            |names: &[String], name: &str| names.iter().any(|it| it.eq_ignore_ascii_case(name));
        if let Some(name) = not_indexed
            .iter()
            .rfind(|it| !contains(&options.columns, it))
        {
            return Err(Error::invalid(format!("no such column: {name}")));
        }
        options.indexed = options
            .columns
            .iter()
            .map(|it| !contains(&not_indexed, it))
            .collect();
        Ok(options)
    }

    fn set(&mut self, name: &str, value: String, argument: &str) -> Result {
        match (name, value.to_ascii_lowercase().as_str()) {
            ("matchinfo", "fts3") => self.has_docsize = false,
            ("order", "asc") => self.direction = Direction::Ascending,
            ("order", "desc") => self.direction = Direction::Descending,
            ("content", "") => self.content = Content::None,
            ("content", _) => self.content = Content::External(value),
            ("prefix", _) => self.prefixes = prefixes(&value)?,
            ("matchinfo" | "order", _) => {
                return Err(Error::invalid(format!("unrecognized {name}: {value}")));
            }
            ("compress" | "uncompress" | "languageid", _) => {
                return Err(Error::invalid(format!(
                    "the FTS4 option {name} is not supported"
                )));
            }
            _ => {
                return Err(Error::invalid(format!(
                    "unrecognized parameter: {argument}"
                )));
            }
        }
        Ok(())
    }

    fn check_columns(&self, table: &str) -> Result {
        let mut names = self
            .columns
            .iter()
            .map(String::as_str)
            .chain([table, "docid", "__langid"]);
        let mut seen = HashSet::new();
        match names.all(|it| seen.insert(it.to_ascii_lowercase())) && seen.len() <= MAX_COLUMNS {
            true => Ok(()),
            false => Err(Error::invalid(format!(
                "vtable constructor failed: {table}"
            ))),
        }
    }

    /// Returns the numbers of all indexes.
    pub fn indexes(&self) -> impl Iterator<Item = u8> {
        std::iter::once(0).chain(self.prefixes.iter().map(|it| it.0))
    }
}

/// Splits text after its leading digits.
pub fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// Parses one more length than there are commas. Any single character ends a length.
fn prefixes(list: &str) -> Result<Vec<(u8, usize)>> {
    let count = list.matches(',').count() + usize::from(!list.is_empty());
    let mut lengths = Vec::new();
    for digits in list.split(|it: char| !it.is_ascii_digit()).take(count) {
        if digits.is_empty() {
            return Err(Error::invalid(format!(
                "error parsing prefix parameter: {list}"
            )));
        }
        lengths.extend(
            digits
                .parse::<usize>()
                .ok()
                .filter(|it| (1..=MAX_PREFIX).contains(it)),
        );
    }
    if lengths.len() > u8::MAX.into() {
        return Err(Error::invalid(
            "more than 255 prefix indexes are not supported",
        ));
    }
    Ok((1..=u8::MAX).zip(lengths).collect())
}

fn is_word_character(character: char) -> bool {
    !character.is_ascii() || character.is_ascii_alphanumeric() || matches!(character, '_' | '$')
}

/// Returns the name and options of the tokenizer, if the argument specifies one.
fn tokenizer_words(argument: &str) -> Option<Vec<String>> {
    let (name, rest) = argument.split_once(|it| !is_word_character(it))?;
    let mut words = name.eq_ignore_ascii_case("tokenize").then(|| words(rest))?;
    Some(
        std::iter::once(words.next().unwrap_or_default())
            .chain(words)
            .collect(),
    )
}

/// Returns the bare and quoted words of an argument, without quotes. All other characters separate words.
fn words(argument: &str) -> impl Iterator<Item = String> {
    let mut characters = argument.chars().peekable();
    std::iter::from_fn(move || {
        let first = characters.find(|&it| is_word_character(it) || "'\"`[".contains(it))?;
        let mut word = String::from_iter(is_word_character(first).then_some(first));
        word.extend(std::iter::from_fn(|| match first {
            '[' => characters.next().filter(|&it| it != ']'),
            '\'' | '"' | '`' => characters
                .next()
                .filter(|&it| it != first || characters.next_if_eq(&first).is_some()),
            _ => characters.next_if(|&it| is_word_character(it)),
        }));
        Some(word)
    })
}
