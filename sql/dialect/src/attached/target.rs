//! The object that a statement changes, if it is in an attached database.
//!
//! A database of the cluster is read-only. A private one lacks the features that depend on corrections to the engine's
//! in-memory schema, which the engine does not expose for an attached database.

use ferrolite_sql_functions::refuse;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::context::attached::{Attachment, has_index, has_relation};
use ferrolite_sql_runtime::context::temporary::{self};
use ferrolite_sql_schema::foreign_keys::all_keys;
use ferrolite_sql_schema::table_syntax;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    AlterTable, ColumnConstraint, CreateTableBody, Name, QualifiedName, Stmt, Update,
};

use super::unsupported;
use crate::temporary_schema::refresh_copy;

/// Returns the name whose qualifier selects the database that a statement changes.
pub(super) fn name(stmt: &mut Stmt) -> Option<&mut QualifiedName> {
    Some(match stmt {
        Stmt::Insert { tbl_name, .. }
        | Stmt::Update(Update { tbl_name, .. })
        | Stmt::Delete { tbl_name, .. }
        | Stmt::CreateTable { tbl_name, .. }
        | Stmt::DropTable { tbl_name, .. } => tbl_name,
        Stmt::CreateVirtualTable(table) => &mut table.tbl_name,
        Stmt::AlterTable(AlterTable { name, .. }) => name,
        Stmt::CreateIndex { idx_name, .. } | Stmt::DropIndex { idx_name, .. } => idx_name,
        Stmt::CreateView { view_name, .. } | Stmt::DropView { view_name, .. } => view_name,
        Stmt::CreateTrigger {
            trigger_name,
            tbl_name,
            ..
        } if trigger_name.namespace.is_none() => tbl_name,
        Stmt::CreateTrigger { trigger_name, .. } | Stmt::DropTrigger { trigger_name, .. } => {
            trigger_name
        }
        Stmt::Analyze { name } | Stmt::Reindex { name } => name.as_mut()?,
        _ => return None,
    })
}

pub(super) fn qualify(stmt: &mut Stmt, database: &str) {
    if let Some(name) = name(stmt) {
        name.namespace = Some(Name::exact(database.to_owned()));
    }
}

/// Returns the number of the private database that a statement changes, and makes the target's name unqualified.
pub(crate) fn resolve(session: &SessionContext, stmt: &mut Stmt) -> Result<Option<usize>> {
    refresh_copy(session, stmt)?;
    let Some(attachment) = find(session, stmt) else {
        return Ok(None);
    };
    let id = session.attached.link(&attachment)?.id;
    if !attachment.is_private() {
        return Err(session.attached.refuse(attachment.read_only()));
    }
    let changes_rows = match stmt {
        Stmt::CreateTrigger { .. } => return unsupported("CREATE TRIGGER"),
        Stmt::CreateVirtualTable(_) => return unsupported("CREATE VIRTUAL TABLE"),
        Stmt::AlterTable(_) => return unsupported("ALTER TABLE"),
        Stmt::CreateTable { body, .. } if has_generated_not_null(body) => {
            return unsupported("a generated NOT NULL column");
        }
        Stmt::Vacuum { .. } => return unsupported("VACUUM"),
        Stmt::Analyze { .. } => return unsupported("ANALYZE"),
        Stmt::Reindex { .. } => return unsupported("REINDEX"),
        _ if temporary::creates(stmt) => {
            return refuse("temporary table name must be unqualified");
        }
        Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. } => true,
        _ => false,
    };
    let drops = matches!(stmt, Stmt::DropTable { .. });
    if let Some(name) = name(stmt) {
        name.namespace = None;
        if (changes_rows || drops) && session.connection.foreign_keys_enabled() {
            check_foreign_keys(&attachment.schema, name.name.as_str(), drops)?;
        }
    }
    Ok(Some(id))
}

fn find(session: &SessionContext, stmt: &mut Stmt) -> Option<Attachment> {
    let named = |alias: &Name| session.attached.named(alias.as_str());
    match stmt {
        Stmt::Vacuum { name, .. } => return named(name.as_ref()?),
        Stmt::CreateTrigger { tbl_name, .. } => {
            if let Some(attachment) = tbl_name.namespace.as_ref().and_then(named) {
                return Some(attachment);
            }
        }
        _ => {}
    }
    let target = name(stmt)?.clone();
    if let Some(qualifier) = &target.namespace {
        return named(qualifier);
    }
    if matches!(stmt, Stmt::Analyze { .. })
        && let Some(attachment) = named(&target.name)
    {
        return Some(attachment);
    }
    let name = target.name.as_str();
    let has = |schema: &Schema| match &*stmt {
        Stmt::CreateTable { .. } | Stmt::CreateView { .. } | Stmt::CreateVirtualTable(_) => true,
        Stmt::CreateIndex { tbl_name, .. } => has_relation(schema, tbl_name.as_str()),
        Stmt::DropIndex { .. } => has_index(schema, name),
        Stmt::DropTrigger { .. } => {
            let mut triggers = schema.triggers(MAIN);
            triggers.any(|it| it.name.eq_ignore_ascii_case(name))
        }
        Stmt::Analyze { .. } | Stmt::Reindex { .. } if has_index(schema, name) => true,
        _ => has_relation(schema, name),
    };
    let temporary = session.temporary.schema();
    if has(&session.connection.current_schema()) || temporary.is_some_and(|it| has(&it)) {
        return None;
    }
    let attached = session.attached.list();
    attached.iter().find(|it| has(&it.schema)).cloned()
}

fn has_generated_not_null(body: &CreateTableBody) -> bool {
    let (columns, _) = table_syntax::parts(body);
    columns.iter().any(|column| {
        let all = || column.constraints.iter().map(|it| &it.constraint);
        all().any(|it| matches!(it, ColumnConstraint::Generated { .. }))
            && all().any(|it| matches!(it, ColumnConstraint::NotNull { .. }))
    })
}

/// Refuses a write to a child or a parent table, and a statement that `drops` a parent.
fn check_foreign_keys(schema: &Schema, table: &str, drops: bool) -> Result {
    let is_it = |name: &str| name.eq_ignore_ascii_case(table);
    for (child, key) in all_keys(schema) {
        if !drops && is_it(&child.name) || is_it(&key.parent_table) {
            return refuse(format!(
                "cannot change {table}: enforcing foreign keys is not supported in an attached database; use temporary \
                 tables, or PRAGMA foreign_keys = OFF"
            ));
        }
    }
    Ok(())
}
