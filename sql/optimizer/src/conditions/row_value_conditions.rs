//! Index use for comparisons of rows: each is replaced by, or preceded by, conditions on single columns.
//!
//! ```sql
//! … WHERE (a, b) = (?, ?)             … WHERE a = ?1 AND b = ?2
//! … WHERE (a, b) > (?, ?)             … WHERE a >= ?1 AND (a, b) > (?1, ?2)
//! … WHERE (a, b) IN ((1, 2), (3, 4))  … WHERE a IN (1, 3) AND b IN (2, 4) AND (a, b) IN ((1, 2), (3, 4))
//! ```
//!
//! The engine uses no index for a row, so a lookup by a composite key, or a page of keyset pagination, would read the
//! whole table. An inequality of longer rows is also preceded by those of their prefixes, by which the search
//! [skips](super::seek_past_rejected_rows) rows. A long list becomes VALUES, whose rows are [looked up](super::row_in_subquery)
//! one by one.

use ferrolite_sql_syntax::ast::chains;
use ferrolite_sql_syntax::ast::patterns::{boolean_word, is_column};
use ferrolite_sql_syntax::ast::properties::{self, bracketed};
use ferrolite_sql_syntax::ast::row_values::{unwrapped, values};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, OneSelect, Operator, Select, Stmt};

use super::long_in_list::MIN_VALUES;
use super::{compare, each_filter, is_copyable, is_value};

/// The number of leading values of a row for which conditions are derived from an inequality or a subquery.
pub(super) const MAX_PREFIX: usize = 4;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    each_filter(stmt, scope, &mut |terms, scope| {
        let mut all = terms.iter_mut();
        all.try_for_each(|term| replace_comparisons(term, &mut |it| self::terms(it, scope)))
    })
}

/// Replaces each comparison that AND and OR combine by the conjuncts that `replacement` returns for it, if any.
pub(super) fn replace_comparisons(
    whole: &mut Expr,
    replacement: &mut dyn FnMut(&Expr) -> Result<Vec<Expr>>,
) -> Result {
    let mut rest = vec![whole];
    while let Some(expr) = rest.pop() {
        if let Some(conjunction) = chains::chain(replacement(expr)?, Operator::And) {
            *expr = *bracketed(conjunction);
            continue;
        }
        match expr {
            Expr::Binary(left, Operator::And | Operator::Or, right) => {
                rest.extend([&mut **left, &mut **right]);
            }
            Expr::Parenthesized(inner) => rest.extend(inner.iter_mut().map(|it| &mut **it)),
            _ => {}
        }
    }
    Ok(())
}

/// Returns the conjuncts that replace a comparison, or none if it remains.
fn terms(comparison: &Expr, scope: &Scope<'_>) -> Result<Vec<Expr>> {
    let mut implied = match comparison {
        Expr::Binary(left, operator, right) => match (values(left), values(right)) {
            (Some(left), Some(right)) if left.len() == right.len() => {
                // `a IS TRUE` is not a comparison.
                let is_boolean = |value: &Expr| {
                    boolean_word(properties::without_collation(unwrapped(value))).is_some()
                };
                if *operator == Operator::Equals
                    || *operator == Operator::Is && !right.iter().any(|it| is_boolean(it))
                {
                    let pairs = left.iter().zip(right);
                    return Ok(pairs.map(|(l, r)| compare(l, *operator, r)).collect());
                }
                bounds(left, *operator, right, scope)?
            }
            _ => Vec::new(),
        },
        Expr::InList {
            lhs,
            not: false,
            rhs,
        } => match long_list(rhs) {
            Some(rows) => return Ok(vec![Expr::in_select((**lhs).clone(), false, rows)]),
            None => lists(lhs, rhs.iter().map(|row| values(row))),
        },
        Expr::InSelect {
            lhs,
            not: false,
            rhs,
        } => match &rhs.body.select {
            OneSelect::Values(rows) if is_short_list(rhs) => {
                lists(lhs, rows.iter().map(|row| Some(row.as_slice())))
            }
            _ => Vec::new(),
        },
        _ => Vec::new(),
    };
    if !implied.is_empty() {
        implied.push(comparison.clone());
    }
    Ok(implied)
}

/// Returns what an inequality of two rows implies for their prefixes.
fn bounds(
    left: &[Box<Expr>],
    operator: Operator,
    right: &[Box<Expr>],
    scope: &Scope<'_>,
) -> Result<Vec<Expr>> {
    let inclusive = match operator {
        Operator::Less | Operator::LessEquals => Operator::LessEquals,
        Operator::Greater | Operator::GreaterEquals => Operator::GreaterEquals,
        _ => return Ok(Vec::new()),
    };
    let prefix = |row: &[Box<Expr>], length| match row {
        [first, ..] if length == 1 => (**first).clone(),
        _ => Expr::Parenthesized(row.iter().take(length).cloned().collect()),
    };
    let mut bounds = Vec::new();
    for (length, (one, other)) in (1..left.len().min(MAX_PREFIX)).zip(left.iter().zip(right)) {
        let bound = compare(&prefix(left, length), inclusive, &prefix(right, length));
        if is_value(one) == is_value(other) && !is_column(one) && !is_column(other)
            || !is_copyable(&bound, scope.schema)?
        {
            break;
        }
        bounds.push(bound);
    }
    Ok(bounds)
}

/// Whether a query is VALUES with a few rows of literals and parameters.
pub(super) fn is_short_list(query: &Select) -> bool {
    query.body.compounds.is_empty()
        && matches!(&query.body.select, OneSelect::Values(rows)
            if rows.len() < MIN_VALUES && rows.iter().flatten().all(|it| is_value(it)))
}

/// Converts a long list of rows of literals and parameters to VALUES.
fn long_list(list: &[Box<Expr>]) -> Option<Select> {
    if list.len() < MIN_VALUES {
        return None;
    }
    let rows = list.iter().map(|row| {
        let row = values(row).filter(|row| row.iter().all(|it| is_value(it)));
        row.map(<[_]>::to_vec)
    });
    Some(properties::alone(OneSelect::Values(
        rows.collect::<Option<_>>()?,
    )))
}

/// Returns `column IN (…)` for each column of a row that is compared with literals and parameters only.
fn lists<'e>(row: &Expr, rows: impl Iterator<Item = Option<&'e [Box<Expr>]>> + Clone) -> Vec<Expr> {
    let columns = values(row).unwrap_or_default().iter().enumerate();
    let lists = columns.filter(|(_, column)| is_column(column));
    let lists = lists.filter_map(|(nth, column)| {
        let list = rows.clone().map(|row| {
            let value = row?.get(nth)?;
            is_value(value).then(|| value.clone())
        });
        Some(Expr::InList {
            lhs: column.clone(),
            not: false,
            rhs: list.collect::<Option<_>>()?,
        })
    });
    lists.collect()
}
