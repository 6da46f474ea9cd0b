//! A long IN list that filters rows becomes a subquery, so that each row costs one lookup.
//!
//! ```sql
//! … WHERE sensor = 7 AND at IN (5, 10, 15, …)
//! … WHERE sensor = 7 AND at IN (VALUES (5), (10), (15), …)
//! ```
//!
//! The engine compares a row with each value of a list in turn. A list on the first column of an index remains, because
//! the engine searches the index for its values, and knows their number.

use ferrolite_sql_syntax::ast::properties::alone;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, OneSelect, Stmt};

use super::{each_filter, is_value, own_column, replace_terms};

/// The length from which a lookup is faster than the comparisons.
pub(super) const MIN_VALUES: usize = 16;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    each_filter(stmt, scope, &mut |terms, scope| {
        replace_terms(terms, scope, |term| {
            Ok(subquery(term, scope).map(|term| vec![term]))
        })
    })
}

fn subquery(condition: &Expr, scope: &Scope<'_>) -> Option<Expr> {
    let Expr::InList { lhs, not, .. } = condition else {
        return None;
    };
    let is_filter = matches!(**lhs, Expr::Binary(..) | Expr::FunctionCall { .. }) || {
        let column = own_column(lhs, scope)?;
        column.source.table()?.btree().is_some() && (*not || !column.leads_index(scope.schema))
    };
    is_filter.then(|| as_subquery(condition))?
}

/// Returns a long list of values as a subquery.
pub(crate) fn as_subquery(condition: &Expr) -> Option<Expr> {
    let Expr::InList { lhs, not, rhs } = condition else {
        return None;
    };
    (rhs.len() >= MIN_VALUES && rhs.iter().all(|it| is_value(it))).then(|| {
        let rows = rhs.iter().map(|value| vec![value.clone()]);
        let values = alone(OneSelect::Values(rows.collect()));
        Expr::in_select((**lhs).clone(), *not, values)
    })
}
