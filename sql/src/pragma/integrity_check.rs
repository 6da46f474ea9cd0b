//! `integrity_check` and `quick_check` without a schema name also check the temporary tables.
//!
//! The engine checks one database. The table-valued functions combine its reports, and the PRAGMAs use those functions
//! in a session with a temporary schema.

use std::sync::Arc;

use ferrolite_sql_text::literal;
use limbo_core::{Connection, Value};

use super::Pragma;
use super::schema_functions::run_pragma;
use crate::ast::visit::Result;
use crate::schema::schema_rows::temporary_rows;
use crate::transaction::Nested;

/// The number of problems that are reported by default.
const MAX_PROBLEMS: usize = 100;

pub(super) fn is_check(name: &str) -> bool {
    matches!(name, "integrity_check" | "quick_check")
}

/// Returns the query that replaces a PRAGMA, if it checks all databases.
pub(crate) fn select(pragma: &Pragma<'_>) -> Option<String> {
    let name = pragma.name.to_ascii_lowercase();
    let argument = pragma
        .plain_value()
        .map(|it| format!("({})", literal::text(&it)));
    (pragma.schema.is_none() && is_check(&name)).then(|| {
        format!(
            "SELECT {name} FROM pragma_{name}{}",
            argument.unwrap_or_default()
        )
    })
}

/// Runs a check on all databases. `about` is empty, the maximum number of problems, or the name of a table.
pub(super) fn of_all(
    connection: &Arc<Connection>,
    name: &str,
    about: &str,
) -> Result<Vec<Vec<Value>>> {
    let temporary = {
        let _nested = Nested::part(connection);
        temporary_rows(connection, 0)?
    };
    let mut tables = temporary.iter().filter(|row| row.kind == "table");
    let limit = about.parse::<usize>().ok();
    if !about.is_empty() && limit.is_none() {
        let is_temporary = tables.any(|row| row.name.eq_ignore_ascii_case(about));
        return run_pragma(connection, name, about, is_temporary.then_some("temp"));
    }
    let mut rows = run_pragma(connection, name, about, None)?;
    if tables.next().is_some() {
        let ok = vec![Value::from_text("ok")];
        rows.extend(run_pragma(connection, name, about, Some("temp"))?);
        rows.retain(|row| *row != ok);
        rows.truncate(limit.filter(|it| *it > 0).unwrap_or(MAX_PROBLEMS));
        if rows.is_empty() {
            rows.push(ok);
        }
    }
    Ok(rows)
}
