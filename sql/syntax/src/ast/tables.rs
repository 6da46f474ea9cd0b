//! Properties of tables that several rules need.

use ferrolite_sql_runtime::MAIN;
use limbo_core::schema::{BTreeTable, EXPR_INDEX_SENTINEL, ForeignKey, Index, Schema};
use turso_parser::ast::{Expr, RefAct, ResolveType, TriggerCmd, TriggerEvent, TriggerTime};

use super::properties;
use super::scope::{ROWID, ResolvedColumn, Scope};

/// The suffix of the primary key's constraint name that marks an emulated WITHOUT ROWID table.
pub const MARK: &str = "without rowid";

/// Whether the table has a rowid from the client's point of view.
pub fn has_rowid(table: &BTreeTable) -> bool {
    let name = table.primary_key_constraint_name.as_deref();
    table.has_rowid && !name.is_some_and(|name| name.ends_with(MARK))
}

/// Returns a built-in name of the rowid that no column of the table hides.
pub fn rowid_name(table: &BTreeTable) -> Option<&'static str> {
    ROWID
        .into_iter()
        .find(|name| table.get_column(name).is_none())
}

/// Whether a constraint of the table has `ON CONFLICT REPLACE`.
pub fn replaces_always(schema: &Schema, table: &str) -> bool {
    let replace = Some(ResolveType::Replace);
    let key = schema.get_btree_table(MAIN, table);
    key.is_some_and(|key| key.rowid_alias_conflict_clause == replace)
        || schema
            .get_indices(MAIN, table)
            .any(|index| index.on_conflict == replace)
}

/// Whether a condition equates each column of a unique key with something. It then usually selects at most one row.
pub fn finds_one_row(condition: &Expr, schema: &Schema, table: &BTreeTable) -> bool {
    let mut terms = Vec::new();
    properties::parts(condition, &mut terms);
    terms.retain(|term| !compares_columns(term, table));
    let is_equated = |column: &str| {
        let sides = terms.iter().filter_map(|term| properties::sides(term));
        sides.flat_map(<[&Expr; 2]>::from).any(|side| match side {
            Expr::Id(name) | Expr::Name(name) | Expr::Qualified(_, name) => {
                name.as_str().eq_ignore_ascii_case(column)
            }
            _ => false,
        })
    };
    let alias = table.get_rowid_alias_column();
    let mut unique = schema.get_indices(MAIN, &table.name).filter(|it| it.unique);
    is_equated("rowid")
        || alias.is_some_and(|(_, it)| it.name.as_deref().is_some_and(is_equated))
        || unique.any(|index| index.columns.iter().all(|it| is_equated(&it.name)))
}

/// Whether a condition compares two unqualified columns of a table, which no index can search for.
pub fn compares_columns(condition: &Expr, table: &BTreeTable) -> bool {
    let is_column =
        |it: &Expr| matches!(it, Expr::Id(name) if table.get_column(name.as_str()).is_some());
    matches!(condition, Expr::Binary(left, operator, right) if operator.is_comparison() && is_column(left) && is_column(right))
}

/// Whether a column is the rowid, or the first column of an index.
pub fn begins_index(column: &ResolvedColumn<'_>, scope: &Scope<'_>) -> bool {
    column.origin().is_some_and(|origin| {
        let mut indexes = scope.schema.get_indices(MAIN, origin.table.get_name());
        origin.column.is_none_or(|at| {
            (origin.table.columns().get(at)).is_some_and(|it| it.is_rowid_alias())
                || indexes.any(|it| it.columns.first().is_some_and(|it| it.pos_in_table == at))
        })
    })
}

/// Returns the expressions that the indexes of a table have as keys.
pub fn keys_of<'s>(table: &str, schema: &'s Schema) -> impl Iterator<Item = &'s Expr> {
    let indexes = schema.get_indices(MAIN, table);
    let columns = indexes.flat_map(|index| &index.columns);
    columns
        .filter(|column| column.pos_in_table == EXPR_INDEX_SENTINEL)
        .filter_map(|column| column.expr.as_deref())
}

/// Whether the action of a foreign key changes the child rows.
pub fn acts(action: RefAct) -> bool {
    !matches!(action, RefAct::NoAction | RefAct::Restrict)
}

pub(crate) fn has_action(key: &ForeignKey) -> bool {
    acts(key.on_delete) || acts(key.on_update)
}

/// Whether a deferred key has an action, or its parent [writes after an INSERT](writes_after_insert). Both make the
/// engine's count wrong.
pub fn has_deferred_actions(schema: &Schema) -> bool {
    let mut tables = schema.tables(MAIN).filter_map(|table| table.btree());
    tables.any(|table| {
        let mut keys = table.foreign_keys.iter().filter(|key| key.deferred);
        keys.any(|key| has_action(key) || writes_after_insert(schema, &key.parent_table))
    })
}

/// Whether an AFTER INSERT trigger of a table inserts or updates rows. The engine takes each child that it gives to the new
/// row for a resolved violation.
pub fn writes_after_insert(schema: &Schema, table: &str) -> bool {
    let triggers = schema.get_triggers_for_table(MAIN, table);
    let after =
        triggers.filter(|it| it.event == TriggerEvent::Insert && it.time == TriggerTime::After);
    let mut commands = after.flat_map(|it| &it.commands);
    commands.any(|it| matches!(it, TriggerCmd::Insert { .. } | TriggerCmd::Update { .. }))
}

/// Whether the first key of an index is the column of that name.
pub fn begins_with(index: &Index, column: &str) -> bool {
    let first = index.columns.first();
    first.is_some_and(|it| it.expr.is_none() && it.name.eq_ignore_ascii_case(column))
}
