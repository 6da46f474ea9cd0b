//! Keeps a table out of hash joins: the engine uses none for a table that a correlated subquery reads.

use turso_parser::ast::{Expr, Name, Operator};

use crate::ast::scope::{Scope, Source};
use crate::edits::build;

/// Returns a subquery that reads a table of the schema, and is always true.
pub fn reading(source: &Source, scope: &Scope<'_>) -> Option<Expr> {
    let name = Name::exact(source.table()?.btree()?.columns().first()?.name.clone()?);
    let column = Box::new(Expr::Qualified(Name::exact(source.name.clone()), name));
    scope.column(&column)?;
    let always = Expr::Binary(column.clone(), Operator::Is, column);
    Some(build::scalar(always))
}
