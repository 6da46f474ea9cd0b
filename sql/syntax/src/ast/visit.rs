//! AST visitor: traverses every expression and query of a statement, each with its [`Scope`].

mod closures;
mod walk;

use limbo_core::LimboError;
use turso_parser::ast::{Expr, Select, Stmt, Window};

use super::scope::Scope;
use walk::Walk;

pub use closures::{all_exprs, any, exprs, selects, selects_done, substitute};
pub use walk::{Mode, Node};

pub type Result<T = ()> = std::result::Result<T, LimboError>;

/// Rejects a statement.
pub fn refuse<T>(message: impl Into<String>) -> Result<T> {
    Err(LimboError::ParseError(message.into()))
}

/// Whether the traversal continues into the operands of an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Descend {
    Yes,
    No,
}

impl Descend {
    pub fn unless(stops: bool) -> Self {
        if stops { Self::No } else { Self::Yes }
    }
}

/// The callbacks of a traversal. One that needs only one of them can be a [closure](closures).
pub trait Visitor {
    /// Whether the visitor resolves column names. Building the scopes for that takes time.
    const NEEDS_NAMES: bool = true;
    /// Whether the visitor changes the result columns of a query, as seen by the enclosing queries.
    const CHANGES_COLUMNS: bool = false;

    /// Whether the visitor needs the common table expressions in its scope, with their columns.
    const NEEDS_DEFINED: bool = Self::NEEDS_NAMES;
    /// Whether it needs at least their names, which is cheaper.
    const NEEDS_CTE_NAMES: bool = false;
    /// Whether it needs their names and a copy of each definition, without the columns.
    const NEEDS_CTE_COPIES: bool = false;

    /// Whether the aliases of the result are in scope in ON, as in SQLite. Then ON is a [`filter`](Self::filter) too.
    const ALIASES_IN_ON: bool = false;

    /// Called for an expression, before its operands.
    fn expr(&mut self, _expr: &mut Expr, _scope: &Scope<'_>) -> Result<Descend> {
        Ok(Descend::Yes)
    }

    /// Called for the condition of a CHECK, before [`expr`](Self::expr).
    fn check(&mut self, _condition: &mut Expr, _scope: &Scope<'_>) -> Result {
        Ok(())
    }

    /// Called for the WHERE condition, and for a term of GROUP BY that is more than a name, before
    /// [`expr`](Self::expr).
    fn filter(&mut self, _condition: &mut Expr, _scope: &Scope<'_>) -> Result {
        Ok(())
    }

    /// Called for a query, before its clauses. `outer` is the enclosing scope, without the query's own tables.
    fn select(&mut self, _select: &mut Select, _outer: &Scope<'_>) -> Result {
        Ok(())
    }

    /// Called for a query, after its clauses.
    fn select_done(&mut self, _select: &mut Select, _outer: &Scope<'_>) -> Result {
        Ok(())
    }
}

/// Traverses a statement.
pub fn statement<V: Visitor>(stmt: &mut Stmt, scope: &Scope<'_>, visitor: &mut V) -> Result {
    walk::statement(stmt, scope, &mut Walk::new(visitor))
}

/// Traverses a query. `outer` is the enclosing scope.
pub fn select<V: Visitor>(query: &mut Select, outer: &Scope<'_>, visitor: &mut V) -> Result {
    walk::select(query, outer, &mut Walk::new(visitor))
}

/// Traverses a window definition.
pub fn window<V: Visitor>(window: &mut Window, scope: &Scope<'_>, visitor: &mut V) -> Result {
    walk::window(window, scope, &mut Walk::new(visitor))
}

/// Traverses an expression.
pub fn expr<V: Visitor>(whole: &mut Expr, scope: &Scope<'_>, visitor: &mut V) -> Result {
    walk::expr(whole, scope, &mut Walk::new(visitor))
}
