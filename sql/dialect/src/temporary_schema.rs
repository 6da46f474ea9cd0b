//! Maintenance of the temporary schema: keeps the session's copy current, and gives temporary tables the corrections
//! that permanent ones get in the engine's schema.
//!
//! The corrections are the internal triggers for [foreign keys](parent_affinity), keys that are
//! [deferred](ferrolite_sql_schema::foreign_keys::defer_pragma) or temporarily hidden, and the [stand-in tables](instead_of_triggers)
//! of views. For the temporary schema they depend on the statement. They are computed from the session's copy before
//! each compilation, and if they differ from what the engine has, the engine [reloads](Reload) its tables and triggers.
//! A session that never needs a correction never reloads.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ferrolite_sql_corrections::compat::{instead_of_ddl, instead_of_triggers, view_columns};
use ferrolite_sql_corrections::rules::table_stage;
use ferrolite_sql_corrections::workarounds::canonical_names;
use ferrolite_sql_corrections::workarounds::triggers::carriers;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::corrections::{Corrections, KeyId, TriggerForm};
use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::context::temporary::{
    COPY, Cache, Schemas, Temporary, creates, defines,
};
use ferrolite_sql_runtime::rule::Trace;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_runtime::virtual_tables::{self, State, stand_in};
use ferrolite_sql_schema::footprint;
use ferrolite_sql_schema::foreign_keys::{all_keys, defer_pragma, mismatch, parent_affinity};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::parser::unresolved_view;
use ferrolite_sql_syntax::stage::rewrite::Validity;
use limbo_core::alloc::TryClone;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema, Table, Trigger};
use limbo_core::{Connection, LimboError, MAIN_DB_ID, NamespaceId, PrepareContext, Value};
use turso_parser::ast::{Name, QualifiedName, Stmt, TriggerTime};

use super::temporary_reload::Reload;
use super::{SessionContext, stages, temporary_triggers, temporary_views};
use crate::ddl::new_objects;
use crate::stored_ast::early_keys;

/// Runs before a client's statement is compiled.
pub(crate) fn prepare(client: &SessionContext, stmt: &Stmt, schemas: &Schemas) -> Result {
    let Some(own) = schemas.temporary() else {
        return Ok(());
    };
    let on_temporary = ferrolite_sql_runtime::context::temporary::is_target(own, stmt);
    let connection = &client.connection;
    // A reload takes a snapshot, and a transaction that takes one too early cannot write. Its BEGIN has prepared for it.
    let may_read = || connection.get_auto_commit() || connection.get_pager().holds_read_lock();
    let may_be_permanent = |table: &str| !defines(own, table) || defines(schemas.main(), table);
    let is_reached = || {
        own.triggers(MAIN)
            .any(|it| may_be_permanent(&it.table_name))
    };
    let is_invalidated = || matches!(client.temporary.loaded().last, Some((_, None)));
    let lacks_carriers = || {
        let last = &client.temporary.loaded().last;
        client.is_on(settings::RECURSIVE_TRIGGERS)
            && !last.as_ref().is_some_and(|(it, _)| it.has_carriers)
    };
    let is_respelled = canonical_names::is_temporary_respelled(client);
    let needs_respelling = || {
        let last = client
            .temporary
            .loaded()
            .last
            .as_ref()
            .map(|(it, _)| it.is_respelled);
        canonical_names::exist(schemas) != is_respelled.or(last).unwrap_or_default()
    };
    let for_writes = |stmt| -> Result<Corrections> {
        Ok(Corrections {
            is_respelled: canonical_names::exist(schemas),
            expanded: temporary_triggers::expanded(client, schemas)?,
            ..for_writes(client, own, stmt, Vec::new())?
        })
    };
    let corrections = match stmt {
        Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. } if on_temporary => {
            for_writes(Some(stmt))?
        }
        Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. }
            if is_reached()
                && (may_read()
                    || lacks_carriers()
                    || temporary_triggers::are_stale(client, schemas)?) =>
        {
            for_writes(None)?
        }
        // The statement may read temporary tables, or fire temporary triggers.
        Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. }
            if (is_respelled.is_some() || is_reached()) && needs_respelling() =>
        {
            for_writes(None)?
        }
        Stmt::Begin { .. } | Stmt::Savepoint { .. } if connection.get_auto_commit() => {
            for_writes(None)?
        }
        Stmt::DropTable { tbl_name, .. } if on_temporary => Corrections {
            hidden_keys: mismatched_keys(own, tbl_name.name.as_str()),
            corrects_tables: !table_stage::corrected(own, None)?.is_empty(),
            is_respelled: canonical_names::exist(schemas),
            ..Corrections::default()
        },
        Stmt::DropTable { .. } if is_reached() => Corrections {
            is_respelled: canonical_names::exist(schemas),
            trees: TriggerForm::ExactlyNamed,
            ..Corrections::default()
        },
        Stmt::DropView { .. } | Stmt::DropTrigger { .. } => Corrections::default(),
        // The engine must know all triggers to detect a duplicate name.
        Stmt::CreateTrigger { .. } if is_invalidated() => Corrections::default(),
        Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. } => return Ok(()),
        Stmt::Commit { .. } | Stmt::Rollback { .. } | Stmt::Release { .. } => return Ok(()),
        _ if is_respelled == Some(true) => Corrections::default(),
        _ => return Ok(()),
    };
    load(client, schemas, corrections, None)
}

/// Prepares for deleting all rows of a temporary table that is about to be dropped. Its triggers do not run.
pub fn before_emptying(client: &SessionContext, table: &str) -> Result {
    let schemas = client.temporary.over(client.connection.current_schema())?;
    let Some(own) = schemas.temporary() else {
        return Ok(());
    };
    let mut hidden = mismatched_keys(own, table);
    hidden.extend(keys(own, |child, key| {
        child.name.eq_ignore_ascii_case(table) && mismatch::is_dropped_with_table(own, table, key)
    }));
    let triggers = own.get_triggers_for_table(MAIN, table);
    let corrections = Corrections {
        hidden_triggers: triggers.map(|trigger| trigger.name.clone()).collect(),
        is_respelled: canonical_names::exist(&schemas),
        ..for_writes(client, own, None, hidden)?
    };
    load(client, &schemas, corrections, None)
}

/// Hides all temporary triggers and foreign keys from the engine, until the next [`reload`].
pub(crate) fn before_dropping_column(client: &SessionContext) -> Result {
    let schemas = client.temporary.over(client.connection.current_schema())?;
    let Some(own) = schemas.temporary() else {
        return Ok(());
    };
    let corrections = Corrections {
        hidden_triggers: own.triggers(MAIN).map(|it| it.name.clone()).collect(),
        hidden_keys: keys(own, |_, _| true),
        ..Corrections::default()
    };
    load(client, &schemas, corrections, None)
}

/// Runs `act` while the client's statements are compiled without the selected foreign keys of temporary tables.
pub fn without_keys<T>(
    client: &SessionContext,
    is_hidden: impl Fn(&BTreeTable, &ForeignKey) -> bool,
    act: impl FnOnce() -> T,
) -> T {
    let own = client.temporary.schema();
    let hidden = own.map_or_else(Vec::new, |own| keys(&own, is_hidden));
    if hidden.is_empty() {
        return act();
    }
    let hide = |keys| {
        client.temporary.loaded().hidden_keys = keys;
        client.recompile_statements();
    };
    hide(hidden);
    let done = act();
    hide(Vec::new());
    done
}

/// Makes the engine reload the temporary schema table after its rows were edited. `views` are the views that have
/// changed, and the former name of a renamed table.
pub(crate) fn reload(client: &SessionContext, views: &[String]) -> Result {
    read_copy(&client.temporary, &client.connection)?;
    let schemas = client.temporary.over(client.connection.current_schema())?;
    load(client, &schemas, Corrections::default(), Some(views))
}

/// Makes the engine reload the temporary triggers, if there are any, before the next write.
pub(crate) fn invalidate_triggers(client: &SessionContext) -> Result {
    refresh_copy(client, &instead_of_ddl::nothing())?;
    let own = client.temporary.schema();
    if own.is_some_and(|own| own.triggers(MAIN).next().is_some()) {
        let mut loaded = client.temporary.loaded();
        loaded.last = Some((Corrections::default(), None));
        loaded.expanded = None;
    }
    Ok(())
}

fn keys(own: &Schema, is_selected: impl Fn(&BTreeTable, &ForeignKey) -> bool) -> Vec<KeyId> {
    all_keys(own)
        .filter(|(child, key)| is_selected(child, key))
        .map(|(child, key)| (child.name.clone(), key.decl_order))
        .collect()
}

/// Returns the foreign keys that refer to a table but not to one of its unique keys.
fn mismatched_keys(own: &Schema, table: &str) -> Vec<KeyId> {
    let Some(parent) = own.get_btree_table(MAIN, table) else {
        return Vec::new();
    };
    keys(own, |_, key| {
        key.parent_table.eq_ignore_ascii_case(table) && !mismatch::leads_to_key(own, &parent, key)
    })
}

fn for_writes(
    client: &SessionContext,
    own: &Schema,
    stmt: Option<&Stmt>,
    mut hidden_keys: Vec<KeyId>,
) -> Result<Corrections> {
    hidden_keys.extend_from_slice(&client.temporary.loaded().hidden_keys);
    let has_keys = all_keys(own).next().is_some();
    let mut corrections = Corrections {
        hidden_keys,
        defers_keys: has_keys && client.defers_keys(),
        lifts_restrict: has_keys && defer_pragma::lifts_restrict(client),
        corrects_tables: !table_stage::corrected(own, None)?.is_empty()
            || early_keys(own).next().is_some(),
        has_carriers: client.is_on(settings::RECURSIVE_TRIGGERS),
        has_stand_ins: own
            .triggers(MAIN)
            .any(|it| it.time == TriggerTime::InsteadOf),
        ..Corrections::default()
    };
    if has_keys {
        let schema = with_keys(&corrections, own)?;
        let replacing = stmt.map(|stmt| parent_affinity::for_replace(stmt, &schema));
        let mut helpers = replacing.transpose()?.unwrap_or_default();
        helpers.extend(parent_affinity::triggers(&schema)?);
        corrections.helpers = helpers.into_iter().map(|it| (it.name, it.sql)).collect();
    }
    Ok(corrections)
}

/// Applies these corrections to the engine's schema. With `edited_views` it is reloaded in any case.
fn load(
    client: &SessionContext,
    schemas: &Schemas,
    corrections: Corrections,
    edited_views: Option<&[String]>,
) -> Result {
    let (connection, temporary) = (&client.connection, &client.temporary);
    let context = || Some(PrepareContext::from_connection(connection));
    let is_loaded = match &temporary.loaded().last {
        None => corrections == Corrections::default(),
        Some((last, valid_in)) => *last == corrections && *valid_in == context(),
    };
    if is_loaded && edited_views.is_none() {
        return Ok(());
    }
    let rows = temporary.cache().rows.clone();
    let reload = plan_reload(
        &corrections,
        schemas,
        &rows,
        edited_views.unwrap_or_default(),
        client.trace.get(),
    )?;
    let done = reload.run(connection);
    temporary.loaded().last = Some((corrections, context().filter(|_| done.is_ok())));
    done
}

/// A copy of the schema with the corrected foreign keys.
fn with_keys(corrections: &Corrections, own: &Schema) -> Result<Schema> {
    let mut schema = own.try_clone().map_err(LimboError::from)?;
    if corrections.corrects_tables {
        for table in table_stage::corrected(own, None)? {
            let name = table.name.to_ascii_lowercase();
            schema.insert_table(MAIN, name, Arc::new(Table::BTree(table)));
        }
    }
    for (_, table) in schema.tables_mut(MAIN) {
        let Some(known) = table.btree().filter(|it| !it.foreign_keys.is_empty()) else {
            continue;
        };
        let mut changed = BTreeTable::clone(&known);
        let is_hidden = |key: &ForeignKey| {
            let id = (known.name.clone(), key.decl_order);
            corrections.hidden_keys.contains(&id)
        };
        changed.foreign_keys.retain(|key| !is_hidden(key));
        if corrections.defers_keys {
            for key in &mut changed.foreign_keys {
                *key = Arc::new(defer_pragma::deferred(key, corrections.lifts_restrict));
            }
        }
        *table = Arc::new(Table::BTree(Arc::new(changed)));
    }
    Ok(schema)
}

/// Builds the reload. `rows` are those of the schema table, oldest first.
fn plan_reload<'a>(
    corrections: &Corrections,
    schemas: &'a Schemas,
    rows: &[Vec<Value>],
    views: &[String],
    trace: Option<&Trace>,
) -> Result<Reload<'a>> {
    let mut reload = Reload::new(corrections.is_respelled.then(|| schemas.visible()));
    for name in views {
        reload.forget_table(name);
        reload.forget_table(&stand_in::name(name));
    }
    let Some(own) = schemas.temporary() else {
        return Ok(reload);
    };
    let mut schema = with_keys(corrections, own)?;
    let table_of =
        |schema: &Schema, name: &str| schema.get_btree_table(MAIN, name).ok_or_else(|| lost(name));
    // The engine checks the newest constraint first, and pairs the constraints of a table with the rows of their indexes in order.
    let early: Vec<_> = early_keys(own).collect();
    let mut rows: Vec<_> = rows.iter().collect();
    rows.sort_by_key(|row| {
        let name = row.get(1).and_then(Value::to_text).unwrap_or_default();
        early.iter().any(|it| it.name.eq_ignore_ascii_case(name))
    });
    // A trigger is on a permanent table unless a temporary one of that name existed before it.
    let mut older = Vec::new();
    for row in rows {
        let [kind, name, table, root_page, sql] = row.as_slice() else {
            continue;
        };
        let [kind, name, table] = [kind, name, table].map(|it| it.to_text().unwrap_or_default());
        reload.forget_table(table);
        if kind == "trigger" {
            instead_of_triggers::stand_ins(table).for_each(|it| reload.forget_table(&it));
        }
        match (kind, sql.to_text()) {
            ("table", _) if let Some(hosted) = virtual_tables::named(own, name) => {
                reload.virtual_table(&hosted)?;
            }
            ("table", _) => {
                older.push(name);
                let mut table = table_of(&schema, name)?;
                let key = early
                    .iter()
                    .find(|it| it.table_name.eq_ignore_ascii_case(name));
                if let Some(key) = key.and_then(|it| it.columns.first()) {
                    Arc::make_mut(&mut table).unique_sets.sort_by_key(|set| {
                        let mut columns = set.columns.iter();
                        columns.all(|it| it.name.eq_ignore_ascii_case(&key.name))
                    });
                }
                reload.table(table);
            }
            ("index", sql) => {
                reload.index(name, table, root_page.as_int().unwrap_or_default(), sql);
            }
            ("view", Some(sql)) => {
                older.push(name);
                instead_of_triggers::stand_ins(name).for_each(|it| reload.forget_table(&it));
                if views.iter().any(|view| view.eq_ignore_ascii_case(name)) {
                    reload.view(name, &temporary_views::engine_text(sql, own)?);
                }
            }
            ("trigger", Some(sql)) if !corrections.hidden_triggers.iter().any(|it| it == name) => {
                let trigger = corrected_trigger(corrections, name, sql, schemas, trace)?;
                let is_on_permanent = match trigger.target_database_id {
                    Some(database) => database == MAIN_DB_ID,
                    None => !older.iter().any(|it| it.eq_ignore_ascii_case(table)),
                };
                add_trigger(corrections, &mut reload, &trigger, is_on_permanent);
                if is_on_permanent && trigger.time == TriggerTime::InsteadOf {
                    add_to_stand_in(corrections, &mut reload, &trigger, schemas)?;
                }
                let mut known = schema.take_triggers(MAIN, table).unwrap_or_default();
                known.retain(|it| it.name != name);
                known.push_front(Arc::new(trigger));
                schema.insert_triggers(MAIN, table.to_ascii_lowercase(), known);
            }
            _ => {}
        }
    }
    for (name, sql) in &corrections.helpers {
        reload.trigger(name, &sql.replacen("CREATE", "CREATE TEMP", 1), false);
    }
    for view in instead_of_triggers::viewed(own)
        .iter()
        .filter(|_| corrections.has_stand_ins)
    {
        let columns = view_columns::of(schemas.visible(), "temp", view);
        instead_of_triggers::add_stand_ins(&mut schema, view, &columns)?;
        for name in instead_of_triggers::stand_ins(&view.name) {
            reload.table(table_of(&schema, &name)?);
            let triggers = schema.take_triggers(MAIN, &name).unwrap_or_default();
            for trigger in triggers.iter().rev() {
                add_trigger(corrections, &mut reload, trigger, false);
            }
        }
    }
    Ok(reload)
}

/// Adds a trigger on a permanent view to the view's stand-in table.
fn add_to_stand_in(
    corrections: &Corrections,
    reload: &mut Reload<'_>,
    trigger: &Trigger,
    schemas: &Schemas,
) -> Result {
    let view = schemas.main().get_view(MAIN, &trigger.table_name);
    if let Some(view) = view.filter(|_| corrections.has_stand_ins) {
        let columns = view_columns::of(schemas.visible(), "main", &view);
        let converted = instead_of_triggers::convert(schemas.visible(), trigger, &view, &columns)?;
        add_trigger(corrections, reload, &converted, true);
    }
    Ok(())
}

fn add_trigger(
    corrections: &Corrections,
    reload: &mut Reload<'_>,
    trigger: &Trigger,
    is_on_permanent: bool,
) {
    reload.trigger(&trigger.name, &text(trigger), is_on_permanent);
    for carrier in carriers::of(trigger).take_while(|_| corrections.has_carriers) {
        reload.trigger(&carrier.name, &text(&carrier), is_on_permanent);
    }
}

/// Builds one of the client's triggers in the form that the engine needs.
fn corrected_trigger(
    corrections: &Corrections,
    name: &str,
    sql: &str,
    schemas: &Schemas,
    trace: Option<&Trace>,
) -> Result<Trigger> {
    let mut stmt = ferrolite_sql_syntax::parser::definition(sql).ok_or_else(|| lost(name))?;
    match corrections.expanded.iter().find(|(other, _)| other == name) {
        Some((_, expanded)) => stmt.clone_from(expanded),
        None => {
            stages::for_temporary_trigger(&mut stmt, schemas, Validity::AnySchema, trace)?;
        }
    }
    let mut trigger = parent_affinity::trigger_of(name, stmt, String::new())?;
    if corrections.trees == TriggerForm::ExactlyNamed {
        name.clone_into(&mut trigger.name);
    }
    let own = schemas.temporary();
    let mut declared = own.iter().flat_map(|own| own.triggers(MAIN));
    let declared = declared.find(|it| it.name == name);
    trigger.target_database_id = declared.and_then(|it| it.target_database_id);
    Ok(trigger)
}

/// Returns the text from which the engine parses a temporary trigger with these ASTs.
fn text(trigger: &Trigger) -> String {
    let exact = |name: &str| Name::exact(name.to_owned());
    let mut table = QualifiedName::single(exact(&trigger.table_name));
    let database = |id| exact(if id == MAIN_DB_ID { "main" } else { "temp" });
    table.namespace = trigger.target_database_id.map(database);
    let stmt = Stmt::CreateTrigger {
        temporary: true,
        if_not_exists: false,
        trigger_name: QualifiedName::single(exact(&trigger.name)),
        time: Some(trigger.time),
        event: trigger.event.clone(),
        tbl_name: table,
        for_each_row: trigger.for_each_row,
        when_clause: trigger.when_clause.clone().map(Box::new),
        commands: trigger.commands.clone(),
    };
    stmt.to_string()
}

fn lost(name: &str) -> LimboError {
    LimboError::Corrupt(format!("cannot read the temporary object {name}"))
}

/// Whether a statement stores a number in the header of the temporary database.
fn writes_header(stmt: &Stmt) -> bool {
    let is = |name: &Name, text: &str| name.as_str().eq_ignore_ascii_case(text);
    matches!(stmt, Stmt::Pragma { name, body: Some(_) }
        if name.namespace.as_ref().is_some_and(|it| is(it, "temp"))
            && crate::pragma::catalog::IN_HEADER.iter().any(|it| is(&name.name, it)))
}

/// Updates the copy before `stmt` is compiled.
pub(crate) fn refresh_copy(client: &SessionContext, stmt: &Stmt) -> Result {
    let (temporary, connection) = (&client.temporary, &client.connection);
    if !temporary.is_used.load(Ordering::Relaxed) {
        if creates(stmt) || writes_header(stmt) {
            ferrolite_sql_runtime::engine::temporary_encryption::enable(connection)?;
            temporary.is_used.store(true, Ordering::Relaxed);
        }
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
    if ends || matches!(nested, Some(None)) || temporary.cache().context == context {
        return Ok(());
    }
    read_copy(temporary, connection)
}

pub(crate) fn read_copy(temporary: &Temporary, connection: &Arc<Connection>) -> Result {
    let context = Some(PrepareContext::from_connection(connection));
    let query = "SELECT type, name, tbl_name, rootpage, sql FROM temp.sqlite_schema";
    let rows = connection.prepare(query)?.run_collect_rows()?;
    let mut cache = temporary.cache();
    if cache.rows != rows {
        // The copy is built now, and the engine's may have to be reloaded.
        let definitions = rows.iter().filter_map(|row| row.last()?.to_text());
        let bytes: u64 = definitions.map(footprint::of_definition).sum();
        ferrolite_sql_runtime::budget::compilation::expect_memory(2 * bytes)?;
        let own = (!rows.is_empty())
            .then(|| build_schema(&rows))
            .transpose()?;
        *cache = Cache {
            rows,
            own: own.map(Arc::new),
            ..Cache::default()
        };
        State::of(connection)?
            .temporary
            .lock()
            .clone_from(&cache.own);
    }
    cache.context = context;
    Ok(())
}

fn build_schema(rows: &[Vec<Value>]) -> Result<Schema> {
    let mut schema = Schema::with_options(false, &crate::Dialect)?;
    // First, because virtual tables learn their database from it.
    schema.add_namespace(NamespaceId::new(1), COPY);
    with_rows(schema, rows)
}

/// Builds the copy of a private database's schema.
pub fn private_schema(rows: &[Vec<Value>]) -> Result<Schema> {
    with_rows(Schema::with_options(false, &crate::Dialect)?, rows)
}

/// Builds a schema from the rows of its schema table, as the engine does. An index, trigger or view may have become invalid since it
/// was created; that must not fail every statement of the session.
fn with_rows(mut schema: Schema, rows: &[Vec<Value>]) -> Result<Schema> {
    new_objects::add_rows(&mut schema, rows, |schema, row, error| {
        let text = |column: usize| row.get(column).and_then(Value::to_text);
        match (text(0), text(1), text(4)) {
            (Some("table"), ..) => return Err(error),
            (Some("view"), Some(name), Some(sql)) => {
                schema.add_view(MAIN, unresolved_view(name, sql).ok_or(error)?)?;
            }
            _ => log::debug!(error:%; "a temporary index or trigger is unknown to the rewrites"),
        }
        Ok(())
    })?;
    Ok(schema)
}
