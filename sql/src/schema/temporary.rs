//! The session's temporary tables and views, which hide permanent ones of the same name.
//!
//! The engine does not expose its temporary schema, so each session that creates a temporary object keeps a copy, built from
//! `sqlite_temp_schema`. Rewrites receive one *visible* schema: the main schema with the temporary objects laid over it. An
//! unqualified name is looked up in its root namespace, as in a session without temporary objects; [`locate`] resolves qualified
//! names. The engine's own temporary schema gets its [`temporary_schema`] by a reload.

pub(crate) mod engine;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use limbo_core::alloc::TryClone;
use limbo_core::schema::{Schema, Table, View};
use limbo_core::{Connection, LimboError, NamespaceId, PrepareContext, SymbolTable, Value};
use turso_parser::ast::{AlterTable, Name, QualifiedName, Stmt, TriggerCmd, Update};

use crate::ast::visit::Result;
use crate::dialect::temporary_schema;
use crate::transaction::Nested;

pub(crate) const ROOT: NamespaceId = NamespaceId::ROOT;
/// The namespace of a visible schema that lists the temporary tables and views.
const TEMPORARY: &str = "temp";
/// The namespace of a visible schema that holds the permanent objects which temporary ones hide.
const HIDDEN: &str = "hidden";
/// An empty namespace that marks the copy of the temporary schema.
const COPY: &str = "copy";

/// A session's copy of its temporary schema.
#[derive(Default)]
pub(crate) struct Temporary {
    /// The session has compiled a statement that creates a temporary object.
    is_used: AtomicBool,
    cache: Mutex<Cache>,
    loaded: Mutex<temporary_schema::Loaded>,
}

#[derive(Default)]
pub(crate) struct Cache {
    /// The engine changes this with every change of a schema, and with every rollback of one.
    context: Option<PrepareContext>,
    pub(crate) rows: Vec<Vec<Value>>,
    /// None if there are no temporary objects.
    own: Option<Arc<Schema>>,
    /// The visible schema, and the main schema that it was built from.
    visible: Option<(Weak<Schema>, Arc<Schema>)>,
}

/// The schemas in which the names of one statement are resolved.
pub(crate) struct Schemas {
    main: Arc<Schema>,
    /// The temporary schema and the visible one.
    overlay: Option<(Arc<Schema>, Arc<Schema>)>,
}

impl Temporary {
    pub(crate) fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn loaded(&self) -> MutexGuard<'_, temporary_schema::Loaded> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The temporary schema as of the last [`refresh`](Self::refresh), unless it is empty.
    pub(crate) fn schema(&self) -> Option<Arc<Schema>> {
        let is_used = self.is_used.load(Ordering::Relaxed);
        is_used.then(|| self.cache().own.clone()).flatten()
    }

    /// Updates the copy before `stmt` is compiled.
    pub(crate) fn refresh(&self, connection: &Arc<Connection>, stmt: &Stmt) -> Result {
        if !self.is_used.load(Ordering::Relaxed) {
            self.is_used.store(creates(stmt), Ordering::Relaxed);
            return Ok(());
        }
        // Reading the schema table takes a snapshot, and a transaction that takes one too early cannot write. A transaction
        // without a snapshot has changed no schema, so the copy that was made for its BEGIN is still valid.
        let in_transaction = !connection.get_auto_commit();
        let nested = in_transaction.then(|| Nested::query(connection));
        let ends = matches!(
            stmt,
            Stmt::Commit { .. } | Stmt::Rollback { .. } | Stmt::Release { .. }
        );
        let context = Some(PrepareContext::from_connection(connection));
        if ends || matches!(nested, Some(None)) || self.cache().context == context {
            return Ok(());
        }
        self.read(connection)
    }

    pub(crate) fn read(&self, connection: &Arc<Connection>) -> Result {
        let context = Some(PrepareContext::from_connection(connection));
        let query = "SELECT type, name, tbl_name, rootpage, sql FROM temp.sqlite_schema";
        let rows = connection.prepare(query)?.run_collect_rows()?;
        let mut cache = self.cache();
        if cache.rows != rows {
            let own = (!rows.is_empty()).then(|| load(&rows)).transpose()?;
            *cache = Cache {
                rows,
                own: own.map(Arc::new),
                ..Cache::default()
            };
        }
        cache.context = context;
        Ok(())
    }

    /// Whether an unqualified name refers to a temporary table or view.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.schema().is_some_and(|own| defines(&own, name))
    }

    /// Whether the table or view that a statement changes is temporary.
    pub(crate) fn is_target(&self, stmt: &Stmt) -> bool {
        self.schema().is_some_and(|own| is_target(&own, stmt))
    }

    /// The temporary schema, if it holds the table or view that a statement changes.
    pub(crate) fn of_target(&self, stmt: &Stmt) -> Option<Arc<Schema>> {
        self.schema().filter(|own| is_target(own, stmt))
    }

    /// The main schema `main` with the temporary objects laid over it.
    pub(crate) fn visible(&self, main: Arc<Schema>) -> Result<Arc<Schema>> {
        let Schemas { main, overlay } = self.over(main)?;
        Ok(overlay.map_or(main, |(_, visible)| visible))
    }

    /// The schemas for a connection whose main schema is `main`.
    pub(crate) fn over(&self, main: Arc<Schema>) -> Result<Schemas> {
        let Some(own) = self.schema() else {
            let overlay = None;
            return Ok(Schemas { main, overlay });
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
    pub(crate) fn main(&self) -> &Schema {
        &self.main
    }

    pub(crate) fn temporary(&self) -> Option<&Schema> {
        self.overlay.as_ref().map(|(own, _)| &**own)
    }

    pub(crate) fn visible(&self) -> &Schema {
        self.overlay.as_ref().map_or(&self.main, |(_, all)| all)
    }

    /// The schema that holds the table or view which a statement changes, with its indexes and foreign keys.
    pub(crate) fn of_target(&self, stmt: &Stmt) -> &Schema {
        let own = self.temporary().filter(|own| is_target(own, stmt));
        own.unwrap_or(&self.main)
    }
}

fn is(qualifier: Option<&Name>, schema: &str) -> bool {
    qualifier.is_some_and(|qualifier| qualifier.as_str().eq_ignore_ascii_case(schema))
}

/// Whether a statement creates a temporary object. Indexes, and triggers without the keyword, need a temporary table first.
fn creates(stmt: &Stmt) -> bool {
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
        _ => false,
    }
}

/// Whether a statement creates a temporary trigger; `on_temporary` says whether its table is temporary.
pub(crate) fn creates_trigger(stmt: &Stmt, on_temporary: bool) -> bool {
    matches!(stmt, Stmt::CreateTrigger { .. }) && (on_temporary || creates(stmt))
}

/// Refuses a write to the temporary schema table. The engine protects the schema table only under its permanent names.
pub(crate) fn check_schema_table(stmt: &Stmt) -> Result {
    let check = |table: &Name| {
        let mut names = ["sqlite_temp_master", "sqlite_temp_schema"].into_iter();
        match names.any(|name| name.eq_ignore_ascii_case(table.as_str())) {
            true => Err(LimboError::ParseError(
                "table sqlite_temp_master may not be modified".to_owned(),
            )),
            false => Ok(()),
        }
    };
    match stmt {
        Stmt::Insert { tbl_name, .. }
        | Stmt::Update(Update { tbl_name, .. })
        | Stmt::Delete { tbl_name, .. } => check(&tbl_name.name),
        Stmt::CreateTrigger { commands, .. } => {
            commands.iter().try_for_each(|command| match command {
                TriggerCmd::Insert { tbl_name, .. }
                | TriggerCmd::Update { tbl_name, .. }
                | TriggerCmd::Delete { tbl_name, .. } => check(tbl_name),
                TriggerCmd::Select(_) => Ok(()),
            })
        }
        _ => Ok(()),
    }
}

pub(crate) fn is_target(own: &Schema, stmt: &Stmt) -> bool {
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
                && own.triggers(ROOT).any(|trigger| is_named(&trigger.name));
        }
        _ => return false,
    };
    is(qualifier, "temp") || qualifier.is_none() && defines(own, name.as_str())
}

/// Whether the temporary schema has a table or view of this name, other than those that the engine adds to every schema.
pub(crate) fn defines(own: &Schema, name: &str) -> bool {
    let table = own.get_btree_table(ROOT, name);
    table.is_some_and(|table| table.root_page != 1) || own.get_view(ROOT, name).is_some()
}

/// Builds a schema from the rows of its schema table, as the engine does. An index, trigger or view may have become invalid since it
/// was created; that must not fail every statement of the session.
fn load(rows: &[Vec<Value>]) -> Result<Schema> {
    let mut schema = Schema::with_options(false, &crate::dialect::Dialect)?;
    schema.add_namespace(NamespaceId::new(1), COPY);
    let symbols = SymbolTable::new();
    let (mut indexes, mut automatic) = Default::default();
    let (mut roots, mut index_roots, mut materialized) = Default::default();
    for row in rows {
        let [kind, name, table, root, sql] = row.as_slice() else {
            continue;
        };
        let [kind, name, table] = [kind, name, table].map(|it| it.to_text().unwrap_or_default());
        let loaded = schema.handle_schema_row(
            kind,
            name,
            table,
            root.as_int().unwrap_or_default(),
            sql.to_text(),
            &symbols,
            &mut indexes,
            &mut automatic,
            &mut roots,
            &mut index_roots,
            &mut materialized,
            &|_| None,
            &crate::dialect::Dialect,
        );
        match (loaded, kind, sql.to_text()) {
            (Err(error), "table", _) => return Err(error),
            (Err(error), "view", Some(sql)) => {
                schema.add_view(ROOT, unresolved_view(name, sql).ok_or(error)?)?
            }
            _ => {}
        }
    }
    if let Err(error) = schema.populate_indices(&symbols, indexes, automatic, false) {
        log::debug!(error:%; "a temporary index is unknown to the rewrites");
    }
    Ok(schema)
}

/// A view whose columns the engine cannot list.
pub(crate) fn unresolved_view(name: &str, sql: &str) -> Option<View> {
    let Stmt::CreateView {
        select, columns, ..
    } = crate::dialect::definition(sql)?
    else {
        return None;
    };
    let names = columns
        .iter()
        .map(|column| column.col_name.as_str().to_owned());
    Some(View {
        name: name.to_owned(),
        sql: sql.to_owned(),
        select_stmt: select,
        columns: Vec::new(),
        explicit_columns: names.collect(),
    })
}

/// Builds the visible schema.
fn overlay(main: &Schema, own: &Schema) -> Result<Schema> {
    let mut visible = main.try_clone().map_err(LimboError::from)?;
    let (temporary, hidden) = (NamespaceId::new(1), NamespaceId::new(2));
    visible.add_namespace(temporary, TEMPORARY);
    visible.add_namespace(hidden, HIDDEN);
    let views = own.views(ROOT).map(|(name, _)| name);
    let names = own.table_names(ROOT).chain(views);
    for name in names.filter(|name| defines(own, name)) {
        if let Some(table) = visible.take_table(ROOT, name) {
            visible.insert_table(hidden, name.to_owned(), table);
        }
        if let Some(view) = visible.get_view(ROOT, name) {
            visible.remove_view(ROOT, name)?;
            visible.add_view(hidden, View::clone(&view))?;
        }
        visible.take_triggers(ROOT, name);
        let indexes = own.get_indices(ROOT, name).cloned().collect();
        visible.insert_indices(ROOT, name.to_owned(), indexes);
        if let Some(table) = own.get_table(ROOT, name) {
            visible.insert_table(temporary, name.to_owned(), Arc::clone(&table));
            visible.insert_table(ROOT, name.to_owned(), table);
        }
    }
    for (name, view) in own.views(ROOT) {
        // Within one schema a view cannot share its name with an index.
        let index = visible
            .indexes(ROOT)
            .find(|index| index.name.eq_ignore_ascii_case(name));
        if let Some(index) = index.cloned() {
            visible.remove_index(ROOT, &index);
        }
        visible.add_view(temporary, View::clone(view))?;
        visible.add_view(ROOT, View::clone(view))?;
    }
    Ok(visible)
}

/// Whether an unqualified name refers to a temporary table or view of a visible schema.
pub(crate) fn is_temporary(schema: &Schema, name: &str) -> bool {
    let temporary = schema.namespace_named(TEMPORARY);
    temporary.is_some_and(|id| schema.has_table(id, name) || schema.get_view(id, name).is_some())
}

/// The name that qualifies the tables of the main or the temporary schema in SQL.
pub(crate) fn database_of(schema: &Schema) -> &'static str {
    match schema.namespace_named(COPY) {
        Some(_) => "temp",
        None => "main",
    }
}

/// Whether a visible schema has any temporary objects.
pub(crate) fn has_any(schema: &Schema) -> bool {
    schema.namespace_named(TEMPORARY).is_some()
}

/// Whether a temporary object hides a permanent table that can have indexes. Then a table's name does not identify its indexes.
pub(crate) fn hides_tables(schema: &Schema) -> bool {
    let hidden = schema.namespace_named(HIDDEN);
    let is_system = limbo_core::schema::is_system_table;
    hidden.is_some_and(|id| !schema.table_names(id).all(is_system))
}

/// The namespace in which a name is looked up. With `main_only`, as in a permanent view, temporary objects are out of scope.
fn locate(schema: &Schema, name: &QualifiedName, main_only: bool) -> Option<NamespaceId> {
    let (qualifier, name) = (name.namespace.as_ref(), name.name.as_str());
    if qualifier.is_none() && !main_only {
        Some(ROOT)
    } else if qualifier.is_none() || is(qualifier, "main") {
        match is_temporary(schema, name) {
            true => schema.namespace_named(HIDDEN),
            false => Some(ROOT),
        }
    } else {
        // Both schema tables have the same columns.
        let is_schema_table = || {
            schema
                .get_btree_table(ROOT, name)
                .is_some_and(|it| it.root_page == 1)
        };
        let is_there = is(qualifier, "temp") && (is_temporary(schema, name) || is_schema_table());
        is_there.then_some(ROOT)
    }
}

/// A qualified name for each view of a visible schema, hidden ones included.
pub(crate) fn view_names(schema: &Schema) -> Vec<QualifiedName> {
    let qualified = |qualifier: &str, name: &str| {
        QualifiedName::fullname(
            Name::exact(qualifier.to_owned()),
            Name::exact(name.to_owned()),
        )
    };
    let visible = schema
        .views(ROOT)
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
pub(crate) fn table(schema: &Schema, name: &QualifiedName, main_only: bool) -> Option<Arc<Table>> {
    schema.get_table(locate(schema, name, main_only)?, name.name.as_str())
}

/// The view that a name refers to, and whether it is permanent.
pub(crate) fn view(
    schema: &Schema,
    name: &QualifiedName,
    main_only: bool,
) -> Option<(Arc<View>, bool)> {
    let namespace = locate(schema, name, main_only)?;
    let view = schema.get_view(namespace, name.name.as_str())?;
    let is_permanent = namespace != ROOT || !is_temporary(schema, name.name.as_str());
    Some((view, is_permanent))
}
