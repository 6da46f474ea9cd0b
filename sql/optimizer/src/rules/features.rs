//! The constructs that only optimizations look for.

use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::stage::features::{
    Features as Common, OwnFeatures, is_operation, update_from,
};
use turso_parser::ast::{Expr, FromClause, Select, Stmt};

use crate::access_paths::narrow_index;
use crate::subqueries::keep_correlated_subquery;
use crate::{compounds, index_order, join_order, prefer_filter_index, search_queries};

/// What a statement contains, in addition to its [common features](Common).
#[derive(Debug, Default, Clone, Copy)]
pub struct Features {
    /// A full-text or spatial table in FROM, MATCH, or `rtreecheck`.
    pub(crate) search: bool,
    /// A join whose order the engine may choose badly.
    pub(crate) join: bool,
    /// A single table with equalities for several of its indexes.
    pub(crate) rival_indexes: bool,
    /// A query that filters, and sorts or groups.
    pub(crate) sorted: bool,
    /// A query with LIMIT that sorts, groups or joins.
    pub(crate) limited: bool,
    /// A compound query with a join, which may be recursive.
    pub(crate) compound_join: bool,
    /// A scalar subquery with ORDER BY and without LIMIT.
    pub(crate) implied_limit: bool,
    /// Conditions that an index may serve after a rewrite.
    pub(crate) conditions: crate::conditions::Usage,
}

impl Features {
    fn add_from(&mut self, from: &mut FromClause, scope: &Scope<'_>, common: &Common) {
        if !common.lacks_virtual_tables {
            from_clause::tables(from, &mut |table| {
                self.search |= search_queries::is_searched(table, scope)
            });
        }
    }
}

impl OwnFeatures for Features {
    fn add_statement(&mut self, stmt: &mut Stmt, scope: &Scope<'_>, common: &mut Common) -> Result {
        self.rival_indexes |= narrow_index::may_apply_to_target(stmt, scope.schema);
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
        self.sorted |= prefer_filter_index::has_part(expr);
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
        self.sorted |= prefer_filter_index::may_apply(select);
        self.compound_join |= index_order::recursive_index::may_apply(select);
        self.limited |= index_order::may_apply(select);
        self.rival_indexes |= narrow_index::may_apply(select, outer.schema);
        self.join |= join_order::may_apply(select, outer);
        from_clause::froms(select).for_each(|from| self.add_from(from, outer, common));
        Ok(())
    }
}
