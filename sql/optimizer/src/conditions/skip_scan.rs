//! Skip-scan: an index serves a condition on its second column if ANALYZE has found few values in its first.
//!
//! ```sql
//! SELECT * FROM reading WHERE at = 500
//! SELECT * FROM reading INDEXED BY reading_sensor_at WHERE at = 500
//! ```
//!
//! The scan of that index then [skips](super::seek_past_rejected_rows) to the matching rows of each value. The rule
//! applies to a single table, and only if no other search is possible. Under a LIMIT it needs an equality, because a
//! scan in the required order may find the first rows of a range sooner.

use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::Index;
use turso_parser::ast::{Indexed, Name};

use super::single_table::SingleTable;
use crate::access_paths::statistics;

pub(crate) fn choose(table: &SingleTable<'_>) -> Result<Option<Indexed>> {
    let has_few_values = |index: &Index| {
        let rows = statistics::rows_per_value(index, table.scope.schema).next();
        rows.is_some_and(|rows| rows >= statistics::MIN_SKIPPED_ROWS)
    };
    if !table
        .indexes()
        .any(|it| it.columns.len() > 1 && has_few_values(it))
    {
        return Ok(None);
    }
    let constraints = table.constraints()?.unwrap_or_default();
    if constraints.iter().any(|it| table.leads_index(&it.column)) {
        return Ok(None);
    }
    let usable = constraints
        .iter()
        .filter(|it| it.is_equality() || !table.has_limit);
    let index = usable
        .flat_map(|it| it.indexes(1, table.scope))
        .find(|it| has_few_values(it));
    Ok(index.map(|it| Indexed::IndexedBy(Name::exact(it.name.clone()))))
}
