//! Validation of DROP COLUMN: it fails if a view uses the column, or if any view is invalid.
//!
//! ```sql
//! CREATE VIEW v AS SELECT a FROM t
//! ALTER TABLE t DROP COLUMN a          -- error in view v after drop column: no such column: a
//! ```
//!
//! The engine detects this in the middle of the change, after which the transaction cannot continue. The check
//! therefore runs first.

use std::sync::Arc;

use limbo_core::LimboError;
use limbo_core::schema::{Schema, Table};
use turso_parser::ast::{AlterTable, AlterTableBody, Expr, Name, Stmt};

use crate::ast::scope::{Origin, Scope};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::context::{SessionContext, temporary};

pub(crate) fn check(stmt: &Stmt, client: &Arc<SessionContext>) -> Result {
    let Stmt::AlterTable(AlterTable {
        name,
        body: AlterTableBody::DropColumn(column),
    }) = stmt
    else {
        return Ok(());
    };
    let schemas = client.temporary.over(client.connection.current_schema())?;
    let schema = schemas.visible();
    let table = temporary::table(schema, name, false);
    let Some(dropped) = table.and_then(|table| {
        let columns = table.columns();
        let column = columns
            .iter()
            .position(|it| is_called(it.name.as_deref(), column));
        column.map(|column| FindColumnUse {
            table: Arc::clone(&table),
            column,
            found: false,
        })
    }) else {
        return Ok(());
    };
    check_constraints(&dropped, column, schema)?;
    let of_temporary = client.temporary.is_target(stmt);
    for name in temporary::view_names(schema) {
        let Some((definition, is_permanent)) = temporary::view(schema, &name, false) else {
            continue;
        };
        if is_permanent && of_temporary {
            continue;
        }
        let view = name.name.as_str();
        let words = format!("SELECT 1 FROM {name}");
        let look = || client.connection.prepare(&words);
        match client.enter(words.as_ptr().addr(), look) {
            Ok(_) => {}
            Err(LimboError::Interrupt) => return Err(LimboError::Interrupt),
            Err(error) => return refuse(&format!("error in view {view}: {error}")),
        }
        let mut dropped = dropped.clone();
        let scope = Scope::of(schema);
        let scope = Scope::for_view(&scope, is_permanent);
        visit::select(&mut definition.select_stmt.clone(), &scope, &mut dropped)?;
        if dropped.found {
            let column = column.as_str();
            return refuse(&format!(
                "error in view {view} after drop column: no such column: {column}"
            ));
        }
    }
    Ok(())
}

/// Refuses to drop a column that the CHECK of another column, or of the table, names. In double quotes it would become a string.
fn check_constraints(dropped: &FindColumnUse, column: &Name, schema: &Schema) -> Result {
    let Some(table) = dropped.table.btree() else {
        return Ok(());
    };
    let mut named = FindQuotedName {
        column,
        found: false,
    };
    for check in &table.check_constraints {
        if !is_called(check.column.as_deref(), column) {
            visit::expr(&mut check.expr.clone(), &Scope::of(schema), &mut named)?;
        }
    }
    if !named.found {
        return Ok(());
    }
    let (table, column) = (&table.name, column.as_str());
    refuse(&format!(
        "error in table {table} after drop column: no such column: {column}"
    ))
}

/// Looks for a column's name in double quotes. Other spellings fail when the table is loaded again.
struct FindQuotedName<'n> {
    column: &'n Name,
    found: bool,
}

impl Visitor for FindQuotedName<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::Id(name) | Expr::Name(name) = expr {
            self.found |= name.quoted_with('"') && is_called(Some(name.as_str()), self.column);
        }
        Ok(Descend::Yes)
    }
}

fn is_called(name: Option<&str>, wanted: &Name) -> bool {
    name.is_some_and(|name| name.eq_ignore_ascii_case(wanted.as_str()))
}

fn refuse(words: &str) -> Result {
    Err(LimboError::ParseError(words.to_owned()))
}

/// Looks for references to the column in the query of a view.
#[derive(Clone)]
struct FindColumnUse {
    table: Arc<Table>,
    column: usize,
    found: bool,
}

impl Visitor for FindColumnUse {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        // A name in double quotes becomes a string once the column is gone.
        if matches!(expr, Expr::Id(name) if name.quoted_with('"')) {
            return Ok(Descend::No);
        }
        let origin = scope.column(expr).and_then(|found| found.origin());
        self.found |= origin.is_some_and(|Origin { table, column }| {
            column == Some(self.column) && Arc::ptr_eq(&table, &self.table)
        });
        Ok(Descend::Yes)
    }
}
