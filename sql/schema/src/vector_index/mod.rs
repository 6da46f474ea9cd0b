//! libSQL's vector indexes, with exact search.
//!
//! Such an index has no entries. It is [stored](text) as a partial index whose condition is false, so stock SQLite and
//! older releases accept the file, and DROP, REINDEX and ALTER TABLE need no special handling. It declares a metric for
//! [`vector_top_k`](top_k), which scans the table, and makes writes [check](checks) the column.

pub mod checks;
mod page_scan;
mod row_query;
pub mod text;
pub mod top_k;

use std::sync::Arc;

use ferrolite_search::vector::{ColumnType, Metric, index_metric};
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::virtual_tables::store::engine_error;
use ferrolite_sql_syntax::ast::tables::has_rowid;
use ferrolite_sql_text::literal::identifier;
use limbo_core::LimboError;
use limbo_core::schema::{BTreeTable, Column, Index};
use turso_parser::ast::{Expr, Literal, Operator};

use row_query::RowQuery;

/// The function in libSQL's syntax, and the first word of the marker in the stored condition.
const MARKER: &str = "libsql_vector_idx";

/// A validated vector index.
#[derive(Debug)]
struct VectorIndex {
    table: Arc<BTreeTable>,
    is_temporary: bool,
    column: Column,
    /// The column's position in a record; `None` for a generated column.
    field: Option<usize>,
    column_type: ColumnType,
    metric: Metric,
    /// The condition of a partial index.
    condition: Option<String>,
}

impl VectorIndex {
    /// Returns `None` for an ordinary index.
    fn of(index: &Index, table: &Arc<BTreeTable>, is_temporary: bool) -> Result<Option<Self>> {
        let (Some((options, condition)), [key]) = (marker(index), &*index.columns) else {
            return Ok(None);
        };
        let column = table.columns().get(key.pos_in_table);
        let column = column.ok_or_else(|| invalid(text::NOT_A_COLUMN))?;
        if !has_rowid(table) && table.primary_key_columns.len() != 1 {
            return Err(invalid(
                "unsupported for tables without ROWID and composite primary key",
            ));
        }
        let column_type = ColumnType::parse(&column.ty_str).map_err(engine_error)?;
        let metric = index_metric(options.split_whitespace()).map_err(engine_error)?;
        column_type.check_metric(metric).map_err(engine_error)?;
        Ok(Some(Self {
            table: Arc::clone(table),
            is_temporary,
            column: column.clone(),
            field: (!column.is_generated())
                .then(|| table.logical_to_physical_column(key.pos_in_table)),
            column_type,
            metric,
            condition: condition.map(Expr::to_string),
        }))
    }

    /// Returns a query for the keys and vectors of the indexed rows: all, or the one with a given rowid.
    fn query(&self, by_rowid: bool) -> Result<RowQuery> {
        let mut names = ["rowid", "_rowid_", "oid"].into_iter();
        let rowid = names.find(|name| self.table.get_column(name).is_none());
        let rowid = rowid.ok_or_else(|| invalid("the table's columns hide its rowid"))?;
        let key = match self.table.primary_key_columns.first() {
            Some((name, _)) if !has_rowid(&self.table) => identifier(name),
            _ => rowid.to_owned(),
        };
        let mut sql = format!(
            "SELECT {key}, {} FROM {}.{} WHERE {}",
            identifier(self.column.name.as_deref().unwrap_or_default()),
            if self.is_temporary { "temp" } else { "main" },
            identifier(&self.table.name),
            self.condition.as_deref().unwrap_or("1"),
        );
        if by_rowid {
            sql += &format!(" AND {rowid} = ?");
        }
        Ok(RowQuery::new(sql))
    }
}

/// Returns the options and the client's condition, if this is a vector index.
fn marker(index: &Index) -> Option<(&str, Option<&Expr>)> {
    fn options(expr: &Expr) -> Option<&str> {
        let Expr::Binary(left, Operator::And, right) = expr else {
            return None;
        };
        match (&**left, &**right) {
            (Expr::Literal(Literal::Numeric(zero)), Expr::Literal(Literal::String(text)))
                if zero == "0" =>
            {
                text.trim_matches('\'').strip_prefix(MARKER)
            }
            _ => None,
        }
    }
    match index.where_clause.as_deref()? {
        Expr::Binary(left, Operator::And, right) if matches!(**right, Expr::Parenthesized(_)) => {
            Some((options(left)?, Some(right)))
        }
        whole => Some((options(whole)?, None)),
    }
}

fn invalid(reason: &str) -> LimboError {
    LimboError::ExtensionError(format!("vector index: {reason}"))
}
