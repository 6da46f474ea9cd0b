//! Normalization of conditions: spellings that hide a comparison from the engine's planner are replaced.
//!
//! ```sql
//! … WHERE (a) IN (?) AND likely(b ISNULL) AND (5 IS NULL OR NOT (c <> 5)) AND d COLLATE NOCASE = 'x'
//! … WHERE a = ?1 AND b IS NULL AND c = 5 AND d = 'x' COLLATE NOCASE
//!
//! … WHERE lower(email) IN (?, ?)
//! … WHERE lower(email) = ?1 OR lower(email) = ?2
//! ```
//!
//! IN becomes OR only where an index has the operand as a key, which the engine searches for `=` but not for IN. A
//! disjunct is dropped only if it consists of literals, so no parameter or invalid name disappears.

use ferrolite_sql_syntax::ast::chains::chain;
use ferrolite_sql_syntax::ast::equivalence::{is_same, negated};
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::tables::keys_of;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::work_limit;
use turso_parser::ast::{Expr, Literal, Operator, Stmt, UnaryOperator};

use super::{
    collate, compare, conjuncts, disjuncts, each_filter, is_value, keys_on, own_column,
    replace_terms,
};

/// A longer list remains, because the engine plans each disjunct separately.
const MAX_DISJUNCTS: usize = 500;

/// Whether an expression may be part of a spelling that the rule replaces.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    match expr {
        Expr::IsNull(_) | Expr::Collate(..) | Expr::Unary(UnaryOperator::Not, _) => true,
        Expr::Binary(left, Operator::Or, right) => is_false(left) || is_false(right),
        Expr::Parenthesized(_) => is_column(unwrapped(expr)),
        Expr::InList { lhs, rhs, .. } => rhs.len() == 1 || !is_column(lhs),
        _ => hinted(expr).is_some(),
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    each_filter(stmt, scope, &mut |terms, scope| {
        replace_terms(terms, scope, |term| {
            Ok(normalized(term, scope)?.map(|term| vec![term]))
        })
    })
}

/// Returns the normal form of a condition, if it differs.
fn normalized(condition: &Expr, scope: &Scope<'_>) -> Result<Option<Expr>> {
    work_limit::step()?;
    let condition = unwrapped(condition);
    let (operator, mut terms): (_, Vec<Expr>) = match condition {
        Expr::Binary(_, Operator::And, _) => {
            let terms = conjuncts(condition).into_iter().cloned();
            (Operator::And, terms.collect())
        }
        Expr::Binary(_, Operator::Or, _) => {
            let terms = disjuncts(condition).into_iter().cloned();
            (Operator::Or, terms.collect())
        }
        _ => {
            let Some(simpler) = simplified(condition, scope) else {
                return Ok(None);
            };
            return Ok(Some(normalized(&simpler, scope)?.unwrap_or(simpler)));
        }
    };
    let written = terms.len();
    if operator == Operator::Or && !terms.iter().all(is_false) {
        terms.retain(|term| !is_false(term));
    }
    let mut is_changed = terms.len() < written;
    for term in &mut terms {
        if let Some(normal) = normalized(term, scope)? {
            (*term, is_changed) = (normal, true);
        }
    }
    Ok(chain(terms, operator).filter(|_| is_changed))
}

/// Applies one step of the normalization to a condition other than AND and OR.
fn simplified(condition: &Expr, scope: &Scope<'_>) -> Option<Expr> {
    let null = Expr::Literal(Literal::Null);
    match condition {
        Expr::IsNull(operand) => Some(compare(operand, Operator::Is, &null)),
        Expr::Unary(UnaryOperator::Not, operand) => match unwrapped(operand) {
            Expr::Binary(left, operator @ (Operator::NotEquals | Operator::IsNot), right)
                if is_column(unwrapped(left)) =>
            {
                Some(compare(left, negated(*operator)?, right))
            }
            Expr::NotNull(operand) => Some(compare(operand, Operator::Is, &null)),
            Expr::IsNull(operand) => Some(Expr::NotNull(operand.clone())),
            Expr::Binary(left, Operator::Is, right) if **right == null => {
                Some(compare(left, Operator::IsNot, right))
            }
            Expr::InSelect { lhs, not, rhs } => Some(Expr::InSelect {
                lhs: lhs.clone(),
                not: !not,
                rhs: rhs.clone(),
            }),
            _ => None,
        },
        Expr::Binary(left, operator, right) if operator.is_comparison() => {
            comparison(left, *operator, right, scope)
        }
        Expr::InList {
            lhs,
            not: false,
            rhs,
        } if is_searched_by_equality(lhs, rhs, scope) => {
            let equalities = rhs.iter().map(|it| compare(lhs, Operator::Equals, it));
            chain(equalities.collect(), Operator::Or)
        }
        Expr::Between { lhs, .. } | Expr::InList { lhs, .. } | Expr::InSelect { lhs, .. } => {
            let column = parenthesized_column(lhs)?;
            let mut condition = condition.clone();
            if let Expr::Between { lhs, .. }
            | Expr::InList { lhs, .. }
            | Expr::InSelect { lhs, .. } = &mut condition
            {
                **lhs = column.clone();
            }
            Some(condition)
        }
        _ => hinted(condition).cloned(),
    }
}

/// Removes the parentheses around a column, or moves its COLLATE to the value that it is compared with.
fn comparison(left: &Expr, operator: Operator, right: &Expr, scope: &Scope<'_>) -> Option<Expr> {
    // Another name may be a result alias, whose own COLLATE would take precedence over the value's.
    let is_own = |name: &Expr| scope.column(name).is_some_and(|found| found.depth == 0);
    let bare = |operand: &Expr, other: &Expr| match unwrapped(operand) {
        Expr::Collate(column, collation) if is_own(unwrapped(column)) && is_value(other) => {
            let collated = collate(other.clone(), collation.as_str());
            // `IS TRUE` and `IS NULL` are not comparisons with a value.
            let is_test = matches!(operator, Operator::Is | Operator::IsNot);
            (!is_test).then(|| (unwrapped(column).clone(), collated))
        }
        _ => Some((parenthesized_column(operand)?.clone(), other.clone())),
    };
    let swapped = || bare(right, left).map(|(right, left)| (left, right));
    let (left, right) = bare(left, right).or_else(swapped)?;
    Some(compare(&left, operator, &right))
}

fn parenthesized_column(operand: &Expr) -> Option<&Expr> {
    Some(unwrapped(operand)).filter(|inner| is_column(inner) && !is_column(operand))
}

/// Whether an index serves equalities with the values of a list better than IN.
fn is_searched_by_equality(operand: &Expr, list: &[Box<Expr>], scope: &Scope<'_>) -> bool {
    let is_key = match unwrapped(operand) {
        column if is_column(column) => list.len() == 1,
        Expr::Collate(column, collation) => own_column(column, scope).is_some_and(|column| {
            let is_collated = |name: String| name.eq_ignore_ascii_case(collation.as_str());
            let mut keys = keys_on(&column, scope.schema).into_iter();
            keys.any(|(_, _, key)| is_collated(key.collation.name()))
        }),
        expr => {
            let mut tables = scope.tables(None);
            tables.any(|it| keys_of(it.get_name(), scope.schema).any(|key| is_same(key, expr)))
        }
    };
    is_key && list.len() <= MAX_DISJUNCTS && list.iter().all(|value| is_value(value))
}

/// Returns the operand of `likely()` or `unlikely()`, or of a `likelihood()` with a valid probability.
fn hinted(expr: &Expr) -> Option<&Expr> {
    let Expr::FunctionCall {
        name,
        args,
        filter_over,
        ..
    } = expr
    else {
        return None;
    };
    let is = |function: &str| name.as_str().eq_ignore_ascii_case(function);
    let is_probability = |value: &Expr| {
        matches!(value, Expr::Literal(Literal::Numeric(text))
            if text.contains('.') && text.parse().is_ok_and(|it: f64| it <= 1.0))
    };
    match args.as_slice() {
        _ if filter_over.filter_clause.is_some() || filter_over.over_clause.is_some() => None,
        [operand] if is("likely") || is("unlikely") => Some(operand),
        [operand, value] if is("likelihood") && is_probability(value) => Some(operand),
        _ => None,
    }
}

/// Whether a condition consists of literals, and is evidently false or NULL.
fn is_false(condition: &Expr) -> bool {
    let literal = |operand: &'_ Expr| match unwrapped(operand) {
        Expr::Literal(literal) => Some(literal.clone()),
        _ => None,
    };
    let is_not_null = |operand: &Expr| {
        let value = literal(operand);
        matches!(value, Some(Literal::Numeric(_) | Literal::String(_)))
    };
    match unwrapped(condition) {
        Expr::Literal(Literal::Null | Literal::False) => true,
        Expr::Literal(Literal::Numeric(number)) => number == "0",
        Expr::IsNull(operand) => is_not_null(operand),
        Expr::Binary(left, operator, right) if is_not_null(left) => {
            let is_equal = match (literal(left), literal(right)) {
                (_, Some(Literal::Null)) => return *operator == Operator::Is,
                (Some(Literal::String(left)), Some(Literal::String(right))) => {
                    let is_plain = left.starts_with('\'') && right.starts_with('\'');
                    is_plain.then(|| left == right)
                }
                (Some(Literal::Numeric(left)), Some(Literal::Numeric(right))) => {
                    let numbers = left.parse::<i64>().ok().zip(right.parse::<i64>().ok());
                    numbers.map(|(left, right)| left == right)
                }
                _ => None,
            };
            matches!(
                (operator, is_equal),
                (Operator::Equals, Some(false)) | (Operator::NotEquals, Some(true))
            )
        }
        _ => false,
    }
}
