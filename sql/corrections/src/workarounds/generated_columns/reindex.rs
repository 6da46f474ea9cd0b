//! REINDEX of a UNIQUE constraint on a generated column.
//!
//! ```sql
//! CREATE TABLE t(a, b AS (a * 2) UNIQUE);
//! REINDEX t;
//! ```
//!
//! The engine's description of such an index lacks the column's expression, so it would read the value from the record,
//! and panics. The description is completed to match that of CREATE UNIQUE INDEX.
//!
//! That is not possible for a temporary table. Its indexes cannot be outdated, so REINDEX leaves them as they are.

use std::sync::Arc;

use ferrolite_sql_functions::Collation;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use ferrolite_sql_syntax::parser;
use limbo_core::schema::{Index, Schema};
use turso_parser::ast::Stmt;

pub fn prepare(client: &SessionContext, stmt: &mut Stmt) -> Result {
    let Stmt::Reindex { name } = stmt else {
        return Ok(());
    };
    let database = name.as_ref().and_then(|name| name.namespace.as_ref());
    let is_main = database.is_some_and(|it| it.as_str().eq_ignore_ascii_case("main"));
    let temporary = client.temporary.schema().filter(|_| !is_main);
    for index in temporary.iter().flat_map(|schema| completed(schema)) {
        let name = name.as_ref().map(|name| name.name.as_str());
        let Some(name) = name.filter(|name| Collation::named(name).is_none()) else {
            return refuse(format!(
                "REINDEX of several tables is not supported while the temporary table {} has a UNIQUE generated \
                 column; name each table",
                index.table_name
            ));
        };
        if name.eq_ignore_ascii_case(&index.name) || name.eq_ignore_ascii_case(&index.table_name) {
            if let Some(nothing) = parser::definition("SELECT 1 WHERE FALSE") {
                *stmt = nothing;
            }
            return Ok(());
        }
    }
    let indexes = completed(&client.connection.current_schema());
    if indexes.is_empty() {
        return Ok(());
    }
    client.connection.with_schema_mut(|schema| {
        for index in indexes {
            let mut kept = schema.indexes_mut(MAIN);
            if let Some(kept) = kept.find(|kept| kept.name == index.name) {
                *kept = Arc::new(index);
            }
        }
    })
}

/// Returns the indexes whose description lacks the expression of a generated column, with that expression.
fn completed(schema: &Schema) -> Vec<Index> {
    let completed = schema.indexes(MAIN).filter_map(|kept| {
        let table = schema.get_btree_table(MAIN, &kept.table_name)?;
        let mut index = Index::clone(kept);
        let mut is_changed = false;
        for column in index.columns.iter_mut().filter(|it| it.expr.is_none()) {
            let declared = table.columns().get(column.pos_in_table)?;
            column.expr = declared.generated_expr().cloned().map(Box::new);
            is_changed |= column.expr.is_some();
        }
        is_changed.then_some(index)
    });
    completed.collect()
}
