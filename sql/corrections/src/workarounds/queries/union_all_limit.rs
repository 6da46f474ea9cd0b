//! LIMIT and OFFSET of a UNION ALL count the rows of every arm.
//!
//! ```sql
//! SELECT count(*) FROM t UNION ALL SELECT a FROM t LIMIT 10
//! SELECT "count(*)" FROM (SELECT count(*) FROM t) UNION ALL SELECT a FROM t LIMIT 10
//! ```
//!
//! The engine does not count the row of an aggregate without GROUP BY, nor the rows of VALUES in a subquery. With ORDER
//! BY, or before another operator, it counts the rows later and correctly.

use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::nesting::nest_with;
use turso_parser::ast::{CompoundOperator, OneSelect, Select, Stmt};

/// Whether a query ends with UNION ALL, and has LIMIT but no ORDER BY.
pub(crate) fn may_apply(query: &Select) -> bool {
    let last = query.body.compounds.last();
    last.is_some_and(|arm| arm.operator == CompoundOperator::UnionAll)
        && query.limit.is_some()
        && query.order_by.is_empty()
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects_done(stmt, scope, Mode::NAMES, |query, outer| {
        if !may_apply(query) {
            return Ok(());
        }
        let scope = Scope::for_query(query, outer);
        let mut operators = query.body.compounds.iter().map(|arm| arm.operator);
        let last_other = operators.rposition(|it| it != CompoundOperator::UnionAll);
        for arm in properties::members(query).skip(last_other.map_or(0, |at| at + 2)) {
            if is_not_counted(arm, &scope)? {
                let mut nested =
                    properties::alone(std::mem::replace(arm, OneSelect::Values(Vec::new())));
                nest_with(&mut nested, &scope, |_, column| column);
                *arm = nested.body.select;
            }
        }
        Ok(())
    })
}

fn is_not_counted(arm: &mut OneSelect, scope: &Scope<'_>) -> Result<bool> {
    let OneSelect::Select {
        columns, group_by, ..
    } = arm
    else {
        return Ok(true);
    };
    Ok(group_by.as_ref().is_none_or(|it| it.exprs.is_empty())
        && ExprProperties::at(properties::shown(columns), scope.schema)?.direct_aggregates)
}
