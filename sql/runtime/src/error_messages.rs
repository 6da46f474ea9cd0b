//! Translation of the engine's error messages to SQLite's.
//!
//! Applications compare whole messages. Most of the engine's messages already match SQLite's, and others are translated
//! by a [rule](RULES). Messages that depend on the statement or the schema are refined after the statement
//! has failed.

use ferrolite_sql_text::lexer::{Lexeme, Scanner};

use crate::guard::Words;

/// Pairs of the engine's message and SQLite's. `{}` matches anything, and `{1}` is the first match.
const RULES: &[(&str, &str)] = &[
    ("No such index: {}", "no such index: {1}"),
    ("no such database: {}", "unknown database {1}"),
    ("no such table or index: {}", "no such table: {1}"),
    ("Column {} not found in table {}", "no such column: {1}"),
    (
        "Object name reserved for internal use: {}",
        "object name reserved for internal use: {1}",
    ),
    (
        "Cannot drop system table sqlite_schema",
        "table sqlite_master may not be dropped",
    ),
    (
        "table sqlite_schema may not be {}",
        "table sqlite_master may not be {1}",
    ),
    ("table sqlite_stand_in_{} has {}", "table {1} has {2}"),
    (
        "table {} has {} columns but {} column names were provided",
        "table {1} has {2} values for {3} columns",
    ),
    (
        "expected {} columns for {} but got {}",
        "expected {1} columns for '{2}' but got {3}",
    ),
    (
        "{} function with no arguments",
        "wrong number of arguments to function {1}()",
    ),
    (
        "{} function called with {} arguments",
        "wrong number of arguments to function {1}()",
    ),
    (
        "{} function with less than {} arguments",
        "wrong number of arguments to function {1}()",
    ),
    (
        "{} function requires exactly {} arguments",
        "wrong number of arguments to function {1}()",
    ),
    (
        "json_object function requires {}",
        "json_object() requires {1}",
    ),
    (
        "misuse of aggregate function {}(*)",
        "misuse of aggregate function {1}()",
    ),
    (
        "{} may not be used as a window function",
        "{1}() may not be used as a window function",
    ),
    (
        "DISTINCT aggregate functions must have exactly one argument",
        "DISTINCT aggregates must have exactly one argument",
    ),
    (
        "unsupported {} key expression: {}",
        "expressions prohibited in PRIMARY KEY and UNIQUE constraints",
    ),
    ("runtime extension loading is disabled", "not authorized"),
    ("unexpected token: {}", "near \"{1}\": syntax error"),
    (
        "generated column \"{}\" cannot be part of the PRIMARY KEY",
        "generated columns cannot be part of the PRIMARY KEY",
    ),
    (
        "foreign key on \"{}\" has {} child column(s) but {} parent column(s)",
        "number of columns in foreign key does not match the number of columns in the referenced table",
    ),
    (
        "Cannot add a {} column in ALTER TABLE statement",
        "Cannot add a {1} column",
    ),
    (
        "cannot drop column \"{}\": PRIMARY KEY",
        "cannot drop PRIMARY KEY column: \"{1}\"",
    ),
    (
        "cannot drop column \"{}\": UNIQUE",
        "cannot drop UNIQUE column: \"{1}\"",
    ),
    (
        "cannot drop column \"{}\": it is referenced in the index {}; {}",
        "error in index {2} after drop column: no such column: {1}",
    ),
    (
        "unsupported JOIN type: \"{}\" \"{}\" \"\"",
        "unknown join type: {1} {2}",
    ),
    (
        "unsupported JOIN type: \"{}\" \"{}\" \"{}\"",
        "unknown join type: {1} {2} {3}",
    ),
    (
        "Too many arguments for {}: expected at most {}, got {}",
        "too many arguments on {1}() - max {2}",
    ),
];

/// The engine's messages about an expression in an index, and SQLite's name for that context.
const IN_INDEX: [(&str, &str); 2] = [
    (
        "Error: invalid expression in CREATE INDEX: ",
        "index expressions",
    ),
    (
        "Error: cannot use aggregate, window functions or reference other tables in WHERE clause of CREATE INDEX:\n ",
        "partial index WHERE clauses",
    ),
];

/// Returns SQLite's message for a message of the engine, if they differ.
pub(crate) fn of_sqlite(message: &str) -> Option<String> {
    for (start, place) in IN_INDEX {
        if let Some(expr) = message.strip_prefix(start) {
            return Some(in_index(expr, place));
        }
    }
    RULES.iter().find_map(|(engines, sqlites)| {
        let holes = fit(engines, message)?;
        let mut words = (*sqlites).to_owned();
        for (hole, nth) in holes.into_iter().zip(1..) {
            words = words.replace(&format!("{{{nth}}}"), hole);
        }
        Some(words)
    })
}

/// Matches a message against a pattern, and returns the text at each `{}`.
pub fn fit<'a>(pattern: &str, message: &'a str) -> Option<Vec<&'a str>> {
    let mut parts = pattern.split("{}").peekable();
    let mut rest = message.strip_prefix(parts.next()?)?;
    let mut holes = Vec::new();
    while let Some(part) = parts.next() {
        let is_last = parts.peek().is_none();
        let (hole, behind) = if is_last {
            (rest.strip_suffix(part)?, "")
        } else {
            rest.split_once(part)?
        };
        holes.push(hole);
        rest = behind;
    }
    rest.is_empty().then_some(holes)
}

/// Returns SQLite's reason why an expression is not allowed in an index.
fn in_index(expr: &str, place: &str) -> String {
    const AGGREGATES: [&str; 7] = ["avg", "count", "group_concat", "max", "min", "sum", "total"];
    let words: Vec<&str> = Words::of(expr).collect();
    let is_parameter = |token: Lexeme<'_>| token.text.starts_with('?') || token.is_any(&[":", "@"]);
    if words.iter().any(|word| word.eq_ignore_ascii_case("select")) {
        return format!("subqueries prohibited in {place}");
    }
    if Scanner::new(expr).any(is_parameter) {
        return format!("parameters prohibited in {place}");
    }
    if let [name] = words.as_slice() {
        return format!("no such column: {name}");
    }
    let called = words.windows(2).filter_map(|pair| match pair {
        [name, "("] => Some(*name),
        _ => None,
    });
    let mut called = called.filter(|name| name.starts_with(|c: char| c.is_alphabetic()));
    let is_aggregate = |name: &&str| AGGREGATES.iter().any(|one| one.eq_ignore_ascii_case(name));
    match called.clone().find(is_aggregate) {
        Some(name) => format!("misuse of aggregate function {name}()"),
        None if called.next().is_some() => {
            format!("non-deterministic functions prohibited in {place}")
        }
        None => format!("expression not supported in {place}: {expr}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Variable parts are carried over, and other messages are unchanged.
    #[test]
    fn rules() {
        for (engines, sqlites) in [
            ("No such index: a b", Some("no such index: a b")),
            (
                "table x has 2 columns but 1 column names were provided",
                Some("table x has 2 values for 1 columns"),
            ),
            (
                "abs function called with not exactly 1 arguments",
                Some("wrong number of arguments to function abs()"),
            ),
            ("no such table: t", None),
            ("", None),
        ] {
            assert_eq!(of_sqlite(engines).as_deref(), sqlites, "{engines}");
        }
    }
}
