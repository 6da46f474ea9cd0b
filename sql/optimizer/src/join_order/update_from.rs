//! A subquery in the FROM of an UPDATE gets the conditions that it would [get in a query](crate::push_down_predicates).
//!
//! ```sql
//! UPDATE book SET loans = g.n FROM (SELECT book, count(*) AS n FROM loan GROUP BY book) AS g WHERE g.book = id AND id = 3
//! UPDATE book SET loans = g.n FROM (SELECT book, count(*) AS n FROM loan WHERE book = 3 GROUP BY book) AS g WHERE …
//! ```

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Result};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{As, JoinOperator, Select, SelectTable, Stmt, Update};

use super::as_source;
use crate::affinity::Tables;
use crate::push_down_predicates::PushDown;
use crate::qualify_names;

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(stmt, Stmt::Update(Update { from: Some(_), .. }))
}

/// Replaces each subquery of FROM into which the equivalent query pushes a condition.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let Stmt::Update(update) = stmt else {
        return Ok(());
    };
    let Some(mut query) = query_of(update) else {
        return Ok(());
    };
    // A common table expression that remains may have got another name.
    let has_with = |query: &Stmt| matches!(query, Stmt::Select(Select { with: Some(_), .. }));
    if qualify_names::name(&mut query, scope).is_err()
        || has_with(&query)
        || !tables_of(&mut query).any(|it| matches!(it, SelectTable::Select { .. }))
    {
        return Ok(());
    }
    let mut restricted = query.clone();
    let tables = Tables::of(&mut restricted, scope.schema)?;
    let mut push = PushDown::new(&tables, scope.schema, None);
    visit::statement(&mut restricted, scope, &mut push)?;
    let written = update.from.iter_mut().flat_map(properties::tables);
    let versions = tables_of(&mut query).zip(tables_of(&mut restricted));
    for ((written, _), (before, after)) in written.zip(versions) {
        if before != after
            && let SelectTable::Select {
                alias,
                lateral: false,
                ..
            } = after
        {
            *alias = properties::called(written).cloned().map(As::As);
            std::mem::swap(written, after);
        }
    }
    Ok(())
}

/// Returns a query with the tables of FROM, followed by the changed table.
fn query_of(update: &Update) -> Option<Stmt> {
    let mut from = update.from.clone()?;
    if properties::has_nested_join(&from) {
        return None;
    }
    let target = as_source(&update.tbl_name, update.indexed.clone());
    from.joins.push(build::join(JoinOperator::Comma, target));
    let one = build::filtered(Vec::new(), Some(from), update.where_clause.clone());
    let mut query = properties::alone(one);
    query.with.clone_from(&update.with);
    Some(Stmt::Select(query))
}

fn tables_of(query: &mut Stmt) -> impl Iterator<Item = &mut SelectTable> {
    let from = match query {
        Stmt::Select(query) => from_clause::froms(query).next(),
        _ => None,
    };
    let tables = from.into_iter().flat_map(properties::tables);
    tables.map(|(table, _)| table)
}
