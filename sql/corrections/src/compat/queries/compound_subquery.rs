//! Compound subqueries: a compound query may be a scalar subquery, a row value or the operand of EXISTS.
//!
//! ```sql
//! SELECT 1 WHERE EXISTS (SELECT a FROM t UNION SELECT b FROM u)
//! SELECT 1 WHERE EXISTS (SELECT * FROM (SELECT a FROM t UNION SELECT b FROM u))
//! ```
//!
//! The engine accepts a compound query in FROM, also a correlated one, and stops a UNION ALL at the first row there. In
//! a comparison the subquery must keep the affinity of its last arm, whereas in FROM all arms determine it.

use ferrolite_sql_syntax::ast::scope::affinity::with_affinity;
use ferrolite_sql_syntax::ast::scope::{self, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::nesting::{nest, nest_with};
use turso_parser::ast::{Expr, Select, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::all_exprs(stmt, scope, Mode::NAMES, |expr, scope| match expr {
        Expr::Subquery(query) if is_compound(query) => nest_operand(query, scope),
        Expr::Exists(query) if is_compound(query) => nest(query),
        _ => {}
    })
}

pub(crate) fn is_compound(query: &Select) -> bool {
    !query.body.compounds.is_empty()
}

/// Nests a compound query that is an operand, and keeps the affinities of its last arm.
pub(crate) fn nest_operand(query: &mut Select, scope: &Scope<'_>) {
    let arms = scope.arms(query);
    let last = arms.last().map_or(&[][..], |last| last);
    let changed = last.iter().enumerate().map(|(at, output)| {
        let wanted = output.value?.affinity;
        let in_from = scope::compound_type(&arms, at);
        let is_kept = in_from.is_some_and(|it| it.affinity == wanted);
        (!is_kept).then_some(wanted)
    });
    let changed: Vec<_> = changed.collect();
    if changed.iter().all(Option::is_none) {
        return nest(query);
    }
    nest_with(query, scope, |at, column| match changed.get(at) {
        Some(Some(affinity)) => with_affinity(column, *affinity),
        _ => column,
    });
}
