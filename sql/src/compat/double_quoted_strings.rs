//! A word in double quotes that names no column is a text.
//!
//! ```sql
//! INSERT INTO t VALUES (strftime("%s"))
//! INSERT INTO t VALUES (strftime('%s'))
//! ```
//!
//! SQLite's rule is that such a word is a name first: that of a column in sight, of the result's columns where these count, or of
//! the rowid. Names in backquotes and brackets stay names, and so does what has a table in front. So does every word where a
//! table in scope has unknown columns.

use turso_parser::ast::{Expr, Literal};

use crate::ast::scope::Scope;
use crate::ast::visit::{Descend, Result, Visitor};

pub(crate) struct DoubleQuotedStrings;

impl Visitor for DoubleQuotedStrings {
    const ALIASES_IN_ON: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::Id(name) | Expr::Name(name) = expr
            && name.quoted_with('"')
            && scope.lacks(name.as_str())
            && !scope.is_alias(name.as_str())
        {
            *expr = Expr::Literal(Literal::String(name.as_literal()));
        }
        Ok(Descend::Yes)
    }
}

/// The same for a tree that outlives changes of the schema: a table may get the column later, so only words with no table in scope
/// become strings.
pub(crate) struct WithoutTables;

impl Visitor for WithoutTables {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match scope.has_tables() {
            true => Ok(Descend::Yes),
            false => DoubleQuotedStrings.expr(expr, scope),
        }
    }
}
