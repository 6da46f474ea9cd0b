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

use ferrolite_sql_text::lexer::{Lexeme, LexemeKind, Scanner};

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
    let mut scanner = Scanner::new(sql);
    let mut tokens = scanner
        .by_ref()
        .take_while(|token| token.kind != LexemeKind::Semicolon);
    if !tokens.next()?.is("pragma") {
        return None;
    }
    let (mut schema, mut name) = (None, tokens.next()?.inner());
    let mut then = tokens.next();
    if then.is_some_and(|token| token.is(".")) {
        (schema, name) = (Some(name), tokens.next()?.inner());
        then = tokens.next();
    }
    let opener = then.filter(|token| token.is_any(&["=", "("]));
    let value = opener.and_then(|opener| {
        let first = tokens.next()?;
        let is_closer = |token: &Lexeme<'_>| opener.is("(") && token.is(")");
        match tokens.by_ref().take_while(|token| !is_closer(token)).last() {
            // A value with doubled quotes cannot be borrowed unescaped, so it keeps its quotes.
            None if first.value() == first.inner() => Some(first.inner()),
            last => sql
                .get(opener.end()..last.unwrap_or(first).end())
                .map(str::trim),
        }
    });
    tokens.for_each(drop);
    Some(Pragma {
        schema,
        name,
        value,
        tail: scanner.offset(),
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
