//! The rows of a RIGHT or FULL JOIN are not the input of a later hash join in a query with WHERE.
//!
//! ```sql
//! SELECT * FROM a RIGHT JOIN b USING (x) JOIN c USING (y) JOIN d USING (z) WHERE a.n IS NOT d.n
//! SELECT * FROM a RIGHT JOIN b USING (x) JOIN c USING (y) JOIN d USING (z) WHERE a.n IS NOT d.n AND (SELECT c.y IS c.y)
//! ```
//!
//! The engine materializes the first tables as that input, and then panics at a condition on one of them, because it
//! misses the loop of the right table. It uses no hash join for a table that a correlated subquery reads.

use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::properties::{self, has_right, is_right};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::hash_joins::reading;
use turso_parser::ast::{SelectTable, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects_done(stmt, scope, Mode::NAMES, |select, outer| {
        let around = Scope::for_query(select, outer);
        for (_, from, condition) in from_clause::arms(select) {
            let is_affected = condition.is_some() && has_right(from);
            let Some((_, joins)) = from.joins.split_last().filter(|_| is_affected) else {
                continue;
            };
            let scope = Scope::for_from(Some(from), &around);
            let mut follows = matches!(&*from.select, SelectTable::Sub(it, _) if has_right(it));
            for join in joins {
                if follows
                    && let Some(called) = properties::called(&join.table)
                    && let Some(source) = scope.candidates(Some(called.as_str())).next()
                    && let Some(read) = reading(source, &scope)
                {
                    *condition = properties::both(condition.take(), Some(Box::new(read)));
                }
                follows |= is_right(join.operator);
            }
        }
        Ok(())
    })
}
