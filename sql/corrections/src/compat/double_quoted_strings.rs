//! Double-quoted string literals: a word in double quotes that names no column is a string.
//!
//! ```sql
//! INSERT INTO t VALUES (strftime("%s"))
//! INSERT INTO t VALUES (strftime('%s'))
//! ```
//!
//! SQLite first tries to resolve such a word as a column in scope, as a result alias where aliases are in scope, or as
//! the rowid. Names in backquotes or square brackets remain names, and so do qualified names. So does every word where
//! a table in scope has unknown columns.

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use turso_parser::ast::{Expr, Literal};

pub struct DoubleQuotedStrings;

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

/// The same rule for an AST that outlives schema changes. A table may gain the column later, so a word becomes a string
/// only if no table is in scope.
pub(crate) struct WithoutTables;

impl Visitor for WithoutTables {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match scope.has_tables() {
            true => Ok(Descend::Yes),
            false => DoubleQuotedStrings.expr(expr, scope),
        }
    }
}
