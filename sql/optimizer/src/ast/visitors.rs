//! Traversals that call a closure, for which a rule needs no [`Visitor`] of its own.
//!
//! Only the scoped ones build the scopes that resolve [names](Visitor::NEEDS_NAMES).

use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{Expr, Select, Stmt};

/// Where a traversal can start.
pub(crate) trait Tree {
    fn visit(&mut self, scope: &Scope<'_>, visitor: &mut impl Visitor) -> Result;
}

impl Tree for Stmt {
    fn visit(&mut self, scope: &Scope<'_>, visitor: &mut impl Visitor) -> Result {
        visit::statement(self, scope, visitor)
    }
}

impl Tree for Select {
    fn visit(&mut self, scope: &Scope<'_>, visitor: &mut impl Visitor) -> Result {
        visit::select(self, scope, visitor)
    }
}

impl Tree for Expr {
    fn visit(&mut self, scope: &Scope<'_>, visitor: &mut impl Visitor) -> Result {
        visit::expr(self, scope, visitor)
    }
}

struct Exprs<F, const NAMES: bool>(F);

impl<F, const NAMES: bool> Visitor for Exprs<F, NAMES>
where
    F: FnMut(&mut Expr, &Scope<'_>) -> Result<Descend>,
{
    const NEEDS_NAMES: bool = NAMES;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        (self.0)(expr, scope)
    }
}

/// Calls `act` for each expression, before its operands.
pub(crate) fn each_expr(
    tree: &mut impl Tree,
    scope: &Scope<'_>,
    mut act: impl FnMut(&mut Expr),
) -> Result {
    each_expr_pruned(tree, scope, |expr| {
        act(expr);
        Descend::Yes
    })
}

/// Like [`each_expr`], and `act` decides whether the operands follow.
pub(crate) fn each_expr_pruned(
    tree: &mut impl Tree,
    scope: &Scope<'_>,
    mut act: impl FnMut(&mut Expr) -> Descend,
) -> Result {
    let act = |expr: &mut Expr, _: &Scope<'_>| Ok(act(expr));
    tree.visit(scope, &mut Exprs::<_, false>(act))
}

/// Like [`each_expr`], with the scope of each expression.
pub(crate) fn each_scoped_expr(
    tree: &mut impl Tree,
    scope: &Scope<'_>,
    mut act: impl FnMut(&Expr, &Scope<'_>),
) -> Result {
    let act = |expr: &mut Expr, scope: &Scope<'_>| {
        act(expr, scope);
        Ok(Descend::Yes)
    };
    tree.visit(scope, &mut Exprs::<_, true>(act))
}

/// Replaces each expression that has a `meaning` with that.
pub(crate) fn substitute<'m>(
    expr: &mut Expr,
    scope: &Scope<'_>,
    meaning: impl Fn(&Expr) -> Option<&'m Expr>,
) -> Result {
    each_expr_pruned(expr, scope, |expr| {
        let Some(meaning) = meaning(expr) else {
            return Descend::Yes;
        };
        *expr = *properties::bracketed(meaning.clone());
        Descend::No
    })
}

struct Queries<F, const NAMES: bool>(F);

impl<F, const NAMES: bool> Visitor for Queries<F, NAMES>
where
    F: FnMut(&mut Select, &Scope<'_>) -> Result,
{
    const NEEDS_NAMES: bool = NAMES;

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        (self.0)(select, outer)
    }
}

/// Calls `act` for each query, after its subqueries.
pub(crate) fn each_query(
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    mut act: impl FnMut(&mut Select) -> Result,
) -> Result {
    let act = |select: &mut Select, _: &Scope<'_>| act(select);
    visit::statement(stmt, scope, &mut Queries::<_, false>(act))
}

/// Like [`each_query`], with the scope around each query.
pub(crate) fn each_scoped_query(
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    act: impl FnMut(&mut Select, &Scope<'_>) -> Result,
) -> Result {
    visit::statement(stmt, scope, &mut Queries::<_, true>(act))
}
