//! Queries are put together before the engine sees them.
//!
//! The engine builds a subquery whole before it looks at what the query around wants of it. SQLite does so only where it has to. Here
//! a statement first gets [names that are certain](super::plain). Then subqueries are [joined](super::flatten) into the query around
//! them, conditions [go into](super::push_down) those that stay, and [`IN (SELECT …)`](super::in_query) and
//! [values that are worked out](super::looked_up) ask an index. At last joins get [their order](super::join_order), and what has to be
//! built is built [once](super::once).

use limbo_core::LimboError;
use turso_parser::ast::Stmt;

use super::names::Scope;
use super::unfolding::Measured;
use super::walk::{self, Result};
use super::{
    effort, flatten, in_query, join_order, kinds, looked_up, once, plain, push_down, spread,
    unused_join,
};

/// The [steps](effort) that these rewrites may take: a fixed number, and some per term of the statement.
const STEPS: u64 = 2_000_000;
const STEPS_PER_TERM: u64 = 20;

/// Puts the queries of a statement together. The statement stays as it is if it has nothing to gain, if a name is not certain, or
/// if the result would be too large.
pub(super) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, measured: Measured) -> Result {
    let mut changed = stmt.clone();
    let steps = STEPS + STEPS_PER_TERM * measured.terms;
    let gains = effort::limited(steps, || {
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
    plain::name(stmt, schema)?;
    let mut flatten = flatten::Flatten::new(schema);
    walk::statement(stmt, scope, &mut flatten)?;
    let mut tables = kinds::Tables::of(stmt, schema)?;
    let mut named = 0;
    while spread::rewrite(stmt, &tables, schema, &mut named)? {
        walk::statement(stmt, scope, &mut flatten)?;
        tables = kinds::Tables::of(stmt, schema)?;
    }
    let mut unused = unused_join::UnusedJoin::new(&tables, schema);
    walk::statement(stmt, scope, &mut unused)?;
    let mut push_down = push_down::PushDown::new(&tables, schema);
    walk::statement(stmt, scope, &mut push_down)?;
    let mut in_query = in_query::InQuery::new(&tables, schema);
    walk::statement(stmt, scope, &mut in_query)?;
    let mut looked_up = looked_up::LookedUp::new(&tables, schema);
    walk::statement(stmt, scope, &mut looked_up)?;
    let done = flatten.done + unused.done + push_down.done + in_query.done + looked_up.done;
    let mut order = join_order::JoinOrder::new(push_down);
    walk::statement(stmt, scope, &mut order)?;
    let in_with = matches!(stmt, Stmt::Insert { with: Some(_), .. });
    let mut once = once::Once::new(schema, order.met_once, in_with);
    walk::statement(stmt, scope, &mut once)?;
    Ok(done + named + order.done + once.done)
}
