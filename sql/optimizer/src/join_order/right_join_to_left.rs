//! A RIGHT JOIN becomes a LEFT JOIN, so that a condition on its right table finds the first rows.
//!
//! ```sql
//! SELECT r.name FROM loan AS l RIGHT JOIN reader AS r ON r.id = l.reader WHERE r.town = 7
//! SELECT r.name FROM reader AS r LEFT JOIN loan AS l ON r.id = l.reader WHERE r.town = 7
//! ```
//!
//! The engine reads the whole left table of a RIGHT or FULL JOIN. A FULL JOIN is a LEFT JOIN too if WHERE rejects the
//! unmatched rows of one side. The rule applies to the first join of a query, and only if WHERE compares an indexed
//! column of the table that comes first afterwards; other queries keep SQLite's order of rows.
//!
//! Names must be [qualified](crate::qualify_names).

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, FromClause, JoinOperator, JoinType, SelectTable};

use crate::conditions::comparisons::comparisons;
use crate::conditions::conjuncts;
use crate::flatten_subqueries::add_compared;

/// Returns the number of changes.
pub(crate) fn rewrite(
    from: &mut FromClause,
    condition: &mut Option<Box<Expr>>,
    schema: &Schema,
) -> Result<usize> {
    let converted = condition.as_ref().and_then(|it| convert(from, it, schema));
    Ok(usize::from(converted.is_some()))
}

fn convert(from: &mut FromClause, condition: &Expr, schema: &Schema) -> Option<()> {
    let (join, others) = from.joins.split_first()?;
    let is_table = |table: &SelectTable| matches!(table, SelectTable::Table(..));
    let is_last = !others.iter().any(|it| properties::is_right(it.operator));
    let is_simple = is_table(&from.select) && is_table(&join.table);
    if !properties::is_right(join.operator) || !is_last || !is_simple {
        return None;
    }
    let left = properties::called(&from.select)?.as_str();
    let right = properties::called(&join.table)?.as_str();
    let is_full = !matches!(join.operator, JoinOperator::TypedJoin(Some(kind))
        if kind.contains(JoinType::RIGHT) && !kind.contains(JoinType::LEFT));
    let mut rejected = HashSet::new();
    add_compared(Some(condition), &mut rejected);
    let searched = searched_tables(from, condition, schema);
    let may_be_first =
        |name: &str| searched.contains(name) && (!is_full || rejected.contains(name));
    let swaps = may_be_first(right);
    if !(swaps || is_full && may_be_first(left)) {
        return None;
    }
    let join = from.joins.first_mut()?;
    if swaps {
        std::mem::swap(&mut from.select, &mut join.table);
    }
    join.operator = JoinOperator::TypedJoin(Some(JoinType::LEFT | JoinType::OUTER));
    Some(())
}

/// Returns the tables of which a condition compares an indexed column.
fn searched_tables(from: &FromClause, condition: &Expr, schema: &Schema) -> HashSet<String> {
    let mut scope = Scope::of(schema);
    scope.add_from(from);
    let compared = conjuncts(condition).into_iter().flat_map(comparisons);
    let tables = compared.filter_map(|it| match it.operand {
        Expr::Qualified(table, _) if scope.column(it.operand)?.leads_index(schema) => {
            Some(table.as_str().to_owned())
        }
        _ => None,
    });
    tables.collect()
}
