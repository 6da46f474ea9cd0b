//! Index selection: prefers the index that filters to the index that sorts.
//!
//! ```sql
//! SELECT name FROM book WHERE isbn = ? ORDER BY shelf
//! SELECT name FROM book WHERE isbn = ? ORDER BY +shelf
//! ```
//!
//! If one index finds the rows and another provides the order, the engine may choose the second and scan the whole
//! table. As in SQLite, a unary `+` keeps an index from providing the order. It is added where a column is compared
//! with a value, an index begins with that column, and no index continues from there with the leading sort column; also
//! where a join leads from that table to the one that provides the order. The same applies to GROUP BY and PARTITION
//! BY. A first table with INDEXED BY or NOT INDEXED is left as it is.
//!
//! Before `kind IN (1, 2)`, the `+` makes the engine find the rows by another, more selective condition on the table.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::patterns::is_literal_or_parameter;
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Scope, Source};
use ferrolite_sql_syntax::ast::tables::begins_with;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::ast::{clauses, properties};
use limbo_core::schema::Index;
use turso_parser::ast::{
    Expr, GroupBy, OneSelect, Over, ResultColumn, Select, SelectTable, SortedColumn, UnaryOperator,
    Window,
};

use super::access_paths::statistics;
use crate::conditions::{all_conjuncts, each_conjunct};

/// Whether the rule may apply to a query.
pub(crate) fn may_apply(select: &Select) -> bool {
    let one = &select.body.select;
    let is_sorted = !select.order_by.is_empty()
        || clauses::group_by(one).is_some()
        || matches!(one, OneSelect::Select { window_clause, .. } if !window_clause.is_empty());
    is_sorted && clauses::condition(one).is_some()
}

/// Whether an expression is a window function or an IN list.
pub(crate) fn has_part(expr: &Expr) -> bool {
    matches!(expr, Expr::InList { .. }) || contents::is_window(expr)
}

pub(crate) fn rewrite(select: &mut Select, outer: &Scope<'_>) -> Result {
    let around = Scope::for_query(select, outer);
    contents::arms(select).try_for_each(|(part, order_by)| one(part, order_by, &around))
}

fn one(one: &mut OneSelect, order_by: &mut [SortedColumn], outer: &Scope<'_>) -> Result {
    let OneSelect::Select {
        columns,
        from: Some(from),
        where_clause: Some(condition),
        group_by,
        window_clause,
        ..
    } = one
    else {
        return Ok(());
    };
    let scope = Scope::for_from(Some(from), outer);
    let here = |expr: &Expr| scope.column(expr).filter(|found| found.depth == 0);
    let mut sought = Compared {
        columns: Vec::new(),
        listed: Vec::new(),
        joined: Vec::new(),
        has_hint: matches!(*from.select, SelectTable::Table(_, _, Some(_))),
        scope: &scope,
    };
    for part in all_conjuncts(from, condition) {
        if let Expr::InList {
            lhs, not: false, ..
        } = part
        {
            sought.listed.extend(here(lhs));
        }
        let Some((left, right)) = properties::sides(part) else {
            continue;
        };
        for (column, value) in [(left, right), (right, left)] {
            let Some(found) = here(column) else {
                continue;
            };
            if here(value).is_some() {
                sought.joined.push(found);
            } else if is_given(value, &scope)? {
                sought.columns.push(found);
            }
        }
    }
    each_conjunct(condition, &mut |term| {
        if sought.has_better_condition(term) {
            *term = properties::not_indexed(std::mem::take(term));
        }
        Ok(())
    })?;
    if sought.columns.is_empty() {
        return Ok(());
    }
    if let Some(GroupBy { exprs, .. }) = group_by {
        if let Some(first) = exprs.first_mut() {
            sought.sort_afterwards(first, columns);
        }
    } else if let Some(first) = order_by.first_mut() {
        sought.sort_afterwards(&mut first.expr, columns);
    }
    for definition in window_clause {
        sought.sort_window_afterwards(&mut definition.window);
    }
    for column in properties::shown(columns) {
        visit::exprs(column, &Scope::of(scope.schema), Mode::SYNTAX, |expr, _| {
            if let Expr::FunctionCall { filter_over, .. }
            | Expr::FunctionCallStar { filter_over, .. } = expr
                && let Some(Over::Window(window)) = filter_over.over_clause.as_deref_mut()
            {
                sought.sort_window_afterwards(window);
            }
            Ok(Descend::unless(contents::is_subquery(expr)))
        })?;
    }
    Ok(())
}

/// Whether a value is known before the query reads any row.
fn is_given(value: &Expr, scope: &Scope<'_>) -> Result<bool> {
    let mut is_given = true;
    if !is_literal_or_parameter(value) {
        let empty = Scope::of(scope.schema);
        visit::all_exprs(&mut value.clone(), &empty, Mode::SYNTAX, |expr, _| {
            is_given &= scope.column(expr).is_none_or(|column| column.depth > 0)
                && !matches!(expr, Expr::Subquery(_) | Expr::Exists(_));
        })?;
    }
    Ok(is_given)
}

/// Columns that are compared with values.
struct Compared<'a> {
    columns: Vec<ResolvedColumn<'a>>,
    /// Columns that are compared with a list of values.
    listed: Vec<ResolvedColumn<'a>>,
    /// Columns that are compared with columns of the same query.
    joined: Vec<ResolvedColumn<'a>>,
    /// INDEXED BY or NOT INDEXED fixes the access path of the first table.
    has_hint: bool,
    scope: &'a Scope<'a>,
}

impl Compared<'_> {
    fn indexes(&self, of: &Source) -> impl Iterator<Item = &Index> {
        let (tables, schema) = (of.table().into_iter(), self.scope.schema);
        tables.flat_map(move |table| schema.get_indices(MAIN, table.get_name()).map(|it| &**it))
    }

    /// Whether an index can find rows by a column.
    fn leads_index(&self, found: &ResolvedColumn<'_>) -> bool {
        self.is_key(found) || found.leads_index(self.scope.schema)
    }

    /// Returns the average number of rows per value of a column, if ANALYZE has counted them.
    fn rows_per_value(&self, found: &ResolvedColumn<'_>) -> Option<f64> {
        let mut indexes = self.indexes(found.source);
        let index =
            indexes.find(|it| it.where_clause.is_none() && begins_with(it, found.name()))?;
        statistics::rows_per_value(index, self.scope.schema).next()
    }

    /// Whether a column has unique values.
    fn is_key(&self, found: &ResolvedColumn<'_>) -> bool {
        let Some(table) = found.source.table() else {
            return false;
        };
        let column = table.get_column_by_name(found.name());
        column.is_none_or(|(_, column)| column.is_rowid_alias())
            || self.indexes(found.source).any(|index| {
                index.unique && index.columns.len() == 1 && begins_with(index, found.name())
            })
    }

    /// Whether a term is an IN list that should not find the rows of its table, because another condition is more selective.
    fn has_better_condition(&self, term: &Expr) -> bool {
        let Expr::InList {
            lhs,
            not: false,
            rhs,
        } = term
        else {
            return false;
        };
        let Some(listed) = self.scope.column(lhs).filter(|found| found.depth == 0) else {
            return false;
        };
        let is_here = |found: &&ResolvedColumn<'_>| found.is_of(listed.source);
        let mut compared = self.columns.iter().filter(is_here);
        let mut lists = self.listed.iter().filter(is_here);
        let all_rows = self.rows_per_value(&listed).map(|it| it * rhs.len() as f64);
        let is_selective = |found: &ResolvedColumn<'_>| {
            let both = self.rows_per_value(found).zip(all_rows);
            self.leads_index(found) && both.is_none_or(|(rows, all_rows)| rows <= all_rows)
        };
        !self.is_key(&listed)
            && self.leads_index(&listed)
            && (compared.any(is_selective) || lists.any(|found| self.is_key(found)))
    }

    /// Like [`sort_afterwards`](Self::sort_afterwards), for the order of a window.
    fn sort_window_afterwards(&self, window: &mut Window) {
        let first = window.partition_by.first_mut();
        if let Some(first) = first.or(window.order_by.first_mut().map(|term| &mut term.expr)) {
            self.sort_afterwards(first, &[]);
        }
    }

    /// Keeps an index from providing the order that begins with `term`, if another index finds the rows.
    fn sort_afterwards(&self, term: &mut Expr, shown: &[ResultColumn]) {
        let column = match clauses::numbered(term, shown) {
            Some(ResultColumn::Expr(expr, _)) => expr,
            Some(_) => return,
            None => &*term,
        };
        if self.finds_rows_of(column) {
            let column = Box::new(column.clone());
            *term = Expr::Unary(UnaryOperator::Positive, column);
        }
    }

    fn finds_rows_of(&self, column: &Expr) -> bool {
        let Some(leads) = self.scope.column(column).filter(|found| found.depth == 0) else {
            return false;
        };
        let Some(table) = leads.source.table() else {
            return false;
        };
        if self.has_hint && self.scope.sources.first().is_some_and(|it| leads.is_of(it)) {
            return false;
        }
        let mut compared = names_in(&self.columns, leads.source);
        let lead = leads.name();
        let column = table.get_column_by_name(lead).map(|(_, column)| column);
        let is_rowid = column.is_none_or(|column| column.is_rowid_alias());
        let by_bytes = column.is_none_or(|column| !column.has_explicit_collation());
        let is = |name: &str, other: &str| name.eq_ignore_ascii_case(other);
        // If all columns of an index are constrained, its rows are in rowid order. The engine detects that only without
        // a join.
        let may_have_it = is_rowid && self.scope.sources.len() == 1;
        if !by_bytes || compared.iter().any(|name| is(name, lead)) {
            return false;
        }
        if compared.is_empty() {
            let mut others = self.columns.iter().filter(|it| !it.is_of(leads.source));
            if !others.any(|found| self.leads_index(found)) {
                return false;
            }
            compared = names_in(&self.joined, leads.source);
        }
        // Whether the first unconstrained column of an index is the leading sort column.
        let goes_on = |index: &Index| {
            let mut columns = index.columns.iter();
            let next = columns.find(|column| !compared.iter().any(|name| is(name, &column.name)));
            next.map_or(may_have_it, |next| is(&next.name, lead))
        };
        let mut finds = false;
        let mut has_order = is_rowid;
        for index in self.scope.schema.get_indices(MAIN, table.get_name()) {
            let is_found = compared.iter().any(|name| begins_with(index, name));
            if is_found && goes_on(index) {
                return false;
            }
            finds |= is_found && index.where_clause.is_none();
            has_order |= begins_with(index, lead);
        }
        finds && has_order
    }
}

/// Returns the names of those columns that belong to a table.
fn names_in<'c>(columns: &'c [ResolvedColumn<'_>], table: &Source) -> Vec<&'c str> {
    let own = columns.iter().filter(|it| it.is_of(table));
    own.map(ResolvedColumn::name).collect()
}
