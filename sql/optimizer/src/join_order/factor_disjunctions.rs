//! An OR that spans several tables yields the comparisons that all of its sides share, and a filter for each table.
//!
//! ```sql
//! … WHERE (l.book = b.id AND b.shelf = 1 AND l.day > 5) OR (l.book = b.id AND b.shelf = 2 AND l.day < 3)
//! … WHERE l.book = b.id AND (b.shelf = 1 OR b.shelf = 2) AND (l.day > 5 OR l.day < 3)
//!     AND ((b.shelf = 1 AND l.day > 5) OR (b.shelf = 2 AND l.day < 3))
//! ```
//!
//! The OR itself can be tested only after all of its tables are joined. Only comparisons of columns and values are
//! copied, because they cannot fail.
//!
//! Names must be [qualified](crate::qualify_names).

use std::collections::BTreeSet;

use ferrolite_sql_syntax::ast::chains;
use ferrolite_sql_syntax::ast::patterns::is_literal_or_parameter;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, FromClause, Operator};

use crate::conditions::comparisons::comparisons;
use crate::conditions::conjuncts_of;

/// An OR with more comparisons is left alone.
const MAX_TERMS: usize = 64;

/// Returns the number of changes.
pub(crate) fn rewrite(
    from: &mut FromClause,
    condition: &mut Option<Box<Expr>>,
    _: &Schema,
) -> Result<usize> {
    let parts = conjuncts_of(condition.as_deref());
    let factors: Vec<_> = parts.iter().map(|part| factored(part)).collect();
    if from.joins.is_empty() || factors.iter().all(Option::is_none) {
        return Ok(0);
    }
    let all = parts.into_iter().zip(factors);
    let terms = all.flat_map(|(part, factors)| factors.unwrap_or_else(|| vec![part.clone()]));
    *condition = chains::chain(terms.collect(), Operator::And).map(Box::new);
    Ok(1)
}

/// Returns the conjuncts that replace an OR, if there are several.
fn factored(condition: &Expr) -> Option<Vec<Expr>> {
    if !matches!(condition, Expr::Binary(_, Operator::Or, _)) {
        return None;
    }
    let sides = chains::terms(condition.clone(), Operator::Or).into_iter();
    let mut sides: Vec<_> = sides.map(|it| chains::terms(it, Operator::And)).collect();
    let terms = || sides.iter().flatten();
    let tables: BTreeSet<String> = terms().filter_map(compared_tables).flatten().collect();
    if tables.len() < 2 || terms().count() > MAX_TERMS {
        return None;
    }
    let mut factors = sides.first()?.clone();
    factors
        .retain(|it| compared_tables(it).is_some() && sides.iter().all(|side| side.contains(it)));
    for side in &mut sides {
        side.retain(|term| !factors.contains(term));
    }
    // Without a rest, one side is true whenever the shared comparisons are, but the others may have errors to report.
    let rest = disjunction(&sides, |_| true)?;
    for table in &tables {
        let is_own = |term: &Expr| compared_tables(term).is_some_and(|it| it.iter().eq([table]));
        factors.extend(disjunction(&sides, is_own).filter(|it| *it != rest));
    }
    (!factors.is_empty()).then(|| factors.into_iter().chain([rest]).collect())
}

/// Returns the OR of the sides with only some of their terms, if each keeps one.
fn disjunction(sides: &[Vec<Expr>], keeps: impl Fn(&Expr) -> bool) -> Option<Expr> {
    let kept = sides.iter().map(|side| {
        let terms = side.iter().filter(|term| keeps(term));
        chains::chain(terms.cloned().collect(), Operator::And)
    });
    chains::chain(kept.collect::<Option<_>>()?, Operator::Or)
}

/// Returns the tables of a comparison of columns and values, or `None` for any other condition.
fn compared_tables(term: &Expr) -> Option<BTreeSet<String>> {
    let mut tables = BTreeSet::new();
    let compared = comparisons(term);
    for comparison in &compared {
        let values = comparison.values.iter().map(|it| &**it);
        for it in std::iter::once(comparison.operand).chain(values) {
            match it {
                Expr::Qualified(table, _) => tables.extend([table.as_str().to_owned()]),
                value if is_literal_or_parameter(value) => {}
                _ => return None,
            }
        }
    }
    (!compared.is_empty() && !matches!(term, Expr::InSelect { .. })).then_some(tables)
}
