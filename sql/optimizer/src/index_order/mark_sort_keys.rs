//! Sort key marker: names the leading sort keys that an index may provide, for the [partial sort](super::partial_sort).
//!
//! ```sql
//! SELECT name FROM book ORDER BY shelf, price LIMIT 5
//! SELECT name FROM book WHERE ferrolite_sort_keys(shelf, shelf) ORDER BY shelf, price LIMIT 5
//! ```
//!
//! A program does not show reliably which column a sort key is. The marker, which is always true, is evaluated in the
//! loop over its table, and its arguments are the leading sort keys. The first key is repeated in front of them, so that
//! the code of each key has a known beginning.

use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::SORT_KEYS;
use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use turso_parser::ast::{Expr, Select};

use super::query::{self, Query};

/// Further keys rarely end a scan earlier.
const MAX_KEYS: usize = 8;

pub(crate) struct MarkSortKeys;

impl Visitor for MarkSortKeys {
    /// The engine may merge the query of EXISTS into the enclosing one, which has other sort keys.
    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        Ok(match expr {
            Expr::Exists(_) => Descend::No,
            _ => Descend::Yes,
        })
    }

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if !select.order_by.is_empty()
            && let Some(markers) = query::analyse(select, outer, markers)?
        {
            for marker in markers {
                clauses::add_condition(&mut select.body.select, marker);
            }
        }
        Ok(())
    }
}

/// Returns a marker for the table of the first key, and one for the table of the next keys if that is an inner loop.
fn markers(query: &Query<'_>) -> Option<Vec<Expr>> {
    let first = query.keys.first().filter(|_| query.groups.is_empty())?;
    let marker = |count: usize| {
        let keys = std::iter::once(first).chain(query.keys.iter().take(count.min(MAX_KEYS)));
        functions::expr(SORT_KEYS, keys.map(|key| key.expr.clone()).collect())
    };
    let mut markers = vec![marker(provided(query, 0)?)];
    let next = query.keys.iter().position(|key| key.table != first.table);
    if let Some(next) = next.filter(|next| *next < MAX_KEYS)
        && let inner = query.keys.get(next)?.table
        && inner > first.table
        && (query.is_fixed || query.tables.get(inner)?.is_left)
        && let Some(count) = provided(query, next)
    {
        markers.push(marker(next + count));
    }
    Some(markers)
}

/// Returns how many keys from the one at `start` an index may provide, if the engine may sort the rows nevertheless.
fn provided(query: &Query<'_>, start: usize) -> Option<usize> {
    let keys = query.keys.get(start..)?;
    let first = keys.first()?;
    let table = query
        .tables
        .get(first.table)
        .filter(|it| !it.is_left || start > 0)?;
    let is_outermost = query.tables.len() == 1 || query.is_fixed && first.table == 0;
    let paths = query.paths(first.table, table.joined_by(), |term| {
        term.needs == 0 || !is_outermost
    });
    let narrowest = paths.iter().map(|it| it.fraction).fold(1.0, f64::min);
    let mut count = None;
    for path in paths.iter().filter(|path| !path.is_unique) {
        match path.order(keys, query.key_count - start) {
            Some(order) if order.is_complete && is_outermost && path.fraction <= narrowest => {
                return None;
            }
            Some(order) if order.is_complete && is_outermost => {}
            Some(order) if path.equal > 0 || start == 0 && !first.has_plus => {
                count = count.max(Some(order.keys));
            }
            Some(_) | None => {}
        }
    }
    count
}
