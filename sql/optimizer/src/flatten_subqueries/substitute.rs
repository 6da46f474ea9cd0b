//! Substitution of a flattened subquery's columns by their expressions.

use std::collections::HashMap;

use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{As, Expr, Literal, OneSelect, ResultColumn, SortedColumn};

/// The columns of the flattened subqueries, by subquery name.
pub(super) type Flattened = HashMap<String, Vec<(String, Expr)>>;

/// Replaces column references with their expressions.
struct Substitute<'g>(&'g Flattened);

impl Substitute<'_> {
    fn meaning(&self, expr: &Expr) -> Option<&Expr> {
        let Expr::Qualified(table, column) = expr else {
            return None;
        };
        let mut columns = self.0.get(table.as_str())?.iter();
        let found = columns.find(|(name, _)| name == column.as_str());
        found.map(|(_, meaning)| meaning)
    }
}

impl Visitor for Substitute<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        let Some(meaning) = self.meaning(expr) else {
            return Ok(Descend::Yes);
        };
        *expr = *properties::bracketed(meaning.clone());
        Ok(Descend::No)
    }
}

/// Substitutes the columns of flattened subqueries in a query.
pub(super) fn substitute(one: &mut OneSelect, gone: &Flattened, scope: &Scope<'_>) -> Result {
    let mut put = Substitute(gone);
    if let OneSelect::Select { columns, .. } = one {
        for column in columns {
            if let ResultColumn::Expr(expr, alias) = column
                && let Expr::Qualified(_, name) = &**expr
                && !alias.as_ref().is_some_and(As::is_explicit)
                && let Some(meaning) = put.meaning(expr)
                && !matches!(meaning, Expr::Qualified(_, column) if column == name)
            {
                *alias = Some(As::As(name.clone()));
            }
        }
    }
    properties::each(one, &mut |expr, _| match put.meaning(expr) {
        Some(meaning) => {
            *expr = meaning.clone();
            Ok(())
        }
        None => visit::expr(expr, scope, &mut put),
    })
}

/// The same for ORDER BY. It runs before the result columns change: a term that equals one of them becomes its
/// position.
pub(super) fn substitute_in_order(
    one: &mut OneSelect,
    order_by: &mut Vec<SortedColumn>,
    gone: &Flattened,
    scope: &Scope<'_>,
) -> Result {
    let OneSelect::Select { columns, .. } = one else {
        return Ok(());
    };
    let mut put = Substitute(gone);
    let mut terms = Vec::with_capacity(order_by.len());
    for mut term in std::mem::take(order_by) {
        match put.meaning(&term.expr) {
            Some(meaning @ Expr::Qualified(..)) => *term.expr = meaning.clone(),
            Some(meaning) => {
                let is_it = |shown: &Expr| *shown == *term.expr;
                if let Some(at) = properties::shown(columns).position(|shown| is_it(shown)) {
                    *term.expr = Expr::Literal(Literal::Numeric((at + 1).to_string()));
                } else if ExprProperties::at([&mut meaning.clone()], scope.schema)?.is_constant() {
                    continue;
                } else {
                    *term.expr = meaning.clone();
                }
            }
            None => {
                let was = term.expr.clone();
                visit::expr(&mut term.expr, scope, &mut put)?;
                // A constant does not affect the order, and a number would be read as a column position.
                if was != term.expr
                    && ExprProperties::at([&mut *term.expr], scope.schema)?.is_constant()
                {
                    continue;
                }
            }
        }
        terms.push(term);
    }
    *order_by = terms;
    Ok(())
}
