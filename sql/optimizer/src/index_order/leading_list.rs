//! A part of [`composite_index`](super::composite_index): the engine searches an index for the values of a list.
//!
//! ```sql
//! CREATE UNIQUE INDEX i ON document(id, tenant);
//! … WHERE tenant = ? AND id IN (?, ?)
//! … WHERE +(tenant = ?1) AND id IN (?2, ?3)
//! ```
//!
//! INDEXED BY rules out that search, so the other conditions are hidden from the engine instead.

use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use turso_parser::ast::{Expr, UnaryOperator};

use super::access_path::AccessPath;
use super::query::{Query, Test};
use crate::access_paths::narrow_index::column_name;
use crate::conditions::{conjuncts, in_operand, set_conjuncts};

/// Returns the first column of `best`, if it has the only list of a query on one table, and begins no other path.
pub(super) fn listed_column(
    query: &Query<'_>,
    best: &AccessPath<'_>,
    paths: &[AccessPath<'_>],
) -> Option<String> {
    let [table] = query.tables.as_slice() else {
        return None;
    };
    let first = best.index?.columns.first()?;
    let terms = table.filters.terms.iter();
    let lists = terms.filter(|it| matches!(it.test, Test::List(_)));
    let mut written = table.filters.written.iter();
    let is_certain = best.starts_with_list
        && lists.count() == 1
        && written.any(|it| is_list_of(it, &first.name))
        && paths.iter().filter(|it| it.begins_like(best)).count() == 1;
    is_certain.then(|| first.name.clone())
}

/// Leaves the list on a column as the only comparison by which the engine can search.
pub(super) fn search_list(condition: &mut Expr, column: &str) {
    let terms = conjuncts(condition).into_iter().map(|part| match part {
        Expr::Unary(UnaryOperator::Positive, list)
            if matches!(unwrapped(list), Expr::InList { .. }) && is_list_of(list, column) =>
        {
            unwrapped(list).clone()
        }
        Expr::Binary(..) | Expr::Between { .. } | Expr::IsNull(_) => {
            properties::not_indexed(part.clone())
        }
        _ => part.clone(),
    });
    let terms = terms.collect();
    set_conjuncts(condition, terms);
}

fn is_list_of(term: &Expr, column: &str) -> bool {
    let name = in_operand(unwrapped(term)).and_then(column_name);
    name.is_some_and(|name| name.eq_ignore_ascii_case(column))
}
