//! The tables that a statement changes, and those that a query reads.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::tables::acts;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{from_clause, upserts};
use limbo_core::schema::Schema;
use turso_parser::ast::{RefAct, Select, Set, Stmt, TriggerCmd, TriggerEvent};

/// A change of the rows of a table. An UPDATE has the lowercase names of the columns that it assigns.
#[derive(PartialEq)]
enum Change {
    Insert,
    Update(Vec<String>),
    Delete,
}

impl Change {
    fn assigns(&self, column: &str) -> bool {
        matches!(self, Self::Update(names) if names.contains(&column.to_ascii_lowercase()))
    }
}

fn assigned<'s>(sets: impl Iterator<Item = &'s Set>) -> Change {
    let names = sets.flat_map(|set| &set.col_names);
    Change::Update(names.map(|it| it.as_str().to_ascii_lowercase()).collect())
}

/// Returns the lowercase names of the target, and then of the tables that its triggers and foreign key actions change.
pub(super) fn changed(stmt: &mut Stmt, target: &str, schema: &Schema) -> Vec<String> {
    let own = match stmt {
        Stmt::Update(update) => vec![assigned(update.sets.iter())],
        Stmt::Delete { .. } => vec![Change::Delete],
        _ => {
            let sets: Vec<&Set> = upserts::assignments(stmt).map(|it| &*it).collect();
            let update = (!sets.is_empty()).then(|| assigned(sets.into_iter()));
            std::iter::once(Change::Insert).chain(update).collect()
        }
    };
    let own = own.into_iter().map(|it| (target.to_ascii_lowercase(), it));
    with_effects(own.collect(), schema)
}

/// Returns the lowercase names of the tables that the foreign key actions of a DELETE change, also through their triggers.
pub(super) fn changed_by_actions(target: &str, schema: &Schema) -> Vec<String> {
    let changes = actions(schema, target, &Change::Delete).into_iter();
    with_effects(
        changes
            .map(|(table, it)| (table.to_ascii_lowercase(), it))
            .collect(),
        schema,
    )
}

fn with_effects(mut changes: Vec<(String, Change)>, schema: &Schema) -> Vec<String> {
    let mut tables = Vec::new();
    let mut done = 0;
    while let Some((table, change)) = changes.get(done) {
        done += 1;
        if !tables.contains(table) {
            tables.push(table.clone());
        }
        for (table, change) in effects(schema, table, change) {
            let effect = (table.to_ascii_lowercase(), change);
            if !changes.contains(&effect) {
                changes.push(effect);
            }
        }
    }
    tables
}

/// Returns the changes that one change causes directly.
fn effects(schema: &Schema, table: &str, change: &Change) -> Vec<(String, Change)> {
    let fires = |event: &TriggerEvent| match event {
        TriggerEvent::Insert => *change == Change::Insert,
        TriggerEvent::Update => matches!(change, Change::Update(_)),
        TriggerEvent::UpdateOf(columns) => columns.iter().any(|it| change.assigns(it.as_str())),
        TriggerEvent::Delete => *change == Change::Delete,
    };
    let triggers = schema.get_triggers_for_table(MAIN, table);
    let commands = triggers.filter(|it| fires(&it.event));
    let mut effects = Vec::new();
    for command in commands.flat_map(|it| &it.commands) {
        let (table, change) = match command {
            TriggerCmd::Insert { tbl_name, .. } => (tbl_name, Change::Insert),
            TriggerCmd::Update { tbl_name, sets, .. } => (tbl_name, assigned(sets.iter())),
            TriggerCmd::Delete { tbl_name, .. } => (tbl_name, Change::Delete),
            TriggerCmd::Select(_) => continue,
        };
        effects.push((table.as_str().to_owned(), change));
    }
    effects.extend(actions(schema, table, change));
    effects
}

/// Returns those of the [`effects`] that are foreign key actions.
fn actions(schema: &Schema, table: &str, change: &Change) -> Vec<(String, Change)> {
    let mut effects = Vec::new();
    for key in ferrolite_sql_schema::foreign_keys::keys_to(schema, table) {
        let columns = key.fk.child_columns.iter();
        let update = Change::Update(columns.map(|it| it.to_ascii_lowercase()).collect());
        let (action, effect) = match change {
            Change::Delete if key.fk.on_delete == RefAct::Cascade => {
                (RefAct::Cascade, Change::Delete)
            }
            Change::Delete => (key.fk.on_delete, update),
            _ if key.parent_cols.iter().any(|it| change.assigns(it)) => (key.fk.on_update, update),
            _ => continue,
        };
        if acts(action) {
            effects.push((key.child_table.name.clone(), effect));
        }
    }
    effects
}

/// Returns the lowercase names in the FROM clauses of a query and of its subqueries.
pub(super) fn read(query: &mut Select, outer: &Scope<'_>) -> Result<Vec<String>> {
    let mut names = Vec::new();
    visit::selects(query, outer, Mode::SYNTAX, |query, _| {
        from_clause::each_name(query, |it| {
            names.push(it.name.as_str().to_ascii_lowercase())
        });
        Ok(())
    })?;
    Ok(names)
}
