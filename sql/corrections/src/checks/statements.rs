//! Statement validation: rejects statements that SQLite rejects and the engine would accept, or that the engine would
//! execute incorrectly.
//!
//! ```sql
//! CREATE INDEX IF NOT EXISTS i ON missing(a)      -- no such table, also where there is an index i; triggers are alike
//! ```

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::from_clause::{self, update_from};
use ferrolite_sql_syntax::ast::patterns::{self, is_one_of};
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, refuse};
use limbo_core::Connection;
use turso_parser::ast::{FromClause, Name, SelectTable, Stmt, TriggerCmd};

/// Rejects CREATE INDEX and CREATE TRIGGER on a missing table, even with IF NOT EXISTS and an existing object of that
/// name.
pub fn table(stmt: &Stmt, connection: &Arc<Connection>) -> Result {
    let (name, table) = match stmt {
        Stmt::CreateIndex {
            if_not_exists: true,
            idx_name,
            tbl_name,
            ..
        } => (idx_name, tbl_name),
        Stmt::CreateTrigger {
            temporary: false,
            if_not_exists: true,
            trigger_name,
            tbl_name,
            ..
        } => (trigger_name, &tbl_name.name),
        _ => return Ok(()),
    };
    let is_temporary = || {
        let sql = format!("SELECT 1 FROM temp.{}", table.as_ident());
        connection.prepare(sql).is_ok()
    };
    let schema = connection.current_schema();
    let is_main = name.namespace.as_ref();
    let is_main = is_main.is_none_or(|name| name.as_str().eq_ignore_ascii_case("main"));
    let table = table.as_str();
    let is_known =
        || schema.get_table(MAIN, table).is_some() || schema.get_view(MAIN, table).is_some();
    if !is_main || is_known() || is_temporary() {
        return Ok(());
    }
    refuse(format!("no such table: main.{table}"))
}

/// Refuses a write to the temporary schema table. The engine protects the schema table only under its permanent names.
pub fn check_schema_table(stmt: &Stmt) -> Result {
    let check = |table: &Name| match is_temporary_schema(table) {
        true => refuse("table sqlite_temp_master may not be modified"),
        false => Ok(()),
    };
    match stmt {
        Stmt::CreateTrigger { commands, .. } => {
            commands.iter().try_for_each(|command| match command {
                TriggerCmd::Insert { tbl_name, .. }
                | TriggerCmd::Update { tbl_name, .. }
                | TriggerCmd::Delete { tbl_name, .. } => check(tbl_name),
                TriggerCmd::Select(_) => Ok(()),
            })
        }
        _ => patterns::target(stmt).map_or(Ok(()), |table| check(&table.name)),
    }
}

fn is_temporary_schema(table: &Name) -> bool {
    let names = ["sqlite_temp_master", "sqlite_temp_schema"];
    is_one_of(table.as_str(), &names)
}

/// Whether a text may name the temporary schema table.
pub fn may_name_temporary_schema(sql: &str) -> bool {
    const REST: &str = "temp_";
    let mut underscores = sql.match_indices('_');
    underscores.any(|(at, _)| {
        let next = sql.get(at + 1..at + 1 + REST.len());
        next.is_some_and(|next| next.eq_ignore_ascii_case(REST))
    })
}

/// Rejects the temporary schema table in any other database. The engine would read that database's schema table.
pub fn check_temporary_schema(stmt: &mut Stmt) -> Result {
    if let Some(from) = update_from(stmt) {
        check_from(from)?;
    }
    let scope = Scope::of(&EMPTY_SCHEMA);
    visit::selects(stmt, &scope, Mode::SYNTAX, |select, _| {
        from_clause::froms(select).try_for_each(check_from)
    })
}

fn check_from(from: &mut FromClause) -> Result {
    let mut missing = None;
    from_clause::tables(from, &mut |table| {
        if let SelectTable::Table(name, ..) = table
            && let Some(database) = name.namespace.as_ref().map(Name::as_str)
            && !database.eq_ignore_ascii_case("temp")
            && is_temporary_schema(&name.name)
        {
            missing = Some(format!("no such table: {database}.{}", name.name.as_str()));
        }
    });
    missing.map_or(Ok(()), refuse)
}
