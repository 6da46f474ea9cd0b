//! Rows after IN: the last one determines the affinities and collations of the comparison, as in a compound query.
//!
//! ```sql
//! SELECT ('7', 0) IN ((7, 0), (n, 1)) FROM t                       -- n INTEGER
//! SELECT ('7', 0) IN (VALUES (7, 0) UNION ALL SELECT n, 1) FROM t
//! ```
//!
//! The engine compares each row of a list by its own types, and ignores the affinities in VALUES. A list becomes a
//! query only if that can change the result, because the engine evaluates a list faster.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions::Collation;
use ferrolite_sql_syntax::ast::aggregates::contents::{is_aggregate, is_subquery};
use ferrolite_sql_syntax::ast::patterns::{is_column, is_literal_or_parameter};
use ferrolite_sql_syntax::ast::properties::{self, alone};
use ferrolite_sql_syntax::ast::row_values::{unwrapped, values};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::scope::affinity::compares_like;
use ferrolite_sql_syntax::ast::scope::collation::explicit;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use turso_parser::ast::{
    CompoundOperator, CompoundSelect, Expr, OneSelect, ResultColumn, Select, Stmt, UnaryOperator,
};

type Row = [Box<Expr>];

/// Whether the expression is an IN with VALUES or a list of rows, in which a value may have an affinity or a collation.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    let is_typed = |row: &Row| row.iter().any(|value| may_be_typed(value));
    match expr {
        Expr::InList { lhs, rhs, .. } => {
            values(lhs).is_some() && rhs.iter().filter_map(|row| values(row)).any(is_typed)
        }
        Expr::InSelect { rhs, .. } => {
            rhs.body.compounds.is_empty()
                && matches!(&rhs.body.select, OneSelect::Values(rows) if rows.iter().any(|row| is_typed(row)))
        }
        _ => false,
    }
}

fn may_be_typed(value: &Expr) -> bool {
    match unwrapped(value) {
        Expr::Cast { .. } | Expr::Subquery(_) | Expr::MergedColumn(_) => true,
        Expr::Unary(UnaryOperator::Positive, operand) => may_be_typed(operand),
        value => is_column(value) || explicit(value).is_some(),
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        if !may_apply(expr) {
            return Ok(Descend::Yes);
        }
        let mut counts = false;
        if let Expr::InList { rhs, .. } = expr {
            for row in rhs {
                counts |= counts_rows(row, scope)?;
            }
        }
        if let Expr::InList { lhs, not, rhs } = expr
            && !counts
            && let Some(left) = values(lhs)
            && let Some(rows) = rhs
                .iter()
                .map(|row| values(row))
                .collect::<Option<Vec<_>>>()
            && rows.iter().all(|row| row.len() == left.len())
            && is_mixed(left, &rows, scope)
        {
            let rows = rows.into_iter().map(<[_]>::to_vec).collect();
            *expr = Expr::InSelect {
                lhs: std::mem::take(lhs),
                not: *not,
                rhs: Box::new(alone(OneSelect::Values(rows))),
            };
        }
        if let Expr::InSelect { rhs, .. } = expr {
            select_last_row(rhs);
        }
        Ok(Descend::Yes)
    })
}

/// Finds an aggregate without a column, such as `count(*)`. SQLite rejects it in a list, and in a query it would count
/// that query's row.
fn counts_rows(row: &mut Expr, scope: &Scope<'_>) -> Result<bool> {
    let mut found = false;
    visit::exprs(row, scope, Mode::SYNTAX, |expr, _| {
        let has_column = |args: &Row| !args.iter().all(|it| is_literal_or_parameter(it));
        found |= is_aggregate(expr)
            && !matches!(expr, Expr::FunctionCall { args, .. } if has_column(args));
        Ok(Descend::unless(is_subquery(expr)))
    })?;
    Ok(found)
}

/// Whether some value would be compared differently in the last row.
fn is_mixed(left: &Row, rows: &[&Row], scope: &Scope<'_>) -> bool {
    let Some((last, others)) = rows.split_last() else {
        return false;
    };
    let differs = |left: &Expr, last: &Expr, value: &Expr| {
        let applied = |right: &Expr| Some(applied(scope.affinity(left)?, scope.affinity(right)?));
        let affinities = applied(last).zip(applied(value));
        affinities.is_some_and(|(one, other)| !compares_like(one, other))
            || collation(left, last, scope) != collation(left, value, scope)
    };
    others.iter().any(|row| {
        let mut columns = left.iter().zip(*last).zip(*row);
        columns.any(|((left, last), value)| differs(left, last, value))
    })
}

/// Returns the collation of `right` and whether it is explicit, unless `left` determines that of a comparison.
fn collation(left: &Expr, right: &Expr, scope: &Scope<'_>) -> Option<(Option<Collation>, bool)> {
    let is_explicit = explicit(right).is_some();
    let is_left = explicit(left).is_some() || is_column(left) && !is_explicit;
    (!is_left).then(|| (scope.collation(right), is_explicit))
}

/// Returns the affinity that a comparison applies to operands with these affinities.
fn applied(left: Affinity, right: Affinity) -> Affinity {
    match (left, right) {
        _ if left.is_numeric() || right.is_numeric() => Affinity::Numeric,
        (Affinity::Text, Affinity::None) | (Affinity::None, Affinity::Text) => Affinity::Text,
        _ => Affinity::Blob,
    }
}

/// Turns the last row of VALUES into a SELECT. Rows of different widths remain, for the engine to reject.
fn select_last_row(query: &mut Select) {
    let OneSelect::Values(rows) = &mut query.body.select else {
        return;
    };
    let width = rows.first().map_or(0, Vec::len);
    if rows.iter().any(|row| row.len() != width) {
        return;
    }
    let last = rows.pop().into_iter().flatten();
    let columns = last.map(|value| ResultColumn::Expr(value, None));
    let select = properties::plain(columns.collect(), None);
    if rows.is_empty() {
        query.body.select = select;
    } else {
        let operator = CompoundOperator::UnionAll;
        query
            .body
            .compounds
            .push(CompoundSelect { operator, select });
    }
}
