//! The constructs that only optimizations look for.

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{clauses, from_clause, properties};
use ferrolite_sql_syntax::stage::features::{
    Features as Common, OwnFeatures, is_operation, update_from,
};
use turso_parser::ast::{Expr, FromClause, Name, OneSelect, Operator, ResultColumn, Select, Stmt};

use crate::access_paths::query;
use crate::subqueries::keep_correlated_subquery;
use crate::{compounds, index_order, search_queries};

/// What a statement contains, in addition to its [common features](Common).
#[derive(Debug, Default, Clone, Copy)]
pub struct Features {
    /// A full-text or spatial table in FROM, MATCH, or `rtreecheck`.
    pub(crate) search: bool,
    pub(crate) join: bool,
    /// A join that the rules for subqueries may simplify too.
    pub(crate) complex_join: bool,
    /// A query with LIMIT that sorts or groups.
    pub(crate) limited: bool,
    /// A scalar subquery with ORDER BY and without LIMIT.
    pub(crate) implied_limit: bool,
    /// Conditions that an index may serve after a rewrite.
    pub(crate) conditions: crate::conditions::Usage,
}

impl Features {
    fn add_from(&mut self, from: &mut FromClause, scope: &Scope<'_>, common: &Common) {
        self.join |= !from.joins.is_empty();
        if !common.lacks_virtual_tables {
            from_clause::tables(from, &mut |table| {
                self.search |= search_queries::is_searched(table, scope)
            });
        }
    }
}

impl OwnFeatures for Features {
    fn add_statement(&mut self, stmt: &mut Stmt, scope: &Scope<'_>, common: &mut Common) -> Result {
        if let Some(from) = update_from(stmt) {
            self.add_from(from, scope, common);
        }
        Ok(())
    }

    fn add_expr(&mut self, expr: &Expr, common: &mut Common) {
        if !is_operation(expr) {
            return;
        }
        self.search |= search_queries::may_apply(expr);
        self.conditions.add(expr);
        self.implied_limit |= index_order::scalar_subquery_limit::may_apply(expr);
        common.subqueries |= keep_correlated_subquery::may_apply(expr);
    }

    fn add_select(
        &mut self,
        select: &mut Select,
        outer: &Scope<'_>,
        common: &mut Common,
    ) -> Result {
        // Its arms become subqueries.
        common.subqueries |= compounds::may_apply(select);
        let is_sorted =
            !select.order_by.is_empty() || clauses::group_by(&select.body.select).is_some();
        self.limited |= is_sorted && query::has_limit(select);
        self.complex_join |= clauses::arms(select).any(has_complex_join);
        from_clause::froms(select).for_each(|from| self.add_from(from, outer, common));
        Ok(())
    }
}

/// Whether an arm has a join with parentheses, USING, NATURAL or an OR, or a LEFT JOIN whose columns may be unused.
fn has_complex_join(one: &OneSelect) -> bool {
    let Some(from) = clauses::from(one) else {
        return false;
    };
    if from.joins.is_empty() {
        return properties::has_nested_join(from);
    }
    let is_shown = |name: &Name| {
        clauses::columns(one).iter().any(|column| match column {
            ResultColumn::Expr(expr, _) => {
                matches!(&**expr, Expr::Qualified(table, _) if table == name)
            }
            ResultColumn::TableStar(table) => table == name,
            ResultColumn::Star => true,
        })
    };
    let mut left = from
        .joins
        .iter()
        .filter(|it| properties::is_left(it.operator));
    let is_or = |it: &&Expr| matches!(it, Expr::Binary(_, Operator::Or, _));
    properties::has_nested_join(from)
        || properties::all_parts(from, clauses::condition(one))
            .is_none_or(|parts| parts.iter().any(is_or))
        || left.any(|it| !properties::called(&it.table).is_some_and(is_shown))
}
