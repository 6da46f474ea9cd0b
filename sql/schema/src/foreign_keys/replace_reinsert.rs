//! Write analysis for triggers and foreign key actions, and the check that REPLACE cannot reinsert a deleted key.
//!
//! REPLACE deletes the conflicting rows. Foreign key actions then delete or update their children, triggers fire for
//! those, and a trigger may write a row with the very key that was to be freed. SQLite checks again, and the statement
//! fails. The engine checks only once, and leaves two rows with the same key in a unique index.
//!
//! Whether that happens depends on the data. If triggers can write back to a table in this way, the statement's program is
//! edited so that it cannot happen. The analysis follows triggers from table to table and ignores their
//! conditions. It is repeated whenever the statement is compiled again after a schema change.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::{self, settings};
use ferrolite_sql_syntax::ast::scope::is_rowid;
use ferrolite_sql_syntax::ast::tables::{
    finds_one_row, has_deferred_actions, replaces_always, writes_after_insert,
};
use ferrolite_sql_syntax::ast::upserts;
use limbo_core::schema::{Schema, Trigger};
use turso_parser::ast::{
    InsertBody, Name, RefAct, ResolveType, Set, Stmt, TriggerCmd, TriggerEvent, Upsert, UpsertDo,
};

use super::parent_affinity::is_internal;
use super::{ResolvedKey, all_keys, defer_pragma, mismatch};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Insert,
    Update,
    Delete,
}

/// A write to a table.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Write {
    table: String,
    operation: Operation,
    /// It may assign a unique key.
    gives_key: bool,
    /// It deletes conflicting rows.
    replaces: bool,
    /// The statement's conflict clause. It overrides the clauses of all triggers that the statement fires.
    on_conflict: Option<ResolveType>,
}

/// A write that may replace rows of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Replacing {
    pub(crate) table: String,
    /// True for an INSERT, false for an UPDATE.
    pub(crate) inserts: bool,
    /// It may write several rows.
    pub(crate) is_multi_row: bool,
}

/// A table that a statement may write to, directly or through triggers and foreign keys.
#[derive(Debug)]
pub struct Reached {
    pub table: String,
    pub(crate) updates: bool,
    /// Rows may be deleted or replaced, or be assigned another unique key.
    pub(crate) removes_keys: bool,
}

impl Write {
    fn new(table: &str, operation: Operation) -> Self {
        Self {
            table: table.to_ascii_lowercase(),
            operation,
            gives_key: operation == Operation::Insert,
            replaces: false,
            on_conflict: None,
        }
    }

    /// Whether this write fires the trigger. Internal triggers are ignored.
    fn fires(&self, trigger: &Trigger) -> bool {
        let operation = match trigger.event {
            TriggerEvent::Delete => Operation::Delete,
            TriggerEvent::Insert => Operation::Insert,
            TriggerEvent::Update | TriggerEvent::UpdateOf(_) => Operation::Update,
        };
        self.operation == operation
            && self.table.eq_ignore_ascii_case(&trigger.table_name)
            && !is_internal(trigger)
    }
}

/// Returns the tables, in lowercase, in which the statement may leave two rows with the same key.
pub fn endangered(schema: &Schema, stmt: &Stmt) -> Vec<String> {
    let Some(statement) = written(schema, stmt) else {
        return Vec::new();
    };
    if schema.triggers(MAIN).all(|trigger| is_internal(trigger)) {
        return Vec::new();
    }
    let is_written_back = |table: &String| {
        let caused = with_consequences(schema, actions(schema, table, Operation::Delete));
        let mut caused = caused.iter();
        caused.any(|back| back.gives_key && back.table == *table)
    };
    let writes = with_consequences(schema, [statement]).into_iter();
    let replaced = writes.filter(|it| it.replaces).map(|it| it.table);
    replaced.filter(is_written_back).collect()
}

/// Returns the writes of the DELETE triggers for a row that REPLACE deletes. They fire only if triggers are recursive.
fn fired_by_replace(schema: &Schema, table: &str) -> Vec<Write> {
    if !context::current().is_some_and(|client| client.is_on(settings::RECURSIVE_TRIGGERS)) {
        return Vec::new();
    }
    let deletion = Write::new(table, Operation::Delete);
    let triggers = schema.get_triggers_for_table(MAIN, table);
    let commands = triggers
        .filter(|it| deletion.fires(it))
        .flat_map(|it| &it.commands);
    commands
        .filter_map(|it| command(schema, it, Some(ResolveType::Replace)))
        .collect()
}

/// Returns the writes of a statement, including indirect ones, that may replace rows.
pub(crate) fn replacing(schema: &Schema, stmt: &Stmt) -> Vec<Replacing> {
    let Some(statement) = written(schema, stmt) else {
        return Vec::new();
    };
    let is_one = matches!(stmt, Stmt::Insert { body, .. } if mismatch::is_one_row(body));
    let triggers = schema.triggers(MAIN).any(|trigger| !is_internal(trigger));
    let writes = match triggers {
        true => with_consequences(schema, [statement]),
        // Foreign key actions insert no rows.
        false => vec![complete(schema, statement)],
    };
    let mut found: Vec<Replacing> = Vec::new();
    for (nth, write) in writes.into_iter().enumerate() {
        let is_multi_row = nth > 0 || !is_one;
        let inserts = write.operation == Operation::Insert;
        if !write.replaces || !matches!(write.on_conflict, None | Some(ResolveType::Replace)) {
            continue;
        }
        let known = |known: &&mut Replacing| known.table == write.table && known.inserts == inserts;
        match found.iter_mut().find(known) {
            Some(known) => known.is_multi_row |= is_multi_row,
            None => found.push(Replacing {
                table: write.table,
                inserts,
                is_multi_row,
            }),
        }
    }
    found
}

/// Whether a statement may insert into or delete from `table` through triggers and foreign keys. Updates are ignored,
/// because they need not change a key.
pub(crate) fn causes(schema: &Schema, stmt: &Stmt, table: &str) -> bool {
    let writes = with_consequences(schema, written(schema, stmt));
    let mut caused = writes.iter().skip(1);
    caused.any(|it| it.operation != Operation::Update && it.table.eq_ignore_ascii_case(table))
}

/// Whether a statement may cause an action of a deferred foreign key, replace a parent row of one, or insert one
/// whose triggers write. The engine then miscounts the violations.
pub fn acts_on_deferred(schema: &Schema, stmt: &Stmt) -> bool {
    let Some(statement) = written(schema, stmt) else {
        return false;
    };
    if !statement.replaces && !has_deferred_actions(schema) {
        return false;
    }
    let acts = |table: &str, operation| {
        let keys = super::keys_to(schema, table);
        let mut keys = keys.iter().filter(|key| key.fk.deferred);
        keys.any(|key| action(key, operation).is_some())
    };
    all_writes(schema, stmt).iter().any(|write| {
        acts(&write.table, write.operation)
            || (write.replaces
                || write.operation == Operation::Insert
                    && writes_after_insert(schema, &write.table))
                && defer_pragma::has_children(schema, &write.table)
    })
}

/// Whether a statement may write to its own table again through triggers and foreign keys.
pub(crate) fn leads_back(schema: &Schema, stmt: &Stmt) -> bool {
    let writes = with_consequences(schema, written(schema, stmt));
    matches!(&*writes, [own, caused @ ..] if caused.iter().any(|it| it.table == own.table))
}

/// Whether a statement may violate a foreign key with one row and resolve the violation with another. Deferred keys count
/// only if the statement commits. `tables` are those that its program writes to.
pub fn may_resolve_violation(
    schema: &Schema,
    stmt: &Stmt,
    tables: &[String],
    commits: bool,
) -> bool {
    let Some(statement) = written(schema, stmt) else {
        return false;
    };
    let (mut is_one_row, mut rewrites) = (false, false);
    if let Stmt::Insert { body, .. } = stmt {
        is_one_row = mismatch::is_one_row(body);
        rewrites = !is_one_row && matches!(body, InsertBody::Select(_, Some(_)));
    }
    let own = statement.table.clone();
    if let Stmt::Update(update) = stmt
        && let Some(table) = schema.get_btree_table(MAIN, &own)
    {
        let condition = update.where_clause.as_deref();
        rewrites = assigns_key(schema, &own, &update.sets)
            && !condition.is_some_and(|it| finds_one_row(it, schema, &table));
    }
    let mut writes = with_consequences(schema, [statement]);
    // A single row may replace both a parent and its child.
    let is_tree = schema.get_btree_table(MAIN, &own).is_some_and(|table| {
        let mut keys = table.foreign_keys.iter();
        keys.any(|key| key.parent_table.eq_ignore_ascii_case(&own))
    });
    rewrites |= (!is_one_row || is_tree) && writes.first().is_some_and(|write| write.replaces);
    // Only the program shows the writes of DO UPDATE, views and temporary triggers.
    for table in tables.iter().filter(|it| !it.starts_with("sqlite_")) {
        if !writes.iter().any(|it| it.table.eq_ignore_ascii_case(table)) {
            writes.extend([Operation::Insert, Operation::Delete].map(|it| Write::new(table, it)));
        }
    }
    if is_one_row && !rewrites && matches!(&*writes, [only] if !only.replaces) {
        return false;
    }
    // Children of another type are counted before it is certain that their parent goes.
    if writes
        .iter()
        .any(|it| super::parent_affinity::differ_in_type(schema, &it.table))
    {
        return true;
    }
    let times = |name: &str| {
        let is_it = |write: &&Write| write.table.eq_ignore_ascii_case(name);
        writes.iter().filter(is_it).count()
    };
    let mut keys = all_keys(schema).filter(|(_, key)| commits || !key.deferred);
    keys.any(|(child, key)| {
        // A later row of the statement may replace an earlier one, or the parent that an earlier one has removed.
        let is_own = |name: &str| rewrites && name.eq_ignore_ascii_case(&own);
        is_own(&child.name)
            || is_own(&key.parent_table)
            // A later write to a child or a parent may undo an earlier one.
            || times(&child.name) > 1
            || times(&key.parent_table) > 1
            || times(&child.name) > 0 && times(&key.parent_table) > 0
    })
}

/// Returns the table of each write that a statement may cause.
pub fn reached(schema: &Schema, stmt: &Stmt) -> Vec<Reached> {
    let reached = all_writes(schema, stmt).into_iter().map(|write| Reached {
        updates: write.operation == Operation::Update,
        removes_keys: write.replaces
            || write.operation == Operation::Delete
            || write.operation == Operation::Update && write.gives_key,
        table: write.table,
    });
    reached.collect()
}

/// Returns every write that a statement may cause, including the updates of upserts.
fn all_writes(schema: &Schema, stmt: &Stmt) -> Vec<Write> {
    let Some(statement) = written(schema, stmt) else {
        return Vec::new();
    };
    let mut found = match stmt {
        Stmt::Update(update) => vec![Write {
            gives_key: assigns_key(schema, &statement.table, &update.sets),
            ..statement
        }],
        Stmt::Insert {
            body: InsertBody::Select(_, Some(upsert)),
            ..
        } => [upserted(schema, &statement.table, upsert), vec![statement]].concat(),
        _ => vec![statement],
    };
    let mut writes = Vec::new();
    while !found.is_empty() {
        writes = with_consequences(schema, [writes, found].concat());
        let triggers = writes.iter().flat_map(|write| {
            let triggers = schema.get_triggers_for_table(MAIN, &write.table);
            triggers.filter(|trigger| write.fires(trigger))
        });
        let commands = triggers.flat_map(|trigger| &trigger.commands);
        let updates = commands.flat_map(|command| match command {
            TriggerCmd::Insert {
                tbl_name,
                upsert: Some(upsert),
                ..
            } => upserted(schema, tbl_name.as_str(), upsert),
            _ => Vec::new(),
        });
        found = updates.filter(|update| !writes.contains(update)).collect();
    }
    writes
}

/// The updates that the DO UPDATE clauses of an upsert make.
fn upserted(schema: &Schema, table: &str, upsert: &Upsert) -> Vec<Write> {
    let updates = upserts::clauses(Some(upsert)).filter_map(|upsert| match &upsert.do_clause {
        UpsertDo::Set { sets, .. } => Some(Write {
            gives_key: assigns_key(schema, table, sets),
            ..Write::new(table, Operation::Update)
        }),
        UpsertDo::Nothing => None,
    });
    updates.map(|update| complete(schema, update)).collect()
}

/// Whether a SET clause may change a unique key.
pub fn assigns_key(schema: &Schema, table: &str, sets: &[Set]) -> bool {
    let columns = sets.iter().flat_map(|set| &set.col_names);
    is_key(schema, table, columns.map(Name::as_str))
}

/// Returns the statement's own write.
fn written(schema: &Schema, stmt: &Stmt) -> Option<Write> {
    let (table, operation, or_conflict) = match stmt {
        Stmt::Insert {
            tbl_name,
            or_conflict,
            ..
        } => (tbl_name, Operation::Insert, *or_conflict),
        Stmt::Update(update) => (&update.tbl_name, Operation::Update, update.or_conflict),
        Stmt::Delete { tbl_name, .. } => (tbl_name, Operation::Delete, None),
        _ => return None,
    };
    let table = table.name.as_str();
    Some(Write {
        replaces: or_conflict == Some(ResolveType::Replace) && may_conflict(schema, table, stmt),
        on_conflict: or_conflict,
        ..Write::new(table, operation)
    })
}

/// Whether a key that the statement assigns may already exist. A rowid that SQLite chooses is always free.
fn may_conflict(schema: &Schema, table: &str, stmt: &Stmt) -> bool {
    match stmt {
        Stmt::Insert { columns, body, .. } => {
            let has_values = !matches!(body, InsertBody::DefaultValues);
            may_be_there(schema, table, columns, has_values)
        }
        Stmt::Update(update) => {
            let mut unique = schema.get_indices(MAIN, table).filter(|index| index.unique);
            // The key of a partial or expression index may depend on any column.
            unique.any(|index| {
                let mut columns = index.columns.iter();
                index.where_clause.is_some() || columns.any(|column| column.expr.is_some())
            }) || assigns_key(schema, table, &update.sets)
        }
        _ => false,
    }
}

/// The same for an INSERT into these columns.
fn may_be_there(schema: &Schema, table: &str, columns: &[Name], has_values: bool) -> bool {
    let known = schema.get_btree_table(MAIN, table);
    let has_alias = known.is_some_and(|known| known.get_rowid_alias_column().is_some());
    schema.get_indices(MAIN, table).any(|index| index.unique)
        || is_key(schema, table, columns.iter().map(Name::as_str))
        || columns.is_empty() && has_alias && has_values
}

/// Applies the table's own conflict clauses to a write.
fn complete(schema: &Schema, write: Write) -> Write {
    Write {
        replaces: write.replaces
            || write.operation != Operation::Delete && replaces_always(schema, &write.table),
        ..write
    }
}

/// Returns these writes, and all writes that they may cause through triggers and foreign keys.
fn with_consequences(schema: &Schema, writes: impl IntoIterator<Item = Write>) -> Vec<Write> {
    // Each write is listed once, so it must be completed before it is compared with others.
    let complete = |write| complete(schema, write);
    let mut writes: Vec<Write> = writes.into_iter().map(complete).collect();
    let mut next = 0;
    while let Some(write) = writes.get(next).cloned() {
        let mut caused = actions(schema, &write.table, write.operation);
        if write.replaces {
            caused.extend(actions(schema, &write.table, Operation::Delete));
            caused.extend(fired_by_replace(schema, &write.table));
        }
        let triggers = schema.get_triggers_for_table(MAIN, &write.table);
        for trigger in triggers.filter(|trigger| write.fires(trigger)) {
            let commands = trigger.commands.iter();
            let commands = commands.filter_map(|it| command(schema, it, write.on_conflict));
            caused.extend(commands);
        }
        for write in caused.into_iter().map(complete) {
            if !writes.contains(&write) {
                writes.push(write);
            }
        }
        next += 1;
    }
    writes
}

/// Returns the write of a trigger command. `on_conflict` is the conflict clause of the statement that fires it.
fn command(
    schema: &Schema,
    command: &TriggerCmd,
    on_conflict: Option<ResolveType>,
) -> Option<Write> {
    let replaces = |or: &Option<ResolveType>| *or == Some(ResolveType::Replace);
    match command {
        TriggerCmd::Insert {
            or_conflict,
            tbl_name,
            col_names,
            upsert,
            ..
        } => {
            let table = tbl_name.as_str();
            let has_to = || upsert.is_none() && may_be_there(schema, table, col_names, true);
            Some(Write {
                replaces: replaces(or_conflict) || replaces(&on_conflict) && has_to(),
                on_conflict: on_conflict.or(*or_conflict),
                ..Write::new(table, Operation::Insert)
            })
        }
        TriggerCmd::Update {
            or_conflict,
            tbl_name,
            sets,
            ..
        } => {
            let gives_key = assigns_key(schema, tbl_name.as_str(), sets);
            Some(Write {
                gives_key,
                replaces: replaces(or_conflict) || replaces(&on_conflict) && gives_key,
                on_conflict: on_conflict.or(*or_conflict),
                ..Write::new(tbl_name.as_str(), Operation::Update)
            })
        }
        TriggerCmd::Delete { tbl_name, .. } => Some(Write {
            on_conflict,
            ..Write::new(tbl_name.as_str(), Operation::Delete)
        }),
        TriggerCmd::Select(_) => None,
    }
}

/// Returns the writes of the foreign key actions that run when rows of `table` are deleted or updated.
fn actions(schema: &Schema, table: &str, operation: Operation) -> Vec<Write> {
    if operation == Operation::Insert {
        return Vec::new();
    }
    let referring = super::keys_to(schema, table);
    let write = |key: &ResolvedKey| {
        let action = action(key, operation)?;
        let child = key.child_table.name.as_str();
        if (action, operation) == (RefAct::Cascade, Operation::Delete) {
            return Some(Write::new(child, Operation::Delete));
        }
        let columns = key.fk.child_columns.iter().map(String::as_str);
        Some(Write {
            gives_key: action != RefAct::SetNull && is_key(schema, child, columns),
            ..Write::new(child, Operation::Update)
        })
    };
    referring.iter().filter_map(write).collect()
}

/// Returns the action of a foreign key for an operation on its parent, if it changes the children.
fn action(key: &ResolvedKey, operation: Operation) -> Option<RefAct> {
    let (on_delete, on_update) = super::parent_keys::declared_actions(&key.fk);
    let action = match operation {
        Operation::Insert => return None,
        Operation::Delete => on_delete,
        Operation::Update => on_update,
    };
    super::acts(action).then_some(action)
}

/// Whether one of the columns is part of a key of the table.
fn is_key<'a>(schema: &Schema, table: &str, columns: impl Iterator<Item = &'a str>) -> bool {
    let Some(known) = schema.get_btree_table(MAIN, table) else {
        return false;
    };
    let unique = || {
        let indexes = schema.get_indices(MAIN, table).filter(|index| index.unique);
        indexes.flat_map(|index| &index.columns)
    };
    let mut columns = columns.map(str::to_ascii_lowercase);
    columns.any(|column| {
        let is_it = |name: &str| name.eq_ignore_ascii_case(&column);
        let alias = known.columns().iter().find(|it| it.is_rowid_alias());
        is_rowid(&column)
            || alias.is_some_and(|it| it.name.as_deref().is_some_and(is_it))
            || unique().any(|it| is_it(&it.name))
    })
}
