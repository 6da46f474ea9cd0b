//! The rows of a RIGHT or FULL JOIN are not the input of a later hash join in a query with WHERE.
//!
//! ```sql
//! SELECT * FROM a RIGHT JOIN b USING (x) JOIN c USING (y) JOIN d USING (z) WHERE a.n IS NOT d.n
//! SELECT * FROM a RIGHT JOIN b USING (x) JOIN c USING (y) JOIN d USING (z) WHERE a.n IS NOT d.n AND (SELECT c.y IS c.y)
//! ```
//!
//! The engine materializes the first tables as that input, and then panics at a condition on one of them, because it
//! misses the loop of the right table. It uses no hash join for a table that a correlated subquery reads.

use ferrolite_sql_syntax::ast::properties::{self, has_right, is_right};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Result, Visitor};
use ferrolite_sql_syntax::edits::hash_joins::reading;
use turso_parser::ast::{OneSelect, Select, SelectTable};

pub(crate) struct RightJoinHashInput;

impl Visitor for RightJoinHashInput {
    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(select, outer);
        for member in properties::members(select) {
            let OneSelect::Select {
                from: Some(from),
                where_clause: condition @ Some(_),
                ..
            } = member
            else {
                continue;
            };
            let Some((_, joins)) = from.joins.split_last().filter(|_| has_right(from)) else {
                continue;
            };
            let mut scope = Scope::within(&around);
            scope.add_from(from);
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
    }
}
