//! A statement is planned again without hash joins if it has a [faulty](hash_joins) one, or could read the result of a subquery
//! for the wrong row.
//!
//! ```sql
//! SELECT * FROM customer c JOIN orders o ON o.id = (SELECT max(id) FROM orders WHERE customer = c.id) JOIN line ON of_order = o.id
//! ```
//!
//! The engine may run a correlated subquery after the search that needs it, if that is part of the input of a hash join. It also
//! hashes a key with a subquery once, and not for each outer row. Every program is therefore [verified](has_stale_read). Nested loops
//! have none of these faults, and use automatic indexes instead. If their program is rejected too, no term with a correlated subquery remains a
//! search key.
//!
//! The commands of a trigger are rewritten once for all statements, so they get the safe form wherever a program could be rejected.

use std::cell::Cell;

use ferrolite_sql_bytecode::regions::has_stale_read;
use ferrolite_sql_bytecode::{PreparedProgram, programs};
use ferrolite_sql_syntax::ast::aggregates::contents::is_subquery;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, refuse};
use ferrolite_sql_syntax::ast::{clauses, properties};
use ferrolite_sql_syntax::edits::hash_joins::reading;
use turso_parser::ast::{Expr, FromClause, Operator, SelectTable, Stmt};

use super::hash_joins;
use super::terms::{Contents, conjuncts};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    First,
    Rejected,
    NestedLoops,
    WithoutKeys,
}

thread_local! {
    static ATTEMPT: Cell<Attempt> = const { Cell::new(Attempt::First) };
}

/// Restores the attempt of an enclosing compilation, also when the engine panics.
struct Restore(Attempt);

impl Drop for Restore {
    fn drop(&mut self) {
        ATTEMPT.set(self.0);
    }
}

/// Runs `compile`, and repeats it with safer forms while its program is [rejected](verify).
pub fn with_fallback<T>(mut compile: impl FnMut() -> T) -> T {
    let _restore = Restore(ATTEMPT.replace(Attempt::First));
    for next in [Attempt::NestedLoops, Attempt::WithoutKeys] {
        let compiled = compile();
        if ATTEMPT.replace(next) != Attempt::Rejected {
            return compiled;
        }
    }
    compile()
}

/// Whether the statement that is being compiled needs the safe form.
pub(crate) fn is_required() -> bool {
    matches!(ATTEMPT.get(), Attempt::NestedLoops | Attempt::WithoutKeys)
}

/// Rejects a program, with those that it calls, unless its hash joins are sound and each result of a subquery is current
/// wherever it is read.
pub fn verify(program: &PreparedProgram) -> Result {
    if !programs::any(program, &|it| {
        has_stale_read(it) || hash_joins::has_faulty(it)
    }) {
        return Ok(());
    }
    ATTEMPT.set(Attempt::Rejected);
    refuse(
        "this statement is not supported, because a correlated subquery could be evaluated for the wrong row; move the subquery \
         into FROM, and report this error",
    )
}

/// Gives each join the safe form if that is required, and in a trigger. Otherwise only those for which the engine may panic, before
/// there is a program.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, is_trigger: bool) -> Result {
    match is_trigger || is_required() {
        true => super::each_filter(stmt, scope, use_nested_loops),
        false => super::each_filter(stmt, scope, avoid_panics),
    }
}

fn use_nested_loops(
    from: Option<&mut FromClause>,
    condition: &mut Option<Box<Expr>>,
    scope: &Scope<'_>,
) -> Result {
    let has_from = from.is_some();
    // The engine does not hash a table that has INDEXED BY or NOT INDEXED.
    let tables = from.as_deref().into_iter().flat_map(clauses::tables);
    let hinted = tables.filter(|it| matches!(it.0, SelectTable::Table(_, _, Some(_))));
    let hinted: Vec<_> = hinted.filter_map(|it| properties::called(it.0)).collect();
    let is_hinted = |name: &str| {
        hinted
            .iter()
            .any(|it| it.as_str().eq_ignore_ascii_case(name))
    };
    let sources = scope.sources.iter();
    let hashable: Vec<_> = sources
        .filter(|it| is_required() || !is_hinted(&it.name))
        .collect();
    // The subquery of a search key would not run for the unmatched rows of a RIGHT JOIN.
    if ATTEMPT.get() == Attempt::WithoutKeys || from.as_deref().is_some_and(properties::has_right) {
        for (term, _) in conjuncts(from, condition.as_deref_mut(), scope) {
            if Contents::of(term, scope)?.has_correlated_query {
                *term = properties::not_indexed(std::mem::take(term));
            }
        }
    }
    // The engine may turn the subquery of a condition into a join.
    let has_subquery = |it: &mut Expr| visit::any(it, scope, Mode::SYNTAX, |it, _| is_subquery(it));
    let may_join = is_required()
        || hashable.len() > 1
        || has_from && condition.as_deref_mut().map_or(Ok(false), has_subquery)?;
    let joined = hashable.into_iter().filter(|_| may_join);
    for read in joined.filter_map(|source| reading(source, scope)) {
        *condition = properties::both(condition.take(), Some(Box::new(read)));
    }
    Ok(())
}

/// The engine attributes a key to one table even if its subqueries read others. It also misses the loop of a RIGHT or FULL JOIN
/// if that is part of the input of a hash join, and has a condition.
fn avoid_panics(
    mut from: Option<&mut FromClause>,
    condition: &mut Option<Box<Expr>>,
    scope: &Scope<'_>,
) -> Result {
    let hashes_right_join = |from: &FromClause| {
        let earlier = from.joins.iter().rev().skip(2);
        earlier.map(|it| it.operator).any(properties::is_right)
            || from.joins.len() > 1
                && matches!(&*from.select, SelectTable::Sub(it, _) if properties::has_right(it))
    };
    let mut may_panic = condition.is_some() && from.as_deref().is_some_and(hashes_right_join);
    for (term, _) in conjuncts(from.as_deref_mut(), condition.as_deref_mut(), scope) {
        if let Expr::Binary(left, Operator::Equals, right) = term
            && scope.sources.len() > 2
        {
            let keys = [Contents::of(left, scope)?, Contents::of(right, scope)?];
            may_panic |= keys.iter().all(|it| it.direct.len() == 1)
                && keys.iter().any(|it| it.tables.len() > 1);
        }
    }
    match may_panic {
        true => use_nested_loops(from, condition, scope),
        false => Ok(()),
    }
}
