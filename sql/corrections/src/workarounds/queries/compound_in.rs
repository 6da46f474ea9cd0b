//! UNION and EXCEPT after IN: the query is complete before its rows are converted for the comparison.
//!
//! ```sql
//! SELECT * FROM t WHERE a IN (SELECT b FROM u UNION SELECT c FROM v LIMIT 3)
//! SELECT * FROM t WHERE a IN (SELECT b FROM u UNION SELECT c FROM v ORDER BY 1 LIMIT 3)
//! ```
//!
//! The engine computes these operators directly in the index that IN searches. It then ignores LIMIT and OFFSET, and
//! applies the affinity of the comparison to only some operands of EXCEPT. With ORDER BY it uses a separate index, and
//! the rows of these operators are in that order anyway. If UNION ALL follows, the arms before it move to a subquery.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::scope::affinity::compares_like;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_syntax::edits::nesting::nest;
use turso_parser::ast::{CompoundOperator, Expr, Select, SelectBody, Stmt};

/// Whether the expression is an IN whose query has an EXCEPT, or a UNION and LIMIT, and no ORDER BY.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    let Expr::InSelect { rhs, .. } = expr else {
        return false;
    };
    let mut operators = rhs.body.compounds.iter().map(|arm| arm.operator);
    rhs.order_by.is_empty()
        && operators.any(|operator| {
            operator == CompoundOperator::Except
                || operator == CompoundOperator::Union && rhs.limit.is_some()
        })
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::all_exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        if may_apply(expr)
            && let Expr::InSelect { lhs, rhs, .. } = expr
            && (rhs.limit.is_some() || may_convert(lhs, rhs, scope))
        {
            separate(rhs);
        }
    })
}

/// Whether the comparison may convert a value that an arm returns.
fn may_convert(left: &Expr, query: &Select, scope: &Scope<'_>) -> bool {
    let Some(left) = scope.affinity(left) else {
        return true;
    };
    let is_alike = |right: Affinity| compares_like(left, right);
    !scope.arms(query).iter().all(|arm| match &**arm {
        [only] => only.value.is_some_and(|value| is_alike(value.affinity)),
        _ => false,
    })
}

fn separate(query: &mut Select) {
    let SelectBody { select, compounds } = &mut query.body;
    let mut operators = compounds.iter().map(|arm| arm.operator);
    let Some(last) = operators.rposition(|it| it != CompoundOperator::UnionAll) else {
        return;
    };
    if last + 1 == compounds.len() {
        query.order_by.push(build::sorted(build::number(1), None));
        return;
    }
    let mut first = properties::alone(select.clone());
    first.body.compounds = compounds.drain(..=last).collect();
    nest(&mut first);
    *select = first.body.select;
}
