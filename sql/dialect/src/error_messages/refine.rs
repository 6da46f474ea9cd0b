//! Error messages that depend on the statement or the schema, in addition to the engine's message.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::error_messages::fit;
use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use limbo_core::{Connection, Dialect as _, SqliteDialect};

use super::illegal_tokens::illegal;
use super::unique::written;
use crate::pragma::References;

/// More arguments than any function with a fixed number of arguments takes.
const MANY_ARGUMENTS: usize = 8;

/// Messages in which the engine reports names in lower case, and SQLite as written in the statement.
const WITH_NAMES: &[&str] = &[
    "no such index: {}",
    "no such trigger: {}",
    "no such view: {}",
    "table {} has no column named {}",
    "table {} has {} columns but {} values were supplied",
];

/// Messages in which SQLite reports a name without its quotes.
const WITHOUT_QUOTES: &[&str] = &["no such column", "duplicate WITH table name"];

/// Gives an error of the statement `sql` SQLite's message.
pub fn refine(connection: &Arc<Connection>, sql: &str, error: Error) -> Error {
    let Error::Statement {
        code: code::ERROR,
        message,
    } = &error
    else {
        return error;
    };
    let found = words(connection, sql, message);
    let latest = found.as_ref().unwrap_or(message);
    let named = with_names(sql, latest).or_else(|| without_quotes(sql, latest));
    match named.or(found) {
        Some(message) => Error::statement(code::ERROR, message),
        None => error,
    }
}

fn with_names(sql: &str, message: &str) -> Option<String> {
    let mut known = WITH_NAMES.iter();
    let (pattern, names) = known.find_map(|pattern| Some((pattern, fit(pattern, message)?)))?;
    let mut parts = pattern.split("{}");
    let mut named = parts.next()?.to_owned();
    for (name, part) in names.into_iter().zip(parts) {
        let written = Scanner::new(sql).find(|token| token.value().eq_ignore_ascii_case(name));
        named.push_str(&written.map_or_else(|| name.into(), |token| token.value()));
        named.push_str(part);
    }
    Some(named)
}

/// Removes the quotes from the name in a message, if the engine has repeated it as written.
fn without_quotes(sql: &str, message: &str) -> Option<String> {
    let (what, name) = message.split_once(": ")?;
    // SQLite's own messages for ALTER TABLE have quotes.
    if !WITHOUT_QUOTES.contains(&what) || Scanner::new(sql).next()?.is("alter") {
        return None;
    }
    let tokens: Vec<_> = Scanner::new(name).collect();
    let is_written = |token: &Lexeme<'_>| Scanner::new(sql).any(|it| it.text == token.text);
    let is_name = tokens.iter().skip(1).step_by(2).all(|it| it.is("."))
        && tokens.iter().filter(|it| it.is_quoted()).all(is_written);
    let parts: Vec<_> = tokens.iter().map(Lexeme::value).collect();
    (is_name && tokens.iter().any(Lexeme::is_quoted)).then(|| format!("{what}: {}", parts.concat()))
}

fn words(connection: &Arc<Connection>, sql: &str, message: &str) -> Option<String> {
    if is_about_text(message) {
        let token = illegal(sql)?;
        // The illegal token may come after the syntax error.
        let is_near = message.strip_prefix("near \"");
        return is_near
            .is_none_or(|near| near.starts_with(token))
            .then(|| format!("unrecognized token: \"{token}\""));
    }
    if let Some((child, parent)) = message
        .strip_prefix("foreign key mismatch - ")
        .and_then(|tables| tables.split_once(" referencing "))
    {
        let [child, parent] = [child, parent].map(|name| name.trim_matches('"'));
        let schema = connection.current_schema();
        if schema.get_table(MAIN, parent).is_none() {
            return Some(format!("no such table: main.{parent}"));
        }
        let references = References::of("main", child, connection).ok()?;
        let parent = references.parent(parent)?;
        let child = written(connection, child)?;
        return Some(format!(
            "foreign key mismatch - \"{child}\" referencing \"{parent}\""
        ));
    }
    // The engine names the columns inside a view by its own rules whenever it loads the schema.
    if message.starts_with("cannot join using column ")
        && Scanner::new(sql).nth(1)?.is("view")
        && Scanner::new(sql).next()?.is("create")
    {
        return Some(format!(
            "{message}; if a subquery or view has it in parentheses or with COLLATE, give it an alias there"
        ));
    }
    if let Some((number, rest)) = message.split_once(" ORDER BY term out of range") {
        return Some(format!(
            "{} ORDER BY term out of range{rest}",
            place(sql, number)?
        ));
    }
    let (what, name) = message.split_once(": ")?;
    match what {
        "no such table" => no_table(connection, sql, name),
        "no such view" => {
            let schema = connection.current_schema();
            let is_table = schema.get_table(MAIN, name).is_some();
            let name = written(connection, name).filter(|_| is_table)?;
            Some(format!("use DROP TABLE to delete table {name}"))
        }
        "no such column" => {
            // SQLite names the target column of an UPDATE without its table.
            let (table, column) = name.split_once('.')?;
            let is_row = ["new", "old"]
                .iter()
                .any(|row| row.eq_ignore_ascii_case(table));
            let is_it = |text: &&str| {
                *text == column || Scanner::new(text).any(|token| token.value() == column)
            };
            let is_written = column.contains('.') || qualified(sql, table).iter().any(is_it);
            (!is_row && !is_written).then(|| format!("no such column: {column}"))
        }
        "no such function" => {
            let mut counts = 0..MANY_ARGUMENTS;
            let exists = counts.any(|count| {
                let found = SqliteDialect.resolve_function(name, count);
                found.is_ok_and(|found| found.is_some())
            });
            let exists = exists && ferrolite_sql_functions::function_exists(name);
            exists.then(|| format!("wrong number of arguments to function {name}()"))
        }
        _ => None,
    }
}

/// Returns whether a message may be caused by an illegal token.
fn is_about_text(message: &str) -> bool {
    let starts = [
        "bad ",
        "expected = sign ",
        "incomplete input",
        "malformed hex integer ",
        "near \"",
        "non-terminated ",
        "unrecognized token: ",
    ];
    starts.iter().any(|start| message.starts_with(start))
}

fn no_table(connection: &Arc<Connection>, sql: &str, name: &str) -> Option<String> {
    let schema = connection.current_schema();
    let mut all = Scanner::new(sql);
    if all.next()?.is("drop") && all.next()?.is("table") {
        let is_view = schema.get_view(MAIN, name).is_some();
        let name = written(connection, name).filter(|_| is_view)?;
        return Some(format!("use DROP VIEW to delete view {name}"));
    }
    if name.contains('.') {
        return None;
    }
    let is_it = |token: &Lexeme<'_>| token.value().eq_ignore_ascii_case(name);
    let count = Scanner::new(sql).filter(is_it).count();
    if count == 0 {
        // The name comes from a view or a trigger, which resolve names in their own database.
        return Some(format!("no such table: main.{name}"));
    }
    let columns = qualified(sql, name);
    // A name that only qualifies columns is not a table that the statement reads.
    let column = columns.first().filter(|column| **column != "*")?;
    (columns.len() == count).then(|| format!("no such column: {name}.{column}"))
}

/// Returns the ordinal of the ORDER BY term that is this number.
fn place(sql: &str, number: &str) -> Option<&'static str> {
    const PLACES: [&str; 5] = ["1st", "2nd", "3rd", "4th", "5th"];
    let mut terms = 0;
    for token in Scanner::new(sql) {
        match token.text {
            "," => terms += 1,
            text if text == number => return PLACES.get(terms).copied(),
            _ if token.is("by") => terms = 0,
            _ => {}
        }
    }
    None
}

/// Returns the tokens that follow `name` and a dot.
fn qualified<'a>(sql: &'a str, name: &str) -> Vec<&'a str> {
    let all: Vec<Lexeme<'a>> = Scanner::new(sql).collect();
    let found = all.windows(3).filter_map(|three| match three {
        [table, dot, column] if dot.is(".") && table.value().eq_ignore_ascii_case(name) => {
            Some(column.text)
        }
        _ => None,
    });
    found.collect()
}
