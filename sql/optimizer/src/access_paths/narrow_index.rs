//! Index selection: without statistics, the narrower of two indexes that equalities can search is used, as in SQLite.
//!
//! ```sql
//! SELECT name FROM book WHERE owner = ? AND state = 'kept'
//! SELECT name FROM book WHERE owner = ? AND +(state = 'kept')
//! ```
//!
//! The engine uses the newest index, although a number such as a foreign key is usually more selective than a text such
//! as a status. In a correlated subquery, an index that the enclosing row searches is preferred in any case.
//!
//! The rule applies to a single table. An index remains in use if it is unique or partial, or if the statement filters
//! or sorts by its second column.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::patterns::{self, is_literal_or_parameter};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, properties};
use limbo_core::schema::{Index, IndexColumn, Schema, Table};
use turso_parser::ast::{Expr, Operator, QualifiedName, Select, Stmt};

use super::{first_sorted, is_flag, statistics};
use crate::conditions::{conjuncts, conjuncts_of, each_filter};

/// SQLite's estimate for the width of a text or blob, in units of a number.
const TEXT_WIDTH: u32 = 5;

/// Estimates the width of the entries of an index.
pub(crate) fn width(index: &Index, table: &Table) -> u32 {
    let columns = index.columns.iter();
    let widths = columns.map(|key| match table.columns().get(key.pos_in_table) {
        Some(column) if !column.affinity().is_numeric() => TEXT_WIDTH,
        _ => 1,
    });
    widths.sum()
}

/// Whether a query has an arm to which the rule may apply.
pub(crate) fn may_apply(select: &Select, schema: &Schema) -> bool {
    let mut arms = clauses::arms(select).filter_map(clauses::filtered);
    arms.any(|(from, condition)| {
        matches!(clauses::only_table(from), Some((table, None)) if has_rivals(table, condition, schema))
    })
}

/// Whether the rule may apply to the table that an UPDATE or DELETE changes.
pub(crate) fn may_apply_to_target(stmt: &Stmt, schema: &Schema) -> bool {
    let target = clauses::filtered_target(stmt);
    target.is_some_and(|(table, condition)| has_rivals(table, condition, schema))
}

/// Whether equalities name the first columns of several indexes, of which none is unique.
fn has_rivals(table: &QualifiedName, condition: &Expr, schema: &Schema) -> bool {
    if !matches!(unwrapped(condition), Expr::Binary(_, Operator::And, _)) {
        return false;
    }
    let parts = conjuncts(condition);
    let is_compared = |key: &IndexColumn| {
        let sides = parts.iter().filter_map(|part| properties::sides(part));
        let mut names = sides.flat_map(<[_; 2]>::from).filter_map(column_name);
        names.any(|name| name.eq_ignore_ascii_case(&key.name))
    };
    let mut searched = 0;
    for index in schema.get_indices(MAIN, table.name.as_str()) {
        if index.unique && index.columns.iter().all(is_compared) {
            return false;
        }
        searched += usize::from(index.columns.first().is_some_and(is_compared));
    }
    searched > 1
}

pub(crate) fn column_name(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Id(name) | Expr::Qualified(_, name) | Expr::DoublyQualified(_, _, name) => {
            Some(name.as_str())
        }
        _ => None,
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut sorted = SortKeys(Names::default());
    visit::statement(stmt, scope, &mut sorted)?;
    each_filter(stmt, scope, &mut |terms, scope| {
        let [source] = scope.sources.as_slice() else {
            return Ok(());
        };
        let Some(table) = source.table().filter(|_| terms.len() > 1) else {
            return Ok(());
        };
        if statistics::row_count(table.get_name(), scope.schema).is_some() {
            return Ok(());
        }
        let mut names = sorted.0.clone();
        for term in terms.iter_mut() {
            visit::all_exprs(term, scope, Mode::SYNTAX, |it, _| names.add(it))?;
        }
        let searches: Vec<_> = terms
            .iter()
            .map(|it| search(it, table, scope, &names))
            .collect();
        let eligible = searches.iter().flatten().filter(|it| !it.is_flag);
        let Some(best) = eligible.map(|it| it.rank).min() else {
            return Ok(());
        };
        for (term, search) in terms.iter_mut().zip(searches) {
            if search.is_some_and(|it| it.rank > best && !it.is_kept) {
                *term = properties::not_indexed(std::mem::take(term));
            }
        }
        Ok(())
    })
}

/// An equality on the first column of some indexes.
struct Search {
    /// Whether the value is a constant, and the width of the narrowest index. The lowest is preferred.
    rank: (bool, u32),
    is_flag: bool,
    /// One of the indexes on the column may be better than its width suggests.
    is_kept: bool,
}

fn search(term: &Expr, table: &Table, scope: &Scope<'_>, names: &Names) -> Option<Search> {
    let (left, right) = properties::sides(term)?;
    let own = |expr: &Expr| scope.column(expr).filter(|it| it.depth == 0);
    let (column, value) = own(left)
        .map(|it| (it, right))
        .or_else(|| Some((own(right)?, left)))?;
    let (_, declared) = table.get_column_by_name(column.name())?;
    let is_constant = is_literal_or_parameter(value);
    let is_outer_number = || {
        scope.column(value).is_some_and(|it| it.depth > 0)
            && declared.affinity().is_numeric()
            && scope.affinity(value).is_some_and(|it| it.is_numeric())
    };
    if !is_constant && !is_outer_number() {
        return None;
    }
    let (mut narrowest, mut is_kept) = (u32::MAX, false);
    for index in scope.schema.get_indices(MAIN, table.get_name()) {
        let mut keys = index.columns.iter();
        let first = keys.next()?;
        let predicate = conjuncts_of(index.where_clause.as_deref());
        is_kept |= predicate.iter().any(|it| is_same(it, term));
        if !first.name.eq_ignore_ascii_case(column.name()) {
            is_kept |= keys.any(|key| key.name.eq_ignore_ascii_case(column.name()));
        } else if !predicate.is_empty() || first.collation != declared.collation() {
            is_kept = true;
        } else {
            narrowest = narrowest.min(width(index, table));
            is_kept |= index.unique || keys.next().is_some_and(|key| names.has(&key.name));
        }
    }
    (narrowest < u32::MAX).then_some(Search {
        rank: (is_constant, narrowest),
        is_flag: is_flag(value),
        is_kept,
    })
}

/// Collects the columns by which queries sort or group, or of which they return `min()` or `max()`.
struct SortKeys(Names);

impl Visitor for SortKeys {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if patterns::extreme(expr).is_none() {
            return Ok(Descend::Yes);
        }
        visit::all_exprs(expr, scope, Mode::SYNTAX, |it, _| self.0.add(it)).map(|()| Descend::No)
    }

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        for (one, order_by) in contents::arms(select) {
            if let Some(first) = first_sorted(one, order_by) {
                self.0.add(first);
            }
        }
        Ok(())
    }
}

/// Collects column names.
#[derive(Clone, Default)]
struct Names(Vec<String>);

impl Names {
    fn add(&mut self, expr: &Expr) {
        self.0.extend(column_name(expr).map(str::to_owned));
    }

    fn has(&self, column: &str) -> bool {
        self.0.iter().any(|name| name.eq_ignore_ascii_case(column))
    }
}
