//! Self-referencing tables: deletes and key updates without a table scan per row.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, up REFERENCES tree(id));
//! CREATE INDEX ups ON tree(up);
//! DELETE FROM tree WHERE id = 7;
//! ```
//!
//! For each deleted row the engine scans the whole table for children, despite the index. While rows of a large tree
//! are deleted, its keys are therefore hidden from the engine, and an internal trigger uses the index to
//! [record](super::deferred_violations) the rows that leave children. These are checked at the end. Without an index,
//! or if all rows are deleted or keys change, the table is scanned once at the end instead. For a single row that is
//! found by its key, the engine checks the children itself.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_syntax::ast::tables::finds_one_row;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema};
use turso_parser::ast::Stmt;

use super::orphan_queries::{Census, Identity};
use super::{
    ResolvedKey, defer_pragma, deferred_violations, orphan_queries, parent_affinity,
    replace_reinsert,
};
use crate::table_syntax::assigns;

/// A self-referencing table whose rows a statement deletes or gives new keys, without writing to it in any other way.
#[derive(Debug)]
pub struct Tree {
    /// The name of the table.
    pub table: String,
    /// All remaining rows are checked afterwards.
    scans_table: bool,
}

fn is_own(key: &ForeignKey, table: &str) -> bool {
    !key.deferred && key.parent_table.eq_ignore_ascii_case(table) && defer_pragma::is_passive(key)
}

fn own_keys(schema: &Schema, table: &str) -> Vec<ResolvedKey> {
    let keys = super::keys_of(schema, table).into_iter();
    keys.filter(|key| is_own(&key.fk, table)).collect()
}

impl Tree {
    /// Returns the self-referencing table that a statement deletes from or updates, if this optimization applies.
    pub fn of(stmt: &Stmt, schema: &Schema) -> Option<Self> {
        let (name, condition, returning, sets) = match stmt {
            Stmt::Delete {
                tbl_name,
                where_clause,
                returning,
                ..
            } => (tbl_name, where_clause, returning, None),
            Stmt::Update(update) if update.or_conflict.is_none() => (
                &update.tbl_name,
                &update.where_clause,
                &update.returning,
                Some(&update.sets),
            ),
            _ => return None,
        };
        let known = schema.get_btree_table(MAIN, name.name.as_str())?;
        let table = &known.name;
        let mut keys = known.foreign_keys.iter();
        if !returning.is_empty() || !keys.any(|key| is_own(key, table)) {
            return None;
        }
        let keys = own_keys(schema, table);
        let scans_table = match sets {
            None => {
                let mut keys = keys.iter();
                condition.is_none()
                    || !keys.all(|key| deferred_violations::is_found_by_index(schema, key))
            }
            Some(sets) => {
                let mut parents = keys.iter().flat_map(|key| key.parent_cols.iter());
                if !parents.any(|parent| assigns(sets, parent)) {
                    return None;
                }
                true
            }
        };
        let finds_one = || {
            let condition = condition.as_deref();
            condition.is_some_and(|condition| finds_one_row(condition, schema, &known))
        };
        if scans_table && finds_one()
            || parent_affinity::differ_in_type(schema, table)
            || replace_reinsert::leads_back(schema, stmt)
        {
            return None;
        }
        Some(Self {
            table: table.clone(),
            scans_table,
        })
    }

    /// Runs `act` with the self-referencing keys hidden from the engine, and records the rows that leave children. The
    /// schema must already be rewritten.
    pub fn without_keys<T>(&self, client: &SessionContext, act: impl FnOnce() -> T) -> Result<T> {
        let connection = &client.connection;
        let schema = connection.current_schema();
        let known = schema.get_btree_table(MAIN, &self.table);
        let mut triggers = Vec::new();
        if !self.scans_table {
            for key in own_keys(&schema, &self.table) {
                triggers.push(deferred_violations::of_tree(&schema, &key)?);
            }
        }
        drop(schema);
        let names: Vec<String> = triggers.iter().map(|it| it.name.clone()).collect();
        defer_pragma::remove(client, &self.table, |key| is_own(key, &self.table))?;
        connection.with_schema_mut(|schema| {
            let mut triggers = triggers.into_iter();
            triggers.try_for_each(|trigger| schema.add_trigger(MAIN, trigger, &self.table))
        })??;
        // Otherwise the triggers would be removed as outdated.
        client.mark_rewritten(&connection.current_schema());
        client.recompile_statements();
        let done = act();
        connection.with_schema_mut(|schema| {
            let mut names = names.iter();
            names.try_for_each(|name| schema.remove_trigger(MAIN, name))
        })??;
        defer_pragma::put_back(connection, known.into_iter().collect())?;
        client.recompile_statements();
        Ok(done)
    }

    /// Determines whether rows have lost their parents.
    pub fn orphans(&self, client: &SessionContext) -> Result<Orphans> {
        if self.scans_table {
            let left = self.count_orphans(client)?;
            return Ok(match left.is_empty() {
                true => Orphans::None,
                false => Orphans::Left(left),
            });
        }
        let keys = own_keys(&client.connection.current_schema(), &self.table);
        let queries: Vec<String> = keys
            .iter()
            .map(|key| deferred_violations::of_key("main", key))
            .collect();
        let found = client
            .pending_keys
            .has_orphans_of(&client.connection, &queries)?;
        Ok(match found {
            Some(false) => Orphans::None,
            Some(true) => Orphans::New,
            None => Orphans::Unknown,
        })
    }

    /// Counts the rows that have no parent.
    pub fn count_orphans(&self, client: &SessionContext) -> Result<Census> {
        let is_asked = |child: &BTreeTable, key: &ForeignKey| {
            child.name == self.table && is_own(key, &child.name)
        };
        orphan_queries::count(&client.connection, Identity::Row, is_asked)
    }
}

/// The rows of a self-referencing table that have no parent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Orphans {
    None,
    /// The statement has orphaned some rows.
    New,
    /// The current orphans. Some may have existed before.
    Left(Census),
    Unknown,
}
