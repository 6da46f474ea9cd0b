//! Traversals that call a closure in place of one method of a [`Visitor`].

use turso_parser::ast::{Expr, Select};

use super::walk::{Mode, Node, Walk};
use super::{Descend, Result, Visitor};
use crate::ast::properties;
use crate::ast::scope::Scope;

/// Calls `act` for each expression, before its operands.
pub fn exprs(
    node: &mut impl Node,
    scope: &Scope<'_>,
    mode: Mode,
    act: impl FnMut(&mut Expr, &Scope<'_>) -> Result<Descend>,
) -> Result {
    node.walk(scope, &mut Walk::with(&mut Exprs(act), mode))
}

/// Like [`exprs`], if `act` neither fails nor skips any operands.
pub fn all_exprs(
    node: &mut impl Node,
    scope: &Scope<'_>,
    mode: Mode,
    mut act: impl FnMut(&mut Expr, &Scope<'_>),
) -> Result {
    exprs(node, scope, mode, |expr, scope| {
        act(expr, scope);
        Ok(Descend::Yes)
    })
}

/// Whether `test` holds for an expression. After the first, the traversal descends no further.
pub fn any(
    node: &mut impl Node,
    scope: &Scope<'_>,
    mode: Mode,
    test: impl Fn(&Expr, &Scope<'_>) -> bool,
) -> Result<bool> {
    let mut found = false;
    exprs(node, scope, mode, |expr, scope| {
        found |= test(expr, scope);
        Ok(Descend::unless(found))
    })?;
    Ok(found)
}

/// Replaces each expression that has a `meaning` with that.
pub fn substitute<'m>(
    expr: &mut Expr,
    scope: &Scope<'_>,
    meaning: impl Fn(&Expr) -> Option<&'m Expr>,
) -> Result {
    exprs(expr, scope, Mode::SYNTAX, |expr, _| {
        let Some(meaning) = meaning(expr) else {
            return Ok(Descend::Yes);
        };
        *expr = *properties::bracketed(meaning.clone());
        Ok(Descend::No)
    })
}

/// Calls `act` for each query and its enclosing scope, before the query's clauses.
pub fn selects(
    node: &mut impl Node,
    scope: &Scope<'_>,
    mode: Mode,
    act: impl FnMut(&mut Select, &Scope<'_>) -> Result,
) -> Result {
    node.walk(scope, &mut Walk::with(&mut Selects(act), mode))
}

/// Like [`selects`], after the query's clauses.
pub fn selects_done(
    node: &mut impl Node,
    scope: &Scope<'_>,
    mode: Mode,
    act: impl FnMut(&mut Select, &Scope<'_>) -> Result,
) -> Result {
    node.walk(scope, &mut Walk::with(&mut SelectsDone(act), mode))
}

struct Exprs<F>(F);

impl<F: FnMut(&mut Expr, &Scope<'_>) -> Result<Descend>> Visitor for Exprs<F> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        self.0(expr, scope)
    }
}

struct Selects<F>(F);

impl<F: FnMut(&mut Select, &Scope<'_>) -> Result> Visitor for Selects<F> {
    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.0(select, outer)
    }
}

struct SelectsDone<F>(F);

impl<F: FnMut(&mut Select, &Scope<'_>) -> Result> Visitor for SelectsDone<F> {
    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.0(select, outer)
    }
}
