//! INSTEAD OF triggers: a statement that changes a view runs the view's triggers.
//!
//! ```sql
//! UPDATE v SET b = 9 WHERE a = 1
//! INSERT INTO "v instead of update" SELECT ',1,', v.a, v.b, v.a, 9 FROM v WHERE a = 1
//! ```
//!
//! SQLite collects the affected rows, runs the triggers for each with the old values as OLD and the new values as NEW,
//! and changes nothing else. The engine runs triggers only for rows of tables. It is therefore given a *stand-in table*
//! for each event of such a view, which exists only in memory and never has a row. Its columns `o0`, `o1`, … hold the
//! old values and `n0`, `n1`, … the new ones. For UPDATE they are preceded by a list of the positions of the assigned
//! columns, for `UPDATE OF`. The triggers run before a row is inserted, and a final trigger discards the row.
//!
//! The stand-in tables exist while the engine compiles an INSERT, UPDATE or DELETE. Other statements, which may list
//! all tables, do not see them. Only the engine's ASTs are changed: `sqlite_schema` keeps the triggers as they were
//! written. A temporary trigger on a permanent view becomes a temporary trigger on the permanent stand-in table.

use std::collections::VecDeque;
use std::sync::Arc;

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions as functions;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::{SessionContext, temporary};
use ferrolite_sql_syntax::ast::properties::{self, bracketed};
use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::triggers::as_statement;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_text::literal;
use limbo_core::LimboError;
use limbo_core::schema::{BTreeTable, Schema, Table, Trigger, View};
use turso_parser::ast::{
    Expr, Literal, Name, Operator, ResolveType, Stmt, TriggerCmd, TriggerEvent, TriggerTime,
};

use super::view_columns::{self, ViewColumn};

/// The infix in the name of a stand-in table.
const INSTEAD: &str = " instead of ";

/// The column of a stand-in table that lists the assigned columns.
const ASSIGNED: &str = "assigned";

/// The prefix of the name of the trigger that discards a row.
const DISCARD: &str = "end of ";

/// What a statement does to a view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    Insert,
    Update,
    Delete,
}

impl Event {
    const ALL: [Self; 3] = [Self::Insert, Self::Update, Self::Delete];

    fn of(trigger: &Trigger) -> Self {
        match trigger.event {
            TriggerEvent::Insert => Self::Insert,
            TriggerEvent::Update | TriggerEvent::UpdateOf(_) => Self::Update,
            TriggerEvent::Delete => Self::Delete,
        }
    }

    fn has_old(self) -> bool {
        self != Self::Insert
    }

    fn has_new(self) -> bool {
        self != Self::Delete
    }

    /// Returns the name of the view's stand-in table for this event. It begins with the name of the view, which no
    /// table of the same schema has.
    pub(crate) fn stand_in(self, view: &str) -> String {
        let event = match self {
            Self::Insert => "insert",
            Self::Update => "update",
            Self::Delete => "delete",
        };
        format!("{}{INSTEAD}{event}", view.to_ascii_lowercase())
    }
}

/// Returns a view's INSTEAD OF triggers for an event, in the order in which they run.
pub(crate) fn triggers(schema: &Schema, view: &View, event: Event) -> Vec<Arc<Trigger>> {
    let all = schema.get_triggers_for_table(MAIN, &view.name);
    all.filter(|trigger| trigger.time == TriggerTime::InsteadOf && Event::of(trigger) == event)
        .cloned()
        .collect()
}

/// The views that have INSTEAD OF triggers.
pub fn viewed(schema: &Schema) -> Vec<Arc<View>> {
    let views = targets(schema).into_iter();
    views
        .filter_map(|name| schema.get_view(MAIN, name))
        .collect()
}

/// The permanent views that have temporary INSTEAD OF triggers.
pub(crate) fn viewed_temporarily(main: &Schema, own: &Schema) -> Vec<Arc<View>> {
    let views = targets(own).into_iter();
    let views = views.filter(|name| !temporary::defines(own, name));
    views.filter_map(|name| main.get_view(MAIN, name)).collect()
}

fn targets(schema: &Schema) -> Vec<&str> {
    let mut names: Vec<&str> = schema
        .triggers(MAIN)
        .filter(|trigger| trigger.time == TriggerTime::InsteadOf)
        .map(|trigger| trigger.table_name.as_str())
        .collect();
    // A temporary trigger spells the name as it was written.
    names.sort_by_cached_key(|name| name.to_ascii_lowercase());
    names.dedup_by(|a, b| a.eq_ignore_ascii_case(b));
    names
}

/// Adds or removes the stand-in tables, so that the engine knows them exactly when a statement may change rows.
pub fn prepare(client: &SessionContext, stmt: &Stmt) -> Result {
    match stmt {
        Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. } => set_stand_ins(client, true),
        Stmt::Select(_) => Ok(()),
        _ => set_stand_ins(client, false),
    }
}

/// Adds the stand-in tables of all permanent views, or removes them.
pub fn set_stand_ins(client: &SessionContext, are_needed: bool) -> Result {
    let schema = client.connection.current_schema();
    let is_outdated = |view: &Arc<View>| {
        schema.has_table(MAIN, &Event::Insert.stand_in(&view.name)) != are_needed
    };
    // The views with permanent triggers always change together.
    let mut views = viewed(&schema);
    if !views.first().is_some_and(is_outdated) {
        views.clear();
    }
    if let Some(own) = client.temporary.schema() {
        let further = viewed_temporarily(&schema, &own);
        views.extend(further.into_iter().filter(is_outdated));
    }
    if views.is_empty() {
        return Ok(());
    }
    drop(schema);
    client.connection.with_schema_mut(|schema| {
        for view in views {
            if are_needed {
                let columns = view_columns::of(schema, "main", &view);
                add_stand_ins(schema, &view, &columns)?;
                continue;
            }
            for name in stand_ins(&view.name) {
                schema.take_table(MAIN, &name);
                schema.take_triggers(MAIN, &name);
            }
        }
        Ok::<_, LimboError>(())
    })??;
    if are_needed {
        client.mark_rewritten(&client.connection.current_schema());
    }
    Ok(())
}

/// Returns the names of a view's stand-in tables.
pub fn stand_ins(view: &str) -> impl Iterator<Item = String> {
    Event::ALL.into_iter().map(|event| event.stand_in(view))
}

/// Whether a table is the stand-in of a view. It has no pages of its own.
pub fn is_stand_in(table: &BTreeTable) -> bool {
    table.root_page == 1 && table.name.contains(INSTEAD)
}

/// Adds a view's stand-in tables.
pub fn add_stand_ins(schema: &mut Schema, view: &View, columns: &[ViewColumn]) -> Result {
    let mut events = Event::ALL.into_iter();
    events.try_for_each(|event| stand_in(schema, view, columns, event))
}

/// Adds the stand-in table for one event, with its triggers.
fn stand_in(schema: &mut Schema, view: &View, columns: &[ViewColumn], event: Event) -> Result {
    let name = event.stand_in(&view.name);
    let mut declared = Vec::new();
    if event == Event::Update {
        declared.push(ASSIGNED.to_owned());
    }
    for (row, exists) in [("o", event.has_old()), ("n", event.has_new())] {
        let converts = row == "n" && event == Event::Update;
        let columns = columns.iter().enumerate().filter(|_| exists);
        declared
            .extend(columns.map(|(nth, it)| format!("{row}{nth}{}", declaration(it, converts))));
    }
    // An invalid view must not fail the statements that do not use it.
    if declared.is_empty() {
        declared.push("unknown".to_owned());
    }
    // Its page is never read. If a row ever passed the triggers, the CHECK would still reject it.
    let sql = format!(
        "CREATE TABLE {}({}, CHECK (0))",
        Name::exact(name.clone()).as_ident(),
        declared.join(", ")
    );
    let table = BTreeTable::from_sql(&sql, 1)?;
    let mut converted = VecDeque::new();
    for original in triggers(schema, view, event) {
        converted.push_back(Arc::new(convert(schema, &original, view, columns)?));
    }
    converted.push_back(Arc::new(discard_trigger(&name)));
    schema.insert_table(MAIN, name.clone(), Arc::new(Table::BTree(Arc::new(table))));
    schema.take_triggers(MAIN, &name);
    schema.insert_triggers(MAIN, name, converted);
    Ok(())
}

/// Returns what follows the name of a stand-in table's column. SQLite converts only the new values of an UPDATE.
fn declaration(column: &ViewColumn, converts: bool) -> String {
    let affinity = match column.affinity.filter(|_| converts) {
        Some(Affinity::Integer) => " INT",
        Some(Affinity::Real) => " REAL",
        Some(Affinity::Numeric) => " NUMERIC",
        Some(Affinity::Text) => " TEXT",
        _ => "",
    };
    // An unknown collation fails the statements that read the view.
    let collation = column.collation.as_ref();
    match collation.filter(|name| functions::Collation::named(name).is_some()) {
        Some(name) => format!("{affinity} COLLATE {}", literal::identifier(name)),
        None => affinity.to_owned(),
    }
}

/// Returns the text that lists these positions of assigned columns.
pub(crate) fn assigned(positions: impl IntoIterator<Item = usize>) -> Expr {
    let items: String = positions.into_iter().map(|it| format!("{it},")).collect();
    Expr::Literal(Literal::String(format!("',{items}'")))
}

/// Converts a trigger on a view into a trigger on the stand-in table.
pub fn convert(
    schema: &Schema,
    trigger: &Trigger,
    view: &View,
    columns: &[ViewColumn],
) -> Result<Trigger> {
    let event = Event::of(trigger);
    let table = event.stand_in(&view.name);
    let mut converted = trigger.clone();
    let mut scope = Scope::of(schema);
    for row in ["old", "new"] {
        scope.add_derived(row, columns.iter().map(|it| it.name.clone()));
    }
    let rows = |expr: &mut Expr, scope: &Scope<'_>| Ok(map_row(expr, scope, event, columns));
    let commands = std::mem::take(&mut converted.commands).into_iter();
    let commands = commands.map(|command| {
        let converted = as_statement(command, |stmt| {
            visit::exprs(stmt, &scope, Mode::NAMES, rows)
        });
        converted.ok_or_else(|| LimboError::ParseError(format!("trigger {}", trigger.name)))
    });
    converted.commands = commands.collect::<Result<_>>()?;
    if let Some(when) = &mut converted.when_clause {
        visit::exprs(when, &scope, Mode::NAMES, rows)?;
    }
    if let TriggerEvent::UpdateOf(names) = &trigger.event {
        let positions = names
            .iter()
            .filter_map(|column| view_columns::position(columns, column));
        let list = build::qualified("new", ASSIGNED);
        let is_assigned = positions
            .map(|nth| functions::expr("instr", vec![list.clone(), assigned([nth])]))
            .reduce(|one, other| Expr::Binary(Box::new(one), Operator::Or, Box::new(other)));
        let is_assigned = bracketed(is_assigned.unwrap_or_else(properties::nothing));
        let when = properties::both(Some(is_assigned), converted.when_clause.map(bracketed));
        converted.when_clause = when.map(|when| *when);
    }
    converted.name = format!("{} of {table}", trigger.name);
    // These ASTs have no source text.
    converted.sql.clear();
    converted.table_name = table;
    converted.time = TriggerTime::Before;
    converted.event = TriggerEvent::Insert;
    Ok(converted)
}

/// Returns the value that a column of the stand-in table has in the view. In an INSERT, SQLite converts an integer to REAL,
/// and applies no other affinity.
pub(super) fn converted(value: Expr, event: Event, column: Option<&ViewColumn>) -> Expr {
    if event != Event::Insert || column.and_then(|it| it.affinity) != Some(Affinity::Real) {
        return value;
    }
    let integer = Expr::Literal(Literal::String("'integer'".to_owned()));
    let real = Expr::binary(value.clone(), Operator::Add, build::number("0.0"));
    Expr::Case {
        base: Some(Box::new(functions::expr("typeof", vec![value.clone()]))),
        when_then_pairs: vec![(Box::new(integer), Box::new(real))],
        else_expr: Some(Box::new(value)),
    }
}

/// Replaces a column of OLD or NEW with that of the stand-in table.
fn map_row(expr: &mut Expr, scope: &Scope<'_>, event: Event, columns: &[ViewColumn]) -> Descend {
    let Expr::Qualified(row, column) = expr else {
        return Descend::Yes;
    };
    let is = |name: &str| row.as_str().eq_ignore_ascii_case(name);
    let short = match (is("old"), is("new")) {
        (true, _) => "o",
        (_, true) => "n",
        _ => return Descend::Yes,
    };
    if let Some(found) = scope.find(Some(row.as_str()), column.as_str()) {
        if found.source.table().is_none()
            && let Some(nth) = found.column
        {
            let value = build::qualified("new", &format!("{short}{nth}"));
            *expr = converted(value, event, columns.get(nth));
            return Descend::No;
        }
    } else if is_rowid(column.as_str()) {
        *expr = Expr::Literal(Literal::Null);
    }
    Descend::Yes
}

/// Whether a trigger is the one that discards the rows of a stand-in table.
pub(crate) fn is_discard_trigger(trigger: &Trigger) -> bool {
    trigger.name.strip_prefix(DISCARD) == Some(&trigger.table_name)
}

/// Builds the trigger that discards each row of a stand-in table.
fn discard_trigger(table: &str) -> Trigger {
    let ignore = Expr::Raise(ResolveType::Ignore, None);
    Trigger::new(
        format!("{DISCARD}{table}"),
        String::new(),
        table.to_owned(),
        Some(TriggerTime::Before),
        TriggerEvent::Insert,
        true,
        None,
        vec![TriggerCmd::Select(properties::select_value(ignore))],
        false,
        None,
    )
}
