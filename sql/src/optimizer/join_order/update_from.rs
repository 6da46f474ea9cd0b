//! Index selection for UPDATE … FROM.
//!
//! ```sql
//! UPDATE book SET price = 0 FROM loan JOIN reader ON reader.id = loan.reader WHERE loan.book = book.id AND shelf > 7
//! UPDATE book INDEXED BY by_shelf SET price = 0 FROM loan INDEXED BY by_book JOIN reader ON …
//! ```
//!
//! The engine joins the changed table with those in FROM, and may scan one of them where an index finds a few rows. No
//! CROSS JOIN can place the changed table. The equivalent query is therefore [planned](super::cost), and each table is
//! told to use the index of its step. In any other order, the engine would have to scan that index.

use limbo_core::schema::Schema;
use turso_parser::ast::{
    Indexed, JoinOperator, JoinedSelectTable, OneSelect, SelectTable, Stmt, Update,
};

use super::cost::{Plan, Step};
use super::sources::{Ctes, Join, Source};
use super::{as_source, indexed_by};
use crate::ast::properties;
use crate::ast::scope::Scope;
use crate::ast::visit::Result;
use crate::optimizer::affinity::Tables;
use crate::optimizer::push_down_predicates::PushDown;
use crate::optimizer::qualify_names;

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(stmt, Stmt::Update(Update { from: Some(_), .. }))
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let schema = scope.schema;
    let Stmt::Update(update) = stmt else {
        return Ok(());
    };
    let Some(mut query) = query_of(update) else {
        return Ok(());
    };
    // The engine reports what is wrong with a name.
    if qualify_names::name(&mut query, scope).is_err() {
        return Ok(());
    }
    let indexes = indexes(&mut query, schema)?;
    let tables = update.from.iter_mut().flat_map(properties::tables);
    let places = tables.map(|(table, _)| match table {
        SelectTable::Table(_, _, indexed) => Some(indexed),
        _ => None,
    });
    for (place, index) in places.chain([Some(&mut update.indexed)]).zip(indexes) {
        if let Some(place) = place {
            *place = index;
        }
    }
    Ok(())
}

/// Returns a query with the tables of FROM, followed by the changed table.
fn query_of(update: &Update) -> Option<Stmt> {
    let mut from = update.from.clone()?;
    let is_group = |(table, _): (&mut SelectTable, _)| matches!(table, SelectTable::Sub(..));
    if properties::tables(&mut from).any(is_group) {
        return None;
    }
    from.joins.push(JoinedSelectTable {
        operator: JoinOperator::Comma,
        table: Box::new(as_source(&update.tbl_name, update.indexed.clone())),
        constraint: None,
    });
    let mut one = properties::plain(Vec::new(), Some(from));
    if let OneSelect::Select { where_clause, .. } = &mut one {
        where_clause.clone_from(&update.where_clause);
    }
    let mut query = properties::alone(one);
    query.with.clone_from(&update.with);
    Some(Stmt::Select(query))
}

/// Returns the index for each table of a query in the written order, or nothing if the choice is left to the engine.
fn indexes(query: &mut Stmt, schema: &Schema) -> Result<Vec<Option<Indexed>>> {
    let tables = Tables::of(query, schema)?;
    let Stmt::Select(query) = query else {
        return Ok(Vec::new());
    };
    let push = PushDown::new(&tables, schema, None);
    let Some(mut join) = Join::of(&mut query.body.select, &push, &Ctes::new())? else {
        return Ok(Vec::new());
    };
    // The conditions and subqueries remain as they are written.
    for source in &mut join.sources {
        source.terms.retain(|term| !term.is_implied);
        for term in &mut source.terms {
            term.can_push_down = false;
        }
    }
    let plan = Plan::best(&join);
    // A table that is scanned anyway may be part of a hash join.
    let scans = |(step, _): (&Step<'_>, _)| step.source.is_table() && step.by.is_empty();
    if !join.is_free || plan.hints().any(scans) || plan.may_miss_access_path() {
        return Ok(Vec::new());
    }
    let index = |source: &Source| {
        let step = plan.steps.iter().find(|it| it.source.bit == source.bit)?;
        indexed_by(step.key, schema)
    };
    Ok(join.sources.iter().map(index).collect())
}
