//! When subqueries and expressions run: never before their rows are current, and never before their guards.

pub(crate) mod first_use;
pub(crate) mod grouped_branches;
pub(crate) mod guard_terms;
mod hash_joins;
pub(crate) mod partial_index_keys;
pub mod safe_plan;
mod terms;

use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use turso_parser::ast::{Expr, FromClause, Stmt};

use super::changed_table::{cte_scope, row_scope};

/// Edits the FROM and the WHERE of a query, an UPDATE or a DELETE. The scope has their tables.
type Edit = fn(Option<&mut FromClause>, &mut Option<Box<Expr>>, &Scope<'_>) -> Result;

/// Applies an edit to a statement and to each of its queries, from the inside out.
fn each_filter(stmt: &mut Stmt, outer: &Scope<'_>, edit: Edit) -> Result {
    visit::selects_done(stmt, outer, Mode::NAMES, |select, outer| {
        let around = Scope::for_query(select, outer);
        for (_, from, where_clause) in from_clause::arms(select) {
            let scope = Scope::for_from(Some(from), &around);
            edit(Some(from), where_clause, &scope)?;
        }
        Ok(())
    })?;
    if !matches!(stmt, Stmt::Update(_) | Stmt::Delete { .. }) {
        return Ok(());
    }
    let outside = cte_scope(stmt, outer);
    let mut scope = row_scope(stmt, &outside);
    match stmt {
        Stmt::Update(update) => {
            update.from.iter().for_each(|from| scope.add_from(from));
            edit(update.from.as_mut(), &mut update.where_clause, &scope)
        }
        Stmt::Delete { where_clause, .. } => edit(None, where_clause, &scope),
        _ => Ok(()),
    }
}
