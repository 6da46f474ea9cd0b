//! The query that an aggregate belongs to.
//!
//! An aggregate belongs to the innermost query whose columns it refers to, in its arguments, ORDER BY or FILTER. If it
//! refers to no column, it belongs to the query that contains it.

use turso_parser::ast::{Expr, OneSelect, Select};

use super::contents::{Clause, is_aggregate};
use crate::ast::scope::lookup::explicit_alias;
use crate::ast::scope::{Scope, Source};
use crate::ast::visit::{self, Descend, Mode, Result, Visitor, refuse};
use crate::ast::{from_clause, patterns};

/// The names that one query declares.
pub struct Query<'q> {
    /// The query's tables. Of the enclosing scopes only the common table expressions and the rows of a trigger are known.
    pub scope: Scope<'q>,
    aliases: Vec<String>,
}

/// What an expression is to a [`Query`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// One of its aggregates.
    Aggregate,
    /// An aggregate in the query itself that belongs to an enclosing query.
    OuterAggregate,
    /// A column of one of its tables.
    Column,
    /// One of its result aliases.
    Alias,
    /// A column or alias of an enclosing query.
    OuterName,
    /// A column or alias of one of its subqueries.
    InnerName,
    Other,
}

/// The position of an expression in a [`Query`].
#[derive(Clone, Copy)]
pub struct Position<'p> {
    pub(crate) clause: Clause,
    pub scope: &'p Scope<'p>,
    pub is_in_subquery: bool,
}

impl<'q> Query<'q> {
    /// Returns `None` for VALUES, and if the columns of a table are unknown.
    pub fn of(one: &OneSelect, outer: &'q Scope<'q>) -> Option<Self> {
        let OneSelect::Select { columns, from, .. } = one else {
            return None;
        };
        let scope = Scope::for_from(from.as_ref(), outer);
        let aliases = columns.iter().filter_map(explicit_alias);
        Some(Self {
            aliases: aliases.map(|(alias, _)| alias.to_owned()).collect(),
            ..Self::of_tables(scope)?
        })
    }

    /// Like [`of`](Self::of), for the tables of an UPDATE or DELETE.
    pub fn of_tables(scope: Scope<'q>) -> Option<Self> {
        let is_known = !scope.sources.iter().any(Source::is_unknown);
        is_known.then_some(Self {
            scope,
            aliases: Vec::new(),
        })
    }

    /// Calls `act` for an expression of a clause and for its operands, including those in subqueries.
    pub fn walk(
        &self,
        expr: &mut Expr,
        clause: Clause,
        act: impl FnMut(&mut Expr, Role, Position<'_>) -> Result<Descend>,
    ) -> Result {
        let at = Position {
            clause,
            scope: &self.scope,
            is_in_subquery: false,
        };
        self.walk_at(expr, at, act)
    }

    /// Like [`walk`](Self::walk), for an operand.
    pub fn walk_at(
        &self,
        expr: &mut Expr,
        at: Position<'_>,
        mut act: impl FnMut(&mut Expr, Role, Position<'_>) -> Result<Descend>,
    ) -> Result {
        visit::exprs(expr, at.scope, Mode::NAMES, |expr, scope| {
            let at = Position {
                clause: at.clause,
                scope,
                is_in_subquery: at.is_in_subquery || scope.depth_below(at.scope) > 0,
            };
            let role = self.role(expr, at)?;
            act(expr, role, at)
        })
    }

    pub(crate) fn role(&self, expr: &mut Expr, at: Position<'_>) -> Result<Role> {
        if !is_aggregate(expr) {
            return Ok(self.role_of_name(expr, at.clause, at.scope));
        }
        let mut names = Names {
            query: self,
            at,
            own: false,
            inner: false,
            outer: false,
            reads_inner_cte: false,
        };
        visit::expr(expr, at.scope, &mut names)?;
        Ok(match at.is_in_subquery {
            true if names.own && !names.inner && names.reads_inner_cte => {
                return refuse(
                    "an aggregate of an enclosing query cannot read a WITH of the subquery that contains it; move the \
                     WITH to the enclosing query",
                );
            }
            true if names.own && !names.inner => Role::Aggregate,
            true => Role::Other,
            false if names.outer && !names.own => Role::OuterAggregate,
            false => Role::Aggregate,
        })
    }

    fn role_of_name(&self, expr: &Expr, clause: Clause, scope: &Scope<'_>) -> Role {
        if !patterns::is_column(expr) {
            return Role::Other;
        }
        if is_declared_within(expr, scope, &self.scope) {
            return Role::InnerName;
        }
        let is_alias = |name: &str| self.aliases.iter().any(|it| it.eq_ignore_ascii_case(name));
        match (scope.column_through_joins(expr), expr) {
            (Some(found), _) if is_of(&self.scope, found.source) => Role::Column,
            // NEW and OLD are constants.
            (Some(_), _) => Role::Other,
            (None, Expr::Id(name) | Expr::Name(name))
                if clause != Clause::Result && is_alias(name.as_str()) =>
            {
                Role::Alias
            }
            (None, _) => Role::OuterName,
        }
    }
}

/// Whether `source` is one of the query's own tables.
pub fn is_of(query: &Scope<'_>, source: &Source) -> bool {
    let mut own = query.sources.iter();
    own.any(|own| own.contains(source))
}

/// Whether a name in `scope` refers to a column or an alias of a query that is nested in `around`.
fn is_declared_within(name: &Expr, scope: &Scope<'_>, around: &Scope<'_>) -> bool {
    let is_inner_alias = |name: &str| {
        scope.alias(name).is_some_and(|(_, declaring)| {
            let outer = around.alias(name);
            !outer.is_some_and(|(_, outer)| std::ptr::addr_eq(outer, declaring))
        })
    };
    scope
        .column_through_joins(name)
        .is_some_and(|it| !around.has(it.source))
        || matches!(name, Expr::Id(name) | Expr::Name(name) if is_inner_alias(name.as_str()))
}

/// Determines whose names an aggregate refers to, apart from those that its own subqueries declare.
struct Names<'n> {
    query: &'n Query<'n>,
    /// The position of the aggregate.
    at: Position<'n>,
    own: bool,
    inner: bool,
    outer: bool,
    /// It reads a common table expression that is not in the scope of the query.
    reads_inner_cte: bool,
}

impl Visitor for Names<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match self.query.role_of_name(expr, self.at.clause, scope) {
            Role::Column | Role::Alias => self.own = true,
            Role::InnerName => self.inner |= !is_declared_within(expr, scope, self.at.scope),
            Role::OuterName => self.outer = true,
            Role::Aggregate | Role::OuterAggregate | Role::Other => {}
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        from_clause::each_name(select, |name| {
            let cte = |scope: &Scope<'_>| scope.cte(name).map(|(cte, _)| std::ptr::from_ref(cte));
            self.reads_inner_cte |= cte(self.at.scope) != cte(&self.query.scope);
        });
        Ok(())
    }
}
