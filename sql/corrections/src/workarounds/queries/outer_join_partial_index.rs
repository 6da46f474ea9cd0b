//! The ON of an outer join does not select a partial index of a table whose rows the join preserves.
//!
//! ```sql
//! CREATE INDEX i ON b(x) WHERE gone IS NULL;
//! SELECT * FROM a JOIN b USING (x) LEFT JOIN c ON c.b = b.id AND b.gone IS NULL
//! SELECT * FROM a JOIN b USING (x) LEFT JOIN c ON c.b = b.id AND +(b.gone IS NULL)
//! ```
//!
//! For any inner table but the first, the engine takes every ON for a filter, and then misses the rows that the index
//! lacks. It recognizes the condition of an index only in the same spelling.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::properties::{self, is_left, is_right};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::ast::{chains, from_clause};
use turso_parser::ast::{Expr, FromClause, JoinConstraint, Operator, SelectTable, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if let Some((from, outer)) = from_clause::of_update(stmt, scope) {
        rewrite_joins(from, &outer)?;
    }
    visit::selects_done(stmt, scope, Mode::NAMES, |select, outer| {
        let around = Scope::for_query(select, outer);
        from_clause::froms(select).try_for_each(|from| rewrite_joins(from, &around))
    })
}

fn rewrite_joins(from: &mut FromClause, outer: &Scope<'_>) -> Result {
    let scope = Scope::for_from(Some(from), outer);
    for (table, _) in properties::tables(from) {
        if let SelectTable::Sub(group, _) = table {
            rewrite_joins(group, outer)?;
        }
    }
    for join in &mut from.joins {
        let is_outer = is_left(join.operator) || is_right(join.operator);
        let (Some(JoinConstraint::On(on)), true) = (&mut join.constraint, is_outer) else {
            continue;
        };
        let filtered = properties::called(&join.table).filter(|_| !is_right(join.operator));
        let mut terms = chains::terms((**on).clone(), Operator::And);
        let mut is_changed = false;
        for term in &mut terms {
            let (names, has_partial_index) = tables_of(term, &scope)?;
            if let ([only], true) = (names.as_slice(), has_partial_index)
                && filtered.is_none_or(|it| !it.as_str().eq_ignore_ascii_case(only))
            {
                *term = properties::not_indexed(std::mem::take(term));
                is_changed = true;
            }
        }
        if is_changed && let Some(condition) = chains::chain(terms, Operator::And) {
            **on = condition;
        }
    }
    Ok(())
}

/// Returns the tables that a condition reads outside of its subqueries, which the condition of an index cannot have,
/// and whether one of them has a partial index.
fn tables_of(condition: &mut Expr, scope: &Scope<'_>) -> Result<(Vec<String>, bool)> {
    let (mut names, mut has_partial_index) = (Vec::new(), false);
    visit::exprs(condition, scope, Mode::NAMES, |expr, scope| {
        if let Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } = expr {
            return Ok(Descend::No);
        }
        if let Some(source) = scope.column(expr).map(|it| it.source)
            && !names.contains(&source.name)
        {
            names.push(source.name.clone());
            let tables = source.table().into_iter();
            let mut indexes = tables.flat_map(|it| scope.schema.get_indices(MAIN, it.get_name()));
            has_partial_index |= indexes.any(|it| it.where_clause.is_some());
        }
        Ok(Descend::Yes)
    })?;
    Ok((names, has_partial_index))
}
