//! Index use for comparisons of rows: each is replaced by, or preceded by, conditions on single columns.
//!
//! ```sql
//! … WHERE (a, b) = (?, ?)             … WHERE a = ?1 AND b = ?2
//! … WHERE (a, b) > (?, ?)             … WHERE a >= ?1 AND (a, b) > (?1, ?2)
//! … WHERE (a, b) IN ((1, 2), (3, 4))  … WHERE a IN (1, 3) AND b IN (2, 4) AND (a, b) IN ((1, 2), (3, 4))
//! … WHERE (a, b) IN (SELECT p, q FROM u)  … WHERE a IN (SELECT p FROM u) AND b IN (SELECT q FROM u) AND (a, b) IN (…)
//! ```
//!
//! The engine uses no index for a row, so a lookup by a composite key, or a page of keyset pagination, would read the
//! whole table. An inequality of longer rows is also preceded by those of their prefixes, by which the search
//! [skips](super::seek_past_rejected_rows) rows.

use turso_parser::ast::{Expr, OneSelect, Operator, Select, Stmt};

use super::{MAX_COPIED_TERMS, compare, each_filter, is_copyable, is_value, own_column};
use crate::ast::chains;
use crate::ast::patterns::is_column;
use crate::ast::properties::{self, ExprProperties, MAIN, bracketed};
use crate::ast::row_values::{unwrapped, values, written_width};
use crate::ast::scope::{Origin, Scope};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::checks::boolean_columns::word;

/// The number of leading values of a row for which conditions are derived from an inequality or a subquery.
const MAX_PREFIX: usize = 4;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    each_filter(stmt, scope, &mut |terms, scope| {
        terms.iter_mut().try_for_each(|term| condition(term, scope))
    })
}

/// Rewrites the comparisons that AND and OR combine.
fn condition(whole: &mut Expr, scope: &Scope<'_>) -> Result {
    let mut rest = vec![whole];
    while let Some(expr) = rest.pop() {
        let terms = terms(expr, scope)?;
        if let Some(conjunction) = chains::chain(terms, Operator::And) {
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
                let is_boolean =
                    |value: &Expr| word(properties::without_collation(unwrapped(value))).is_some();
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
        } => lists(lhs, rhs.iter().map(|row| values(row))),
        Expr::InSelect {
            lhs,
            not: false,
            rhs,
        } => match &rhs.body.select {
            OneSelect::Values(rows) if rhs.body.compounds.is_empty() => {
                lists(lhs, rows.iter().map(|row| Some(row.as_slice())))
            }
            _ => projections(values(lhs).unwrap_or_default(), rhs, scope)?,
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

/// Returns `column IN (SELECT …)` for each indexed column of a row that is compared with the rows of a plain query.
fn projections(row: &[Box<Expr>], query: &Select, scope: &Scope<'_>) -> Result<Vec<Expr>> {
    let is_indexed = |value: &Expr| {
        let origin = own_column(value, scope).and_then(|column| column.origin());
        origin.is_some_and(|Origin { table, column }| {
            let mut keys = scope
                .schema
                .get_indices(MAIN, table.get_name())
                .flat_map(|it| &it.columns);
            let declared = column.and_then(|at| table.columns().get(at));
            declared.is_none_or(|it| it.is_rowid_alias())
                || keys.any(|key| Some(key.pos_in_table) == column)
        })
    };
    let indexed = row.iter().enumerate().filter(|(_, it)| is_indexed(it));
    let indexed: Vec<_> = indexed.take(MAX_PREFIX).collect();
    if indexed.is_empty() || written_width(query) != Some(row.len()) {
        return Ok(Vec::new());
    }
    let mut query = query.clone();
    query.order_by.clear();
    if let OneSelect::Select { distinctness, .. } = &mut query.body.select {
        *distinctness = None;
    }
    let mut aliases = AliasUse(false);
    visit::select(&mut query, scope, &mut aliases)?;
    let inside = ExprProperties::inside(&mut query, scope.schema)?;
    if aliases.0
        || inside.volatile
        || inside.size > MAX_COPIED_TERMS
        || !properties::is_plain(&mut query, scope.schema)?
    {
        return Ok(Vec::new());
    }
    let projections = indexed.into_iter().map(|(nth, column)| {
        let mut rhs = Box::new(query.clone());
        if let OneSelect::Select { columns, .. } = &mut rhs.body.select {
            *columns = vec![columns.swap_remove(nth)];
        }
        Expr::InSelect {
            lhs: Box::new(unwrapped(column).clone()),
            not: false,
            rhs,
        }
    });
    Ok(projections.collect())
}

/// Looks for a reference to a result alias.
struct AliasUse(bool);

impl Visitor for AliasUse {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::Id(name) | Expr::Name(name) = &*expr {
            self.0 |= scope.is_alias(name.as_str()) && own_column(expr, scope).is_none();
        }
        Ok(Descend::Yes)
    }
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
