//! Carriers: internal triggers that make the engine compile subprograms which it would otherwise omit.
//!
//! The engine omits the call of a trigger that it is already compiling, and recognizes that trigger by its address. In
//! a *copy* of a trigger, it therefore omits no call. With [recursive triggers](super::recursion), each trigger that
//! writes gets such a copy in the session's in-memory schema:
//!
//! ```sql
//! CREATE TRIGGER "… body of g" AFTER UPDATE OF _rowid_ ON t WHEN 0 BEGIN /* the commands of g */ END
//! UPDATE OR IGNORE t SET _rowid_ = NULL
//! ```
//!
//! The UPDATE is compiled but never run. It yields the subprogram of `g` under one conflict clause, with the same
//! parameters as any other compilation of `g`. A DELETE trigger has a second carrier, which deletes one row for
//! [REPLACE](super::replace). A carrier never fires, so it has no effect on sessions without recursive triggers.

use std::collections::HashSet;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::budget::compilation;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::context::temporary::{self};
use ferrolite_sql_schema::foreign_keys::parent_affinity::{PREFIX, is_internal};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::tables::acts;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_syntax::expansion;
use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, Trigger};
use limbo_core::{MAIN_DB_ID, Statement, TEMP_DB_ID};
use turso_parser::ast::{
    Expr, Name, Operator, RefAct, ResolveType, Stmt, TriggerCmd, TriggerEvent, TriggerTime,
};

use super::editor::{Editor, callee, calls};

/// The name of the rowid that statements are least likely to assign. Those that do also compile the carriers.
const ROWID: &str = "_rowid_";

/// What a carrier contains.
const BODY: &str = "body of ";
const DELETION: &str = "deletion for ";

fn name(content: &str, trigger: &Trigger) -> String {
    format!("{PREFIX}{content}{}", trigger.name.to_ascii_lowercase())
}

/// Returns the carriers of a trigger.
pub fn of(trigger: &Trigger) -> impl Iterator<Item = Trigger> {
    contents(trigger).map(|content| build(content, trigger))
}

fn contents(trigger: &Trigger) -> impl Iterator<Item = &'static str> + use<> {
    let is_fired = !is_internal(trigger) && trigger.time != TriggerTime::InsteadOf;
    let body = (is_fired && writes(trigger)).then_some(BODY);
    let deletion = (is_fired && trigger.event == TriggerEvent::Delete).then_some(DELETION);
    body.into_iter().chain(deletion)
}

/// Whether a trigger has a carrier for its commands.
pub(super) fn has_body(trigger: &Trigger) -> bool {
    contents(trigger).any(|content| content == BODY)
}

fn writes(trigger: &Trigger) -> bool {
    let mut commands = trigger.commands.iter();
    commands.any(|command| !matches!(command, TriggerCmd::Select(_)))
}

fn build(content: &str, trigger: &Trigger) -> Trigger {
    let exact = |name: &str| Name::exact(name.to_owned());
    let commands = match content {
        BODY => trigger.commands.clone(),
        _ => vec![TriggerCmd::Delete {
            tbl_name: exact(&trigger.table_name),
            where_clause: Some(Box::new(Expr::Binary(
                Box::new(Expr::Id(exact(ROWID))),
                Operator::Equals,
                Box::new(Expr::Qualified(exact("old"), exact(ROWID))),
            ))),
        }],
    };
    Trigger {
        name: name(content, trigger),
        sql: String::new(),
        table_name: trigger.table_name.clone(),
        time: TriggerTime::After,
        event: TriggerEvent::UpdateOf(vec![exact(ROWID)]),
        when_clause: Some(properties::nothing()),
        commands,
        ..*trigger
    }
}

/// Adds the missing carriers of permanent triggers. Like other internal triggers, they are removed when the schema
/// changes.
pub fn install(client: &SessionContext, stmt: &Stmt) -> Result {
    if !super::changes_rows(stmt) {
        return Ok(());
    }
    let schema = client.connection.current_schema();
    let present: HashSet<&str> = schema.triggers(MAIN).map(|it| it.name.as_str()).collect();
    let mut missing = Vec::new();
    for trigger in schema.triggers(MAIN) {
        let contents = contents(trigger).filter(|it| !present.contains(&*name(it, trigger)));
        missing.extend(contents.map(|content| build(content, trigger)));
    }
    if missing.is_empty() {
        return Ok(());
    }
    let is_rewritten = client.is_rewritten(&schema);
    drop(schema);
    client.connection.with_schema_mut(|schema| {
        missing.into_iter().try_for_each(|carrier| {
            let table = carrier.table_name.clone();
            schema.add_trigger(MAIN, carrier, &table)
        })
    })??;
    if is_rewritten {
        client.mark_rewritten(&client.connection.current_schema());
    }
    Ok(())
}

/// A table, by its database and its name in lowercase.
type TableId = (usize, String);

/// Compiles carriers for one statement.
pub(super) struct Carriers<'a> {
    client: &'a SessionContext,
    adjust: &'a dyn Fn(Statement) -> Result<Statement>,
    /// The UPDATE statements that were compiled, with their texts.
    updates: Vec<(String, Arc<PreparedProgram>)>,
    /// Those that contain the deletions in use.
    deleting: Vec<Arc<PreparedProgram>>,
}

impl<'a> Carriers<'a> {
    pub(super) fn new(
        client: &'a SessionContext,
        adjust: &'a dyn Fn(Statement) -> Result<Statement>,
    ) -> Self {
        Self {
            client,
            adjust,
            updates: Vec::new(),
            deleting: Vec::new(),
        }
    }

    /// Returns a trigger's subprogram with all of its calls.
    pub(super) fn body(
        &mut self,
        trigger: &Trigger,
        on_conflict: Option<ResolveType>,
    ) -> Result<Arc<PreparedProgram>> {
        let update = self.update(&self.table_of(trigger), on_conflict, &[ROWID])?;
        let wanted = name(BODY, trigger);
        find(&update, |it| {
            it.name == wanted && it.temporary == trigger.temporary
        })
    }

    /// Returns the subprogram of a trigger that a foreign key action fires, compiled under OR ABORT.
    pub(super) fn aborting(&mut self, trigger: &Trigger) -> Result<Arc<PreparedProgram>> {
        let id = self.table_of(trigger);
        let table = self.declared(&id)?;
        let keys = table.iter().flat_map(|it| &it.foreign_keys);
        let keys = keys.filter(|it| {
            acts(it.on_update) || acts(it.on_delete) && it.on_delete != RefAct::Cascade
        });
        let columns: Vec<&str> = keys
            .flat_map(|it| it.child_columns.iter().map(String::as_str))
            .collect();
        let update = self.update(&id, Some(ResolveType::Abort), &columns)?;
        find(&update, |it| {
            it.name == trigger.name && it.temporary == trigger.temporary
        })
    }

    fn declared(&self, (database, table): &TableId) -> Result<Option<Arc<BTreeTable>>> {
        let schemas = self
            .client
            .temporary
            .over(self.client.connection.current_schema())?;
        let name = build::full_name(database_name(*database), table);
        Ok(temporary::table(schemas.visible(), &name, false).and_then(|it| it.btree()))
    }

    /// Returns a subprogram that deletes the row with the rowid in its parameter, or `None` if the table has no DELETE
    /// triggers.
    pub(super) fn deletion(
        &mut self,
        database: usize,
        table: &str,
    ) -> Result<Option<Arc<PreparedProgram>>> {
        let id = (database, table.to_ascii_lowercase());
        let main = self.client.connection.current_schema();
        let temporary = self.client.temporary.schema();
        let is_deletion = |it: &Trigger| contents(it).any(|content| content == DELETION);
        let permanent = main.get_triggers_for_table(MAIN, table);
        let mut permanent = permanent.filter(|_| database == MAIN_DB_ID);
        let temporary = temporary.iter();
        let mut temporary = temporary.flat_map(|it| it.get_triggers_for_table(MAIN, table));
        let permanent = permanent.find(|it| is_deletion(it));
        let is_temporary = permanent.is_none();
        let Some(trigger) = permanent.or_else(|| temporary.find(|it| is_deletion(it))) else {
            return Ok(None);
        };
        let known = match database {
            MAIN_DB_ID => main.get_btree_table(MAIN, table),
            _ => (self.client.temporary.schema()).and_then(|it| it.get_btree_table(MAIN, table)),
        };
        let is_hidden = is_temporary && database == MAIN_DB_ID && self.client.temporary.has(table);
        let names = [ROWID, &ferrolite_sql_runtime::spelling::canonical(ROWID)];
        if is_hidden
            || known.is_none_or(|known| names.iter().any(|it| known.get_column(it).is_some()))
        {
            return refuse(format!(
                "REPLACE cannot fire the DELETE triggers of {table}, because the table has a column named {ROWID} or \
                 is hidden by a temporary table; turn PRAGMA recursive_triggers off"
            ));
        }
        let update = self.update(&id, None, &[ROWID])?;
        let wanted = name(DELETION, trigger);
        let deletion = find(&update, |it| {
            it.name == wanted && it.temporary == is_temporary
        })?;
        self.deleting.push(update);
        Ok(Some(deletion))
    }

    /// Makes a statement begin transactions in the databases that only its DELETE triggers use.
    pub(super) fn add_transactions(&self, editor: &mut Editor<'_>) -> Result {
        for update in &self.deleting {
            for (_, begin) in numbered(update) {
                let Insn::Transaction { db, .. } = *begin else {
                    continue;
                };
                let writes = update.write_databases.get(db);
                let own = programs::instructions_mut(&mut editor.program)
                    .find(|it| matches!(it, Insn::Transaction { db: own, .. } if *own == db));
                match own {
                    Some(own) if writes => own.clone_from(begin),
                    Some(_) => {}
                    None => editor.at_start([begin.clone()]),
                }
                match writes {
                    true => editor.program.write_databases.set(db)?,
                    false => editor.program.read_databases.set(db)?,
                }
            }
        }
        Ok(())
    }

    fn table_of(&self, trigger: &Trigger) -> TableId {
        let is_temporary = || trigger.temporary && self.client.temporary.has(&trigger.table_name);
        let database = match trigger.target_database_id {
            Some(database) => database,
            None if is_temporary() => TEMP_DB_ID,
            None => MAIN_DB_ID,
        };
        (database, trigger.table_name.to_ascii_lowercase())
    }

    /// Compiles an UPDATE of some columns of a table. That of the rowid contains the carriers.
    fn update(
        &mut self,
        table: &TableId,
        on_conflict: Option<ResolveType>,
        columns: &[&str],
    ) -> Result<Arc<PreparedProgram>> {
        let clause = on_conflict.map_or_else(String::new, |it| format!("OR {it} "));
        let sql = format!(
            "UPDATE {clause}{} SET {}",
            full_name(table),
            nulls(columns.iter().copied())
        );
        if let Some((_, program)) = self.updates.iter().find(|it| it.0 == sql) {
            return Ok(Arc::clone(program));
        }
        let connection = &self.client.connection;
        let statement = compilation::interruptible(|| {
            compilation::watch(connection, self.measure(table)?)?;
            (self.adjust)(connection.prepare(&sql)?)
        })?;
        let program = Arc::clone(statement.get_program().prepared());
        self.updates.push((sql, Arc::clone(&program)));
        Ok(program)
    }

    /// Checks that the carriers of a table are not too large to compile, and returns their size in terms. Those of
    /// temporary triggers are not in the session's copy of the schema, so every kind of write is measured.
    fn measure(&self, table: &TableId) -> Result<u64> {
        let connection = &self.client.connection;
        let schemas = self.client.temporary.over(connection.current_schema())?;
        let known = self.declared(table)?;
        let columns = known.iter().flat_map(|known| known.columns());
        let columns = columns.filter_map(|column| column.name.as_deref());
        let sets = nulls(columns.chain(ferrolite_sql_syntax::ast::scope::ROWID));
        let table = full_name(table);
        let writes = [
            format!("INSERT INTO {table} DEFAULT VALUES"),
            format!("UPDATE {table} SET {sets}"),
            format!("DELETE FROM {table}"),
        ];
        let writes = writes
            .iter()
            .filter_map(|it| ferrolite_sql_syntax::parser::definition(it));
        writes
            .map(|stmt| {
                expansion::check_actions(&stmt, &schemas, connection.foreign_keys_enabled())
            })
            .sum()
    }
}

fn database_name(database: usize) -> &'static str {
    match database {
        MAIN_DB_ID => "main",
        _ => "temp",
    }
}

fn full_name((database, table): &TableId) -> String {
    format!(
        "{}.{}",
        database_name(*database),
        literal::identifier(table)
    )
}

/// Returns the assignments of NULL to columns.
fn nulls<'c>(columns: impl Iterator<Item = &'c str>) -> String {
    let sets = columns.map(|it| format!("{} = NULL", literal::identifier(it)));
    sets.collect::<Vec<_>>().join(", ")
}

fn find(
    update: &PreparedProgram,
    is_wanted: impl Fn(&Trigger) -> bool,
) -> Result<Arc<PreparedProgram>> {
    for (_, called) in calls(update) {
        let program = callee(called)?;
        if program.trigger.as_deref().is_some_and(&is_wanted) {
            return Ok(program);
        }
    }
    // Temporary triggers have no carriers during DROP TABLE.
    refuse("a trigger cannot fire itself in this statement; turn PRAGMA recursive_triggers off")
}
