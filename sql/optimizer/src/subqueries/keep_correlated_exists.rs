//! Prevents the conversion of EXISTS to a join if the subquery has only inequalities.
//!
//! ```sql
//! SELECT name FROM book WHERE shelf = 7 AND EXISTS (SELECT 1 FROM offer WHERE offer.price < book.price)
//! SELECT name FROM book WHERE shelf = 7 AND EXISTS (SELECT 1 FROM offer WHERE offer.price < book.price LIMIT 1)
//! ```
//!
//! For the join, the engine builds an automatic index on the whole table. A scan stops at the first match, which is
//! usually near for an inequality. The index remains if the query tests each row of that same table, because it then
//! costs no more than the query's own scan.

use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Result, Visitor};
use ferrolite_sql_syntax::edits::build::{limit, number};
use turso_parser::ast::{Expr, Operator, Select, UnaryOperator};

use super::columns::own;
use crate::conditions::{conjuncts, is_inequality};

/// Keeps such subqueries correlated.
pub(crate) struct KeepCorrelatedExists;

impl Visitor for KeepCorrelatedExists {
    fn filter(&mut self, condition: &mut Expr, scope: &Scope<'_>) -> Result {
        keep(condition, true, scope);
        Ok(())
    }
}

/// `is_alone` is set if the query has no other condition.
fn keep(condition: &mut Expr, is_alone: bool, scope: &Scope<'_>) {
    match condition {
        Expr::Binary(left, Operator::And, right) => {
            keep(left, false, scope);
            keep(right, false, scope);
        }
        Expr::Parenthesized(inner) => inner.iter_mut().for_each(|it| keep(it, is_alone, scope)),
        Expr::Unary(UnaryOperator::Not, operand) => keep(operand, is_alone, scope),
        Expr::Exists(query) if is_scanned(query, is_alone, scope) => {
            query.limit = Some(limit(number(1)));
        }
        _ => {}
    }
}

fn is_scanned(query: &Select, is_alone: bool, outer: &Scope<'_>) -> bool {
    let Some((from, condition)) = clauses::filtered(&query.body.select) else {
        return false;
    };
    if query.limit.is_some() || !query.body.compounds.is_empty() || !from.joins.is_empty() {
        return false;
    }
    let around = Scope::for_query(query, outer);
    let scope = Scope::for_from(Some(from), &around);
    let Some(table) = scope.sources.first().and_then(|it| it.table()) else {
        return false;
    };
    let mut outer_tables = outer.sources.iter().filter_map(|it| it.table());
    if is_alone && outer_tables.any(|it| it.get_name() == table.get_name()) {
        return false;
    }
    let mut has_inequality = false;
    for term in conjuncts(condition) {
        let Expr::Binary(left, operator, right) = term else {
            continue;
        };
        let is_equality = matches!(operator, Operator::Equals | Operator::Is);
        if !is_equality && !is_inequality(*operator) {
            continue;
        }
        let mut columns = [left, right].into_iter().filter_map(|it| own(it, &scope));
        match columns.next() {
            Some(column) if is_equality || column.leads_index(scope.schema) => return false,
            Some(_) => has_inequality = true,
            None => {}
        }
    }
    has_inequality
}
