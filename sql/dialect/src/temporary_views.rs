//! Temporary views with USING on a permanent table.
//!
//! ```sql
//! CREATE TEMP VIEW v AS SELECT * FROM a JOIN b USING (id)
//! CREATE TEMP VIEW v AS SELECT * FROM "query of a temporary view"
//! ```
//!
//! When the engine loads a temporary view, it looks for the columns of USING in the temporary schema only, and fails if
//! they are missing. It therefore gets a placeholder query, which cannot run. The schema table holds the original text,
//! from which the view is [expanded](ferrolite_sql_corrections::compat::expand_views).

use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::parser;
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::alloc::TryClone;
use limbo_core::schema::Schema;
use limbo_core::{LimboError, Value};
use turso_parser::ast::Stmt;

use super::temporary_schema::private_schema;
use crate::ddl::new_objects;

const PLACEHOLDER: &str = r#"CREATE VIEW v AS SELECT * FROM "query of a temporary view""#;

/// Replaces the query of a CREATE VIEW, if the engine could not load it into the temporary schema `own`.
pub(crate) fn rewrite(stmt: &mut Stmt, own: Option<&Schema>) -> Result {
    if matches!(stmt, Stmt::CreateView { .. }) && lacks_using_column(&stmt.to_string(), own)? {
        replace_query(stmt);
    }
    Ok(())
}

/// Returns the text from which the engine loads a stored temporary view.
pub(crate) fn engine_text(sql: &str, own: &Schema) -> Result<String> {
    if lacks_using_column(sql, Some(own))?
        && let Some(mut stmt) = parser::definition(sql)
    {
        replace_query(&mut stmt);
        return Ok(stmt.to_string());
    }
    Ok(sql.to_owned())
}

fn replace_query(stmt: &mut Stmt) {
    if let Stmt::CreateView { select, .. } = stmt
        && let Some(Stmt::CreateView { select: other, .. }) = parser::definition(PLACEHOLDER)
    {
        *select = other;
    }
}

/// Whether USING prevents the engine from loading a view into a copy of the schema.
fn lacks_using_column(sql: &str, own: Option<&Schema>) -> Result<bool> {
    if !Scanner::new(sql).any(|word| word.is("using")) {
        return Ok(false);
    }
    let mut schema = match own {
        Some(own) => own.try_clone().map_err(LimboError::from)?,
        None => private_schema(&[])?,
    };
    let text = |text: &str| Value::build_text(text.to_owned());
    let row = vec![text("view"), text("v"), text("v"), Value::Null, text(sql)];
    let loaded = new_objects::add_rows(&mut schema, &[row], |_, _, error| Err(error));
    Ok(matches!(loaded, Err(LimboError::ParseError(it)) if it.starts_with("cannot join using ")))
}
