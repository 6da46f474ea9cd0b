//! REAL columns of compound queries: an integer that is read from such a column becomes a real number.
//!
//! ```sql
//! SELECT price FROM (SELECT price FROM t UNION ALL SELECT 0)     -- price REAL
//! SELECT price FROM (SELECT coalesce(CAST(CASE typeof(price) WHEN 'integer' THEN price END AS REAL), price) AS price
//!                    FROM (SELECT price FROM t UNION ALL SELECT 0))
//! ```
//!
//! The engine returns the integer, so that `price / 2` would be an integer division. The `coalesce()` is one that
//! [keeps the affinity](ferrolite_sql_syntax::ast::scope::affinity::with_affinity). The rule applies where all versions of SQLite
//! agree: the first arm returns a REAL column, and no other arm may return text.

use ferrolite_sql_syntax::ast::from_clause::{self, update_from};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::nesting::nest_with;
use ferrolite_sql_syntax::edits::real_columns::{as_real, mixed_columns};
use turso_parser::ast::{FromClause, Select, SelectTable, Stmt, With};

use crate::compat::queries::compound_subquery::is_compound;

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    each_table(stmt, outer, |query, scope| {
        if is_compound(query) {
            convert(query, scope);
        }
    })
}

type Convert = fn(&mut Select, &Scope<'_>);

/// Calls `convert` for each subquery in FROM, and each common table expression that is not recursive.
pub(super) fn each_table(stmt: &mut Stmt, outer: &Scope<'_>, convert: Convert) -> Result {
    visit::selects_done(stmt, outer, Mode::NAMES, |query, outer| {
        let mut scope = Scope::within(outer);
        if let Some(with) = &mut query.with {
            in_with(with, &mut scope, convert)?;
        }
        from_clause::froms(query).for_each(|from| in_from(from, &scope, convert));
        Ok(())
    })?;
    let mut scope = Scope::within(outer);
    if let Some(Some(with)) = properties::with_of(stmt) {
        in_with(with, &mut scope, convert)?;
    }
    if let Some(from) = update_from(stmt) {
        in_from(from, &scope, convert);
    }
    Ok(())
}

/// Rewrites the common table expressions that are not recursive, and adds all of them to `scope`.
fn in_with(with: &mut With, scope: &mut Scope<'_>, convert: Convert) -> Result {
    scope.define(with);
    for table in &mut with.ctes {
        if TableReferences::within(&mut table.select, scope.schema)?.of(&table.tbl_name) == 0 {
            convert(&mut table.select, scope);
        }
    }
    Ok(())
}

fn in_from(from: &mut FromClause, scope: &Scope<'_>, convert: Convert) {
    from_clause::tables(from, &mut |table| {
        if let SelectTable::Select { select, .. } = table {
            convert(select, scope);
        }
    });
}

fn convert(query: &mut Select, scope: &Scope<'_>) {
    let mixed = mixed_columns(&scope.arms(query));
    if !mixed.is_empty() {
        nest_with(query, scope, |at, column| match mixed.contains(&at) {
            true => as_real(column),
            false => column,
        });
    }
}
