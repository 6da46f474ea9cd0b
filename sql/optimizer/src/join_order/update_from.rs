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
//!
//! The first step may search by an implied equality, such as `book.shelf = 7` from `loan.shelf = 7` and the join. That
//! is added, and the written one is hidden from the engine, which would otherwise start with its table.
//!
//! The engine would rather scan a table and index a subquery than look up the subquery's rows in that table. The subquery's side of
//! such an equality is therefore hidden. The subquery also gets the conditions that it would [get in the query](crate::push_down_predicates).

use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Result};
use ferrolite_sql_syntax::ast::{chains, clauses, from_clause, properties};
use ferrolite_sql_syntax::edits::build;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, Expr, Indexed, JoinOperator, Operator, Select, SelectTable, Stmt, Update,
};

use super::cost::{Plan, Step};
use super::sources::{self, Ctes, Join, Source};
use super::terms::Term;
use super::{as_source, indexed_by};
use crate::affinity::Tables;
use crate::conditions::set_conjuncts;
use crate::push_down_predicates::PushDown;
use crate::qualify_names;

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(stmt, Stmt::Update(Update { from: Some(_), .. }))
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let schema = scope.schema;
    let Stmt::Update(update) = stmt else {
        return Ok(());
    };
    restrict_subqueries(update, scope)?;
    let Some(mut query) = query_of(update) else {
        return Ok(());
    };
    let written = table_names(&mut query);
    // The engine reports what is wrong with a name.
    if qualify_names::name(&mut query, scope).is_err() {
        return Ok(());
    }
    // An implied condition has the names of the query.
    let has_same_names = written == table_names(&mut query);
    let condition = update.where_clause.as_deref_mut();
    let indexes = indexes(&mut query, condition, has_same_names, schema)?;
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

/// Replaces each subquery of FROM into which the equivalent query pushes a condition.
fn restrict_subqueries(update: &mut Update, scope: &Scope<'_>) -> Result {
    let Some(mut query) = query_of(update) else {
        return Ok(());
    };
    // A common table expression that remains may have got another name.
    let has_with = |query: &Stmt| matches!(query, Stmt::Select(Select { with: Some(_), .. }));
    if qualify_names::name(&mut query, scope).is_err()
        || has_with(&query)
        || !tables_of(&mut query).any(|it| matches!(it, SelectTable::Select { .. }))
    {
        return Ok(());
    }
    let mut restricted = query.clone();
    let tables = Tables::of(&mut restricted, scope.schema)?;
    let mut push = PushDown::new(&tables, scope.schema, None);
    visit::statement(&mut restricted, scope, &mut push)?;
    let written = update.from.iter_mut().flat_map(properties::tables);
    let versions = tables_of(&mut query).zip(tables_of(&mut restricted));
    for ((written, _), (before, after)) in written.zip(versions) {
        if before != after
            && let SelectTable::Select {
                alias,
                lateral: false,
                ..
            } = after
        {
            *alias = properties::called(written).cloned().map(As::As);
            std::mem::swap(written, after);
        }
    }
    Ok(())
}

/// Returns a query with the tables of FROM, followed by the changed table.
fn query_of(update: &Update) -> Option<Stmt> {
    let mut from = update.from.clone()?;
    if properties::has_nested_join(&from) {
        return None;
    }
    let target = as_source(&update.tbl_name, update.indexed.clone());
    from.joins.push(build::join(JoinOperator::Comma, target));
    let one = build::filtered(Vec::new(), Some(from), update.where_clause.clone());
    let mut query = properties::alone(one);
    query.with.clone_from(&update.with);
    Some(Stmt::Select(query))
}

fn tables_of(query: &mut Stmt) -> impl Iterator<Item = &mut SelectTable> {
    let from = match query {
        Stmt::Select(query) => from_clause::froms(query).next(),
        _ => None,
    };
    let tables = from.into_iter().flat_map(properties::tables);
    tables.map(|(table, _)| table)
}

fn table_names(query: &mut Stmt) -> Vec<Option<String>> {
    let names = tables_of(query).map(|it| Some(properties::called(it)?.as_str().to_owned()));
    names.collect()
}

/// Returns the index for each table of a query in the written order, or nothing if the choice is left to the engine.
/// Implied equalities are used only if there is a `condition` to add them to, which `has_same_names` as the query.
fn indexes(
    query: &mut Stmt,
    condition: Option<&mut Expr>,
    has_same_names: bool,
    schema: &Schema,
) -> Result<Vec<Option<Indexed>>> {
    let tables = Tables::of(query, schema)?;
    let Stmt::Select(query) = query else {
        return Ok(Vec::new());
    };
    let push = PushDown::new(&tables, schema, None);
    let mut ctes = Ctes::new();
    sources::estimate_ctes(query, &push, &mut ctes)?;
    let Some(mut join) = Join::of(&mut query.body.select, &push, &ctes)? else {
        return Ok(Vec::new());
    };
    let may_add = condition.is_some() && has_same_names;
    let is_available = |term: &Term| !term.is_implied || may_add && is_fixing(term);
    // No subquery becomes LATERAL.
    for source in &mut join.sources {
        source.terms.retain(is_available);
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
    if let Some(condition) = condition {
        if let Some(qualified) = clauses::condition(&query.body.select) {
            hide_subqueries(&plan, qualified, condition, &tables);
        }
        add_implied(&plan, condition);
    }
    let index = |source: &Source| {
        let step = plan.steps.iter().find(|it| it.source.bit == source.bit)?;
        indexed_by(step.key, schema)
    };
    Ok(join.sources.iter().map(index).collect())
}

/// Keeps the engine from indexing the subqueries whose values a plan looks up in tables. `qualified` is `condition` with the names of the plan.
fn hide_subqueries(plan: &Plan<'_>, qualified: &Expr, condition: &mut Expr, tables: &Tables) {
    let steps = || plan.steps.iter();
    let is_of_subquery = |it: &Expr| matches!(it, Expr::Qualified(name, _) if steps().any(|it| !it.source.is_table() && it.source.name == name.as_str()));
    let qualified = chains::terms(qualified.clone(), Operator::And);
    let mut terms = chains::terms(condition.clone(), Operator::And);
    let mut is_changed = false;
    for (term, qualified) in terms.iter_mut().zip(&qualified) {
        let qualified = unwrapped(qualified);
        let mut keys = steps().flat_map(|step| &step.by);
        if let Some((one, other)) = properties::sides(qualified)
            && keys.any(|key| key.condition == *qualified)
            && is_of_subquery(one) != is_of_subquery(other)
            && tables.compare_equally(one, other)
            && let Some((left, right)) = properties::sides(unwrapped(term))
        {
            let (hidden, key) = if is_of_subquery(one) {
                (left, right)
            } else {
                (right, left)
            };
            let hidden = properties::not_indexed(hidden.clone());
            *term = Expr::Binary(Box::new(key.clone()), Operator::Equals, Box::new(hidden));
            is_changed = true;
        }
    }
    if is_changed {
        set_conjuncts(condition, terms);
    }
}

/// Whether a term is an equality with a constant.
fn is_fixing(term: &Term) -> bool {
    term.is_constant && term.is_searchable && term.test.values() == Some(1)
}

/// Adds the implied equalities that a plan uses. If it starts with one, the written equalities that the join makes
/// redundant are hidden.
fn add_implied(plan: &Plan<'_>, condition: &mut Expr) {
    let used = plan.steps.iter().flat_map(|step| &step.by);
    let implied = used.filter(|term| term.is_implied);
    let implied: Vec<Expr> = implied.map(|term| term.condition.clone()).collect();
    if implied.is_empty() {
        return;
    }
    let mut terms = chains::terms(condition.clone(), Operator::And);
    let mut first = plan.steps.iter().take(1).flat_map(|step| &step.by);
    if first.any(|term| term.is_implied) {
        let mut before = 0;
        for step in &plan.steps {
            let own = || step.source.terms.iter();
            let joins = || own().filter(|it| it.is_join() && it.is_searchable);
            let redundant = own().filter(|term| {
                is_fixing(term)
                    && joins().any(|it| it.column == term.column && it.needs & !before == 0)
            });
            for term in redundant {
                for written in terms.iter_mut().filter(|it| is_same(it, &term.condition)) {
                    *written = properties::not_indexed(std::mem::take(written));
                }
            }
            before |= step.source.bit;
        }
    }
    terms.extend(implied);
    set_conjuncts(condition, terms);
}
