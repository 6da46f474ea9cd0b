//! Detection of CHECK constraints, generated columns and indexes that call an [application-defined
//! function](ferrolite_sql_functions::application), or one of the [library].
//!
//! A client cannot create them, but another program's file may have them. The engine would accept some of them while it has
//! the function, and the table would then not be writable on a node that lacks it. The other program's function may also
//! have had other results.

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_functions::library;
use ferrolite_sql_runtime::context::functions;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, refuse};
use ferrolite_sql_syntax::parser::definition;
use turso_parser::ast::{ColumnConstraint, CreateTableBody, Expr, Stmt};

use super::{Unsupported, plain, unsupported};

/// Returns the first table or index with such a call. The statements must be [safe to parse](super::depth_check).
pub(super) fn find_dependent(entries: &[SchemaEntry]) -> Option<Unsupported> {
    let mut stored = entries
        .iter()
        .filter(|entry| matches!(entry.kind.as_str(), "table" | "index"));
    stored.find_map(|entry| {
        let mut stmt = definition(entry.sql.as_deref()?)?;
        remove_defaults(&mut stmt);
        let scope = Scope::of(&EMPTY_SCHEMA);
        let error = visit::exprs(&mut stmt, &scope, Mode::SYNTAX, check_call).err()?;
        Some(unsupported(entry, plain(error)))
    })
}

/// A default value may call a function, because only its result is stored.
fn remove_defaults(stmt: &mut Stmt) {
    let Stmt::CreateTable {
        body: CreateTableBody::ColumnsAndConstraints { columns, .. },
        ..
    } = stmt
    else {
        return;
    };
    for column in columns {
        let constraints = &mut column.constraints;
        constraints.retain(|it| !matches!(it.constraint, ColumnConstraint::Default(_)));
    }
}

fn check_call(expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
    match contents::call(expr) {
        Some((name, ..)) if functions::find(name).is_some() || library::exists(name) => {
            refuse(format!(
                "application-defined functions, such as {name}(), are prohibited in CHECK constraints, generated \
                 columns and indexes"
            ))
        }
        _ => Ok(Descend::Yes),
    }
}
