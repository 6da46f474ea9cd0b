//! Size estimation for the triggers and foreign key actions that a statement fires.
//!
//! The engine compiles a trigger or action at every point that fires it, except inside itself. The size therefore
//! depends on the path and cannot be cached; the search ends as soon as the limit is exceeded.

use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary::{self, Schemas};
use limbo_core::schema::{BTreeTable, ForeignKey, Schema, Table, Trigger};
use turso_parser::ast::{
    InsertBody, RefAct, ResolveType, Set, Stmt, TriggerCmd, TriggerEvent, Upsert, UpsertDo,
};

use super::{COMMAND, Measure, Size};
use crate::ast::scope::Scope;
use crate::ast::tables::{acts, has_action, replaces_always};
use crate::ast::visit::{Result, refuse};
use crate::ast::{upserts, work_limit};

/// How deep triggers and actions may be nested: SQLite's own limit.
const MAX_DEPTH: usize = 1_000;

/// A change of the rows of a table.
enum Change<'a> {
    Insert,
    /// With the columns that it sets.
    Update(Vec<&'a str>),
    Delete,
}

/// A table and its foreign key.
type Child = (Arc<BTreeTable>, Arc<ForeignKey>);

struct Search<'a> {
    measure: Measure<'a>,
    foreign_keys: bool,
    schemas: &'a Schemas,
    /// The foreign keys with actions, by whether they are temporary and by the lowercase name of the parent.
    children: Option<HashMap<(bool, String), Vec<Child>>>,
    /// The size of each trigger's own text, by its address.
    bodies: HashMap<usize, Size>,
    /// The addresses of the triggers and foreign keys that are being compiled; for a key, whether it acts on a delete.
    path: Vec<(usize, bool)>,
    size: Size,
}

/// Checks everything that a statement fires, and returns its size in terms.
pub(super) fn check<'a>(
    measure: Measure<'a>,
    stmt: &Stmt,
    schemas: &'a Schemas,
    foreign_keys: bool,
) -> Result<u64> {
    let mut search = Search {
        measure,
        foreign_keys,
        schemas,
        children: None,
        bodies: HashMap::new(),
        path: Vec::new(),
        size: Size::default(),
    };
    let schema = schemas.of_target(stmt);
    match stmt {
        Stmt::Insert {
            tbl_name,
            or_conflict,
            body,
            ..
        } => {
            let upsert = match body {
                InsertBody::Select(_, upsert) => upsert.as_deref(),
                InsertBody::DefaultValues => None,
            };
            search.insert(schema, tbl_name.name.as_str(), *or_conflict, upsert)
        }
        Stmt::Update(update) => {
            let table = update.tbl_name.name.as_str();
            search.update(schema, table, update.or_conflict, &update.sets)
        }
        Stmt::Delete { tbl_name, .. } => {
            search.fire(schema, tbl_name.name.as_str(), &Change::Delete)
        }
        Stmt::DropTable { tbl_name, .. } => {
            search.actions(schema, tbl_name.name.as_str(), &Change::Delete)
        }
        _ => Ok(()),
    }?;
    Ok(search.size.terms)
}

impl Change<'_> {
    fn sets(&self, column: &str) -> bool {
        matches!(self, Self::Update(set) if set.iter().any(|set| set.eq_ignore_ascii_case(column)))
    }

    fn fires(&self, trigger: &Trigger) -> bool {
        match (&trigger.event, self) {
            (TriggerEvent::UpdateOf(columns), _) => columns.iter().any(|it| self.sets(it.as_str())),
            (TriggerEvent::Insert, Self::Insert)
            | (TriggerEvent::Update, Self::Update(_))
            | (TriggerEvent::Delete, Self::Delete) => true,
            _ => false,
        }
    }
}

impl<'a> Search<'a> {
    fn insert(
        &mut self,
        schema: &'a Schema,
        table: &str,
        conflict: Option<ResolveType>,
        upsert: Option<&Upsert>,
    ) -> Result {
        self.fire(schema, table, &Change::Insert)?;
        for upsert in upserts::clauses(upsert) {
            if let UpsertDo::Set { sets, .. } = &upsert.do_clause {
                self.update(schema, table, Some(ResolveType::Abort), sets)?;
            }
        }
        self.replace(schema, table, conflict)
    }

    fn update(
        &mut self,
        schema: &'a Schema,
        table: &str,
        conflict: Option<ResolveType>,
        sets: &[Set],
    ) -> Result {
        let columns = sets.iter().flat_map(|set| &set.col_names);
        let change = Change::Update(columns.map(|name| name.as_str()).collect());
        self.fire(schema, table, &change)?;
        self.replace(schema, table, conflict)
    }

    /// The rows that REPLACE deletes fire foreign key actions, but no triggers.
    fn replace(
        &mut self,
        schema: &'a Schema,
        table: &str,
        conflict: Option<ResolveType>,
    ) -> Result {
        let replaces = match conflict {
            Some(conflict) => conflict == ResolveType::Replace,
            None => replaces_always(schema, table),
        };
        match replaces {
            true => self.actions(schema, table, &Change::Delete),
            false => Ok(()),
        }
    }

    fn is_temporary(&self, schema: &Schema) -> bool {
        !std::ptr::eq(schema, self.schemas.main())
    }

    fn fire(&mut self, schema: &'a Schema, table: &str, change: &Change<'_>) -> Result {
        // A temporary trigger can be on a permanent table.
        let temporary = self
            .schemas
            .temporary()
            .filter(|_| !self.is_temporary(schema));
        for owner in std::iter::once(schema).chain(temporary) {
            for trigger in owner.get_triggers_for_table(MAIN, table) {
                if change.fires(trigger) {
                    self.trigger(owner, trigger)?;
                }
            }
        }
        self.actions(schema, table, change)
    }

    /// Counts a trigger or action and runs `inside` for what it fires, unless it is already being compiled.
    fn enter(
        &mut self,
        step: (usize, bool),
        table: &str,
        size: Size,
        inside: impl FnOnce(&mut Self) -> Result,
    ) -> Result {
        work_limit::step()?;
        if self.path.contains(&step) {
            return Ok(());
        }
        if self.path.len() >= MAX_DEPTH {
            return refuse("too many levels of trigger recursion".to_owned());
        }
        self.size.add(size);
        if !self.measure.fits(self.size) {
            return refuse(format!(
                "too many references to \"{table}\": the statement's triggers and foreign key actions are too large to compile"
            ));
        }
        self.path.push(step);
        inside(self)?;
        self.path.pop();
        Ok(())
    }

    fn trigger(&mut self, owner: &'a Schema, trigger: &Arc<Trigger>) -> Result {
        let address = Arc::as_ptr(trigger).addr();
        let main_only = !self.is_temporary(owner);
        let scope = Scope::outermost(self.measure.schema, main_only);
        let size = match self.bodies.get(&address) {
            Some(size) => *size,
            None => {
                self.measure
                    .trigger(trigger.when_clause.as_ref(), &trigger.commands, &scope)?
            }
        };
        self.bodies.insert(address, size);
        let schemas = self.schemas;
        let schema_of = |table: &str| {
            let is_temporary = !main_only && temporary::is_temporary(schemas.visible(), table);
            let temporary = schemas.temporary().filter(|_| is_temporary);
            temporary.unwrap_or(schemas.main())
        };
        self.enter((address, false), &trigger.table_name, size, |this| {
            trigger
                .commands
                .iter()
                .try_for_each(|command| match command {
                    TriggerCmd::Insert {
                        or_conflict,
                        tbl_name,
                        upsert,
                        ..
                    } => {
                        let table = tbl_name.as_str();
                        this.insert(schema_of(table), table, *or_conflict, upsert.as_deref())
                    }
                    TriggerCmd::Update {
                        or_conflict,
                        tbl_name,
                        sets,
                        ..
                    } => {
                        let table = tbl_name.as_str();
                        this.update(schema_of(table), table, *or_conflict, sets)
                    }
                    TriggerCmd::Delete { tbl_name, .. } => {
                        let table = tbl_name.as_str();
                        this.fire(schema_of(table), table, &Change::Delete)
                    }
                    TriggerCmd::Select(_) => Ok(()),
                })
        })
    }

    /// The foreign keys with actions that refer to a table.
    fn children(&mut self, schema: &Schema, parent: &str) -> Vec<Child> {
        let is_temporary = self.is_temporary(schema);
        let schemas = self.schemas;
        let children = self.children.get_or_insert_with(|| {
            let mut children: HashMap<_, Vec<_>> = HashMap::new();
            let temporary = schemas.temporary().map(|schema| (true, schema));
            for (is_temporary, schema) in std::iter::once((false, schemas.main())).chain(temporary)
            {
                for table in schema.tables(MAIN).filter_map(|table| table.btree()) {
                    let keys = table.foreign_keys.iter();
                    for key in keys.filter(|key| has_action(key)) {
                        let parent = (is_temporary, key.parent_table.to_ascii_lowercase());
                        let child = (Arc::clone(&table), Arc::clone(key));
                        children.entry(parent).or_default().push(child);
                    }
                }
            }
            children
        });
        let found = children.get(&(is_temporary, parent.to_ascii_lowercase()));
        found.cloned().unwrap_or_default()
    }

    fn actions(&mut self, schema: &'a Schema, table: &str, change: &Change<'_>) -> Result {
        let deletes = match change {
            _ if !self.foreign_keys => return Ok(()),
            Change::Insert => return Ok(()),
            Change::Update(_) if !sets_key(schema, table, change) => return Ok(()),
            Change::Update(_) => false,
            Change::Delete => true,
        };
        // Most statements fire nothing; they need no index of the foreign keys.
        let acts_on = |child: &Arc<Table>| match &**child {
            Table::BTree(child) => child
                .foreign_keys
                .iter()
                .any(|key| has_action(key) && key.parent_table.eq_ignore_ascii_case(table)),
            _ => false,
        };
        if self.children.is_none() && !schema.tables(MAIN).any(acts_on) {
            return Ok(());
        }
        for (child, key) in self.children(schema, table) {
            let action = if deletes {
                key.on_delete
            } else {
                key.on_update
            };
            let parents = &key.parent_columns;
            if !acts(action)
                || !(deletes || parents.is_empty() || parents.iter().any(|it| change.sets(it)))
            {
                continue;
            }
            let caused = match action {
                RefAct::Cascade if deletes => Change::Delete,
                _ => Change::Update(key.child_columns.iter().map(String::as_str).collect()),
            };
            let step = (Arc::as_ptr(&key).addr(), deletes);
            self.enter(step, &child.name, Size::of(COMMAND), |this| {
                this.fire(schema, &child.name, &caused)
            })?;
        }
        Ok(())
    }
}

/// Whether an update sets a column that foreign keys can refer to.
fn sets_key(schema: &Schema, table: &str, change: &Change<'_>) -> bool {
    let Some(known) = schema.get_btree_table(MAIN, table) else {
        return false;
    };
    let primary = known
        .primary_key_columns
        .iter()
        .map(|(name, _)| name.as_str());
    let unique = schema.get_indices(MAIN, table).filter(|index| index.unique);
    let unique = unique
        .flat_map(|index| &index.columns)
        .map(|it| it.name.as_str());
    let mut keys = primary.chain(unique).chain(["rowid", "oid", "_rowid_"]);
    keys.any(|column| change.sets(column))
}
