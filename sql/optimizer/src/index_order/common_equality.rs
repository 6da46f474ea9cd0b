//! A part of [`composite_index`](super::composite_index): an equality moves into the sides of an OR that need it.
//!
//! ```sql
//! … WHERE tenant = ? AND (id = ? OR made = ?)
//! … WHERE (tenant = +?1 AND id = ?2) OR (tenant = + +?1 AND made = ?3)
//! ```
//!
//! The engine searches an index for each side only by the conditions of that side. The copies differ in their unary
//! operators, because the engine would move equal ones out again.

use ferrolite_sql_syntax::ast::{chains, patterns, properties};
use turso_parser::ast::{Expr, Operator, UnaryOperator};

use super::access_path::AccessPath;
use super::query::{Conditions, Query};
use crate::access_paths::narrow_index::column_name;
use crate::conditions::{conjuncts, disjuncts, set_conjuncts};

/// A longer OR remains as it is.
const MAX_SIDES: usize = 8;

/// Returns the equality by which `best` searches a single table, if each side of the only OR finds fewer rows with it.
pub(super) fn common_equality<'a>(query: &Query<'a>, best: &AccessPath<'_>) -> Option<&'a Expr> {
    let [table] = query.tables.as_slice() else {
        return None;
    };
    let [sides] = table.filters.choices.as_slice() else {
        return None;
    };
    let first = best.index?.columns.first()?;
    let mut written = table.filters.written.iter().copied();
    let equality = written.find(|term| {
        column_and_value(term)
            .and_then(|(column, _)| column_name(column))
            .is_some_and(|name| name.eq_ignore_ascii_case(&first.name))
    })?;
    let common = table.filters.terms.iter().filter(|it| best.begins_with(it));
    let mut sum = 0.0;
    for side in sides {
        let terms = side.terms.iter().chain(common.clone()).copied().collect();
        let side = Conditions {
            terms,
            ..Conditions::default()
        };
        let paths = query.paths(0, &side, |_| true).into_iter();
        let paths = paths.filter(|it| it.searched() > 0 && !it.uses_list);
        let others = paths.filter(|it| it.extends(best) || !it.begins_like(best));
        sum += others.map(|it| it.fraction).reduce(f64::min)?;
    }
    // Without statistics, the estimate for a first column is far too low.
    let is_better = query.rows(0).is_none() || sum < best.fraction;
    (is_better && sides.len() <= MAX_SIDES).then_some(equality)
}

/// Moves a conjunct that [`common_equality`] has returned into the sides of the condition's OR.
pub(super) fn distribute(condition: &mut Expr, equality: &Expr) {
    let Some((column, value)) = column_and_value(equality) else {
        return;
    };
    let parts = conjuncts(condition).into_iter();
    let (choices, others): (Vec<&Expr>, Vec<&Expr>) =
        parts.partition(|it| matches!(it, Expr::Binary(_, Operator::Or, _)));
    let [choice] = choices[..] else {
        return;
    };
    let mut value = Box::new(value.clone());
    let sides = disjuncts(choice).into_iter().map(|side| {
        *value = Expr::Unary(UnaryOperator::Positive, value.clone());
        let own = Expr::Binary(Box::new(column.clone()), Operator::Equals, value.clone());
        let side = properties::bracketed(side.clone());
        *properties::bracketed(Expr::Binary(Box::new(own), Operator::And, side))
    });
    let choice = chains::chain(sides.collect(), Operator::Or).map(|it| *properties::bracketed(it));
    let others = others.into_iter().filter(|it| *it != equality);
    let terms = others.map(|it| *properties::bracketed(it.clone()));
    let terms = choice.into_iter().chain(terms).collect();
    set_conjuncts(condition, terms);
}

/// Splits an equality of a column with a literal or a parameter. A unary `+` does not change how those are compared.
fn column_and_value(term: &Expr) -> Option<(&Expr, &Expr)> {
    let (left, right) = properties::sides(term)?;
    let mut both = [(left, right), (right, left)].into_iter();
    both.find(|(column, value)| {
        patterns::is_column(column) && patterns::is_literal_or_parameter(value)
    })
}
