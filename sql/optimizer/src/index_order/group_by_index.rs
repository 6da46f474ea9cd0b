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

use super::join_order_for_limit::ordered_path;
use super::query::{self, Key, Query};

pub(crate) fn rewrite(select: &mut Select, outer: &Scope<'_>) -> Result {
    if select.order_by.is_empty()
        && clauses::group_by(&select.body.select).is_some_and(|it| it.exprs.len() > 1)
        && let Some(positions) = query::analyse_terms(select, outer, positions)?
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
    let has_index = |keys: &[Key<'_>]| {
        ordered_path(query, keys, keys.len()).is_some_and(|(_, order)| order.is_complete)
    };
    if has_index(&written) {
        return None;
    }
    let table = written.first()?.table;
    let paths = query.paths(table, &query.tables.get(table)?.filters, |_| false);
    paths.iter().find_map(|path| {
        let mut terms: Vec<_> = written.iter().copied().enumerate().collect();
        terms.sort_by_key(|(_, key)| path.position(key));
        let (positions, keys): (Vec<usize>, Vec<Key<'_>>) = terms.into_iter().unzip();
        has_index(&keys).then_some(positions)
    })
}
