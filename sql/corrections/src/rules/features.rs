//! The constructs that only corrections look for.

use ferrolite_sql_syntax::ast::scope::{self, Scope};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{from_clause, json, patterns, properties};
use ferrolite_sql_syntax::stage::features::{
    Features as Common, OwnFeatures, is_operation, update_from,
};
use turso_parser::ast::{Expr, FromClause, Literal, Select, Stmt};

use crate::compat::queries::{aggregate_values, boolean_names, compound_limit, dbstat, sort_terms};
use crate::compat::{
    expand_views, on_forward_reference, order_by_names, result_alias_in_subquery, short_circuit,
};
use crate::workarounds::aggregates::aggregate_arguments;
use crate::workarounds::canonical_names;
use crate::workarounds::expression_column_names;
use crate::workarounds::queries::{
    compound_in, in_rows, mirrored_comparisons, number_literals, subquery_affinity, union_all_limit,
};

/// What a statement contains, in addition to its [common features](Common).
#[derive(Debug, Default, Clone, Copy)]
pub struct Features {
    /// A word in double quotes in place of a column or value.
    pub(crate) double_quoted: bool,
    /// An ON that may name a table further to the right.
    pub(crate) forward_reference: bool,
    /// A function that fails for some values.
    pub(crate) fallible_call: bool,
    /// A name of the rowid.
    pub(crate) rowid: bool,
    /// A query with a column whose name is not ASCII.
    pub(crate) accented_column: bool,
    /// A join in parentheses.
    pub(crate) nested_join: bool,
    /// A `*` in a result.
    pub(crate) star: bool,
    /// A result column that may need a name.
    pub(crate) unnamed_column: bool,
    pub(crate) exists: bool,
    /// A result alias together with HAVING or with an expression in ORDER BY.
    pub(crate) order_by_names: bool,
    /// A percentile or an application-defined aggregate.
    pub(crate) added_aggregate: bool,
    /// A CASE that compares its base value with columns.
    pub(crate) case_affinity: bool,
    /// A compound query whose LIMIT or OFFSET is an expression.
    pub(crate) compound_limit: bool,
    /// A UNION ALL with LIMIT and without ORDER BY.
    pub(crate) union_all_limit: bool,
    /// An IN whose query has EXCEPT, or UNION and LIMIT.
    pub(crate) compound_in: bool,
    /// A term of ORDER BY or GROUP BY that may refer to a result column in an unusual way.
    pub(crate) sort_terms: bool,
    /// An aggregate or a window function in VALUES.
    pub(crate) aggregate_values: bool,
    /// TRUE or FALSE.
    pub(crate) boolean: bool,
    /// A query that may have a column named TRUE or FALSE.
    pub(crate) boolean_names: bool,
    /// An IN with rows that contain columns.
    pub(crate) in_rows: bool,
    /// A scalar subquery that is compared, or is a result column other than the statement's own.
    pub(crate) subquery_affinity: bool,
    /// A numeric literal that the engine misreads.
    pub(crate) misread_number: bool,
    /// A function that reads the JSON subtype.
    pub(crate) json_subtype: bool,
    /// The number of equalities and inequalities of which both operands may have a collation.
    pub(crate) collated_comparisons: usize,
    /// A view in FROM.
    pub(crate) views: bool,
    pub(crate) dbstat: bool,
    pub(crate) has_aliases: bool,
    /// A result alias that ON may refer to.
    pub(crate) alias_in_on: bool,
}

impl Features {
    fn add_operation(&mut self, expr: &Expr) {
        self.fallible_call |= short_circuit::can_fail(expr);
        self.case_affinity |= patterns::case_converts_base(expr);
        self.collated_comparisons += usize::from(mirrored_comparisons::may_apply(expr));
        self.unnamed_column |= expression_column_names::may_apply(expr);
        self.subquery_affinity |= subquery_affinity::may_compare(expr);
        self.compound_in |= compound_in::may_apply(expr);
        self.in_rows |= in_rows::may_apply(expr);
        self.misread_number |= number_literals::may_apply(expr);
        self.json_subtype |= json::reads_subtype(expr);
        self.exists |= matches!(expr, Expr::Exists(_));
        self.added_aggregate |= aggregate_arguments::may_apply(expr);
    }

    fn add_from(&mut self, from: &mut FromClause, scope: &Scope<'_>, common: &Common) -> Result {
        self.forward_reference |= on_forward_reference::may_apply(from, scope)?;
        from_clause::tables(from, &mut |table| {
            self.views |= !common.lacks_views && expand_views::is_view(table, scope.schema);
            self.dbstat |= dbstat::may_apply(table);
        });
        Ok(())
    }
}

impl OwnFeatures for Features {
    fn add_statement(&mut self, stmt: &mut Stmt, scope: &Scope<'_>, common: &mut Common) -> Result {
        update_from(stmt).map_or(Ok(()), |from| self.add_from(from, scope, common))
    }

    fn add_expr(&mut self, expr: &Expr, _: &mut Common) {
        if let Expr::Id(name) | Expr::Name(name) = expr {
            self.double_quoted |= name.quoted_with('"');
        }
        if let Expr::Id(name) | Expr::Qualified(_, name) = expr {
            self.rowid |= scope::is_rowid(name.as_str());
        }
        match expr {
            Expr::Literal(Literal::Numeric(_)) => {
                self.misread_number |= number_literals::may_apply(expr)
            }
            Expr::Literal(_) => self.boolean |= patterns::boolean_word(expr).is_some(),
            _ if is_operation(expr) => self.add_operation(expr),
            _ => {}
        }
    }

    fn add_select(
        &mut self,
        select: &mut Select,
        outer: &Scope<'_>,
        common: &mut Common,
    ) -> Result {
        if common.has_nested_query() {
            self.subquery_affinity |= subquery_affinity::may_apply(select);
            self.boolean_names |= boolean_names::may_apply(select, outer);
        }
        self.boolean_names |= boolean_names::is_listed(select.with.as_ref());
        self.compound_limit |= compound_limit::may_apply(select);
        self.union_all_limit |= union_all_limit::may_apply(select);
        self.sort_terms |= sort_terms::may_apply(select);
        self.aggregate_values |= aggregate_values::may_apply(select, outer)?;
        self.has_aliases |= properties::members(select).any(|one| scope::has_aliases(one));
        self.alias_in_on |= result_alias_in_subquery::may_be_in_on(select, outer)?;
        self.star |= properties::has_star(select);
        self.accented_column |= canonical_names::has_accents(select, outer, common);
        self.order_by_names |= order_by_names::may_apply(select);
        for from in from_clause::froms(select) {
            self.nested_join |= properties::has_nested_join(from);
            self.add_from(from, outer, common)?;
        }
        Ok(())
    }
}
