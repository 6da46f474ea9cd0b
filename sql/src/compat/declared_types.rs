//! Declared types: a result column keeps its table and declared type through views, subqueries and WITH.
//!
//! ```sql
//! SELECT at FROM (SELECT at FROM t)   -- DATETIME, as in the table
//! ```
//!
//! Drivers convert values to timestamps or booleans based on the declared type. An expression has no declared type,
//! except that a scalar subquery has the type of its column. The engine knows only the types of columns that come
//! directly from a table.

use turso_parser::ast::Stmt;

use crate::ast::scope::Scope;

/// The table column that a result column comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ColumnOrigin {
    /// The name of the table.
    pub(crate) table: String,
    /// The declared type, if any.
    pub(crate) declared: Option<String>,
}

/// Returns the origin of each result column of a query.
pub(crate) fn types(stmt: &Stmt, scope: &Scope<'_>) -> Option<Vec<Option<ColumnOrigin>>> {
    let Stmt::Select(select) = stmt else {
        return None;
    };
    let outputs = scope.outputs(select);
    let shown = outputs.iter().map(|output| {
        let origin = output.origin.as_ref()?;
        Some(ColumnOrigin {
            table: origin.table.get_name().to_owned(),
            declared: origin.declared().map(str::to_owned),
        })
    });
    Some(shown.collect())
}
