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

use ferrolite_sql_schema::definitions::check_boolean_word;
use ferrolite_sql_syntax::ast::patterns::boolean_word;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use turso_parser::ast::{Expr, Name, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::all_exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        if let Some(word) = boolean_word(expr)
            && let Some(found) = scope.find(None, word)
            && found.source.table().is_some()
        {
            *expr = Expr::Id(Name::exact(found.name().to_owned()));
        }
    })
}

/// Applies [`check_boolean_word`] to a CREATE INDEX.
pub fn check_index(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        check_boolean_word(expr, |word| scope.find(None, word).is_some())?;
        Ok(Descend::Yes)
    })
}
