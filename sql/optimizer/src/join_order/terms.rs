//! The conditions of a join: how they can find the rows of a source, and how many rows they leave.

use ferrolite_sql_syntax::ast::patterns::is_one_of;
use ferrolite_sql_syntax::ast::properties;
use turso_parser::ast::{Expr, Literal, Operator};

use super::sources::Set;
use crate::access_paths::is_flag;
use crate::affinity::Tables;
use crate::conditions::comparisons::{Test, comparisons};
use crate::conditions::{conjuncts, is_inequality};
use crate::push_down_predicates::PushDown;

/// The selectivity of an equality with a value, of a bound or another test that about half of the rows pass, and of any
/// other condition.
const ONE_VALUE: f64 = 0.01;
const SOME_VALUES: f64 = 0.4;
const ANY_CONDITION: f64 = 0.9;
/// The number of equalities between columns that are derived.
const MAX_IMPLIED: usize = 16;

/// A condition that refers to one source only.
pub(super) struct Filter {
    pub(super) condition: Expr,
    /// The column, if the condition is also a [`Term`].
    pub(super) column: Option<String>,
    pub(super) selectivity: f64,
}

/// An OR of which each side has terms for the same source.
pub(super) struct Choice {
    pub(super) condition: Expr,
    pub(super) sides: Vec<Vec<Term>>,
}

/// A condition that compares a column of a source with a value that is known before the source is read.
#[derive(Clone)]
pub(super) struct Term {
    pub(super) condition: Expr,
    /// The [canonical name](super::keys::operand_name) of the column or indexed expression.
    pub(super) column: String,
    pub(super) test: Test,
    /// The sources that must come earlier.
    pub(super) needs: Set,
    /// Its values refer to no table, not even of an enclosing query.
    pub(super) is_constant: bool,
    /// It is implied by other conditions, and not written in the query.
    pub(super) is_implied: bool,
    /// The engine certainly uses it to search an index that INDEXED BY names.
    pub(super) is_searchable: bool,
    /// Indexes inside the subquery can serve it.
    pub(super) can_push_down: bool,
}

impl Term {
    /// Whether it is an equality with another source.
    pub(super) fn is_join(&self) -> bool {
        self.test.values() == Some(1) && self.needs != 0
    }

    pub(super) fn is_null_test(&self) -> bool {
        is_null_test(&self.condition)
    }

    pub(super) fn finds_null(&self) -> bool {
        matches!(self.condition, Expr::Binary(_, Operator::Is, _))
    }
}

/// Whether indexes may serve a condition that is not a comparison of a plain column: each side of an OR, a row value,
/// or a pattern.
pub(super) fn has_choices(condition: &Expr, push: &PushDown<'_>) -> bool {
    let is_indexed = |expr: &Expr| push.tables.is_indexed(expr, push.schema);
    let may_be_found = |side: &Expr| {
        conjuncts(side).into_iter().any(|part| {
            let mut compared = comparisons(part).into_iter();
            has_choices(part, push) || compared.any(|it| is_indexed(it.operand))
        })
    };
    match condition {
        Expr::Binary(left, Operator::Or, right) => may_be_found(left) && may_be_found(right),
        Expr::FunctionCall { name, args, .. } if is_likelihood(name.as_str()) => {
            args.first().is_some_and(|inner| may_be_found(inner))
        }
        Expr::IsNull(column) => is_indexed(column),
        Expr::Like { lhs, rhs, .. } => is_indexed(lhs) && !rhs.to_string().starts_with("'%"),
        _ => comparisons(condition).iter().any(|it| match it.operand {
            Expr::Parenthesized(row) => row.iter().any(|column| is_indexed(column)),
            Expr::Collate(column, _) => is_indexed(column),
            _ => false,
        }),
    }
}

pub(super) fn is_null_test(condition: &Expr) -> bool {
    match condition {
        Expr::Binary(_, Operator::Is, value) => matches!(**value, Expr::Literal(Literal::Null)),
        condition => matches!(condition, Expr::IsNull(_)),
    }
}

fn is_likelihood(function: &str) -> bool {
    is_one_of(function, &["likely", "unlikely", "likelihood"])
}

/// Whether a value suggests a column with few values: a flag, or one letter such as `'Y'`.
fn is_code(value: &Expr) -> bool {
    is_flag(value)
        || matches!(value, Expr::Literal(Literal::String(quoted)) if quoted.len() == "'Y'".len())
}

/// Estimates the share of rows that meet a condition for which no index is used.
pub(super) fn selectivity(condition: &Expr) -> f64 {
    match condition {
        Expr::Parenthesized(inner) => inner.iter().map(|it| selectivity(it)).product(),
        Expr::Binary(left, Operator::And, right) => selectivity(left) * selectivity(right),
        Expr::Binary(left, Operator::Or, right) => {
            1.0 - (1.0 - selectivity(left)) * (1.0 - selectivity(right))
        }
        Expr::Binary(left, Operator::Equals, right) if is_code(left) || is_code(right) => {
            SOME_VALUES
        }
        Expr::Binary(_, Operator::Equals, _) => ONE_VALUE,
        Expr::Binary(_, operator, _) if is_inequality(*operator) => SOME_VALUES,
        Expr::InList {
            not: false, rhs, ..
        } => (rhs.len() as f64 * ONE_VALUE).sqrt().min(SOME_VALUES),
        Expr::InSelect { not: false, .. } => SOME_VALUES,
        Expr::Between { not: false, .. } | Expr::Like { not: false, .. } => {
            SOME_VALUES * SOME_VALUES
        }
        _ => ANY_CONDITION,
    }
}

/// Returns the equalities that follow from two or more others: `a.x = c.x` from `a.x = b.x AND b.x = c.x`.
pub(super) fn implied_equalities(known: &[Expr], tables: &Tables) -> Vec<Expr> {
    let written = known.iter().filter_map(properties::sides);
    let written = written.filter(|sides| {
        matches!(sides, (Expr::Qualified(..), Expr::Qualified(..)))
            && tables.compare_equally(sides.0, sides.1)
    });
    let written: Vec<_> = written.flat_map(|(a, b)| [(a, b), (b, a)]).collect();
    let mut all: Vec<_> = written.iter().copied().step_by(2).collect();
    let (count, mut at) = (all.len(), 0);
    while let Some(&(one, other)) = all.get(at) {
        at += 1;
        for (end, middle) in [(one, other), (other, one)] {
            for &(_, next) in written.iter().filter(|(from, _)| *from == middle) {
                let is_new = !all.contains(&(end, next)) && !all.contains(&(next, end));
                if end != next && is_new && all.len() < count + MAX_IMPLIED {
                    all.push((end, next));
                }
            }
        }
    }
    let equality = |(one, other): (&Expr, &Expr)| {
        Expr::Binary(one.clone().into(), Operator::Equals, other.clone().into())
    };
    all.into_iter().skip(count).map(equality).collect()
}
