//! Affinity of a scalar subquery: it is that of the subquery's column, also in a result and in the choice of an index.
//!
//! ```sql
//! SELECT * FROM (SELECT DISTINCT (SELECT n FROM u) AS n FROM t) WHERE n = '7'     -- n INTEGER
//! SELECT * FROM (SELECT DISTINCT coalesce(CAST(NULL AS INT), (SELECT n FROM u)) AS n FROM t) WHERE n = '7'
//! ```
//!
//! The engine knows this affinity only when it emits a comparison. Outer queries and CREATE TABLE AS see none. Nor does
//! its planner, which searches an index of strings for the number in `text_column = (SELECT n FROM u)`. The `coalesce()` is one that [sets the affinity](with_affinity).

use limbo_core::vdbe::affinity::Affinity;
use turso_parser::ast::{Expr, OneSelect, ResultColumn, Select, Stmt};

use crate::ast::scope::Scope;
use crate::ast::scope::affinity::with_affinity;
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::ast::{patterns, properties};

/// Whether a query that is not compound returns a scalar subquery.
pub(crate) fn may_apply(query: &Select) -> bool {
    let OneSelect::Select { columns, .. } = &query.body.select else {
        return false;
    };
    let is_it = |it: &ResultColumn| matches!(it, ResultColumn::Expr(expr, _) if is_subquery(expr));
    query.body.compounds.is_empty() && columns.iter().any(is_it)
}

/// Whether an expression may compare a scalar subquery that has an affinity.
pub(crate) fn may_compare(expr: &Expr) -> bool {
    let may_have_affinity = |operand: &Expr| {
        let Some(query) = subquery(operand) else {
            return false;
        };
        !query.body.compounds.is_empty()
            || !matches!(&query.body.select, OneSelect::Select { columns, .. }
                if matches!(columns.first(), Some(ResultColumn::Expr(first, _))
                    if matches!(**first, Expr::FunctionCall { .. } | Expr::FunctionCallStar { .. })))
    };
    match expr {
        Expr::Binary(left, operator, right) if operator.is_comparison() => {
            may_have_affinity(left) || may_have_affinity(right)
        }
        Expr::Between { start, end, .. } => may_have_affinity(start) || may_have_affinity(end),
        _ => false,
    }
}

/// Shows the planner that a numeric subquery converts `other`, so that no index on `other` can be searched.
fn compare(operand: &mut Expr, other: &Expr, scope: &Scope<'_>) {
    if is_subquery(operand)
        && !is_subquery(other)
        && !patterns::is_literal_or_parameter(other)
        && scope.affinity(other).is_some_and(|it| !it.is_numeric())
        && let Some(affinity) = scalar_affinity(operand, scope).filter(Affinity::is_numeric)
    {
        *operand = with_affinity(std::mem::take(operand), affinity);
    }
}

/// Returns the affinity of a subquery that has one column. The engine panics if [`with_affinity`] gets a row value.
fn scalar_affinity(expr: &Expr, scope: &Scope<'_>) -> Option<Affinity> {
    let arms = scope.arms(subquery(expr)?);
    match &**arms.last()? {
        [only] => Some(only.value?.affinity),
        _ => None,
    }
}

fn is_subquery(expr: &Expr) -> bool {
    subquery(expr).is_some()
}

fn subquery(expr: &Expr) -> Option<&Select> {
    match expr {
        Expr::Parenthesized(list) if list.len() == 1 => subquery(list.first()?),
        Expr::Subquery(query) => Some(query),
        _ => None,
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let depth = usize::from(!matches!(stmt, Stmt::Select(_)));
    visit::statement(stmt, scope, &mut SubqueryAffinity { depth })
}

struct SubqueryAffinity {
    /// The number of enclosing queries and other statements.
    depth: usize,
}

impl Visitor for SubqueryAffinity {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::Binary(left, operator, right) if operator.is_comparison() => {
                compare(left, right, scope);
                compare(right, left, scope);
            }
            Expr::Between {
                lhs, start, end, ..
            } => {
                compare(start, lhs, scope);
                compare(end, lhs, scope);
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.depth += 1;
        Ok(())
    }

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        self.depth -= 1;
        if self.depth == 0 || !may_apply(query) {
            return Ok(());
        }
        let mut scope = Scope::for_query(query, outer);
        let OneSelect::Select { columns, from, .. } = &mut query.body.select else {
            return Ok(());
        };
        if let Some(from) = from {
            scope.add_from(from);
        }
        for expr in properties::shown(columns).filter(|expr| is_subquery(expr)) {
            if let Some(affinity) = scalar_affinity(expr, &scope).filter(|it| *it != Affinity::None)
            {
                *expr = with_affinity(std::mem::take(expr), affinity);
            }
        }
        Ok(())
    }
}
