//! A column keeps its table, and the type that the schema declares for it, through views, subqueries and WITH.
//!
//! ```sql
//! SELECT at FROM (SELECT at FROM t)   -- DATETIME, as in the table
//! ```
//!
//! Drivers make a time or a truth value of what is declared so. A column that is more than a column has no declared type, but a
//! query in brackets has that of its column. The engine knows the types of columns that come straight from a table.

use turso_parser::ast::Stmt;

use crate::ast::scope::Scope;

/// A column of a table in the schema, as a result has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ColumnOrigin {
    /// Its table.
    pub(crate) table: String,
    /// Its type, if one is declared.
    pub(crate) declared: Option<String>,
}

/// Which columns of the schema a query's result shows.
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
