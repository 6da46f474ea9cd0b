//! Queries are put together before the engine sees them.
//!
//! The engine builds a subquery whole before it looks at what the query around wants of it. SQLite does so only where it has to. Here
//! a statement first gets [names that are certain](crate::optimizer::qualify_names). Then subqueries are [joined](crate::optimizer::flatten_subqueries) into the query around
//! them, conditions [go into](crate::optimizer::push_down_predicates) those that stay, and [`IN (SELECT …)`](crate::optimizer::in_to_exists) and
//! [values that are worked out](crate::optimizer::keep_correlated_subquery) ask an index. At last joins get [their order](crate::optimizer::join_order), and what has to be
//! built is built [once](crate::optimizer::materialize_subqueries).

pub(crate) mod affinity;
pub(crate) mod eliminate_left_join;
pub(crate) mod flatten_subqueries;
pub(crate) mod in_to_exists;
pub(crate) mod join_order;
pub(crate) mod join_order_for_limit;
pub(crate) mod keep_correlated_subquery;
pub(crate) mod materialize_subqueries;
pub(crate) mod prefer_filter_index;
pub(crate) mod push_down_limit;
pub(crate) mod push_down_predicates;
pub(crate) mod push_join_into_union;
pub(crate) mod qualify_names;
pub(crate) mod subquery_to_lateral;
pub(crate) mod top_n_sort;
pub(crate) mod value_ranges;

use limbo_core::LimboError;
use turso_parser::ast::Stmt;

use crate::ast::scope::Scope;
use crate::ast::visit::{self, Result};
use crate::ast::work_limit;
use crate::checks::expansion::Measured;

/// The [steps](work_limit) that these rewrites may take: a fixed number, and some per term of the statement.
const STEPS: u64 = 2_000_000;
const STEPS_PER_TERM: u64 = 20;

/// Puts the queries of a statement together. The statement stays as it is if it has nothing to gain, if a name is not certain, or
/// if the result would be too large.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, measured: Measured) -> Result {
    let mut changed = stmt.clone();
    let steps = STEPS + STEPS_PER_TERM * measured.terms;
    let gains = work_limit::limited(steps, || {
        let gains = put(&mut changed, scope)? > 0;
        if gains {
            measured.check_rewritten(&changed, scope.schema)?;
        }
        Ok(gains)
    });
    match gains {
        Ok(true) => *stmt = changed,
        Err(LimboError::Interrupt) => return Err(LimboError::Interrupt),
        Ok(false) | Err(_) => {}
    }
    Ok(())
}

/// How many things it has changed is the result.
fn put(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<usize> {
    let schema = scope.schema;
    qualify_names::name(stmt, schema)?;
    let mut flatten = flatten_subqueries::Flatten::new(schema);
    visit::statement(stmt, scope, &mut flatten)?;
    let mut tables = affinity::Tables::of(stmt, schema)?;
    let mut named = 0;
    while push_join_into_union::rewrite(stmt, &tables, schema, &mut named)? {
        visit::statement(stmt, scope, &mut flatten)?;
        tables = affinity::Tables::of(stmt, schema)?;
    }
    let mut unused = eliminate_left_join::UnusedJoin::new(&tables, schema);
    visit::statement(stmt, scope, &mut unused)?;
    let mut push_down = push_down_predicates::PushDown::new(&tables, schema);
    visit::statement(stmt, scope, &mut push_down)?;
    let mut in_query = in_to_exists::InQuery::new(&tables, schema);
    visit::statement(stmt, scope, &mut in_query)?;
    let mut looked_up = keep_correlated_subquery::LookedUp::new(&tables, schema);
    visit::statement(stmt, scope, &mut looked_up)?;
    let done = flatten.done + unused.done + push_down.done + in_query.done + looked_up.done;
    let mut order = join_order::JoinOrder::new(push_down);
    visit::statement(stmt, scope, &mut order)?;
    let in_with = matches!(stmt, Stmt::Insert { with: Some(_), .. });
    let mut once = materialize_subqueries::Once::new(schema, order.met_once, in_with);
    visit::statement(stmt, scope, &mut once)?;
    Ok(done + named + order.done + once.done)
}
