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

use turso_parser::ast::{Expr, OneSelect, Select};

use super::query::{self, Query};
use crate::ast::properties;
use crate::ast::scope::Scope;
use crate::ast::visit::{Descend, Result, Visitor};
use crate::functions::{self, SORT_KEYS};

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
            && let Some(arguments) = query::analyse(select, outer, arguments)?
            && let OneSelect::Select { where_clause, .. } = &mut select.body.select
        {
            let marker = Box::new(functions::expr(SORT_KEYS, arguments));
            *where_clause = properties::both(where_clause.take(), Some(marker));
        }
        Ok(())
    }
}

/// Returns the arguments of the marker, if the engine may sort rows that an index returns partly in order.
fn arguments(query: &Query<'_>) -> Option<Vec<Expr>> {
    let first = query.keys.first().filter(|_| query.groups.is_empty())?;
    let table = query.tables.get(first.table).filter(|it| !it.is_left)?;
    let is_outermost = query.tables.len() == 1 || query.is_fixed && first.table == 0;
    let paths = query.paths(first.table, &table.filters, |term| {
        term.needs == 0 || !is_outermost
    });
    let narrowest = paths.iter().map(|it| it.fraction).fold(1.0, f64::min);
    let mut keys = 0;
    for path in paths.iter().filter(|path| !path.is_unique) {
        match path.order(&query.keys, query.key_count) {
            Some(order) if order.is_complete && is_outermost && path.fraction <= narrowest => {
                return None;
            }
            Some(order) if order.is_complete && is_outermost => {}
            Some(order) if path.equal > 0 || !first.has_plus => keys = keys.max(order.keys),
            Some(_) | None => {}
        }
    }
    let keys = query.keys.iter().take(keys.min(MAX_KEYS));
    let arguments = std::iter::once(first).chain(keys);
    let arguments: Vec<_> = arguments.map(|key| key.expr.clone()).collect();
    (arguments.len() > 1).then_some(arguments)
}
