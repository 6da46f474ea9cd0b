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
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, JoinConstraint, JoinedSelectTable, Select, SelectTable};

use super::affinity::Tables;

/// Removes such joins.
pub(crate) struct EliminateLeftJoin<'s> {
    schema: &'s Schema,
    tables: &'s Tables,
    /// The number of removed joins.
    pub(crate) done: usize,
}

impl<'s> EliminateLeftJoin<'s> {
    pub(crate) fn new(tables: &'s Tables, schema: &'s Schema) -> Self {
        Self {
            schema,
            tables,
            done: 0,
        }
    }

    /// Returns the name of a join's table if the join looks it up by a unique key.
    fn found_by_key(&self, join: &JoinedSelectTable) -> Option<String> {
        let (SelectTable::Table(_, _, None), Some(JoinConstraint::On(on)), true) = (
            &*join.table,
            &join.constraint,
            properties::is_left(join.operator),
        ) else {
            return None;
        };
        let called = properties::called(&join.table)?.as_str();
        let (one @ Expr::Qualified(left, _), other @ Expr::Qualified(right, _)) =
            properties::sides(on)?
        else {
            return None;
        };
        let key = match (left.as_str() == called, right.as_str() == called) {
            (true, false) => one,
            (false, true) => other,
            _ => return None,
        };
        (self.tables.compare_equally(one, other) && self.tables.is_key(key, self.schema))
            .then(|| called.to_owned())
    }
}

impl Visitor for EliminateLeftJoin<'_> {
    const NEEDS_NAMES: bool = false;

    fn select_done(&mut self, select: &mut Select, scope: &Scope<'_>) -> Result {
        let froms = from_clause::froms(select).filter(|from| !properties::has_right(from));
        let joins = froms.flat_map(|from| &from.joins);
        let found: Vec<String> = joins.filter_map(|join| self.found_by_key(join)).collect();
        // From right to left: a table may be needed only by the next join.
        for called in found.iter().rev() {
            let mut uses = Uses { called, count: 0 };
            visit::select(select, scope, &mut uses)?;
            if uses.count == 1 {
                for from in from_clause::froms(select) {
                    from.joins.retain(|join| {
                        properties::called(&join.table).is_none_or(|name| name.as_str() != called)
                    });
                }
                self.done += 1;
            }
        }
        Ok(())
    }
}

/// Counts the references to a table's columns in a query.
struct Uses<'c> {
    called: &'c str,
    count: usize,
}

impl Visitor for Uses<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        let is_it = matches!(expr, Expr::Qualified(table, _) if table.as_str() == self.called);
        self.count += usize::from(is_it);
        Ok(Descend::Yes)
    }
}
