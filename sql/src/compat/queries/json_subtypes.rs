//! JSON subtypes: a computed column of a subquery, view or common table expression has none, and CAST keeps it.
//!
//! ```sql
//! SELECT json_object('o', x) FROM (SELECT json_array(id) AS x FROM t)                               -- {"o":"[1]"}
//! SELECT json_object('o', ferrolite_with_subtype(x, 0)) FROM (SELECT json_array(id) AS x FROM t)
//! ```
//!
//! The engine clears the subtype of a subquery's columns, but the optimizer replaces such columns with their expressions.
//! The subtype is cleared only where a function reads it, so that the expressions still match indexes elsewhere.

use limbo_core::vdbe::affinity::Affinity;
use turso_parser::ast::{Expr, Literal, OneSelect, Select};

use crate::ast::json::{may_have_subtype, passed_operands, reads_subtype};
use crate::ast::patterns::is_column;
use crate::ast::properties;
use crate::ast::scope::Scope;
use crate::ast::scope::collation::{explicit, like_column};
use crate::ast::visit::{Descend, Result, Visitor};
use crate::compat::min_max_bare_columns::show_each;
use crate::functions::{self, Collation, subtype};

pub(crate) struct JsonSubtypes;

impl Visitor for JsonSubtypes {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if reads_subtype(expr)
            && let Expr::FunctionCall { args, .. } = expr
        {
            args.iter_mut().for_each(|it| correct(it, scope));
        }
        Ok(Descend::Yes)
    }
}

/// Corrects a value whose subtype is read.
fn correct(value: &mut Expr, scope: &Scope<'_>) {
    if is_column(value) {
        if is_computed(value, scope) {
            let none = Expr::Literal(Literal::Numeric("0".to_owned()));
            let cleared = functions::expr(subtype::WITH_SUBTYPE, vec![value.clone(), none]);
            *value = with_collation(cleared, value, scope);
        }
        return;
    }
    if let Expr::Subquery(query) = value {
        return correct_results(query, scope);
    }
    for operand in passed_operands(value) {
        correct(operand, scope);
    }
    if matches!(value, Expr::Cast { .. })
        && scope.affinity(value) == Some(Affinity::Text)
        && let Expr::Cast { expr: operand, .. } = value
        && (may_have_subtype(operand) || is_derived(operand, scope))
    {
        let cast = functions::expr(subtype::CAST_TO_TEXT, vec![(**operand).clone()]);
        *value = with_collation(cast, value, scope);
    }
}

/// Gives a call the implicit collation of the expression that it replaces, for `min()`, `max()` and `nullif()`.
fn with_collation(call: Expr, replaced: &Expr, scope: &Scope<'_>) -> Expr {
    match scope.collation(replaced) {
        Some(Collation::Binary) | None => call,
        Some(_) if explicit(replaced).is_some() => call,
        Some(collation) => like_column(call, Affinity::None, collation),
    }
}

/// Whether an expression is a column of a subquery, which may rename `value` of `json_each()`.
fn is_derived(column: &Expr, scope: &Scope<'_>) -> bool {
    let found = scope.column_through_joins(column);
    found.is_some_and(|found| found.source.table().is_none())
}

fn is_computed(column: &Expr, scope: &Scope<'_>) -> bool {
    if let Expr::Id(name) | Expr::Name(name) = column
        && scope.means_alias(name.as_str())
    {
        let aliased = scope.aliased(name.as_str());
        let found = aliased.and_then(|(scope, expr)| scope.column_through_joins(expr));
        return found.is_some_and(|found| found.is_computed());
    }
    let found = scope.column_through_joins(column);
    found.is_some_and(|found| found.is_computed())
}

/// Corrects the result of a scalar subquery.
fn correct_results(query: &mut Select, outer: &Scope<'_>) {
    let around = Scope::for_query(query, outer);
    if let OneSelect::Select { columns, from, .. } = &mut query.body.select
        && query.body.compounds.is_empty()
    {
        let mut scope = Scope::within(&around);
        from.iter().for_each(|from| scope.add_from(from));
        show_each(columns, &scope);
        for value in properties::shown(columns) {
            let written = value.clone();
            correct(value, &scope);
            // A condition may compare it by its alias.
            if *value != written
                && let Some(affinity) = scope.affinity(&written).filter(|it| *it != Affinity::None)
            {
                let collation = scope.collation(&written).unwrap_or(Collation::Binary);
                *value = like_column(std::mem::take(value), affinity, collation);
            }
        }
    }
}
