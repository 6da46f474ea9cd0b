//! The keys by which the rows of a table can be found, and their statistics.

use std::collections::HashSet;

use limbo_core::schema::{Index, Schema, Table};
use turso_parser::ast::Expr;

use crate::ast::properties::MAIN;
use crate::ast::scope::{Scope, is_rowid};
use crate::ast::visit::{self, Descend, Result, Visitor};

/// The canonical name of the rowid, whatever the statement calls it.
const ROWID: &str = "";

/// The rowid, or the leading columns of an index.
pub(super) struct Key {
    /// `None` for the rowid.
    pub(super) index: Option<String>,
    pub(super) columns: Vec<String>,
    pub(super) is_unique: bool,
    /// The average number of rows that agree in the first column, the first two, and so on. Empty without statistics.
    pub(super) rows_per_value: Vec<f64>,
}

impl Key {
    /// Returns the column at a position. An index ends with the rowid.
    pub(super) fn column(&self, position: usize) -> &str {
        self.columns.get(position).map_or(ROWID, String::as_str)
    }
}

/// Returns the canonical name of a column.
pub(super) fn column_name(table: Option<&Table>, name: &str) -> String {
    let is_key = table.is_some_and(|table| match table.get_column_by_name(name) {
        Some((_, column)) => column.is_rowid_alias(),
        None => is_rowid(name),
    });
    if is_key { ROWID } else { name }.to_ascii_lowercase()
}

/// Returns the number of leading columns of an index that can serve comparisons with the table's columns.
fn usable(index: &Index, table: &Table) -> usize {
    let plain = index.columns.iter().take_while(|indexed| {
        let column = table.get_column_by_name(&indexed.name);
        index.where_clause.is_none()
            && indexed.expr.is_none()
            && column.is_some_and(|(_, column)| column.collation() == indexed.collation)
    });
    plain.count()
}

pub(super) fn of(table: &Table, schema: &Schema) -> Vec<Key> {
    let statistics = schema.analyze_stats.table_stats(MAIN, table.get_name());
    let indexes = schema.get_indices(MAIN, table.get_name()).map(|index| {
        let usable = usable(index, table);
        let columns = index.columns.iter().take(usable);
        let measured = statistics.and_then(|it| it.index_stats.get(&index.name));
        let measured = measured
            .iter()
            .flat_map(|it| &it.avg_rows_per_distinct_prefix);
        Key {
            index: Some(index.name.clone()),
            columns: columns
                .map(|column| column_name(Some(table), &column.name))
                .collect(),
            is_unique: index.unique && usable == index.columns.len(),
            rows_per_value: measured.copied().map(as_estimate).collect(),
        }
    });
    let rowid = Key {
        index: None,
        columns: vec![ROWID.to_owned()],
        is_unique: true,
        rows_per_value: Vec::new(),
    };
    let indexes = indexes.filter(|key| !key.columns.is_empty());
    std::iter::once(rowid).chain(indexes).collect()
}

/// Returns the number of rows that ANALYZE has counted.
pub(super) fn row_count(table: &Table, schema: &Schema) -> Option<f64> {
    let statistics = schema.analyze_stats.table_stats(MAIN, table.get_name())?;
    // The count of a partial index may have been taken for that of the table.
    let indexed = statistics.index_stats.values().map(|it| it.total_rows);
    let count = indexed.fold(statistics.row_count, Option::max)?;
    Some(as_estimate(count))
}

fn as_estimate(rows: u64) -> f64 {
    f64::from(u32::try_from(rows).unwrap_or(u32::MAX).max(1))
}

/// Returns the columns for which a condition may allow an index that is no [`Key`]: those in the WHERE of a partial
/// index, and those in indexed expressions.
pub(super) fn special_columns(table: &Table, schema: &Schema) -> Result<HashSet<String>> {
    let mut names = Columns::default();
    for index in schema.get_indices(MAIN, table.get_name()) {
        let keys = index.columns.iter().filter_map(|it| it.expr.as_deref());
        for expr in keys.chain(index.where_clause.as_deref()) {
            visit::expr(&mut expr.clone(), &Scope::of(schema), &mut names)?;
        }
    }
    Ok(names.found)
}

/// Returns the columns of a table that an expression refers to.
pub(super) fn columns_in(expr: &Expr, table: &str, schema: &Schema) -> Result<HashSet<String>> {
    let mut names = Columns {
        table: Some(table),
        found: HashSet::new(),
    };
    visit::expr(&mut expr.clone(), &Scope::of(schema), &mut names)?;
    Ok(names.found)
}

/// Collects column names in lower case, optionally of one table.
#[derive(Default)]
struct Columns<'t> {
    table: Option<&'t str>,
    found: HashSet<String>,
}

impl Visitor for Columns<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        match &*expr {
            Expr::Qualified(table, _) if self.table.is_some_and(|it| it != table.as_str()) => {}
            Expr::Id(name) | Expr::Name(name) | Expr::Qualified(_, name) => {
                self.found.insert(name.as_str().to_ascii_lowercase());
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }
}
