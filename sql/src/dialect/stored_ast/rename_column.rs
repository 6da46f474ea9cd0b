//! ALTER TABLE … RENAME COLUMN in a temporary trigger. The engine would check the renamed trigger against the old columns, and fail.

use std::sync::Arc;

use limbo_core::schema::{Schema, Table};
use turso_parser::ast::{
    Expr, Name, QualifiedName, Set, Stmt, TriggerCmd, TriggerEvent, Upsert, UpsertDo,
};

use crate::ast::scope::Scope;
use crate::ast::triggers;
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::context::temporary;

/// A column that is renamed.
pub(crate) struct RenamedColumn<'a> {
    /// The visible schema before the change.
    pub(crate) schema: &'a Schema,
    pub(crate) table: &'a QualifiedName,
    pub(crate) old: &'a str,
    pub(crate) new: &'a Name,
}

impl RenamedColumn<'_> {
    /// Renames the column in a CREATE TRIGGER. `is_on_table` is whether the trigger is on the column's table.
    pub(crate) fn in_trigger(&self, stmt: &mut Stmt, is_on_table: bool) -> Result {
        let table = temporary::table(self.schema, self.table, false);
        let (
            Some(table),
            Stmt::CreateTrigger {
                event,
                when_clause,
                commands,
                ..
            },
        ) = (table, stmt)
        else {
            return Ok(());
        };
        let mut scope = Scope::of(self.schema);
        if is_on_table {
            scope.add_row("old", Arc::clone(&table));
            scope.add_row("new", Arc::clone(&table));
            if let TriggerEvent::UpdateOf(columns) = event {
                columns.iter_mut().for_each(|name| self.rename(name));
            }
        }
        let mut uses = Uses(self, &table);
        if let Some(condition) = when_clause {
            visit::expr(condition, &scope, &mut uses)?;
        }
        for command in commands {
            let rename = |stmt: &mut Stmt| visit::statement(stmt, &scope, &mut uses);
            if let Some(renamed) = triggers::as_statement(command.clone(), rename) {
                *command = renamed;
            }
            self.in_assignments(command, &table);
        }
        Ok(())
    }

    fn rename(&self, name: &mut Name) {
        if name.as_str().eq_ignore_ascii_case(self.old) {
            *name = self.new.clone();
        }
    }

    /// Renames the column where a command assigns to it.
    fn in_assignments(&self, command: &mut TriggerCmd, table: &Arc<Table>) {
        let is_table = |name: &Name| {
            let found = temporary::table(self.schema, &QualifiedName::single(name.clone()), false);
            found.is_some_and(|found| Arc::ptr_eq(&found, table))
        };
        match command {
            TriggerCmd::Insert {
                tbl_name,
                col_names,
                upsert,
                ..
            } if is_table(tbl_name) => {
                col_names.iter_mut().for_each(|name| self.rename(name));
                self.in_upserts(upsert.as_deref_mut());
            }
            TriggerCmd::Update { tbl_name, sets, .. } if is_table(tbl_name) => self.in_sets(sets),
            _ => {}
        }
    }

    fn in_upserts(&self, mut next: Option<&mut Upsert>) {
        while let Some(upsert) = next {
            for target in upsert.index.iter_mut().flat_map(|index| &mut index.targets) {
                if let Expr::Id(name) = &mut *target.expr {
                    self.rename(name);
                }
            }
            if let UpsertDo::Set { sets, .. } = &mut upsert.do_clause {
                self.in_sets(sets);
            }
            next = upsert.next.as_deref_mut();
        }
    }

    fn in_sets(&self, sets: &mut [Set]) {
        let names = sets.iter_mut().flat_map(|set| &mut set.col_names);
        names.for_each(|name| self.rename(name));
    }
}

/// Renames the column where an expression reads it.
struct Uses<'a>(&'a RenamedColumn<'a>, &'a Arc<Table>);

impl Visitor for Uses<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let (qualifier, name) = match expr {
            Expr::Id(name) | Expr::Name(name) => (None, name),
            Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
                (Some(table.as_str()), name)
            }
            _ => return Ok(Descend::Yes),
        };
        let found = scope.find(qualifier, name.as_str());
        let table = found.as_ref().and_then(|found| found.source.table());
        if table.is_some_and(|table| Arc::ptr_eq(table, self.1)) {
            self.0.rename(name);
        }
        Ok(Descend::No)
    }
}
