//! The row counts that the engine loads from `sqlite_stat1`.
//!
//! The engine assumes that 50 rows fit on a page. It scans a table of a few such pages, or builds an automatic index on
//! it, rather than seek a rowid, and no hint prevents that. Such a table is therefore reported as [`MIN_ROWS`] large.
//! The engine would also take the size of a partial index for that of its table.
//!
//! A table may have grown since ANALYZE. Its statistics must not make a scan, or a search by some columns of an index,
//! seem as cheap as the lookup of a unique key. The stored statistics do not change.

use ferrolite_sql_runtime::MAIN;
use limbo_core::schema::{Index, Schema};

/// The number of rows from which the engine prefers a seek, also for each value of an IN list.
const MIN_ROWS: u64 = 512;

/// The number of rows from which it prefers a single lookup in a unique index.
const MIN_TINY_ROWS: u64 = 4;

/// Returns the query to run instead of the one by which the engine loads the statistics. It adds a last row for each
/// table, which sets the row count. A proper prefix of an index has at least two rows per value.
pub fn adjusted_query(sql: &str) -> Option<String> {
    (sql == "SELECT tbl, idx, stat FROM sqlite_stat1").then(|| {
        format!(
            "SELECT tbl, idx, replace(replace(stat, ' 1 ', ' 2 '), ' 1 ', ' 2 ') FROM sqlite_stat1 UNION ALL \
             SELECT tbl, NULL, CAST(CASE WHEN size BETWEEN 51 AND {MIN_ROWS} THEN {MIN_ROWS} \
             ELSE max(size, {MIN_TINY_ROWS}) END AS TEXT) \
             FROM (SELECT tbl, max(CAST(stat AS INTEGER)) AS size FROM sqlite_stat1 GROUP BY tbl) WHERE size > 0"
        )
    })
}

/// Returns the number of rows of a table that ANALYZE has counted. Only an index tells that of a small table exactly.
pub(crate) fn row_count(table: &str, schema: &Schema) -> Option<f64> {
    let all = Some(&schema.analyze_stats).filter(|it| !it.tables.is_empty())?;
    let statistics = all.table_stats(MAIN, table)?;
    let indexes = schema.get_indices(MAIN, table);
    let complete = indexes.filter(|index| index.where_clause.is_none());
    let counts = complete.filter_map(|index| entries(index, schema));
    counts
        .reduce(f64::max)
        .or(statistics.row_count.map(as_estimate))
}

/// Returns the number of entries of an index that ANALYZE has counted.
pub(crate) fn entries(index: &Index, schema: &Schema) -> Option<f64> {
    let table = schema.analyze_stats.table_stats(MAIN, &index.table_name)?;
    table
        .index_stats
        .get(&index.name)?
        .total_rows
        .map(as_estimate)
}

/// Returns the average number of rows that agree in the first column of an index, the first two, and so on.
pub(crate) fn rows_per_value<'s>(
    index: &Index,
    schema: &'s Schema,
) -> impl Iterator<Item = f64> + use<'s> {
    let table = schema.analyze_stats.table_stats(MAIN, &index.table_name);
    let statistics = table
        .and_then(|it| it.index_stats.get(&index.name))
        .into_iter();
    let averages = statistics.flat_map(|it| &it.avg_rows_per_distinct_prefix);
    averages.copied().map(as_estimate)
}

/// Returns the average number of rows per value of an index's first column. Any complete index that begins with that
/// column tells, so the index itself may be newer than the statistics.
pub(crate) fn rows_per_first_value(index: &Index, schema: &Schema) -> Option<f64> {
    let first = |index: &Index| {
        let key = index.columns.first()?;
        let is_plain = key.expr.is_none() && index.where_clause.is_none();
        is_plain.then_some((key.pos_in_table, key.collation))
    };
    let own = first(index)?;
    let indexes = schema.get_indices(MAIN, &index.table_name);
    let mut alike = indexes.filter(|it| first(it) == Some(own));
    alike.find_map(|it| rows_per_value(it, schema).next())
}

fn as_estimate(rows: u64) -> f64 {
    f64::from(u32::try_from(rows).unwrap_or(u32::MAX).max(1))
}
