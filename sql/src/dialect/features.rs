//! Feature detection: one cheap traversal that determines which rules can apply. It spares most statements the rules,
//! which resolve names.

use turso_parser::ast::{Expr, Literal, Select, SelectTable, Stmt, Update};

use super::schema_features::SchemaFeatures;
use crate::ast::scope::{self, Scope};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::ast::{from_clause, patterns, properties};
use crate::checks::boolean_columns;
use crate::compat::queries::{aggregate_values, compound_limit, sort_terms};
use crate::compat::{
    expand_views, on_forward_reference, order_by_names, result_alias_in_subquery, short_circuit,
};
use crate::optimizer::access_paths::narrow_index;
use crate::optimizer::subqueries::keep_correlated_subquery;
use crate::optimizer::{compounds, index_order, join_order, prefer_filter_index, search_queries};
use crate::workarounds::aggregates::aggregate_arguments;
use crate::workarounds::expression_column_names;
use crate::workarounds::queries::mirrored_comparisons;
use crate::workarounds::queries::{compound_in, number_literals, subquery_affinity};

/// The constructs in a statement that may need a rewrite.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Features {
    /// A word in double quotes in place of a column or value.
    pub(super) double_quoted: bool,
    /// A view in FROM.
    pub(super) views: bool,
    /// A full-text or spatial table in FROM, MATCH, or `rtreecheck`.
    pub(super) search: bool,
    /// An ON that may name a table further to the right.
    pub(super) forward_reference: bool,
    /// A LEFT, RIGHT or FULL JOIN.
    pub(super) outer_join: bool,
    /// A RIGHT or FULL JOIN.
    pub(super) right_join: bool,
    /// A function that fails for some values.
    pub(super) fallible_call: bool,
    /// A name of the rowid.
    pub(super) rowid: bool,
    /// A `max()` or `min()` that may be accompanied by bare columns.
    pub(super) min_max: bool,
    /// A subquery in FROM or after IN, a scalar subquery that computes a value, or a WITH.
    pub(super) subqueries: bool,
    /// A join whose order the engine may choose badly.
    pub(super) join: bool,
    /// A single table with equalities for several of its indexes.
    pub(super) rival_indexes: bool,
    /// A join in parentheses.
    pub(super) nested_join: bool,
    /// A `*` in a result.
    pub(super) star: bool,
    /// A table with an index on an expression.
    pub(super) expression_index: bool,
    /// A query that filters, and sorts or groups.
    pub(super) sorted: bool,
    /// A query with LIMIT that sorts, groups or joins.
    pub(super) limited: bool,
    /// A scalar subquery with ORDER BY and without LIMIT.
    pub(super) implied_limit: bool,
    /// A result column that may need a name.
    pub(super) unnamed_column: bool,
    pub(super) exists: bool,
    /// A subquery after IN.
    pub(super) in_subquery: bool,
    /// A table name after IN.
    pub(super) in_table: bool,
    /// A result alias together with HAVING or with an expression in ORDER BY.
    pub(super) order_by_names: bool,
    /// A result alias together with a subquery, `max()` or `min()`; or a result alias in ON.
    pub(super) alias_reference: bool,
    /// Aggregates, window functions, and what they appear with.
    pub(super) aggregates: crate::ast::aggregates::contents::Usage,
    /// A percentile or an application-defined aggregate.
    pub(super) added_aggregate: bool,
    /// A WITH together with a subquery in an expression.
    pub(super) cte_and_subquery: bool,
    /// A CASE that compares its base value with columns.
    pub(super) case_affinity: bool,
    /// A row value, or a subquery that may have several columns.
    pub(super) row_values: bool,
    /// Conditions that an index may serve after a rewrite.
    pub(super) conditions: crate::optimizer::conditions::Usage,
    /// A compound query.
    pub(super) compound: bool,
    /// A compound query whose LIMIT or OFFSET is an expression.
    pub(super) compound_limit: bool,
    /// A UNION ALL with LIMIT and without ORDER BY.
    pub(super) union_all_limit: bool,
    /// An IN whose query has EXCEPT, or UNION and LIMIT.
    pub(super) compound_in: bool,
    /// A term of ORDER BY or GROUP BY that may refer to a result column in an unusual way.
    pub(super) sort_terms: bool,
    /// An aggregate or a window function in VALUES.
    pub(super) aggregate_values: bool,
    /// TRUE or FALSE.
    pub(super) boolean: bool,
    /// A query that may have a column named TRUE or FALSE.
    pub(super) boolean_names: bool,
    /// An IN with rows that contain columns.
    pub(super) in_rows: bool,
    /// A scalar subquery that is compared, or is a result column other than the statement's own.
    pub(super) subquery_affinity: bool,
    /// A numeric literal that the engine misreads.
    pub(super) misread_number: bool,
    /// A function that reads the JSON subtype.
    pub(super) json_subtype: bool,
    /// The number of equalities and inequalities of which both operands may have a collation.
    pub(super) collated_comparisons: usize,
    queries: usize,
    /// A WITH clause.
    pub(super) has_with: bool,
    has_aliases: bool,
    /// A subquery in an expression.
    pub(super) has_queries: bool,
    is_select: bool,
    /// The schema is known to have no views, no virtual tables, or no indexes on expressions.
    lacks_views: bool,
    lacks_virtual_tables: bool,
    lacks_expression_indexes: bool,
}

impl Features {
    /// Whether the statement has a query. CREATE TABLE AS is the only valid definition that does.
    pub(super) fn has_query(&self) -> bool {
        self.queries > 0
    }

    /// Whether the statement has a query other than itself.
    pub(super) fn has_nested_query(&self) -> bool {
        self.queries > usize::from(self.is_select)
    }

    pub(super) fn of(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<Self> {
        Self::given(SchemaFeatures::UNKNOWN, stmt, scope)
    }

    /// Adds the constructs that rules have built. Those of the statement as it was written remain.
    pub(super) fn extended(mut self, stmt: &mut Stmt, scope: &Scope<'_>) -> Result<Self> {
        visit::statement(stmt, scope, &mut self)?;
        Ok(self)
    }

    /// Like [`of`](Self::of), without looking for what the schema does not have.
    pub(super) fn given(
        schema_has: SchemaFeatures,
        stmt: &mut Stmt,
        scope: &Scope<'_>,
    ) -> Result<Self> {
        let mut found = Self {
            lacks_views: !schema_has.views,
            lacks_virtual_tables: !schema_has.virtual_tables,
            lacks_expression_indexes: !schema_has.expression_indexes,
            has_with: matches!(
                stmt,
                Stmt::Insert { with: Some(_), .. }
                    | Stmt::Delete { with: Some(_), .. }
                    | Stmt::Update(Update { with: Some(_), .. })
            ),
            is_select: matches!(stmt, Stmt::Select(_)),
            expression_index: schema_has.expression_indexes
                && crate::workarounds::expression_indexes::is_target_indexed(stmt, scope.schema),
            rival_indexes: narrow_index::may_apply_to_target(stmt, scope.schema),
            ..Self::default()
        };
        if let Stmt::Update(Update {
            from: Some(from), ..
        }) = stmt
        {
            found.forward_reference = on_forward_reference::may_apply(from, scope)?;
            found.outer_join = properties::has_outer(from);
            found.right_join = properties::has_right(from);
            from_clause::tables(from, &mut |table| {
                found.search |= search_queries::is_searched(table, scope);
                found.views |= expand_views::is_view(table, scope.schema)
            });
        }
        visit::statement(stmt, scope, &mut found)?;
        Ok(found)
    }

    /// Adds an expression other than a column name, a literal or a parameter.
    fn add_operation(&mut self, expr: &Expr) {
        self.fallible_call |= short_circuit::can_fail(expr);
        self.search |= search_queries::may_apply(expr);
        self.min_max |= patterns::extreme(expr).is_some();
        self.case_affinity |= patterns::case_converts_base(expr);
        self.conditions.add(expr);
        self.collated_comparisons += usize::from(mirrored_comparisons::may_apply(expr));
        self.row_values |= crate::ast::row_values::may_be_row(expr);
        self.unnamed_column |= expression_column_names::may_apply(expr);
        self.subquery_affinity |= subquery_affinity::may_compare(expr);
        self.compound_in |= compound_in::may_apply(expr);
        self.in_rows |= crate::workarounds::queries::in_rows::may_apply(expr);
        self.misread_number |= number_literals::may_apply(expr);
        self.json_subtype |= crate::ast::json::reads_subtype(expr);
        self.exists |= matches!(expr, Expr::Exists(_));
        self.in_table |= matches!(expr, Expr::InTable { .. });
        self.in_subquery |= matches!(expr, Expr::InSelect { .. });
        self.subqueries |=
            self.in_table || self.in_subquery || keep_correlated_subquery::may_apply(expr);
        self.sorted |= prefer_filter_index::has_part(expr);
        self.implied_limit |= index_order::scalar_subquery_limit::may_apply(expr);
        self.has_queries |= matches!(
            expr,
            Expr::Exists(_) | Expr::InSelect { .. } | Expr::Subquery(_)
        );
        self.aggregates.add_expr(expr);
        self.added_aggregate |= aggregate_arguments::may_apply(expr);
    }
}

impl Visitor for Features {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::Id(name) | Expr::Name(name) = expr {
            self.double_quoted |= name.quoted_with('"');
        }
        if let Expr::Id(name) | Expr::Qualified(_, name) = expr {
            self.rowid |= scope::is_rowid(name.as_str());
        }
        match expr {
            Expr::Id(_) | Expr::Name(_) | Expr::Qualified(..) | Expr::Variable(_) => {}
            Expr::Literal(Literal::Numeric(_)) => {
                self.misread_number |= number_literals::may_apply(expr);
            }
            Expr::Literal(_) => self.boolean |= boolean_columns::word(expr).is_some(),
            _ => self.add_operation(expr),
        }
        self.cte_and_subquery = self.has_with && self.has_queries;
        self.alias_reference |= self.has_aliases && (self.has_queries || self.min_max);
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.subquery_affinity |=
            (self.queries > 0 || !self.is_select) && subquery_affinity::may_apply(select);
        self.boolean_names |= (self.queries > 0 || !self.is_select)
            && crate::compat::queries::boolean_names::may_apply(select, outer);
        self.boolean_names |=
            crate::compat::queries::boolean_names::is_listed(select.with.as_ref());
        self.queries += 1;
        if compounds::may_apply(select) {
            // Its arms become subqueries.
            self.subqueries = true;
        }
        self.compound |= !select.body.compounds.is_empty();
        self.compound_limit |= compound_limit::may_apply(select);
        self.union_all_limit |= crate::workarounds::queries::union_all_limit::may_apply(select);
        self.sort_terms |= sort_terms::may_apply(select);
        self.aggregate_values |= aggregate_values::may_apply(select, outer)?;
        self.aggregates.add_select(select);
        self.has_aliases |= properties::members(select).any(|one| scope::has_aliases(one));
        self.alias_reference |= result_alias_in_subquery::may_be_in_on(select, outer)?;
        self.has_with |= select.with.is_some();
        self.star |= properties::has_star(select);
        self.subqueries |= self.has_with;
        self.order_by_names |= order_by_names::may_apply(select);
        self.sorted |= prefer_filter_index::may_apply(select);
        self.limited |= index_order::may_apply(select);
        self.rival_indexes |= narrow_index::may_apply(select, outer.schema);
        self.join |= join_order::may_apply(select, outer);
        for from in from_clause::froms(select) {
            self.forward_reference |= on_forward_reference::may_apply(from, outer)?;
            self.nested_join |= crate::compat::queries::nested_join_columns::may_apply(from);
            self.outer_join |= properties::has_outer(from);
            self.right_join |= properties::has_right(from);
            from_clause::tables(from, &mut |table| {
                self.search |=
                    !self.lacks_virtual_tables && search_queries::is_searched(table, outer);
                self.views |= !self.lacks_views && expand_views::is_view(table, outer.schema);
                self.expression_index |= !self.lacks_expression_indexes
                    && crate::workarounds::expression_indexes::is_indexed(table, outer.schema);
                self.subqueries |= matches!(table, SelectTable::Select { .. });
            });
        }
        Ok(())
    }
}
