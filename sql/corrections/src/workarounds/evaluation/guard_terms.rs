//! A call that can fail runs after the terms of WHERE and ON that guard it.
//!
//! ```sql
//! SELECT * FROM user JOIN event ON body ->> 'user' = user.n WHERE json_valid(body)
//! SELECT * FROM user JOIN event ON CASE WHEN json_valid(body) THEN body ->> 'user' END = user.n WHERE json_valid(body)
//! ```
//!
//! SQLite tests the terms on a table in order, those of WHERE first. The engine computes the key of a hash join before all terms, tests
//! ON before WHERE, and terms with subqueries last. A call that could overtake a term on its own tables therefore tests that term itself.
//! This changes no result, because the row is rejected anyway. If only a subquery delays the term, the call gets a trivial one.
//!
//! A call that is part of the key of an index must remain recognizable. It cannot fail for a row of the index, so it needs only the
//! condition of a partial one, as a term of its own, and no hash join.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::equivalence::{is_same, operands};
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_syntax::edits::hash_joins::reading;
use limbo_core::schema::Index;
use turso_parser::ast::{Expr, FromClause, Operator, Stmt};

use super::terms::{Clause, Contents, conjuncts};
use crate::compat::short_circuit::{self, can_fail};

/// The most guards of one call, and the size of the largest. Copies of more could make a statement too large to compile.
const MAX_GUARDS: usize = 16;
const MAX_GUARD_SIZE: usize = 256;

/// A conjunct as it was written.
struct Term {
    expr: Expr,
    clause: Clause,
    contents: Contents,
    properties: ExprProperties,
}

impl Term {
    /// Whether a row that fails this term may as well fail the `other`.
    fn may_guard(&self, other: &Self, is_plain_join: bool) -> bool {
        let is_earlier = || self.contents.tables.last() < other.clause.join.as_ref();
        self.clause == other.clause
            || is_plain_join && !self.clause.is_left && (!other.clause.is_left || is_earlier())
    }

    fn can_be_copied(&self) -> bool {
        !self.contents.is_bound
            && !self.properties.volatile
            && !self.properties.direct_aggregates
            && self.properties.size <= MAX_GUARD_SIZE
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    super::each_filter(stmt, scope, guard)
}

fn guard(
    from: Option<&mut FromClause>,
    condition: &mut Option<Box<Expr>>,
    scope: &Scope<'_>,
) -> Result {
    let is_plain_join = !from
        .as_deref()
        .is_some_and(|it| properties::has_right(it) || properties::has_nested_join(it));
    let (mut places, mut terms) = (conjuncts(from, condition.as_deref_mut(), scope), Vec::new());
    for (expr, clause) in &mut places {
        let (contents, properties) = (
            Contents::of(expr, scope)?,
            ExprProperties::at([&mut **expr], scope.schema)?,
        );
        terms.push(Term {
            expr: expr.clone(),
            clause: *clause,
            contents,
            properties,
        });
    }
    for (position, ((place, _), term)) in places
        .into_iter()
        .zip(&terms)
        .enumerate()
        .filter(|it| it.1.1.contents.can_fail)
    {
        // In a join, the optimizer may have changed the order, so each term that cannot fail counts as a guard.
        let is_join = scope.sources.len() > 1;
        let safe = terms
            .iter()
            .enumerate()
            .filter(|(at, it)| !it.contents.can_fail && (is_join || *at < position));
        let fallible = terms
            .iter()
            .enumerate()
            .take(position)
            .filter(|it| it.1.contents.can_fail);
        let guards = safe
            .chain(fallible)
            .filter(|it| it.1.may_guard(term, is_plain_join));
        let rank = |at: usize, it: &Term| (it.clause.join.is_none(), at);
        let guards = guards
            .map(|(at, it)| (it, rank(at, it) > rank(position, term)))
            .collect();
        let mut calls = Calls {
            term,
            guards,
            added: Vec::new(),
        };
        visit::exprs(place, scope, Mode::SHALLOW, |expr, scope| {
            match can_fail(expr) {
                true => calls.guard(expr, scope).map(|()| Descend::No),
                false => Ok(Descend::Yes),
            }
        })?;
        for added in calls.added.into_iter().rev() {
            *place = build::binary(added, Operator::And, std::mem::take(place));
        }
    }
    Ok(())
}

/// Guards the calls of a term.
struct Calls<'a> {
    term: &'a Term,
    /// The possible guards, and whether each follows the term for the engine.
    guards: Vec<(&'a Term, bool)>,
    /// The conjuncts to put before the term.
    added: Vec<Expr>,
}

impl Calls<'_> {
    fn guard(&mut self, call: &mut Expr, scope: &Scope<'_>) -> Result {
        let Contents {
            tables, is_bound, ..
        } = Contents::of(call, scope)?;
        let is_key = tables != self.term.contents.tables
            && matches!(
                self.term.expr,
                Expr::Binary(_, Operator::Equals | Operator::Is, _)
            )
            && !is_bound;
        let guards = self.guards.iter().filter(|it| {
            !it.0.contents.tables.is_empty() && it.0.contents.tables.is_subset(&tables)
        });
        let overtakes = is_key || guards.clone().any(|it| it.1);
        let copies = guards
            .clone()
            .map(|it| it.0)
            .filter(|it| overtakes && it.can_be_copied());
        let copies: Vec<_> = copies.take(MAX_GUARDS).collect();
        let Some(source) = tables.first().and_then(|it| scope.sources.get(*it)) else {
            return Ok(());
        };
        let mut indexes = source
            .table()
            .into_iter()
            .flat_map(|it| scope.schema.get_indices(MAIN, it.get_name()));
        let stated: Vec<_> = guards
            .clone()
            .map(|it| &it.0.expr)
            .chain([&self.term.expr])
            .collect();
        if let Some(index) = indexes.find(|it| may_serve(it, call, &stated)) {
            if index.where_clause.is_some() {
                self.added.extend(
                    copies
                        .iter()
                        .filter(|it| !it.properties.queries)
                        .map(|it| it.expr.clone()),
                );
                self.added.extend(reading(source, scope).filter(|_| is_key));
            }
        } else if !copies.is_empty() {
            for mut copy in copies.into_iter().rev().map(|it| it.expr.clone()) {
                short_circuit::guard(&mut copy, scope)?;
                only_if(copy, call);
            }
        } else if !self.term.properties.queries && guards.clone().any(|it| it.0.properties.queries)
        {
            only_if(build::scalar(build::number(1)), call);
        }
        Ok(())
    }
}

/// Whether an index has a call in its key or its condition, and the `stated` terms may select it.
fn may_serve(index: &Index, call: &Expr, stated: &[&Expr]) -> bool {
    fn contains(whole: &Expr, call: &Expr) -> bool {
        is_same(whole, call) || operands(whole).into_iter().any(|it| contains(it, call))
    }
    let mut required = Vec::new();
    index
        .where_clause
        .iter()
        .for_each(|it| properties::parts(it, &mut required));
    let mut parts = index
        .columns
        .iter()
        .flat_map(|it| &it.expr)
        .chain(&index.where_clause);
    parts.any(|it| contains(it, call))
        && required
            .iter()
            .all(|it| contains(it, call) || stated.iter().any(|term| is_same(it, term)))
}

pub(super) fn only_if(condition: Expr, value: &mut Expr) {
    let when_then_pairs = vec![(Box::new(condition), Box::new(std::mem::take(value)))];
    *value = Expr::Case {
        base: None,
        when_then_pairs,
        else_expr: None,
    };
}
