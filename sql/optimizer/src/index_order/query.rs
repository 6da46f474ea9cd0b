//! Analysis of a query: its tables, its sort keys, and the conditions that an index can serve.
//!
//! Names need not be qualified. A query with a name that cannot be resolved is not analysed.

mod comparisons;
mod conditions;
mod keys;
mod names;

use ferrolite_sql_syntax::ast::patterns;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::{Schema, Table};
use turso_parser::ast::{
    Expr, FromClause, Indexed, JoinOperator, JoinType, OneSelect, ResultColumn, Select,
    SelectTable, SortedColumn, UnaryOperator,
};

pub(super) use comparisons::Test;
pub(super) use conditions::{Conditions, Term};
pub(super) use keys::Key;
pub(super) use names::Operand;

/// A bit set of the tables of a query.
pub(super) type Set = u32;

pub(super) struct Query<'a> {
    pub(super) schema: &'a Schema,
    pub(super) tables: Vec<QueryTable<'a>>,
    /// The leading terms of the order that the tables must be read in: those of ORDER BY, then of GROUP BY.
    pub(super) keys: Vec<Key<'a>>,
    /// The number of all such terms.
    pub(super) key_count: usize,
    /// The terms of GROUP BY.
    pub(super) groups: Vec<Key<'a>>,
    /// ORDER BY has a term that GROUP BY lacks, so all groups are sorted.
    pub(super) sorts_groups: bool,
    /// CROSS JOIN or USING fixes the order of the tables.
    pub(super) is_fixed: bool,
    scope: &'a Scope<'a>,
    columns: &'a [ResultColumn],
    order_by: &'a [SortedColumn],
    group_by: &'a [Box<Expr>],
    condition: Option<&'a Expr>,
}

/// The parts of a query that are analysed.
pub(super) struct Clauses<'a> {
    pub(super) columns: &'a [ResultColumn],
    pub(super) from: &'a FromClause,
    pub(super) condition: Option<&'a Expr>,
    pub(super) group_by: &'a [Box<Expr>],
    pub(super) order_by: &'a [SortedColumn],
}

impl<'a> Clauses<'a> {
    /// Analyses a query with or without LIMIT, whose tables are those of `scope`.
    pub(super) fn analyse(&self, scope: &'a Scope<'a>) -> Option<Query<'a>> {
        let mut query = self.empty(scope);
        query.add_tables(self.from)?;
        if query.add_keys().is_none() {
            query.keys.clear();
        }
        query.add_conditions(self.from, self.condition)?;
        Some(query)
    }

    fn empty(&self, scope: &'a Scope<'a>) -> Query<'a> {
        Query {
            schema: scope.schema,
            tables: Vec::new(),
            keys: Vec::new(),
            key_count: 0,
            groups: Vec::new(),
            sorts_groups: false,
            is_fixed: false,
            scope,
            columns: self.columns,
            order_by: self.order_by,
            group_by: self.group_by,
            condition: self.condition,
        }
    }
}

/// A table or subquery in FROM.
pub(super) struct QueryTable<'a> {
    /// `None` unless it is an ordinary table.
    pub(super) table: Option<&'a Table>,
    pub(super) hint: Option<&'a Indexed>,
    /// It is the right side of a LEFT JOIN.
    pub(super) is_left: bool,
    /// It is a subquery or a function that refers to tables on its left.
    pub(super) is_lateral: bool,
    /// The conditions that hold for every row of the result.
    pub(super) filters: Conditions<'a>,
    /// The conditions in the ON of its LEFT JOIN.
    pub(super) on: Conditions<'a>,
}

/// Whether a query has a LIMIT, and an order or a join.
pub(crate) fn may_apply(select: &Select) -> bool {
    let (
        Some(limit),
        OneSelect::Select {
            from: Some(from),
            group_by,
            ..
        },
    ) = (&select.limit, &select.body.select)
    else {
        return false;
    };
    let is_join = !from.joins.is_empty() || matches!(*from.select, SelectTable::Sub(..));
    let is_negative = matches!(*limit.expr, Expr::Unary(UnaryOperator::Negative, _));
    !is_negative
        && select.body.compounds.is_empty()
        && (!select.order_by.is_empty() || group_by.is_some() || is_join)
}

/// Returns what `decide` concludes about a query, if the query can stop early.
pub(super) fn analyse<T>(
    select: &mut Select,
    outer: &Scope<'_>,
    decide: impl FnOnce(&Query<'_>) -> Option<T>,
) -> Result<Option<T>> {
    analyse_with(select, outer, |query| query.add_keys(), decide)
}

/// Like [`analyse`], whether or not an index can provide the order. The query's lists of keys remain empty.
pub(super) fn analyse_terms<T>(
    select: &mut Select,
    outer: &Scope<'_>,
    decide: impl FnOnce(&Query<'_>) -> Option<T>,
) -> Result<Option<T>> {
    analyse_with(select, outer, |_| Some(()), decide)
}

fn analyse_with<T>(
    select: &mut Select,
    outer: &Scope<'_>,
    add_keys: fn(&mut Query<'_>) -> Option<()>,
    decide: impl FnOnce(&Query<'_>) -> Option<T>,
) -> Result<Option<T>> {
    if !may_apply(select) || reads_all_rows(select, outer.schema)? {
        return Ok(None);
    }
    let OneSelect::Select {
        columns,
        from: Some(from),
        where_clause,
        group_by,
        ..
    } = &select.body.select
    else {
        return Ok(None);
    };
    let around = Scope::for_query(select, outer);
    let mut scope = Scope::within(&around);
    scope.add_from(from);
    let clauses = Clauses {
        columns,
        from,
        condition: where_clause.as_deref(),
        group_by: group_by.as_ref().map_or(&[], |it| &it.exprs),
        order_by: &select.order_by,
    };
    let mut query = clauses.empty(&scope);
    let is_known = query.add_tables(from).is_some()
        && add_keys(&mut query).is_some()
        && query.add_conditions(from, clauses.condition).is_some();
    Ok(is_known.then(|| decide(&query)).flatten())
}

/// Whether a query has window functions, or aggregates without GROUP BY.
fn reads_all_rows(select: &mut Select, schema: &Schema) -> Result<bool> {
    let OneSelect::Select {
        columns, group_by, ..
    } = &mut select.body.select
    else {
        return Ok(true);
    };
    let sorted = select.order_by.iter_mut().map(|term| &mut *term.expr);
    let computed = properties::shown(columns).chain(sorted);
    let look = ExprProperties::at(computed.filter(|it| !patterns::is_column(it)), schema)?;
    Ok(look.windows
        || group_by
            .as_ref()
            .map_or(look.direct_aggregates, |it| it.exprs.is_empty()))
}

impl<'a> Query<'a> {
    fn add_tables(&mut self, from: &'a FromClause) -> Option<()> {
        let sources = &self.scope.sources;
        if sources.len() != from.joins.len() + 1 || sources.len() > Set::BITS as usize {
            return None;
        }
        let joined = from.joins.iter().map(|join| (&*join.table, join.operator));
        let written = std::iter::once((&*from.select, JoinOperator::Comma)).chain(joined);
        for ((written, operator), source) in written.zip(sources) {
            let is_natural = matches!(operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::NATURAL));
            if properties::is_right(operator) || matches!(written, SelectTable::Sub(..)) {
                return None;
            }
            self.is_fixed |=
                properties::is_cross(operator) || is_natural || !source.merged.is_empty();
            let table = source.table().filter(|table| table.btree().is_some());
            let is_lateral = match written {
                SelectTable::Select { lateral, .. } => *lateral,
                SelectTable::TableCall(_, arguments, _) => {
                    let mut uses = arguments.iter().filter_map(|it| self.uses(it));
                    uses.any(|it| it.tables != 0)
                }
                SelectTable::Table(..) | SelectTable::Sub(..) => false,
            };
            self.tables.push(QueryTable {
                table: table.map(|table| &**table),
                hint: match written {
                    SelectTable::Table(_, _, hint) => hint.as_ref(),
                    _ => None,
                },
                is_left: properties::is_left(operator),
                is_lateral,
                filters: Conditions::default(),
                on: Conditions::default(),
            });
        }
        Some(())
    }
}

impl<'a> QueryTable<'a> {
    /// Returns the conditions by which its rows can be found.
    pub(super) fn joined_by(&self) -> &Conditions<'a> {
        match self.is_left {
            true => &self.on,
            false => &self.filters,
        }
    }
}

/// Whether the first term of ORDER BY is known not to be in any index, in a query with LIMIT.
pub(crate) fn lacks_index(select: &mut Select, outer: &Scope<'_>) -> Result<bool> {
    let found = analyse_terms(select, outer, |query| {
        let first = query.sort_terms().next()??;
        query.tables.get(first.table)?.table?;
        Some(!query.is_indexed(&first))
    });
    Ok(found? == Some(true))
}
