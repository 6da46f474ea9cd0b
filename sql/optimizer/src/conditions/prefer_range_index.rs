//! Index selection: prefers the search of a range to a scan that only covers the query or provides its order.
//!
//! ```sql
//! SELECT author FROM post WHERE id < 4
//! SELECT author FROM post NOT INDEXED WHERE id < 4
//!
//! SELECT * FROM post WHERE made BETWEEN ? AND ? ORDER BY id
//! SELECT * FROM post INDEXED BY post_made WHERE made BETWEEN ?1 AND ?2 ORDER BY id
//! ```
//!
//! The engine assumes that a range with one bound has 40 % of the rows, so it rather scans a narrow covering index. It
//! also overrates the cost of sorting a range. As in SQLite, an index that provides the order is preferred to a range
//! with one bound, but not to one with two. The rule applies to a single table, and only where the engine has such an
//! alternative.

use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Indexed, Name};

use super::single_table::{Constraint, SingleTable};

pub(crate) fn choose(table: &SingleTable<'_>) -> Result<Option<Indexed>> {
    if table.indexes().next().is_none() {
        return Ok(None);
    }
    let mut ranges = table.constraints()?.unwrap_or_default();
    ranges.retain(|it| it.column.is_rowid() || it.indexes(0, table.scope).next().is_some());
    let is_closed = |range: &Constraint<'_>| {
        let bounds = ranges
            .iter()
            .filter(|it| it.column.column == range.column.column);
        bounds.clone().any(|it| it.has_lower_bound) && bounds.clone().any(|it| it.has_upper_bound)
    };
    let sorted = table.first_sorted().filter(|it| table.leads_index(it));
    let is_sorted = |range: &Constraint<'_>| {
        sorted
            .as_ref()
            .is_some_and(|it| it.column == range.column.column)
    };
    let Some(best) = ranges
        .iter()
        .max_by_key(|it| (is_closed(it), it.column.is_rowid()))
    else {
        return Ok(None);
    };
    // The engine chooses a range that also provides the order.
    if ranges
        .iter()
        .any(|it| is_sorted(it) && is_closed(it) == is_closed(best))
        || sorted.is_some() && !is_closed(best)
    {
        return Ok(None);
    }
    let covers = table.covering()?;
    let is_searched = |name: &str| {
        ranges
            .iter()
            .any(|it| it.indexes(0, table.scope).any(|it| it.name == name))
    };
    let covering = table
        .indexes()
        .filter(|it| it.where_clause.is_none() && covers(it));
    let (searched, scanned): (Vec<_>, Vec<_>) = covering.partition(|it| is_searched(&it.name));
    if sorted.is_none() && (scanned.is_empty() || !searched.is_empty()) {
        return Ok(None);
    }
    if best.column.is_rowid() {
        return Ok(Some(Indexed::NotIndexed));
    }
    let index = best
        .indexes(0, table.scope)
        .min_by_key(|it| (!covers(it), it.columns.len()));
    Ok(index.map(|it| Indexed::IndexedBy(Name::exact(it.name.clone()))))
}
