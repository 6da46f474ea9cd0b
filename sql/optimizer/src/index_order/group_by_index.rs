//! GROUP BY an index: without ORDER BY, the terms take the order of an index, so that LIMIT ends the query early.
//!
//! ```sql
//! SELECT count(*) FROM book GROUP BY added, shelf LIMIT 5    -- an index on (shelf, added)
//! SELECT count(*) FROM book GROUP BY shelf, added LIMIT 5
//! ```
//!
//! The groups then come in the order of that index, as in SQLite. The engine reorders the terms only to match ORDER BY.

use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::Select;

use crate::access_paths::plan::ends_early;
use crate::access_paths::query::{self, Key, Query};

pub(crate) fn rewrite(select: &mut Select, outer: &Scope<'_>) -> Result {
    if select.order_by.is_empty()
        && clauses::group_by(&select.body.select).is_some_and(|it| it.exprs.len() > 1)
        && let Some(positions) = query::analyse(select, outer, positions)
        && let Some(group_by) = clauses::group_by_mut(&mut select.body.select)
    {
        let terms = positions
            .iter()
            .filter_map(|at| group_by.exprs.get(*at).cloned());
        group_by.exprs = terms.collect();
    }
    Ok(())
}

/// Returns the written positions of the terms in their new order.
fn positions(query: &Query<'_>) -> Option<Vec<usize>> {
    let written: Vec<Key<'_>> = query.group_terms().collect::<Option<_>>()?;
    if !query.stops_early || ends_early(query, &written) {
        return None;
    }
    let table = query.tables.get(written.first()?.table)?;
    table.indexes.iter().find_map(|index| {
        let mut terms: Vec<_> = written.iter().copied().enumerate().collect();
        // The rowid follows the columns of an index.
        let position = |key: &Key<'_>| {
            index
                .columns
                .iter()
                .take_while(|it| table.operand(it) != key.operand)
                .count()
        };
        terms.sort_by_key(|(_, key)| position(key));
        let (positions, keys): (Vec<usize>, Vec<Key<'_>>) = terms.into_iter().unzip();
        ends_early(query, &keys).then_some(positions)
    })
}
