//! Join elimination: removes a LEFT JOIN that matches at most one row and whose columns are unused.
//!
//! ```sql
//! SELECT a.name FROM a LEFT JOIN kind AS k ON k.id = a.kind
//! SELECT a.name FROM a
//! ```
//!
//! Views often join tables that a query does not need. ON must compare a unique key of the table with a column of
//! another table, with the same affinity and BINARY collation, and must contain nothing else: an error in it would go
//! unnoticed. Names must be [qualified](super::qualify_names).

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, JoinConstraint, JoinedSelectTable, Select, SelectTable, Stmt};

use super::affinity::Tables;
use crate::conditions::own_side;

/// Returns the number of removed joins.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, tables: &Tables) -> Result<usize> {
    let mut done = 0;
    visit::selects_done(stmt, scope, Mode::SYNTAX, |select, _| {
        let froms = from_clause::froms(select).filter(|from| !properties::has_right(from));
        let joins = froms.flat_map(|from| &from.joins);
        let found = joins.filter_map(|join| found_by_key(join, tables, scope.schema));
        // From right to left: a table may be needed only by the next join.
        for called in found.collect::<Vec<_>>().iter().rev() {
            if references(select, called, scope)? == 1 {
                for from in from_clause::froms(select) {
                    from.joins.retain(|join| {
                        properties::called(&join.table).is_none_or(|name| name.as_str() != called)
                    });
                }
                done += 1;
            }
        }
        Ok(())
    })?;
    Ok(done)
}

/// Returns the name of a join's table if the join looks it up by a unique key.
fn found_by_key(join: &JoinedSelectTable, tables: &Tables, schema: &Schema) -> Option<String> {
    let (SelectTable::Table(_, _, None), Some(JoinConstraint::On(on)), true) = (
        &*join.table,
        &join.constraint,
        properties::is_left(join.operator),
    ) else {
        return None;
    };
    let called = properties::called(&join.table)?.as_str();
    let (key, other) = own_side(on, called)?;
    (tables.compare_equally(key, other) && tables.is_key(key, schema)).then(|| called.to_owned())
}

/// Counts the references to a table's columns in a query.
fn references(select: &mut Select, called: &str, scope: &Scope<'_>) -> Result<usize> {
    let mut count = 0;
    visit::all_exprs(select, scope, Mode::SYNTAX, |expr, _| {
        let is_it = matches!(expr, Expr::Qualified(table, _) if table.as_str() == called);
        count += usize::from(is_it);
    })?;
    Ok(count)
}
