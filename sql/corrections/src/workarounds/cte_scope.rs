//! Scope of common table expressions: a subquery in ON, in LIMIT, in the arguments of a table-valued function or on the
//! left side of IN gets its own copy of those that it uses.
//!
//! ```sql
//! WITH w AS MATERIALIZED (SELECT …) SELECT * FROM a JOIN b ON b.id IN (SELECT id FROM w)
//! WITH w AS MATERIALIZED (SELECT …) SELECT * FROM a JOIN b ON b.id IN (WITH w AS MATERIALIZED (SELECT …) SELECT id FROM w)
//! ```
//!
//! In these positions the engine does not see an enclosing WITH. By the time this rule runs, the
//! optimizer has inlined most common table expressions.

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::properties::ExprProperties;
use ferrolite_sql_syntax::ast::scope::{Bindings, Scope};
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{
    CommonTableExpr, Expr, FromClause, JoinConstraint, Select, SelectTable, Stmt, Update, With,
};

use super::queries::volatile_cte;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let dry_run = traverse(stmt, scope, Some(HashSet::new()))?;
    if let Some(names) = dry_run.volatile.filter(|it| !it.is_empty()) {
        volatile_cte::mark(stmt, scope, names)?;
    }
    if dry_run.times > 0 {
        traverse(stmt, scope, None)?;
    }
    Ok(())
}

fn traverse(
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    volatile: Option<HashSet<String>>,
) -> Result<CopyCtes> {
    let mut rule = CteScope {
        copier: CopyCtes { times: 0, volatile },
    };
    if let Stmt::Update(Update {
        with: Some(with),
        from: Some(from),
        ..
    }) = stmt
    {
        let mut scope = Scope::within(scope);
        scope.declare_copies(with);
        rule.joins(from, &scope)?;
    }
    visit::statement(stmt, scope, &mut rule)?;
    Ok(rule.copier)
}

/// The maximum number of subqueries that get copies in one statement. A recursive table that refers to itself in such a
/// position would be copied forever.
const MAX_COPIES: usize = 64;

/// Finds the positions in which the engine does not see an enclosing WITH.
struct CteScope {
    copier: CopyCtes,
}

impl Visitor for CteScope {
    const NEEDS_NAMES: bool = false;
    const NEEDS_CTE_COPIES: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::InSelect { lhs, .. } if scope.defines() => self.give(lhs, scope)?,
            _ => {}
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let mut scope = Scope::within(outer);
        if let Some(with) = &select.with {
            scope.declare_copies(with);
        }
        if !scope.defines() {
            return Ok(());
        }
        if let Some(limit) = &mut select.limit {
            for operand in std::iter::once(&mut limit.expr).chain(&mut limit.offset) {
                self.give(operand, &scope)?;
            }
        }
        let mut froms = from_clause::froms(select);
        froms.try_for_each(|from| self.joins(from, &scope))
    }
}

impl CteScope {
    fn joins(&mut self, from: &mut FromClause, scope: &Scope<'_>) -> Result {
        let joined = from.joins.iter_mut().map(|join| &mut join.table);
        for table in std::iter::once(&mut from.select).chain(joined) {
            match &mut **table {
                SelectTable::Sub(inner, _) => self.joins(inner, scope)?,
                SelectTable::TableCall(_, arguments, _) => {
                    let mut arguments = arguments.iter_mut();
                    arguments.try_for_each(|argument| self.give(argument, scope))?;
                }
                SelectTable::Table(..) | SelectTable::Select { .. } => {}
            }
        }
        for join in &mut from.joins {
            if let Some(JoinConstraint::On(condition)) = &mut join.constraint {
                self.give(condition, scope)?;
            }
        }
        Ok(())
    }

    /// Copies the needed common table expressions into the subqueries of an expression.
    fn give(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result {
        visit::expr(expr, scope, &mut self.copier)
    }
}

/// Copies the common table expressions in scope into the outermost subqueries of expressions that use them.
#[derive(Default)]
pub(super) struct CopyCtes {
    /// The number of subqueries that have received copies.
    times: usize,
    /// If present, nothing is copied. It receives the names of the tables that would be, and may be nondeterministic.
    volatile: Option<HashSet<String>>,
}

impl Visitor for CopyCtes {
    const NEEDS_CTE_NAMES: bool = true;
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let query = match expr {
            Expr::Exists(query) | Expr::Subquery(query) => query,
            Expr::InSelect { lhs, rhs, .. } => {
                visit::expr(lhs, scope, self)?;
                rhs
            }
            _ => return Ok(Descend::Yes),
        };
        self.bring(query, scope)?;
        Ok(Descend::No)
    }
}

impl CopyCtes {
    fn bring(&mut self, query: &mut Select, scope: &Scope<'_>) -> Result {
        let mut references = TableReferences::within(query, scope.schema)?;
        // A later definition may refer to an earlier one.
        let mut brought: Vec<CommonTableExpr> = Vec::new();
        let mut recursive = false;
        // A hidden definition is needed if only an outer one refers to it.
        let mut copied = Bindings::default();
        for cte in scope.all_ctes() {
            if let Some(table) = &cte.definition
                && references.of(&table.tbl_name) > 0
                && copied.get(table.tbl_name.as_str()).is_none()
            {
                copied.bind(table.tbl_name.as_str(), ());
                recursive |= cte.is_recursive;
                let mut table = CommonTableExpr::clone(table);
                references.add(&mut table.select, scope.schema)?;
                brought.push(table);
            }
        }
        let mut inner = Scope::of(scope.schema);
        if let Some(own) = &query.with {
            inner.declare(own);
        }
        brought.retain(|table| !inner.is_defined(table.tbl_name.as_str()));
        if brought.is_empty() || self.times == MAX_COPIES {
            return Ok(());
        }
        self.times += 1;
        brought.reverse();
        if let Some(names) = &mut self.volatile {
            let mut is_volatile = false;
            for table in &mut brought {
                is_volatile |= ExprProperties::inside(&mut table.select, scope.schema)?.volatile;
                names.extend(is_volatile.then(|| table.tbl_name.as_str().to_ascii_lowercase()));
            }
            return Ok(());
        }
        let with = query.with.get_or_insert_with(|| With {
            recursive,
            ctes: Vec::new(),
        });
        with.recursive |= recursive;
        with.ctes.splice(0..0, brought);
        Ok(())
    }
}
