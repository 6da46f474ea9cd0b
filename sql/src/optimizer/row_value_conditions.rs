//! Index use for comparisons of rows: each is replaced by, or preceded by, conditions on single columns.
//!
//! ```sql
//! … WHERE (a, b) = (?, ?)             … WHERE a = ?1 AND b = ?2
//! … WHERE (a, b) > (?, ?)             … WHERE a >= ?1 AND (a, b) > (?1, ?2)
//! … WHERE (a, b) IN ((1, 2), (3, 4))  … WHERE a IN (1, 3) AND b IN (2, 4) AND (a, b) IN ((1, 2), (3, 4))
//! ```
//!
//! The engine uses no index for a row, so a lookup by a composite key, or a page of keyset pagination, would read the
//! whole table. The new condition has the same value as the old one, including NULL.

use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, JoinConstraint, OneSelect, Operator, Select, Stmt, Update};

use crate::ast::chains;
use crate::ast::patterns::{is_column, is_literal_or_parameter};
use crate::ast::properties::{self, ExprProperties, bracketed};
use crate::ast::row_values::values;
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Result, Visitor};

/// A larger operand is not copied.
const MAX_COPIED_TERMS: usize = 100;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::statement(stmt, scope, &mut RowValueConditions)?;
    match stmt {
        Stmt::Update(Update {
            where_clause: Some(filter),
            ..
        })
        | Stmt::Delete {
            where_clause: Some(filter),
            ..
        } => condition(filter, scope.schema),
        _ => Ok(()),
    }
}

struct RowValueConditions;

impl Visitor for RowValueConditions {
    const NEEDS_NAMES: bool = false;

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        for member in properties::members(select) {
            let OneSelect::Select {
                from: Some(from),
                where_clause,
                ..
            } = member
            else {
                continue;
            };
            let joins = from.joins.iter_mut();
            let on = joins.filter_map(|join| match &mut join.constraint {
                Some(JoinConstraint::On(on)) => Some(on),
                _ => None,
            });
            for filter in on.chain(where_clause) {
                condition(filter, outer.schema)?;
            }
        }
        Ok(())
    }
}

/// Rewrites the comparisons that AND and OR combine.
fn condition(whole: &mut Expr, schema: &Schema) -> Result {
    let mut rest = vec![whole];
    while let Some(expr) = rest.pop() {
        let terms = terms(expr, schema)?;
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
fn terms(comparison: &Expr, schema: &Schema) -> Result<Vec<Expr>> {
    let mut implied = match comparison {
        Expr::Binary(left, operator, right) => match (values(left), values(right)) {
            (Some(left), Some(right)) if left.len() == right.len() => {
                let mut pairs = left.iter().zip(right);
                if *operator == Operator::Equals {
                    return Ok(pairs.map(|(l, r)| compare(l, *operator, r)).collect());
                }
                match pairs.next() {
                    Some((left, right)) => bound(left, *operator, right, schema)?,
                    None => Vec::new(),
                }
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
            _ => Vec::new(),
        },
        _ => Vec::new(),
    };
    if !implied.is_empty() {
        implied.push(comparison.clone());
    }
    Ok(implied)
}

fn compare(left: &Expr, operator: Operator, right: &Expr) -> Expr {
    Expr::Binary(bracketed(left.clone()), operator, bracketed(right.clone()))
}

/// Returns what an inequality of two rows implies for their first values.
fn bound(left: &Expr, operator: Operator, right: &Expr, schema: &Schema) -> Result<Vec<Expr>> {
    let inclusive = match operator {
        Operator::Less | Operator::LessEquals => Operator::LessEquals,
        Operator::Greater | Operator::GreaterEquals => Operator::GreaterEquals,
        _ => return Ok(Vec::new()),
    };
    if !is_column(left) && !is_column(right) {
        return Ok(Vec::new());
    }
    let mut bound = compare(left, inclusive, right);
    let properties = ExprProperties::at([&mut bound], schema)?;
    let is_copied = !properties.volatile && properties.size <= MAX_COPIED_TERMS;
    Ok(is_copied.then_some(bound).into_iter().collect())
}

/// Returns `column IN (…)` for each column of a row that is compared with literals and parameters only.
fn lists<'e>(row: &Expr, rows: impl Iterator<Item = Option<&'e [Box<Expr>]>> + Clone) -> Vec<Expr> {
    let columns = values(row).unwrap_or_default().iter().enumerate();
    let lists = columns.filter(|(_, column)| is_column(column));
    let lists = lists.filter_map(|(nth, column)| {
        let list = rows.clone().map(|row| {
            let value = row?.get(nth)?;
            is_literal_or_parameter(value).then(|| value.clone())
        });
        Some(Expr::InList {
            lhs: column.clone(),
            not: false,
            rhs: list.collect::<Option<_>>()?,
        })
    });
    lists.collect()
}
