//! Columns named TRUE or FALSE: these words are constants only if no table in scope has such a column.
//!
//! ```sql
//! SELECT true FROM answers     -- answers(true, false)
//! SELECT "true" FROM answers
//! ```
//!
//! The engine's parser always takes them for constants. SQLite renames such columns of subqueries and views, so only
//! tables count.
//!
//! A new CHECK, generated column or index must quote such a column. Existing ones keep the constant, from which their
//! index entries were computed.

use limbo_core::LimboError;
use turso_parser::ast::{Expr, Literal, Name, Stmt};

use crate::ast::scope::Scope;
use crate::ast::visit::{self, Descend, Result, Visitor};

pub(crate) struct BooleanColumns;

/// Returns the word, if the expression is TRUE or FALSE.
pub(crate) fn word(expr: &Expr) -> Option<&'static str> {
    match expr {
        Expr::Literal(Literal::True) => Some("true"),
        Expr::Literal(Literal::False) => Some("false"),
        _ => None,
    }
}

impl Visitor for BooleanColumns {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Some(word) = word(expr)
            && let Some(found) = scope.find(None, word)
            && found.source.table().is_some()
        {
            *expr = Expr::Id(Name::exact(found.name().to_owned()));
        }
        Ok(Descend::Yes)
    }
}

/// Whether a name is TRUE or FALSE.
pub(crate) fn is_word(name: &str) -> bool {
    name.eq_ignore_ascii_case("true") || name.eq_ignore_ascii_case("false")
}

/// Rejects TRUE or FALSE in a definition if `is_column` holds for the word.
pub(crate) fn check_word(expr: &Expr, is_column: impl Fn(&str) -> bool) -> Result {
    match word(expr).filter(|word| is_column(word)) {
        Some(word) => Err(LimboError::ParseError(format!(
            "unquoted {word} is not supported in a CHECK, generated column or index of a table that has a column of \
             that name; write \"{word}\" for the column, or a number for the constant"
        ))),
        None => Ok(()),
    }
}

/// Applies [`check_word`] to a CREATE INDEX.
pub(crate) fn check_index(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::statement(stmt, scope, &mut IndexWords)
}

struct IndexWords;

impl Visitor for IndexWords {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        check_word(expr, |word| scope.find(None, word).is_some())?;
        Ok(Descend::Yes)
    }
}
