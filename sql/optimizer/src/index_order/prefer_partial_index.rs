//! Index selection: prefers a partial index that ANALYZE has found small to an index that provides the order.
//!
//! ```sql
//! CREATE INDEX waiting ON job(tenant, made) WHERE state = 'new';
//! SELECT * FROM job WHERE tenant = ? AND state = 'new' ORDER BY id
//! SELECT * FROM job WHERE tenant = ? AND state = 'new' ORDER BY +id
//! ```
//!
//! The engine overrates the cost of sorting. INDEXED BY would fail if it could not prove that the partial index has all
//! rows, so a unary `+` keeps the other index from providing the order. The rule applies to a single table.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::scope::{Scope, aliased_in};
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, Select, UnaryOperator};

use super::access_path::AccessPath;
use super::join_order_for_limit::MAX_EXCESS;
use super::query::{Clauses, Query};
use crate::access_paths::statistics;

pub(crate) fn rewrite(select: &mut Select, outer: &Scope<'_>) -> Result {
    if should_sort(select, outer) == Some(true)
        && let Some(first) = select.order_by.first_mut()
    {
        *first.expr = Expr::Unary(UnaryOperator::Positive, first.expr.clone());
    }
    Ok(())
}

fn should_sort(select: &Select, outer: &Scope<'_>) -> Option<bool> {
    let one = &select.body.select;
    let clauses = Clauses::of(one, &select.order_by).filter(|it| it.condition.is_some())?;
    let ((table, None), None) = (clauses::only_table(clauses.from)?, clauses::group_by(one)) else {
        return None;
    };
    // After a `+`, a name would refer to a column rather than an alias.
    let is_column = match &*select.order_by.first()?.expr {
        Expr::Id(name) => aliased_in(clauses.columns, name.as_str()).is_none(),
        term => matches!(term, Expr::Qualified(..)),
    };
    let mut indexes = outer.schema.get_indices(MAIN, table.name.as_str());
    let is_alone = select.body.compounds.is_empty();
    if !is_column || !is_alone || !indexes.any(|it| it.where_clause.is_some()) {
        return None;
    }
    let around = Scope::for_query(select, outer);
    let scope = Scope::for_from(Some(clauses.from), &around);
    is_partial_index_better(&clauses.analyse(&scope)?)
}

/// Returns `None` unless there is both a measured partial index and a path that provides the order.
fn is_partial_index_better(query: &Query<'_>) -> Option<bool> {
    let paths = query.paths(0, &query.tables.first()?.filters, |_| true);
    let least = |accepts: &dyn Fn(&AccessPath<'_>) -> bool| {
        let accepted = paths.iter().filter(|it| accepts(it));
        accepted.map(|it| it.fraction).reduce(f64::min)
    };
    let partial = least(&|path| {
        let index = path.index.filter(|it| it.where_clause.is_some());
        index.is_some_and(|it| statistics::entries(it, query.schema).is_some())
    })?;
    let ordered = least(&|path| path.order(&query.keys, query.key_count).is_some())?;
    Some(partial * MAX_EXCESS < ordered)
}
