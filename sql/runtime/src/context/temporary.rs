//! Temporary schema: the session's temporary tables and views, which hide permanent ones of the same name.
//!
//! The engine does not expose its temporary schema, so each session that creates a temporary object keeps a copy, built
//! from `sqlite_temp_schema`. Rules receive one *visible* schema: the main schema with the temporary objects laid over
//! it. An unqualified name is looked up in its root namespace, as in a session without temporary objects; [`locate`]
//! resolves qualified names. The engine's own temporary schema receives its [corrections] through a
//! reload.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use limbo_core::alloc::TryClone;
use limbo_core::schema::{Schema, Table, View};
use limbo_core::{LimboError, NamespaceId, PrepareContext, Value};
use parking_lot::{Mutex, MutexGuard};
use turso_parser::ast::{AlterTable, Name, QualifiedName, Stmt, Update};

use super::{Result, corrections};
use crate::MAIN;

/// The namespace of a visible schema that lists the temporary tables and views.
const TEMPORARY: &str = "temp";
/// The namespace of a visible schema that holds the permanent objects which temporary ones hide.
const HIDDEN: &str = "hidden";
/// An empty namespace that marks the copy of the temporary schema.
pub const COPY: &str = "copy";

/// A session's copy of its temporary schema.
#[derive(Default)]
pub struct Temporary {
    /// The session has compiled a statement that creates a temporary object.
    pub is_used: AtomicBool,
    cache: Mutex<Cache>,
    loaded: Mutex<corrections::Loaded>,
}

#[derive(Default)]
pub struct Cache {
    /// The engine changes this with every change of a schema, and with every rollback of one.
    pub context: Option<PrepareContext>,
    pub rows: Vec<Vec<Value>>,
    /// None if there are no temporary objects.
    pub own: Option<Arc<Schema>>,
    /// The visible schema, and the main schema that it was built from.
    pub visible: Option<(Weak<Schema>, Arc<Schema>)>,
}

/// The schemas in which the names of one statement are resolved.
pub struct Schemas {
    main: Arc<Schema>,
    /// The temporary schema and the visible one.
    overlay: Option<(Arc<Schema>, Arc<Schema>)>,
}

impl Temporary {
    pub fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock()
    }

    pub fn loaded(&self) -> MutexGuard<'_, corrections::Loaded> {
        self.loaded.lock()
    }

    /// The temporary schema as of the last refresh, unless it is empty.
    pub fn schema(&self) -> Option<Arc<Schema>> {
        let is_used = self.is_used.load(Ordering::Relaxed);
        is_used.then(|| self.cache().own.clone()).flatten()
    }

    /// Whether an unqualified name refers to a temporary table or view.
    pub fn has(&self, name: &str) -> bool {
        self.schema().is_some_and(|own| defines(&own, name))
    }

    /// Whether the table or view that a statement changes is temporary.
    pub fn is_target(&self, stmt: &Stmt) -> bool {
        self.schema().is_some_and(|own| is_target(&own, stmt))
    }

    /// The temporary schema, if it holds the table or view that a statement changes.
    pub fn of_target(&self, stmt: &Stmt) -> Option<Arc<Schema>> {
        self.schema().filter(|own| is_target(own, stmt))
    }

    /// The main schema `main` with the temporary objects laid over it.
    pub fn visible(&self, main: Arc<Schema>) -> Result<Arc<Schema>> {
        let Schemas { main, overlay } = self.over(main)?;
        Ok(overlay.map_or(main, |(_, visible)| visible))
    }

    /// The schemas for a connection whose main schema is `main`.
    pub fn over(&self, main: Arc<Schema>) -> Result<Schemas> {
        let Some(own) = self.schema() else {
            return Ok(Schemas::of(main));
        };
        let mut cache = self.cache();
        let visible = match &cache.visible {
            Some((base, visible)) if base.as_ptr() == Arc::as_ptr(&main) => Arc::clone(visible),
            _ => Arc::new(overlay(&main, &own)?),
        };
        cache.visible = Some((Arc::downgrade(&main), Arc::clone(&visible)));
        let overlay = Some((own, visible));
        Ok(Schemas { main, overlay })
    }
}

impl Schemas {
    /// A main schema without temporary objects.
    pub fn of(main: Arc<Schema>) -> Self {
        let overlay = None;
        Self { main, overlay }
    }

    /// The main schema, with the identity by which its version is recognized.
    pub fn main_version(&self) -> &Arc<Schema> {
        &self.main
    }

    pub fn main(&self) -> &Schema {
        &self.main
    }

    pub fn temporary(&self) -> Option<&Schema> {
        self.overlay.as_ref().map(|(own, _)| &**own)
    }

    pub fn visible(&self) -> &Schema {
        self.overlay.as_ref().map_or(&self.main, |(_, all)| all)
    }

    /// Identifies the visible schema without keeping it alive. `None` if there are no temporary objects.
    pub fn overlay_identity(&self) -> Option<Weak<Schema>> {
        self.overlay.as_ref().map(|(_, all)| Arc::downgrade(all))
    }

    /// The schema that holds the table or view which a statement changes, with its indexes and foreign keys.
    pub fn of_target(&self, stmt: &Stmt) -> &Schema {
        let own = self.temporary().filter(|own| is_target(own, stmt));
        own.unwrap_or(&self.main)
    }
}

fn is(qualifier: Option<&Name>, schema: &str) -> bool {
    qualifier.is_some_and(|qualifier| qualifier.as_str().eq_ignore_ascii_case(schema))
}

/// Whether a statement creates a temporary object. Indexes, and triggers without the keyword, need a temporary table first.
pub fn creates(stmt: &Stmt) -> bool {
    match stmt {
        Stmt::CreateTable {
            temporary,
            tbl_name: name,
            ..
        }
        | Stmt::CreateView {
            temporary,
            view_name: name,
            ..
        }
        | Stmt::CreateTrigger {
            temporary,
            trigger_name: name,
            ..
        } => *temporary || is(name.namespace.as_ref(), "temp"),
        Stmt::CreateVirtualTable(table) => is(table.tbl_name.namespace.as_ref(), "temp"),
        _ => false,
    }
}

/// Whether a statement creates a temporary trigger. `on_temporary` is whether its table is temporary.
pub fn creates_trigger(stmt: &Stmt, on_temporary: bool) -> bool {
    matches!(stmt, Stmt::CreateTrigger { .. }) && (on_temporary || creates(stmt))
}

pub fn is_target(own: &Schema, stmt: &Stmt) -> bool {
    let (qualifier, name) = match stmt {
        Stmt::Insert { tbl_name: name, .. }
        | Stmt::Update(Update { tbl_name: name, .. })
        | Stmt::Delete { tbl_name: name, .. }
        | Stmt::AlterTable(AlterTable { name, .. })
        | Stmt::DropTable { tbl_name: name, .. }
        | Stmt::DropView {
            view_name: name, ..
        } => (name.namespace.as_ref(), &name.name),
        Stmt::CreateTrigger {
            trigger_name,
            tbl_name,
            ..
        } => {
            let of_trigger = trigger_name.namespace.as_ref();
            (tbl_name.namespace.as_ref().or(of_trigger), &tbl_name.name)
        }
        Stmt::CreateIndex {
            idx_name, tbl_name, ..
        } => (idx_name.namespace.as_ref(), tbl_name),
        Stmt::DropTrigger { trigger_name, .. } => {
            let qualifier = trigger_name.namespace.as_ref();
            let is_named = |name: &str| name.eq_ignore_ascii_case(trigger_name.name.as_str());
            return (qualifier.is_none() || is(qualifier, "temp"))
                && own.triggers(MAIN).any(|trigger| is_named(&trigger.name));
        }
        Stmt::DropIndex { idx_name, .. } => {
            let qualifier = idx_name.namespace.as_ref();
            let is_named = |name: &str| name.eq_ignore_ascii_case(idx_name.name.as_str());
            return (qualifier.is_none() || is(qualifier, "temp"))
                && own.indexes(MAIN).any(|index| is_named(&index.name));
        }
        _ => return false,
    };
    is(qualifier, "temp") || qualifier.is_none() && defines(own, name.as_str())
}

/// Whether the temporary schema has a table or view of this name, other than those that the engine adds to every schema.
pub fn defines(own: &Schema, name: &str) -> bool {
    let table = own.get_btree_table(MAIN, name);
    table.is_some_and(|table| table.root_page != 1)
        || own.get_view(MAIN, name).is_some()
        || crate::virtual_tables::named(own, name).is_some()
}

/// Builds the visible schema.
fn overlay(main: &Schema, own: &Schema) -> Result<Schema> {
    let mut visible = main.try_clone().map_err(LimboError::from)?;
    let (temporary, hidden) = (NamespaceId::new(1), NamespaceId::new(2));
    visible.add_namespace(temporary, TEMPORARY);
    visible.add_namespace(hidden, HIDDEN);
    let views = own.views(MAIN).map(|(name, _)| name);
    let names = own.table_names(MAIN).chain(views);
    for name in names.filter(|name| defines(own, name)) {
        if let Some(table) = visible.take_table(MAIN, name) {
            visible.insert_table(hidden, name.to_owned(), table);
        }
        if let Some(view) = visible.get_view(MAIN, name) {
            visible.remove_view(MAIN, name)?;
            visible.add_view(hidden, View::clone(&view))?;
        }
        visible.take_triggers(MAIN, name);
        let indexes = own.get_indices(MAIN, name).cloned().collect();
        visible.insert_indices(MAIN, name.to_owned(), indexes);
        if let Some(table) = own.get_table(MAIN, name) {
            visible.insert_table(temporary, name.to_owned(), Arc::clone(&table));
            visible.insert_table(MAIN, name.to_owned(), table);
        }
    }
    for (name, view) in own.views(MAIN) {
        // Within one schema a view cannot share its name with an index.
        let index = visible
            .indexes(MAIN)
            .find(|index| index.name.eq_ignore_ascii_case(name));
        if let Some(index) = index.cloned() {
            visible.remove_index(MAIN, &index);
        }
        visible.add_view(temporary, View::clone(view))?;
        visible.add_view(MAIN, View::clone(view))?;
    }
    Ok(visible)
}

/// Whether an unqualified name refers to a temporary table or view of a visible schema.
pub fn is_temporary(schema: &Schema, name: &str) -> bool {
    let temporary = schema.namespace_named(TEMPORARY);
    temporary.is_some_and(|id| {
        schema.get_table(id, name).is_some() || schema.get_view(id, name).is_some()
    })
}

/// The name that qualifies the tables of the main or the temporary schema in SQL.
pub fn database_of(schema: &Schema) -> &'static str {
    match schema.namespace_named(COPY) {
        Some(_) => "temp",
        None => "main",
    }
}

/// Whether a visible schema has any temporary objects.
pub fn has_any(schema: &Schema) -> bool {
    schema.namespace_named(TEMPORARY).is_some()
}

/// Whether a temporary object hides a permanent table that can have indexes. Then a table's name does not identify its indexes.
pub fn hides_tables(schema: &Schema) -> bool {
    let hidden = schema.namespace_named(HIDDEN);
    let is_system = limbo_core::schema::is_system_table;
    hidden.is_some_and(|id| !schema.table_names(id).all(is_system))
}

/// The namespace in which a name is looked up. With `main_only`, as in a permanent view, temporary objects are out of scope.
fn locate(schema: &Schema, name: &QualifiedName, main_only: bool) -> Option<NamespaceId> {
    let (qualifier, name) = (name.namespace.as_ref(), name.name.as_str());
    if qualifier.is_none() && !main_only {
        Some(MAIN)
    } else if qualifier.is_none() || is(qualifier, "main") {
        match is_temporary(schema, name) {
            true => schema.namespace_named(HIDDEN),
            false => Some(MAIN),
        }
    } else {
        // Both schema tables have the same columns.
        let is_schema_table = || {
            schema
                .get_btree_table(MAIN, name)
                .is_some_and(|it| it.root_page == 1)
        };
        let is_there = is(qualifier, "temp") && (is_temporary(schema, name) || is_schema_table());
        is_there.then_some(MAIN)
    }
}

/// A qualified name for each view of a visible schema, hidden ones included.
pub fn view_names(schema: &Schema) -> Vec<QualifiedName> {
    let qualified = |qualifier: &str, name: &str| {
        QualifiedName::fullname(
            Name::exact(qualifier.to_owned()),
            Name::exact(name.to_owned()),
        )
    };
    let visible = schema
        .views(MAIN)
        .map(|(name, _)| match is_temporary(schema, name) {
            true => qualified("temp", name),
            false => qualified("main", name),
        });
    let hidden = schema.namespace_named(HIDDEN).into_iter();
    let hidden = hidden.flat_map(|id| schema.views(id));
    visible
        .chain(hidden.map(|(name, _)| qualified("main", name)))
        .collect()
}

/// The table that a name refers to.
pub fn table(schema: &Schema, name: &QualifiedName, main_only: bool) -> Option<Arc<Table>> {
    schema.get_table(locate(schema, name, main_only)?, name.name.as_str())
}

/// The view that a name refers to, and whether it is permanent.
pub fn view(schema: &Schema, name: &QualifiedName, main_only: bool) -> Option<(Arc<View>, bool)> {
    let namespace = locate(schema, name, main_only)?;
    let view = schema.get_view(namespace, name.name.as_str())?;
    let is_permanent = namespace != MAIN || !is_temporary(schema, name.name.as_str());
    Some((view, is_permanent))
}
