//! PRAGMA: what a client asks about its database and its session, and what it sets.
//!
//! A replicated database is always in WAL mode, commits are always durable, checkpoints are made by the node. Programs written for a
//! file of their own ask for just that, so what [is so already](catalog) is answered as SQLite answers it. What asks for something
//! else is refused, with the reason. What a client sets for itself is kept with its [`Settings`]. Whatever SQLite does not know, it
//! passes over in silence, and so is it here.
//!
//! The engine finds out what a PRAGMA answers when it compiles it. So a statement that is run again is [compiled](Plan) again.

pub(crate) mod catalog;
mod defaults;
pub(crate) mod foreign_key_check;
mod names;
pub(crate) mod schema_functions;
mod setting_functions;
mod settings;

use std::borrow::Cow;

use crate::guard::Words;

pub(crate) use catalog::Plan;
pub(crate) use names::References;
pub(crate) use settings::Change;
pub use settings::Settings;

/// A PRAGMA statement, for whoever has settings of its own to offer in this form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pragma<'a> {
    /// The database before the name, if there is one.
    pub schema: Option<&'a str>,
    /// The name of the setting.
    pub name: &'a str,
    /// What it is set to, if it is: a word without its quotes, or what else stands behind the `=` or in the brackets.
    pub value: Option<&'a str>,
    /// Where the statement ends in the text.
    pub tail: usize,
}

/// Reads the first statement of `sql`, if it is a PRAGMA.
#[must_use]
pub fn pragma(sql: &str) -> Option<Pragma<'_>> {
    let mut words = Words::of(sql);
    let first = words.next()?;
    if words.is_quoted() || !first.eq_ignore_ascii_case("pragma") {
        return None;
    }
    let (mut schema, mut name) = (None, words.next()?);
    let mut then = words.next();
    if then == Some(".") {
        (schema, name) = (Some(name), words.next()?);
        then = words.next();
    }
    let behind = words.rest();
    let word = match then {
        Some("=" | "(") => words.next(),
        _ => None,
    };
    let mut end = behind.len() - words.rest().len();
    let mut further = 0;
    while let Some(next) = words.next() {
        if then == Some("(") && next == ")" && !words.is_quoted() {
            break;
        }
        end = behind.len() - words.rest().len();
        further += 1;
    }
    words.by_ref().for_each(drop);
    let value = if further == 0 {
        word
    } else {
        word.and(behind.get(..end)).map(str::trim)
    };
    let rest = words.rest().strip_prefix(';').unwrap_or(words.rest());
    Some(Pragma {
        schema,
        name,
        value,
        tail: sql.len() - rest.len(),
    })
}

impl Pragma<'_> {
    /// The value without quotes, also if these hold quotes.
    fn plain_value(&self) -> Option<Cow<'_, str>> {
        let value = self.value?;
        let quote = value.chars().next().filter(|first| "\"'`".contains(*first));
        let inner = quote.and_then(|quote| {
            let inner = value.strip_prefix(quote)?.strip_suffix(quote)?;
            let twice = format!("{quote}{quote}");
            Some(Cow::Owned(inner.replace(&twice, &quote.to_string())))
        });
        Some(inner.unwrap_or(Cow::Borrowed(value)))
    }
}

#[cfg(test)]
mod tests;
