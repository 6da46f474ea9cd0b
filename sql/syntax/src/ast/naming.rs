//! SQLite's rules for the name of a result column.
//!
//! An alias always is the name. Without one, the name depends on [what reads the query](Naming):
//!
//! | Column of `t(Id INTEGER PRIMARY KEY, B)` | Result | Subquery | Definition |
//! |---|---|---|---|
//! | `b`, `(t.b)` | `B` | `b` | `B` |
//! | `oid` | `Id` | `oid` | `Id` |
//! | `b COLLATE NOCASE` | its text | `b` | `B` |
//! | `likely(b)` | its text | its text | `B` |
//! | `"x"`, a string | its text | `x` | its text |
//! | any other expression | its text | its text | its text |
//!
//! Except in a result, names are then [made distinct](as_table).

use std::collections::HashSet;

use turso_parser::ast::{As, Expr, Name};

use super::patterns::is_one_of;
use super::row_values::{core, unwrapped};
use super::{equivalence, patterns};

/// What reads the columns of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Naming {
    /// The client: the outermost query, or RETURNING.
    Result,
    /// An enclosing query: a subquery in FROM, or a common table expression.
    Subquery,
    /// A view, or CREATE TABLE AS.
    Definition,
}

/// Returns the name of a result column. `resolve` returns the name of the column that an expression refers to, as its
/// table spells it.
pub fn name(
    expr: &Expr,
    alias: Option<&As>,
    naming: Naming,
    resolve: impl FnOnce(&Expr) -> Option<String>,
) -> String {
    let name = match naming {
        _ if alias.is_some_and(As::is_explicit) => None,
        Naming::Result => resolve(unwrapped(expr)),
        Naming::Subquery => written_word(expr).map(str::to_owned),
        Naming::Definition => resolve(without_hints(expr)),
    };
    // The parser keeps the text of an expression as an implicit alias.
    name.or_else(|| Some(alias?.name().as_str().to_owned()))
        .unwrap_or_else(|| expr.to_string())
}

/// Returns the name of the column at `position`, counted from 1, of a subquery that begins with VALUES. `value` is in its
/// first row.
pub fn of_value(value: &Expr, position: usize) -> String {
    quoted_word(value).map_or_else(|| format!("column{position}"), |it| it.as_str().to_owned())
}

/// Like [`written`], for a word in double quotes, which may be a string.
pub fn quoted_word(expr: &Expr) -> Option<&Name> {
    written(expr).filter(|name| matches!(core(expr), Expr::Id(_)) && name.quoted_with('"'))
}

/// Returns the name that an expression consists of, apart from parentheses and COLLATE.
pub fn written(expr: &Expr) -> Option<&Name> {
    equivalence::column(core(expr)).map(|(_, name)| name)
}

/// Like [`written`], and also returns TRUE and FALSE, which are names until they are resolved.
pub fn written_word(expr: &Expr) -> Option<&str> {
    patterns::boolean_word(core(expr)).or_else(|| written(expr).map(Name::as_str))
}

/// Returns an expression without the parentheses, COLLATE and hints of likelihood around it.
pub fn without_hints(expr: &Expr) -> &Expr {
    let is_hint = |name: &Name| is_one_of(name.as_str(), &["likely", "unlikely", "likelihood"]);
    match core(expr) {
        call @ Expr::FunctionCall { name, args, .. } if is_hint(name) => {
            args.first().map_or(call, |first| without_hints(first))
        }
        other => other,
    }
}

/// Turns the names of result columns into those of a table: TRUE and FALSE are named after their position, and
/// duplicates are numbered.
pub fn as_table<'n>(names: impl IntoIterator<Item = &'n mut String>) {
    let names = names.into_iter().zip(1_usize..).map(|(name, position)| {
        if patterns::is_boolean_word(name) {
            *name = format!("column{position}");
        }
        name
    });
    number_duplicates(names);
}

/// Numbers duplicate names: `a`, `a:1`, `a:2`. After the fourth, SQLite's numbers are random.
pub fn number_duplicates<'n>(names: impl IntoIterator<Item = &'n mut String>) {
    let mut taken = HashSet::new();
    for name in names {
        if taken.insert(name.to_ascii_lowercase()) {
            continue;
        }
        let stem = name.trim_end_matches(|it: char| it.is_ascii_digit());
        let stem = stem.strip_suffix(':').unwrap_or(name).to_owned();
        for number in 1_usize.. {
            *name = format!("{stem}:{number}");
            if taken.insert(name.to_ascii_lowercase()) {
                break;
            }
        }
    }
}
