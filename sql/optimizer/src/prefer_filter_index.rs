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
use ferrolite_sql_syntax::ast::properties::{self};
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Scope, Source};
use ferrolite_sql_syntax::ast::tables::begins_with;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use limbo_core::schema::Index;
use turso_parser::ast::{
    Expr, FunctionTail, GroupBy, JoinConstraint, Literal, OneSelect, Operator, Over, ResultColumn,
    Select, SelectTable, SortedColumn, UnaryOperator,
};

use super::access_paths::statistics;

pub(crate) struct PreferFilterIndex;

/// Whether the rule may apply to a query.
pub(crate) fn may_apply(select: &Select) -> bool {
    let OneSelect::Select {
        where_clause,
        group_by,
        window_clause,
        ..
    } = &select.body.select
    else {
        return false;
    };
    let is_sorted = !select.order_by.is_empty() || group_by.is_some() || !window_clause.is_empty();
    is_sorted && where_clause.is_some()
}

/// Whether an expression is a window function or an IN list.
pub(crate) fn has_part(expr: &Expr) -> bool {
    matches!(expr, Expr::InList { .. })
        || matches!(expr, Expr::FunctionCall { filter_over, .. } | Expr::FunctionCallStar { filter_over, .. }
        if filter_over.over_clause.is_some())
}

impl Visitor for PreferFilterIndex {
    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(select, outer);
        properties::sorted_members(select).try_for_each(|(part, order_by)| {
            one(part, order_by.unwrap_or(&mut Vec::new()), &around)
        })
    }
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
    let mut scope = Scope::within(outer);
    scope.add_from(from);
    let mut parts = Vec::new();
    properties::parts(condition, &mut parts);
    for join in &from.joins {
        if let Some(JoinConstraint::On(on)) = &join.constraint {
            properties::parts(on, &mut parts);
        }
    }
    let here = |expr: &Expr| scope.column(expr).filter(|found| found.depth == 0);
    let mut sought = Compared {
        columns: Vec::new(),
        listed: Vec::new(),
        joined: Vec::new(),
        has_hint: matches!(*from.select, SelectTable::Table(_, _, Some(_))),
        scope: &scope,
    };
    for part in parts {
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
    sought.unindex_lists(condition);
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
        let window = &mut definition.window;
        let first = window.partition_by.first_mut().map(|term| &mut **term);
        let sorted = window.order_by.first_mut().map(|term| &mut *term.expr);
        if let Some(first) = first.or(sorted) {
            sought.sort_afterwards(first, &[]);
        }
    }
    let mut windows = Windows(&sought);
    for column in columns {
        if let ResultColumn::Expr(expr, _) = column {
            visit::expr(expr, &Scope::of(scope.schema), &mut windows)?;
        }
    }
    Ok(())
}

/// Whether a value is known before the query reads any row.
pub(crate) fn is_given(value: &Expr, scope: &Scope<'_>) -> Result<bool> {
    match value {
        Expr::Literal(_) | Expr::Variable(_) => Ok(true),
        value => {
            let mut own = Own {
                found: false,
                scope,
            };
            visit::expr(&mut value.clone(), &Scope::of(scope.schema), &mut own)?;
            Ok(!own.found)
        }
    }
}

/// Looks for columns of a query's own tables.
struct Own<'a> {
    found: bool,
    scope: &'a Scope<'a>,
}

impl Visitor for Own<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        let column = self.scope.column(expr);
        self.found |= column.is_some_and(|column| column.depth == 0)
            || matches!(expr, Expr::Subquery(_) | Expr::Exists(_));
        Ok(Descend::Yes)
    }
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
        let name = of.table().map(|table| table.get_name().to_owned());
        let indexes = name.map(|name| {
            self.scope
                .schema
                .get_indices(MAIN, &name)
                .collect::<Vec<_>>()
        });
        indexes.into_iter().flatten().map(|index| &**index)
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

    /// Keeps an IN list from being used to find the rows of a table if another condition is more selective.
    fn unindex_lists(&self, condition: &mut Expr) {
        match condition {
            Expr::Binary(left, Operator::And, right) => {
                self.unindex_lists(left);
                self.unindex_lists(right);
            }
            Expr::Parenthesized(inner) => {
                if let [inner] = inner.as_mut_slice() {
                    self.unindex_lists(inner);
                }
            }
            Expr::InList {
                lhs,
                not: false,
                rhs,
            } => {
                let Some(listed) = self.scope.column(lhs).filter(|found| found.depth == 0) else {
                    return;
                };
                let is_here = |found: &&ResolvedColumn<'_>| found.is_of(listed.source);
                let mut compared = self.columns.iter().filter(is_here);
                let mut lists = self.listed.iter().filter(is_here);
                let all_rows = self.rows_per_value(&listed).map(|it| it * rhs.len() as f64);
                let is_selective = |found: &ResolvedColumn<'_>| {
                    let both = self.rows_per_value(found).zip(all_rows);
                    self.leads_index(found) && both.is_none_or(|(rows, all_rows)| rows <= all_rows)
                };
                let is_left = !self.is_key(&listed)
                    && self.leads_index(&listed)
                    && (compared.any(is_selective) || lists.any(|found| self.is_key(found)));
                if is_left {
                    let list = std::mem::replace(condition, Expr::Literal(Literal::Null));
                    *condition = properties::not_indexed(list);
                }
            }
            _ => {}
        }
    }

    /// Keeps an index from providing the order that begins with `term`, if another index finds the rows.
    fn sort_afterwards(&self, term: &mut Expr, shown: &[ResultColumn]) {
        let place = match term {
            Expr::Literal(Literal::Numeric(place)) => place.parse::<usize>().ok(),
            _ => None,
        };
        let shown = place.and_then(|place| shown.get(place.checked_sub(1)?));
        let column = match shown {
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
        let is_here = |found: &&ResolvedColumn<'_>| found.is_of(leads.source);
        let mut compared: Vec<&str> = self
            .columns
            .iter()
            .filter(is_here)
            .map(ResolvedColumn::name)
            .collect();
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
            let mut others = self.columns.iter().filter(|found| !is_here(found));
            if !others.any(|found| self.leads_index(found)) {
                return false;
            }
            compared = self
                .joined
                .iter()
                .filter(is_here)
                .map(ResolvedColumn::name)
                .collect();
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

/// Applies the rule to the inline window definitions of expressions.
struct Windows<'a>(&'a Compared<'a>);

impl Visitor for Windows<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::FunctionCall { filter_over, .. } | Expr::FunctionCallStar { filter_over, .. } =
            expr
            && let FunctionTail {
                over_clause: Some(over),
                ..
            } = filter_over
            && let Over::Window(window) = &mut **over
        {
            let first = window.partition_by.first_mut().map(|term| &mut **term);
            let sorted = window.order_by.first_mut().map(|term| &mut *term.expr);
            if let Some(first) = first.or(sorted) {
                self.0.sort_afterwards(first, &[]);
            }
        }
        Ok(match expr {
            Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } => Descend::No,
            _ => Descend::Yes,
        })
    }
}
