//! Columns named TRUE or FALSE: these words are constants only if no table in scope has such a column.
//!
//! ```sql
//! SELECT true FROM answers     -- answers(true, false)
//! SELECT "true" FROM answers
//! ```
//!
//! The engine's parser always takes them for constants. SQLite renames such columns of subqueries and views, so only
//! tables count.

use turso_parser::ast::{Expr, Literal, Name};

use crate::ast::scope::Scope;
use crate::ast::visit::{Descend, Result, Visitor};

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
