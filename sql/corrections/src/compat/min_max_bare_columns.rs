//! Bare columns in an aggregate query with `min()` or `max()` come from the row that has the minimum or maximum.
//!
//! ```sql
//! SELECT max(at), v FROM t GROUP BY dev
//! SELECT max(at), ferrolite_beside(max(ferrolite_max(at, v))) FROM t GROUP BY dev
//! ```
//!
//! SQLite's rule covers columns that are neither inside an aggregate nor grouped by, wherever they appear: in the
//! result, HAVING, ORDER BY, or a subquery of these, which [has been separated](super::aggregates::outer_aggregates)
//! from the aggregation. If there are several such aggregates, the last one selects the row. If no row passes its
//! FILTER, the first row is selected, or without GROUP BY that of an aggregate without FILTER.
//!
//! The call gets the affinity and the collation of the column that it replaces.
//!
//! The rule does not apply to the scalar function `max(a, b)` or the window function `max(a) OVER (…)`.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::{Collation, Extreme};
use ferrolite_sql_syntax::ast::aggregates::contents::{self, is_aggregate};
use ferrolite_sql_syntax::ast::aggregates::ownership::is_of;
use ferrolite_sql_syntax::ast::patterns::{extreme, is_column};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::collation::like_column;
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Scope, aliased_in};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::edits::result_columns::{show_each, spell_out};
use ferrolite_sql_syntax::edits::split;
use turso_parser::ast::{
    Expr, GroupBy, Literal, Name, OneSelect, ResultColumn, Select, SortedColumn,
};

pub(crate) struct MinMaxBareColumns;

/// A `max()` or `min()` that is an aggregate.
#[derive(PartialEq)]
struct Aggregate {
    extreme: Extreme,
    argument: Expr,
    filter: Option<Box<Expr>>,
}

/// Selects the first row, because all keys are equal.
const FIRST_ROW: Aggregate = Aggregate {
    extreme: Extreme::Max,
    argument: Expr::Literal(Literal::True),
    filter: None,
};

/// An aggregate that selects the row, and the collation of its argument.
struct Selector {
    aggregate: Aggregate,
    collation: Collation,
}

impl Selector {
    /// Returns `None` if the collation is not one of SQLite's.
    fn of(aggregate: Aggregate, scope: &Scope<'_>) -> Option<Self> {
        Some(Self {
            collation: scope.collation(&aggregate.argument)?,
            aggregate,
        })
    }

    /// Returns an aggregate that computes the packed `value` of the selected row.
    fn select(&self, value: Expr) -> Expr {
        let Aggregate {
            extreme,
            argument,
            filter,
        } = &self.aggregate;
        // A COLLATE in the key would apply to the value too.
        let mut packed = vec![properties::without_collation(argument).clone(), value];
        if self.collation != Collation::Binary {
            let name = Name::exact(self.collation.name().to_owned());
            packed.push(Expr::Literal(Literal::String(name.as_literal())));
        }
        let packed = functions::expr(extreme.packing(), packed);
        let mut found = functions::expr(extreme.name(), vec![packed]);
        if let Expr::FunctionCall { filter_over, .. } = &mut found {
            filter_over.filter_clause.clone_from(filter);
        }
        found
    }
}

impl Visitor for MinMaxBareColumns {
    const CHANGES_COLUMNS: bool = true;

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_query(select, outer);
        split::sort_compound_by_position(select);
        contents::arms(select).try_for_each(|(part, order_by)| one_select(part, order_by, &scope))
    }
}

fn one_select(one: &mut OneSelect, order_by: &mut [SortedColumn], outer: &Scope<'_>) -> Result {
    let OneSelect::Select {
        columns,
        from: Some(from),
        group_by,
        window_clause,
        ..
    } = one
    else {
        return Ok(());
    };
    let nothing = Scope::of(outer.schema);
    let mut last = Extremes(Vec::new());
    let sorted = order_by.iter_mut().map(|term| &mut *term.expr);
    let having = group_by.as_mut().and_then(|it| it.having.as_deref_mut());
    for expr in properties::shown(columns).chain(sorted).chain(having) {
        visit::expr(expr, &nothing, &mut last)?;
    }
    let Some(aggregate) = last.0.pop() else {
        return Ok(());
    };

    let scope = Scope::for_from(Some(from), outer);
    let is_grouped = group_by.as_ref().is_some_and(|it| !it.exprs.is_empty());
    let fallback = aggregate.filter.is_some().then(|| {
        let unfiltered = last.0.into_iter().rfind(|it| it.filter.is_none());
        unfiltered.filter(|_| !is_grouped).unwrap_or(FIRST_ROW)
    });
    let Some(selector) = Selector::of(aggregate, &scope) else {
        return Ok(());
    };
    show_each(columns, &scope);
    let mut beside = BareColumns {
        selector,
        fallback: fallback.and_then(|it| Selector::of(it, &scope)),
        grouped: Vec::new(),
        scope: &scope,
    };
    if let Some(GroupBy { exprs, .. }) = group_by {
        for term in exprs {
            spell_out(term, columns, &scope);
            beside.grouped.push((**term).clone());
        }
    }
    for shown in properties::shown(columns) {
        visit::expr(shown, &scope, &mut beside)?;
    }
    for term in &mut *order_by {
        if !is_of_result(contents::unwrapped(&mut term.expr), columns) {
            visit::expr(&mut term.expr, &scope, &mut beside)?;
        }
    }
    let having = group_by.as_mut().and_then(|it| it.having.as_deref_mut());
    let windows = properties::window_terms(window_clause);
    for term in having.into_iter().chain(windows) {
        visit::expr(term, &scope, &mut beside)?;
    }
    Ok(())
}

/// Collects the distinct calls of `max()` and `min()`.
struct Extremes(Vec<Aggregate>);

impl Visitor for Extremes {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::InSelect { lhs, .. } = expr {
            visit::expr(lhs, scope, self)?;
            return Ok(Descend::No);
        }
        // The traversal would visit the right operand first.
        if let Expr::Binary(left, _, right) = expr {
            visit::expr(left, scope, self)?;
            visit::expr(right, scope, self)?;
            return Ok(Descend::No);
        }
        let is_other = match expr {
            Expr::Subquery(_) | Expr::Exists(_) => true,
            Expr::FunctionCall { name, .. } => name.as_str() == functions::BESIDE,
            _ => false,
        };
        if is_other {
            return Ok(Descend::No);
        }
        if let Some(extreme) = extreme(expr)
            && let Expr::FunctionCall {
                args, filter_over, ..
            } = expr
            && let [argument] = args.as_slice()
        {
            let aggregate = Aggregate {
                extreme,
                argument: (**argument).clone(),
                filter: filter_over.filter_clause.clone(),
            };
            if !self.0.contains(&aggregate) {
                self.0.push(aggregate);
            }
            return Ok(Descend::No);
        }
        Ok(Descend::Yes)
    }
}

/// Whether a term of ORDER BY is the position or alias of a result column.
fn is_of_result(term: &Expr, columns: &[ResultColumn]) -> bool {
    match term {
        Expr::Literal(_) => true,
        Expr::Id(name) | Expr::Name(name) => aliased_in(columns, name.as_str()).is_some(),
        _ => false,
    }
}

/// Replaces each bare column with its value in the row that has the extreme key.
struct BareColumns<'s> {
    selector: Selector,
    /// Selects the row if none passes the FILTER of `selector`.
    fallback: Option<Selector>,
    grouped: Vec<Expr>,
    scope: &'s Scope<'s>,
}

impl Visitor for BareColumns<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if self.grouped.contains(expr) || is_aggregate(expr) {
            return Ok(Descend::No);
        }
        if let Expr::InSelect { lhs, .. } = expr {
            visit::expr(lhs, scope, self)?;
        }
        if contents::is_subquery(expr) {
            return Ok(Descend::No);
        }
        let Some(found) = is_column(expr).then(|| self.own_column(expr)).flatten() else {
            return Ok(Descend::Yes);
        };
        let Some(collation) = found.collation() else {
            return Ok(Descend::No);
        };
        if is_group_key(&found, &self.grouped, self.scope) {
            return Ok(Descend::No);
        }
        let value = std::mem::take(expr);
        let affinity = found.affinity().unwrap_or(Affinity::None);
        *expr = like_column(self.call(value), affinity, collation);
        Ok(Descend::No)
    }
}

impl BareColumns<'_> {
    fn call(&self, value: Expr) -> Expr {
        let found = match &self.fallback {
            Some(fallback) => {
                let both = vec![self.selector.select(value.clone()), fallback.select(value)];
                functions::expr("coalesce", both)
            }
            None => self.selector.select(value),
        };
        functions::expr(functions::BESIDE, vec![found])
    }

    fn own_column(&self, expr: &Expr) -> Option<ResolvedColumn<'_>> {
        let found = self.scope.column_through_joins(expr);
        found.filter(|found| is_of(self.scope, found.source))
    }
}

/// Whether a column is a term of GROUP BY, and has the same value in all rows of a group. Under a collation other than
/// BINARY, the strings of one group need not be identical.
pub(crate) fn is_group_key(found: &ResolvedColumn<'_>, terms: &[Expr], scope: &Scope<'_>) -> bool {
    let mut keys = terms
        .iter()
        .filter_map(|term| scope.column_through_joins(term));
    found.collation() == Some(Collation::Binary)
        && keys.any(|key| std::ptr::eq(key.source, found.source) && key.column == found.column)
}
