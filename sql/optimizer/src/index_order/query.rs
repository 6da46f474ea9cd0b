//! Analysis of a query: its tables, its sort keys, and the conditions that an index can serve.
//!
//! Names need not be qualified. A query with a name that cannot be resolved is not analysed.

mod conditions;
mod keys;
mod names;

use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{clauses, patterns};
use limbo_core::schema::{Schema, Table};
use turso_parser::ast::{
    Expr, FromClause, Indexed, JoinOperator, JoinType, OneSelect, ResultColumn, Select,
    SelectTable, SortedColumn, UnaryOperator,
};

pub(super) use crate::conditions::comparisons::Test;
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
    clauses: Clauses<'a>,
}

/// The parts of a query that are analysed.
#[derive(Clone, Copy)]
pub(super) struct Clauses<'a> {
    pub(super) columns: &'a [ResultColumn],
    pub(super) from: &'a FromClause,
    pub(super) condition: Option<&'a Expr>,
    pub(super) group_by: &'a [Box<Expr>],
    pub(super) order_by: &'a [SortedColumn],
}

impl<'a> Clauses<'a> {
    /// Returns `None` for an arm without FROM.
    pub(super) fn of(one: &'a OneSelect, order_by: &'a [SortedColumn]) -> Option<Self> {
        Some(Self {
            columns: clauses::columns(one),
            from: clauses::from(one)?,
            condition: clauses::condition(one),
            group_by: clauses::group_by(one).map_or(&[], |it| &it.exprs),
            order_by,
        })
    }

    /// Analyses a query with or without LIMIT, whose tables are those of `scope`.
    pub(super) fn analyse(&self, scope: &'a Scope<'a>) -> Option<Query<'a>> {
        let mut query = self.empty(scope);
        query.add_tables()?;
        if query.add_keys().is_none() {
            query.keys.clear();
        }
        query.add_conditions()?;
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
            clauses: *self,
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
    let one = &select.body.select;
    let (Some(limit), Some(from)) = (&select.limit, clauses::from(one)) else {
        return false;
    };
    let is_join = !from.joins.is_empty() || matches!(*from.select, SelectTable::Sub(..));
    let is_negative = matches!(*limit.expr, Expr::Unary(UnaryOperator::Negative, _));
    !is_negative
        && select.body.compounds.is_empty()
        && (!select.order_by.is_empty() || clauses::group_by(one).is_some() || is_join)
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
    let Some(clauses) = Clauses::of(&select.body.select, &select.order_by) else {
        return Ok(None);
    };
    let around = Scope::for_query(select, outer);
    let scope = Scope::for_from(Some(clauses.from), &around);
    let mut query = clauses.empty(&scope);
    let is_known = query.add_tables().is_some()
        && add_keys(&mut query).is_some()
        && query.add_conditions().is_some();
    Ok(is_known.then(|| decide(&query)).flatten())
}

/// Whether a query has window functions, or aggregates without GROUP BY.
fn reads_all_rows(select: &mut Select, schema: &Schema) -> Result<bool> {
    let OneSelect::Select { columns, .. } = &mut select.body.select else {
        return Ok(true);
    };
    let sorted = select.order_by.iter_mut().map(|term| &mut *term.expr);
    let computed = properties::shown(columns).chain(sorted);
    let look = ExprProperties::at(computed.filter(|it| !patterns::is_column(it)), schema)?;
    let group_by = clauses::group_by(&select.body.select);
    Ok(look.windows || group_by.map_or(look.direct_aggregates, |it| it.exprs.is_empty()))
}

impl<'a> Query<'a> {
    fn add_tables(&mut self) -> Option<()> {
        let (from, sources) = (self.clauses.from, &self.scope.sources);
        if sources.len() != from.joins.len() + 1 || sources.len() > Set::BITS as usize {
            return None;
        }
        for ((written, operator), source) in clauses::tables(from).zip(sources) {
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
