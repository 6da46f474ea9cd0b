//! Index use for a row that is IN a subquery: a join with the subquery finds the rowids.
//!
//! ```sql
//! SELECT * FROM t WHERE (a, b) IN (SELECT a, max(b) AS m FROM u GROUP BY a)
//! SELECT * FROM t WHERE t.rowid IN (SELECT r.rowid FROM (SELECT a, max(b) AS m FROM u GROUP BY a) AS q
//!     CROSS JOIN t AS r INDEXED BY t_a_b WHERE r.a = q.a AND r.b = q.m)
//! ```
//!
//! The engine uses no index for a row. If no index suits the [join](lookup), each indexed column is compared with its
//! column of the subquery too:
//!
//! ```sql
//! … WHERE a IN (SELECT p FROM u) AND (a, b) IN (SELECT p, q FROM u)
//! ```
//!
//! If the subquery returns all entries of an index, the columns on both sides get the order of that index, which then
//! [replaces the subquery](crate::subqueries::in_existing_index). That is preferred to the join if another
//! condition finds the rows.

mod lookup;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::row_values::{unwrapped, values, written_width};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::tables::finds_one_row;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use limbo_core::schema::Index;
use turso_parser::ast::{Expr, OneSelect, Select, Stmt};

use super::row_value_conditions::{MAX_PREFIX, is_short_list, replace_comparisons};
use super::{MAX_COPIED_TERMS, each_filter, is_value, keys_on, own_column};
use crate::subqueries::columns::{References, may_use_index};

type Row = [Box<Expr>];

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let may_join = !runs_between_changes(stmt, scope)?;
    each_filter(stmt, scope, &mut |terms, scope| {
        let mut filter = Filter {
            scope,
            may_join,
            terms: terms.clone(),
            is_correlated: None,
        };
        let mut terms = terms.iter_mut();
        terms.try_for_each(|term| replace_comparisons(term, &mut |it| filter.replacement(it)))
    })
}

/// Whether a row may be compared in SET or RETURNING, which run again after each changed row. The join would run only
/// once, and miss those changes.
fn runs_between_changes(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<bool> {
    let (with, sets, returning) = match stmt {
        Stmt::Update(it) => (&mut it.with, it.sets.as_mut_slice(), &mut it.returning),
        Stmt::Insert {
            with, returning, ..
        }
        | Stmt::Delete {
            with, returning, ..
        } => (with, Default::default(), returning),
        _ => return Ok(false),
    };
    let mut found = Subqueries::default();
    let values = sets.iter_mut().map(|set| &mut *set.expr);
    for expr in values.chain(properties::shown(returning)) {
        visit::expr(expr, scope, &mut found)?;
    }
    if found.any {
        for cte in with.iter_mut().flat_map(|with| &mut with.ctes) {
            visit::select(&mut cte.select, scope, &mut found)?;
        }
    }
    Ok(found.with_row)
}

/// Looks for subqueries, and for one that a row is IN.
#[derive(Default)]
struct Subqueries {
    any: bool,
    with_row: bool,
}

impl Visitor for Subqueries {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.with_row |= matches!(expr, Expr::InSelect { lhs, .. } if values(lhs).is_some());
        Ok(Descend::Yes)
    }

    fn select(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.any = true;
        Ok(())
    }
}

/// A WHERE or ON as it was written.
struct Filter<'a> {
    scope: &'a Scope<'a>,
    may_join: bool,
    terms: Vec<Expr>,
    is_correlated: Option<bool>,
}

impl Filter<'_> {
    /// Returns the conjuncts that replace a comparison, or none if it remains.
    fn replacement(&mut self, comparison: &Expr) -> Result<Vec<Expr>> {
        let Expr::InSelect { lhs, not, rhs } = comparison else {
            return Ok(Vec::new());
        };
        let Some(row) = values(lhs).filter(|_| !is_short_list(rhs)) else {
            return Ok(Vec::new());
        };
        let order = index_order(rhs, self.scope).filter(|it| it.len() == row.len());
        let is_searched = self.terms.iter().any(|it| may_use_index(it, self.scope));
        if *not || order.is_some() && is_searched || self.finds_one_row() {
            let order = order.filter(|it| !it.is_sorted());
            return Ok(Vec::from_iter(
                order.map(|order| reordered(row, *not, rhs, &order)),
            ));
        }
        if self.may_join
            && !self.is_correlated()?
            && let Some(lookup) = lookup::condition(row, rhs, &self.terms, self.scope)?
        {
            return Ok(vec![lookup]);
        }
        let mut implied = projections(row, rhs, self.scope)?;
        if !implied.is_empty() {
            implied.push(comparison.clone());
        }
        Ok(implied)
    }

    fn finds_one_row(&self) -> bool {
        let [source] = self.scope.sources.as_slice() else {
            return false;
        };
        let condition = self.terms.iter().cloned().map(|it| Some(Box::new(it)));
        let condition = condition.fold(None, properties::both);
        let table = source.table().and_then(|it| it.btree());
        let both = condition.zip(table);
        both.is_some_and(|(condition, table)| finds_one_row(&condition, self.scope.schema, &table))
    }

    fn is_correlated(&mut self) -> Result<bool> {
        if self.is_correlated.is_none() {
            let mut found = false;
            for term in &mut self.terms {
                found |= References::of(term, self.scope)?.outer;
            }
            self.is_correlated = Some(found);
        }
        Ok(self.is_correlated == Some(true))
    }
}

/// If a query returns the first columns of all entries of an index, returns their positions in its result.
fn index_order(query: &Select, outer: &Scope<'_>) -> Option<Vec<usize>> {
    let one = &query.body.select;
    let is_whole = query.with.is_none()
        && query.limit.is_none()
        && query.order_by.is_empty()
        && query.body.compounds.is_empty();
    if !is_whole || !clauses::reads_whole_table(one) || clauses::group_by(one).is_some() {
        return None;
    }
    let scope = Scope::for_from(Some(clauses::from(one)?), outer);
    let shown = clauses::columns(one).iter();
    let shown = shown.map(|it| own_column(clauses::column(it)?, &scope)?.column);
    let shown: Vec<usize> = shown.collect::<Option<_>>()?;
    let order = |index: &Index| {
        let positions = index.columns.iter().take(shown.len());
        let positions = positions.map(|key| shown.iter().position(|it| *it == key.pos_in_table));
        let positions: Vec<usize> = positions.collect::<Option<_>>()?;
        let has_all = (0..shown.len()).all(|it| positions.contains(&it));
        (has_all && index.where_clause.is_none()).then_some(positions)
    };
    let table = scope.sources.first()?.table()?;
    let indexes = scope.schema.get_indices(MAIN, table.get_name());
    indexes.filter_map(|it| order(it)).min()
}

/// Builds the IN with the columns of both sides in another order.
fn reordered(row: &Row, not: bool, query: &Select, order: &[usize]) -> Expr {
    let mut rhs = Box::new(query.clone());
    if let OneSelect::Select { columns, .. } = &mut rhs.body.select {
        *columns = pick(columns, order);
    }
    let lhs = Box::new(Expr::Parenthesized(pick(row, order)));
    Expr::InSelect { lhs, not, rhs }
}

fn pick<T: Clone>(all: &[T], positions: &[usize]) -> Vec<T> {
    let picked = positions.iter().filter_map(|at| all.get(*at));
    picked.cloned().collect()
}

/// Returns `column IN (SELECT …)` for each indexed column of a row, if the query can be repeated.
fn projections(row: &Row, query: &Select, scope: &Scope<'_>) -> Result<Vec<Expr>> {
    let is_indexed = |value: &Expr| {
        let column = own_column(value, scope);
        column.is_some_and(|it| it.is_rowid() || !keys_on(&it, scope.schema).is_empty())
    };
    let indexed = row.iter().enumerate().filter(|(_, it)| is_indexed(it));
    let indexed: Vec<_> = indexed.take(MAX_PREFIX).collect();
    if indexed.is_empty() || written_width(query) != Some(row.len()) {
        return Ok(Vec::new());
    }
    let mut query = query.clone();
    query.order_by.clear();
    if let OneSelect::Select { distinctness, .. } = &mut query.body.select {
        *distinctness = None;
    }
    if !is_repeatable(&mut query, scope)? {
        return Ok(Vec::new());
    }
    let projections = indexed.into_iter().map(|(nth, column)| {
        let mut rhs = Box::new(query.clone());
        match &mut rhs.body.select {
            OneSelect::Select { columns, .. } => *columns = pick(columns, &[nth]),
            OneSelect::Values(rows) => rows.iter_mut().for_each(|it| *it = pick(it, &[nth])),
        }
        Expr::InSelect {
            lhs: Box::new(unwrapped(column).clone()),
            not: false,
            rhs,
        }
    });
    Ok(projections.collect())
}

/// Whether a query returns the same values of a column when it runs again without its other columns.
fn is_repeatable(query: &mut Select, scope: &Scope<'_>) -> Result<bool> {
    if let OneSelect::Values(rows) = &query.body.select {
        let mut values = rows.iter().flatten();
        return Ok(query.body.compounds.is_empty() && values.all(|it| is_value(it)));
    }
    let mut uses_alias = false;
    visit::all_exprs(query, scope, Mode::NAMES, |expr, scope| {
        if let Expr::Id(name) | Expr::Name(name) = expr {
            uses_alias |= scope.is_alias(name.as_str()) && own_column(expr, scope).is_none();
        }
    })?;
    let inside = ExprProperties::inside(query, scope.schema)?;
    Ok(!uses_alias
        && !inside.volatile
        && inside.size <= MAX_COPIED_TERMS
        && properties::is_plain(query, scope.schema)?)
}
