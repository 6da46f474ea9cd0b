//! A row that REPLACE has made room for, and that a trigger puts back.
//!
//! REPLACE deletes the rows that are in its way. Foreign keys then delete or change those that refer to them, triggers run for
//! these, and one may write a row with the very key that was to become free. SQLite looks again, and the statement fails. The
//! engine has looked before: it leaves two rows with one key in a unique index.
//!
//! Whether it comes to that depends on the rows. So a statement is refused that would replace rows of a table to which triggers
//! can lead back in this way. They are followed from table to table as the schema has them, without a look at their conditions; and
//! again whenever the statement is compiled anew, because the schema is another one.

use limbo_core::schema::{ResolvedFkRef, Schema, Trigger};
use limbo_core::{LimboError, NamespaceId};
use turso_parser::ast::{
    InsertBody, Name, RefAct, ResolveType, Set, Stmt, TriggerCmd, TriggerEvent, Upsert, UpsertDo,
};

use super::parent_affinity::is_internal;
use super::{defer_pragma, deferred_violations, mismatch};
use crate::ast::tables::replaces_always;

const MAIN: NamespaceId = NamespaceId::ROOT;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Insert,
    Update,
    Delete,
}

/// Something that is done to rows of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Write {
    table: String,
    operation: Operation,
    /// It may give a row a key.
    gives_key: bool,
    /// It deletes rows that are in its way.
    replaces: bool,
    /// What the statement says of conflicts. It holds for all that triggers do because of it, whatever they say.
    on_conflict: Option<ResolveType>,
}

/// Rows that come to a table in the place of others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Replacing {
    pub(crate) table: String,
    /// By an INSERT, else by an UPDATE.
    pub(crate) inserts: bool,
    /// There may be several at once.
    pub(crate) is_multi_row: bool,
}

/// A table that a statement may write to, directly or through triggers and foreign keys.
#[derive(Debug)]
pub(crate) struct Reached {
    pub(crate) table: String,
    pub(crate) updates: bool,
    /// Rows may be deleted or replaced, or be assigned another unique key.
    pub(crate) removes_keys: bool,
}

impl Write {
    fn new(table: &str, operation: Operation) -> Self {
        Self {
            table: table.to_lowercase(),
            operation,
            gives_key: operation == Operation::Insert,
            replaces: false,
            on_conflict: None,
        }
    }

    /// Whether it is what the trigger waits for. Those that are of our making do not count.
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

/// Refuses a statement that may leave two rows with one key.
pub(crate) fn check(schema: &Schema, stmt: &Stmt) -> Result<(), LimboError> {
    let Some(statement) = written(schema, stmt) else {
        return Ok(());
    };
    if schema.triggers(MAIN).all(|trigger| is_internal(trigger)) {
        return Ok(());
    }
    for write in with_consequences(schema, vec![statement]) {
        if !write.replaces {
            continue;
        }
        let table = &write.table;
        let caused = with_consequences(schema, actions(schema, table, Operation::Delete));
        if caused
            .iter()
            .any(|back| back.gives_key && back.table == *table)
        {
            return Err(LimboError::ParseError(format!(
                "REPLACE is not allowed for rows of {table}: once they are deleted, foreign keys and triggers lead back to that table, and two rows might be left with one key; use ON CONFLICT … DO UPDATE instead"
            )));
        }
    }
    Ok(())
}

/// Refuses a statement that sets off triggers which can set themselves off again, where the client has switched that on. The engine
/// runs no trigger inside of itself, nor those of rows that REPLACE deletes.
pub(crate) fn check_recursion(schema: &Schema, stmt: &Stmt) -> Result<(), LimboError> {
    let refuse = |trigger: &Trigger| {
        Err(LimboError::ParseError(format!(
            "PRAGMA recursive_triggers is on, and the statement may set off the trigger {} by the work of triggers or of REPLACE, \
             which the SQL engine does not do; switch it off if the trigger need not run again",
            trigger.name
        )))
    };
    for write in with_consequences(schema, written(schema, stmt).into_iter().collect()) {
        let triggers = || schema.get_triggers_for_table(MAIN, &write.table);
        if write.replaces
            && let Some(deleted) =
                triggers().find(|it| it.event == TriggerEvent::Delete && !is_internal(it))
        {
            return refuse(deleted);
        }
        for trigger in triggers().filter(|trigger| write.fires(trigger)) {
            let commands = trigger.commands.iter();
            let commands = commands.filter_map(|it| command(schema, it, write.on_conflict));
            let commands = commands.collect();
            let caused = with_consequences(schema, commands);
            if caused.iter().any(|write| write.fires(trigger)) {
                return refuse(trigger);
            }
        }
    }
    Ok(())
}

/// Where rows may come in the place of others because of a statement.
pub(crate) fn replacing(schema: &Schema, stmt: &Stmt) -> Vec<Replacing> {
    let Some(statement) = written(schema, stmt) else {
        return Vec::new();
    };
    let is_one = matches!(stmt, Stmt::Insert { body, .. } if mismatch::is_one_row(body));
    let triggers = schema.triggers(MAIN).any(|trigger| !is_internal(trigger));
    let writes = match triggers {
        true => with_consequences(schema, vec![statement]),
        // What foreign keys do adds no rows.
        false => vec![complete(schema, statement)],
    };
    let mut found: Vec<Replacing> = Vec::new();
    for (nth, write) in writes.into_iter().enumerate() {
        let is_multi_row = nth > 0 || !is_one;
        let inserts = write.operation == Operation::Insert;
        if !write.replaces
            || write
                .on_conflict
                .is_some_and(|on_conflict| on_conflict != ResolveType::Replace)
        {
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

/// Whether triggers and foreign keys may add rows to `table` or delete some because of a statement. What they may update need not be a
/// key.
pub(crate) fn causes(schema: &Schema, stmt: &Stmt, table: &str) -> bool {
    let Some(statement) = written(schema, stmt) else {
        return false;
    };
    let all = with_consequences(schema, vec![statement]);
    let mut caused = all.iter().skip(1);
    caused.any(|write| {
        write.operation != Operation::Update && write.table.eq_ignore_ascii_case(table)
    })
}

/// Whether a statement may have a foreign key that is deferred do something to children, or replace their parents: then the engine counts
/// them wrong.
pub(crate) fn acts_on_deferred(schema: &Schema, stmt: &Stmt) -> bool {
    let Some(statement) = written(schema, stmt) else {
        return false;
    };
    if !statement.replaces && !deferred_violations::has_deferred_actions(schema) {
        return false;
    }
    let acts = |table: &str, operation| {
        let keys = schema.resolved_fks_referencing(MAIN, table);
        let mut keys = keys.iter().flatten().filter(|key| key.fk.deferred);
        keys.any(|key| action(key, operation).is_some())
    };
    let writes = with_consequences(schema, vec![statement]);
    writes.iter().any(|write| {
        acts(&write.table, write.operation)
            || write.replaces && defer_pragma::has_children(schema, &write.table)
    })
}

/// Whether triggers and foreign keys may do something to the table of a statement because of it.
pub(crate) fn leads_back(schema: &Schema, stmt: &Stmt) -> bool {
    let Some(statement) = written(schema, stmt) else {
        return false;
    };
    let table = statement.table.clone();
    let all = with_consequences(schema, vec![statement]);
    all.iter().skip(1).any(|write| write.table == table)
}

/// The tables to whose rows a statement may do something, if it may hurt a foreign key that is not deferred with one row, and make it
/// whole with another.
pub(crate) fn may_resolve_violation(schema: &Schema, stmt: &Stmt) -> Option<Vec<String>> {
    let statement = written(schema, stmt)?;
    let (mut is_one_row, mut rewrites) = (false, false);
    if let Stmt::Insert { body, .. } = stmt {
        is_one_row = mismatch::is_one_row(body);
        rewrites = !is_one_row && matches!(body, InsertBody::Select(_, Some(_)));
    }
    let own = statement.table.clone();
    let writes = with_consequences(schema, vec![statement]);
    if is_one_row && writes.len() == 1 {
        return None;
    }
    rewrites |= !is_one_row && writes.first().is_some_and(|write| write.replaces);
    let times = |name: &str| {
        let writes = writes.iter();
        writes
            .filter(|write| write.table.eq_ignore_ascii_case(name))
            .count()
    };
    let mut tables = schema.tables(MAIN).filter_map(|table| table.btree());
    let may_resolve_violation = tables.any(|child| {
        let mut keys = child.foreign_keys.iter().filter(|key| !key.deferred);
        keys.any(|key| {
            // A later row of the statement may take the place of an earlier one, or of the parent that this has taken away.
            let is_own = |name: &str| rewrites && name.eq_ignore_ascii_case(&own);
            is_own(&child.name)
                || is_own(&key.parent_table)
                // What is done to a child first may be undone by what is done to it then.
                || times(&child.name) > 1
                || times(&child.name) > 0 && times(&key.parent_table) > 0
        })
    });
    may_resolve_violation.then(|| writes.into_iter().map(|write| write.table).collect())
}

/// The tables to whose rows a statement may do something, if foreign keys that are not deferred begin or end there.
pub(crate) fn may_violate(schema: &Schema, stmt: &Stmt) -> Option<Vec<String>> {
    let writes = with_consequences(schema, vec![written(schema, stmt)?]);
    let touched: Vec<String> = writes.into_iter().map(|write| write.table).collect();
    let is_touched = |name: &str| touched.iter().any(|own| own.eq_ignore_ascii_case(name));
    let mut tables = schema.tables(MAIN).filter_map(|table| table.btree());
    let may_violate = tables.any(|child| {
        let mut keys = child.foreign_keys.iter().filter(|key| !key.deferred);
        keys.any(|key| is_touched(&child.name) || is_touched(&key.parent_table))
    });
    may_violate.then_some(touched)
}

/// Every write that a statement may cause, including the updates of upserts.
pub(crate) fn reached(schema: &Schema, stmt: &Stmt) -> Vec<Reached> {
    let Some(statement) = written(schema, stmt) else {
        return Vec::new();
    };
    let own = match stmt {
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
    reached_from(schema, own)
}

/// The same for deleting the rows of a table.
pub(crate) fn reached_by_delete(schema: &Schema, table: &str) -> Vec<Reached> {
    reached_from(schema, vec![Write::new(table, Operation::Delete)])
}

fn reached_from(schema: &Schema, mut found: Vec<Write>) -> Vec<Reached> {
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
    let reached = writes.into_iter().map(|write| Reached {
        updates: write.operation == Operation::Update,
        removes_keys: write.replaces
            || write.operation == Operation::Delete
            || write.operation == Operation::Update && write.gives_key,
        table: write.table,
    });
    reached.collect()
}

/// The updates that the DO UPDATE clauses of an upsert make.
fn upserted(schema: &Schema, table: &str, upsert: &Upsert) -> Vec<Write> {
    let clauses = std::iter::successors(Some(upsert), |upsert| upsert.next.as_deref());
    let updates = clauses.filter_map(|upsert| match &upsert.do_clause {
        UpsertDo::Set { sets, .. } => Some(Write {
            gives_key: assigns_key(schema, table, sets),
            ..Write::new(table, Operation::Update)
        }),
        UpsertDo::Nothing => None,
    });
    updates.map(|update| complete(schema, update)).collect()
}

fn assigns_key(schema: &Schema, table: &str, sets: &[Set]) -> bool {
    let columns = sets.iter().flat_map(|set| &set.col_names);
    is_key(schema, table, columns.map(Name::as_str))
}

/// What the statement itself writes to.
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

/// Whether another row may have a key that the statement gives to one. A rowid that SQLite chooses is free.
fn may_conflict(schema: &Schema, table: &str, stmt: &Stmt) -> bool {
    match stmt {
        Stmt::Insert { columns, body, .. } => {
            let has_values = !matches!(body, InsertBody::DefaultValues);
            may_be_there(schema, table, columns, has_values)
        }
        Stmt::Update(update) => {
            let mut unique = schema.get_indices(MAIN, table).filter(|index| index.unique);
            let set = update.sets.iter().flat_map(|set| &set.col_names);
            // Such a key may be another because of any column.
            unique.any(|index| {
                let mut columns = index.columns.iter();
                index.where_clause.is_some() || columns.any(|column| column.expr.is_some())
            }) || is_key(schema, table, set.map(Name::as_str))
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

/// The write with what the table's own constraints say.
fn complete(schema: &Schema, write: Write) -> Write {
    Write {
        replaces: write.replaces
            || write.operation != Operation::Delete && replaces_always(schema, &write.table),
        ..write
    }
}

/// These writes, and all that triggers and foreign keys may do because of them.
fn with_consequences(schema: &Schema, writes: Vec<Write>) -> Vec<Write> {
    // Each is found once: it has to be complete before it is compared with others.
    let complete = |write| complete(schema, write);
    let mut writes: Vec<Write> = writes.into_iter().map(complete).collect();
    let mut next = 0;
    while let Some(write) = writes.get(next).cloned() {
        let mut caused = actions(schema, &write.table, write.operation);
        if write.replaces {
            caused.extend(actions(schema, &write.table, Operation::Delete));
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

/// What a command of a trigger does. `on_conflict` is what the statement that sets it off says of conflicts.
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

/// What foreign keys do to the rows that refer to some of `table`, when these are deleted or updated.
fn actions(schema: &Schema, table: &str, operation: Operation) -> Vec<Write> {
    if operation == Operation::Insert {
        return Vec::new();
    }
    // Without such a table the statement fails anyway.
    let referring = schema.resolved_fks_referencing(MAIN, table);
    let write = |key: &ResolvedFkRef| {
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
    referring.iter().flatten().filter_map(write).collect()
}

/// What a foreign key does to children when something is done to their parent, if it does.
fn action(key: &ResolvedFkRef, operation: Operation) -> Option<RefAct> {
    let action = match operation {
        Operation::Insert => return None,
        Operation::Delete => key.fk.on_delete,
        Operation::Update => key.fk.on_update,
    };
    (!matches!(action, RefAct::NoAction | RefAct::Restrict)).then_some(action)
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
    let mut columns = columns.map(str::to_lowercase);
    columns.any(|column| {
        let is_it = |name: &str| name.eq_ignore_ascii_case(&column);
        let alias = known.columns().iter().find(|it| it.is_rowid_alias());
        matches!(column.as_str(), "rowid" | "oid" | "_rowid_")
            || alias.is_some_and(|it| it.name.as_deref().is_some_and(is_it))
            || unique().any(|it| is_it(&it.name))
    })
}
