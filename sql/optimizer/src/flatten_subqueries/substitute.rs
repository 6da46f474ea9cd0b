//! Substitution of a flattened subquery's columns by their expressions.

use std::collections::HashMap;

use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Result};
use ferrolite_sql_syntax::edits::build::number;
use turso_parser::ast::{As, Expr, OneSelect, ResultColumn, SortedColumn};

/// The columns of the flattened subqueries, by subquery name.
pub(super) type Flattened = HashMap<String, Vec<(String, Expr)>>;

/// Returns the expression of a column of a flattened subquery.
fn meaning_of<'g>(expr: &Expr, gone: &'g Flattened) -> Option<&'g Expr> {
    let Expr::Qualified(table, column) = expr else {
        return None;
    };
    let mut columns = gone.get(table.as_str())?.iter();
    let found = columns.find(|(name, _)| name == column.as_str());
    found.map(|(_, meaning)| meaning)
}

/// Substitutes the columns of flattened subqueries in a query.
pub(super) fn substitute(one: &mut OneSelect, gone: &Flattened, scope: &Scope<'_>) -> Result {
    for column in clauses::columns_mut(one) {
        if let ResultColumn::Expr(expr, alias) = column
            && let Expr::Qualified(_, name) = &**expr
            && !alias.as_ref().is_some_and(As::is_explicit)
            && let Some(meaning) = meaning_of(expr, gone)
            && !matches!(meaning, Expr::Qualified(_, column) if column == name)
        {
            *alias = Some(As::As(name.clone()));
        }
    }
    properties::each(one, &mut |expr, _| match meaning_of(expr, gone) {
        Some(meaning) => {
            *expr = meaning.clone();
            Ok(())
        }
        None => visit::substitute(expr, scope, |it| meaning_of(it, gone)),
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
    let mut terms = Vec::with_capacity(order_by.len());
    for mut term in std::mem::take(order_by) {
        match meaning_of(&term.expr, gone) {
            Some(meaning @ Expr::Qualified(..)) => *term.expr = meaning.clone(),
            Some(meaning) => {
                let is_it = |shown: &Expr| *shown == *term.expr;
                if let Some(at) = properties::shown(columns).position(|shown| is_it(shown)) {
                    term.expr = Box::new(number(at + 1));
                } else if ExprProperties::at([&mut meaning.clone()], scope.schema)?.is_constant() {
                    continue;
                } else {
                    *term.expr = meaning.clone();
                }
            }
            None => {
                let was = term.expr.clone();
                visit::substitute(&mut term.expr, scope, |it| meaning_of(it, gone))?;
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
