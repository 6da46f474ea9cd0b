//! JSON subtypes: a computed column of a subquery, view or common table expression has none, and CAST keeps it.
//!
//! ```sql
//! SELECT json_object('o', x) FROM (SELECT json_array(id) AS x FROM t)                               -- {"o":"[1]"}
//! SELECT json_object('o', ferrolite_with_subtype(x, 0)) FROM (SELECT json_array(id) AS x FROM t)
//! ```
//!
//! The engine clears the subtype of a subquery's columns, but the optimizer replaces such columns with their expressions.
//! The subtype is cleared only where a function reads it, so that the expressions still match indexes elsewhere.
//! `value` of `json_each()` is not computed, and [may keep its subtype](elements).

mod elements;
mod inline_ctes;

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::{Collation, subtype};
use ferrolite_sql_syntax::ast::json::{Subtype, passed_operands, reads_subtype};
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::scope::collation::{explicit, like_column};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::result_columns::show_each;
use turso_parser::ast::{Expr, OneSelect, Select, Stmt};

/// Returns whether the statement may have new subqueries.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<bool> {
    // Whether the statement calls `subtype()` on `value` of `json_each()` in a subquery.
    let mut has_elements = false;
    visit::all_exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        if asked(expr).is_some_and(|it| is_column(it) && is_element(it, scope)) {
            has_elements = true;
        } else if reads_subtype(expr)
            && let Expr::FunctionCall { args, .. } = expr
        {
            args.iter_mut().for_each(|it| correct(it, scope));
        }
    })?;
    if has_elements {
        inline_ctes::rewrite(stmt, scope)?;
        elements::rewrite(stmt, scope)?;
    }
    Ok(has_elements)
}

fn subtype_of(value: Expr) -> Expr {
    functions::expr("subtype", vec![value])
}

/// Returns the argument of a call of `subtype()`.
fn asked(expr: &Expr) -> Option<&Expr> {
    match expr {
        Expr::FunctionCall { name, args, .. } if name.as_str().eq_ignore_ascii_case("subtype") => {
            args.first().map(|it| &**it)
        }
        _ => None,
    }
}

/// Corrects a value whose subtype is read.
fn correct(value: &mut Expr, scope: &Scope<'_>) {
    if is_column(value) {
        let subtype = match derived_subtype(value, scope) {
            Subtype::Never => return,
            Subtype::Computed => properties::nothing(),
            Subtype::Element => subtype_of(unaliased(value, scope).clone()),
        };
        let corrected = functions::expr(subtype::WITH_SUBTYPE, vec![value.clone(), subtype]);
        *value = with_collation(corrected, value, scope);
        return;
    }
    if let Expr::Subquery(query) = value {
        return correct_results(query, scope);
    }
    let may_have_subtype = Subtype::of_expression(value, scope) != Subtype::Never;
    for operand in passed_operands(value) {
        correct(operand, scope);
    }
    if matches!(value, Expr::Cast { .. })
        && scope.affinity(value) == Some(Affinity::Text)
        && let Expr::Cast { expr: operand, .. } = value
        && may_have_subtype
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

/// Returns why a column of a subquery, or an alias of one, may have the subtype.
fn derived_subtype(column: &Expr, scope: &Scope<'_>) -> Subtype {
    let (scope, column) = aliased(column, scope).unwrap_or((scope, column));
    let found = scope.column_through_joins(column);
    let derived = found.filter(|it| it.source.table().is_none());
    derived.map_or(Subtype::Never, |it| it.subtype())
}

fn is_element(column: &Expr, scope: &Scope<'_>) -> bool {
    derived_subtype(column, scope) == Subtype::Element
}

/// Returns the expression that a result alias refers to, and its scope.
fn aliased<'s>(name: &Expr, scope: &'s Scope<'s>) -> Option<(&'s Scope<'s>, &'s Expr)> {
    match name {
        Expr::Id(name) | Expr::Name(name) if scope.means_alias(name.as_str()) => {
            scope.aliased(name.as_str())
        }
        _ => None,
    }
}

/// Replaces a result alias with its column, unless a nearer table hides that column.
fn unaliased<'s>(name: &'s Expr, scope: &'s Scope<'s>) -> &'s Expr {
    let visible = aliased(name, scope).filter(|(own, column)| {
        let both = own.column(column).zip(scope.column(column));
        both.is_some_and(|(there, here)| std::ptr::eq(there.source, here.source))
    });
    visible.map_or(name, |(_, column)| unwrapped(column))
}

/// Corrects the result of a scalar subquery.
fn correct_results(query: &mut Select, outer: &Scope<'_>) {
    let around = Scope::for_query(query, outer);
    if let OneSelect::Select { columns, from, .. } = &mut query.body.select
        && query.body.compounds.is_empty()
    {
        let scope = Scope::for_from(from.as_ref(), &around);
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
