//! The name and the table of a temporary trigger.
//!
//! ```sql
//! CREATE TRIGGER temp.g AFTER INSERT ON t …                      -- the same as CREATE TEMP TRIGGER g: t may be permanent
//! CREATE TEMP TRIGGER main.g AFTER INSERT ON t …                 -- temporary trigger may not have qualified name
//! CREATE TEMP TRIGGER IF NOT EXISTS g AFTER INSERT ON missing …  -- no such table, also where there is a trigger g
//! ```

use ferrolite_sql_runtime::context::{SessionContext, temporary};
use ferrolite_sql_syntax::ast::scope::{Relation, Scope};
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use turso_parser::ast::Stmt;

/// Replaces the qualifier `temp` of a trigger's name with the keyword, and rejects any qualifier beside the keyword.
pub fn unqualify(stmt: &mut Stmt) -> Result {
    let is_temporary = temporary::creates(stmt);
    if let Stmt::CreateTrigger {
        temporary: has_keyword,
        trigger_name,
        ..
    } = stmt
        && is_temporary
        && trigger_name.namespace.take().is_some()
        && std::mem::replace(has_keyword, true)
    {
        return refuse("temporary trigger may not have qualified name");
    }
    Ok(())
}

/// Rejects a temporary trigger on a missing table, which the engine does only if it creates the trigger.
pub fn check_table(stmt: &Stmt, client: &SessionContext) -> Result {
    let Stmt::CreateTrigger {
        temporary: true,
        if_not_exists: true,
        tbl_name,
        ..
    } = stmt
    else {
        return Ok(());
    };
    let schema = client
        .temporary
        .visible(client.connection.current_schema())?;
    if !matches!(Scope::of(&schema).relation(tbl_name), Relation::Unknown) {
        return Ok(());
    }
    let database = tbl_name.namespace.iter();
    let database: String = database.map(|it| format!("{}.", it.as_str())).collect();
    refuse(format!(
        "no such table: {database}{}",
        tbl_name.name.as_str()
    ))
}
