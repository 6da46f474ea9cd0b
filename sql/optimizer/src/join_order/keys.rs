//! The keys by which the rows of a table can be found, and their statistics.

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::is_rowid;
use ferrolite_sql_syntax::ast::tables::keys_of;
use limbo_core::schema::{EXPR_INDEX_SENTINEL, IndexColumn, Schema, Table};
use turso_parser::ast::{Expr, Literal, Operator};

use super::terms::{Filter, Term};
use crate::access_paths::{narrow_index, statistics};
use crate::conditions::conjuncts_of;

/// The canonical name of the rowid, whatever the statement calls it.
const ROWID: &str = "";

/// The rowid, or an index.
pub(super) struct Key {
    /// `None` for the rowid.
    pub(super) index: Option<String>,
    /// The [canonical names](operand_name) of its columns.
    pub(super) columns: Vec<String>,
    /// The WHERE of a partial index.
    pub(super) predicate: Option<Expr>,
    /// The number of entries according to the statistics.
    pub(super) entries: Option<f64>,
    /// The estimated [width](narrow_index::width) of an entry.
    pub(super) width: u32,
    pub(super) is_unique: bool,
    /// The average number of rows that agree in the first column, the first two, and so on. Empty without statistics.
    pub(super) rows_per_value: Vec<f64>,
}

impl Key {
    /// Returns the column at a position. An index ends with the rowid.
    pub(super) fn column(&self, position: usize) -> &str {
        self.columns.get(position).map_or(ROWID, String::as_str)
    }

    /// Whether the key appears to have all rows that meet these conditions. The engine decides whether it does.
    pub(super) fn is_complete(&self, filters: &[Filter], terms: &[Term]) -> bool {
        let parts = conjuncts_of(self.predicate.as_ref());
        let is_compared = |operand: &Expr| {
            let mut terms = terms.iter().filter(|term| !term.finds_null());
            matches!(operand, Expr::Id(name) if terms.any(|it| it.column.eq_ignore_ascii_case(name.as_str())))
        };
        parts.into_iter().all(|part| {
            filters.iter().any(|it| is_same(&it.condition, part))
                || match part {
                    Expr::NotNull(operand) => is_compared(operand),
                    Expr::Binary(operand, Operator::IsNot, null) => {
                        **null == Expr::Literal(Literal::Null) && is_compared(operand)
                    }
                    _ => false,
                }
        })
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

/// Returns the canonical name of a column or an indexed expression. It includes the collation by which the operand is
/// compared, unless that is its own.
pub(super) fn operand_name(
    table: Option<&Table>,
    operand: &Expr,
    collation: Option<&str>,
    schema: &Schema,
) -> Option<String> {
    match operand {
        Expr::Qualified(_, column) => Some(collated_name(table, column.as_str(), collation)),
        _ => {
            let mut keys = keys_of(table?.get_name(), schema);
            let key = keys.find(|key| is_same(properties::without_collation(key), operand))?;
            Some(with_collation(
                format!("({key})"),
                CollationSeq::Binary,
                collation,
            ))
        }
    }
}

fn collated_name(table: Option<&Table>, name: &str, collation: Option<&str>) -> String {
    let column = table.and_then(|table| table.get_column_by_name(name));
    let own = column.map_or(CollationSeq::Binary, |(_, column)| column.collation());
    with_collation(column_name(table, name), own, collation)
}

fn with_collation(name: String, own: CollationSeq, collation: Option<&str>) -> String {
    match collation.filter(|it| name != ROWID && !it.eq_ignore_ascii_case(&own.name())) {
        Some(other) => format!("{name} COLLATE {}", other.to_ascii_lowercase()),
        None => name,
    }
}

fn key_name(table: &Table, column: &IndexColumn, schema: &Schema) -> Option<String> {
    let collation = column.collation.name();
    match &column.expr {
        Some(expr) if column.pos_in_table == EXPR_INDEX_SENTINEL => {
            let operand = properties::without_collation(expr);
            operand_name(Some(table), operand, Some(&collation), schema)
        }
        _ => Some(collated_name(Some(table), &column.name, Some(&collation))),
    }
}

pub(super) fn of(table: &Table, schema: &Schema) -> Vec<Key> {
    let indexes = schema
        .get_indices(MAIN, table.get_name())
        .filter_map(|index| {
            let columns = index.columns.iter().map(|it| key_name(table, it, schema));
            Some(Key {
                index: Some(index.name.clone()),
                columns: columns.collect::<Option<_>>()?,
                predicate: index.where_clause.as_deref().cloned(),
                entries: statistics::entries(index, schema),
                width: narrow_index::width(index, table),
                is_unique: index.unique,
                rows_per_value: statistics::rows_per_value(index, schema).collect(),
            })
        });
    let rowid = Key {
        index: None,
        columns: vec![ROWID.to_owned()],
        predicate: None,
        entries: None,
        width: 0,
        is_unique: true,
        rows_per_value: Vec::new(),
    };
    std::iter::once(rowid).chain(indexes).collect()
}
