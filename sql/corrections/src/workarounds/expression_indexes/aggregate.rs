//! Indexed expressions in aggregate queries: after the aggregation, they are computed from a row of the group.
//!
//! ```sql
//! CREATE INDEX i ON t(lower(a));
//! SELECT lower(a) || '!' FROM t WHERE lower(a) > 'm' GROUP BY b
//! SELECT lower(+a) || '!' FROM t WHERE lower(a) > 'm' GROUP BY b
//! ```
//!
//! The engine reads the value from the index, whose cursor has left the group by then. That affects the result columns,
//! HAVING and ORDER BY, outside of the arguments of aggregates. A term of GROUP BY is not affected, because the engine
//! saves its value, unless the term may be JSON.

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Contents, is_aggregate, position};
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::equivalence::{column, operands};
use ferrolite_sql_syntax::ast::row_values::core;
use ferrolite_sql_syntax::ast::scope::{Scope, aliased_in};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{clauses, json, properties};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{
    Expr, GroupBy, OneSelect, Operator, ResultColumn, Select, SortedColumn, Stmt,
};

use super::{Keys, disguise_all};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let keys = Keys::of(stmt, scope)?;
    visit::selects(stmt, scope, Mode::NAMES, |select, outer| {
        if !select.body.compounds.is_empty() {
            order_by_position(select);
        }
        contents::arms(select).try_for_each(|(one, order_by)| member(&keys, one, order_by, outer))
    })
}

fn member(
    keys: &Keys,
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    scope: &Scope<'_>,
) -> Result {
    let OneSelect::Select {
        columns,
        from,
        group_by,
        window_clause,
        ..
    } = one
    else {
        return Ok(());
    };
    let mut has_groups = group_by.is_some();
    for expr in properties::shown(columns) {
        has_groups = has_groups || Contents::of(expr)?.aggregate;
    }
    if !has_groups {
        return Ok(());
    }
    let (mut saved, mut condition) = (Vec::new(), None);
    if let Some(GroupBy { exprs, having }) = group_by {
        let tables = Scope::for_from(from.as_ref(), scope);
        let terms = exprs.iter_mut();
        saved.extend(terms.filter_map(|term| saved_term(keys, term, columns, &tables)));
        condition = having.as_deref_mut();
    }
    let is_exempt =
        |expr: &Expr| is_aggregate(expr) || saved.iter().any(|term| is_same(term, expr));
    let windows = properties::window_terms(window_clause);
    let sorted = order_by.iter_mut().map(|term| &mut *term.expr);
    let shown = properties::shown(columns);
    for expr in shown.chain(condition).chain(windows).chain(sorted) {
        disguise_all(expr, scope, keys, &is_exempt)?;
    }
    Ok(())
}

/// Returns the expression of a term of GROUP BY, if the engine saves its value. Otherwise the term no longer refers to
/// an indexed result column, so that it still matches the index when that column is disguised.
fn saved_term(
    keys: &Keys,
    term: &mut Expr,
    columns: &[ResultColumn],
    tables: &Scope<'_>,
) -> Option<Expr> {
    let shown = result_column(term, columns, tables).filter(|expr| keys.has(core(expr)));
    let expr = shown.unwrap_or(term).clone();
    if !may_be_json(&expr) {
        return Some(expr);
    }
    *term = expr;
    None
}

/// Returns the result column that a term refers to by position or by alias.
fn result_column<'c>(
    term: &Expr,
    columns: &'c [ResultColumn],
    tables: &Scope<'_>,
) -> Option<&'c Expr> {
    match term {
        Expr::Id(name) if tables.lacks(name.as_str()) => aliased_in(columns, name.as_str()),
        Expr::Literal(_) => before_stars(columns).nth(position(term)?),
        _ => None,
    }
}

/// Returns the result columns whose positions are known.
fn before_stars(columns: &[ResultColumn]) -> impl Iterator<Item = &Expr> {
    columns.iter().map_while(clauses::column)
}

/// Replaces the terms of a compound query's ORDER BY that repeat a result expression with its position. They would no
/// longer match once that expression is disguised.
fn order_by_position(select: &mut Select) {
    let mut order_by = std::mem::take(&mut select.order_by);
    for term in &mut order_by {
        let mut term = &mut *term.expr;
        while let Expr::Collate(inner, _) = term {
            term = inner;
        }
        if column(core(term)).is_some() || !has_column(term) {
            continue;
        }
        let position = properties::members(select).find_map(|one| match one {
            OneSelect::Select { columns, .. } => {
                before_stars(columns).position(|shown| is_same(core(shown), term))
            }
            OneSelect::Values(_) => None,
        });
        if let Some(position) = position {
            *term = build::number(position + 1);
        }
    }
    select.order_by = order_by;
}

fn has_column(expr: &Expr) -> bool {
    column(expr).is_some() || operands(expr).into_iter().any(has_column)
}

fn may_be_json(expr: &Expr) -> bool {
    let is_json = match expr {
        Expr::FunctionCall { name, .. } => json::is_json(name.as_str()),
        Expr::Binary(_, operator, _) => *operator == Operator::ArrowRight,
        _ => false,
    };
    is_json || operands(expr).into_iter().any(may_be_json)
}
