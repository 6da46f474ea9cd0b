//! Correlated common table expressions: their columns are looked up around the subquery that uses them.
//!
//! ```sql
//! WITH twice AS (SELECT t.a * 2 AS n) SELECT (SELECT n FROM twice) FROM t
//! SELECT (WITH twice AS (SELECT t.a * 2 AS n) SELECT n FROM twice) FROM t
//! ```
//!
//! The engine first resolves each definition where it is written, and fails there. The rule applies only if a column
//! cannot be resolved at that place. Each subquery then gets a copy of the definitions that it uses.

use turso_parser::ast::{Expr, Select, Stmt, With};

use crate::ast::properties;
use crate::ast::scope::Scope;
use crate::ast::table_references::TableReferences;
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::compat::queries::unused_ctes::retain_used;
use crate::workarounds::cte_scope::CopyCtes;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut rule = CorrelatedCte::default();
    if let Some(Some(with)) = properties::with_of(stmt)
        && is_correlated(with, scope)?
    {
        let mut with = properties::with_of(stmt).and_then(Option::take);
        visit::statement(stmt, &with_copies(with.as_ref(), scope), &mut rule.copier)?;
        let references = TableReferences::in_statement(stmt, scope.schema)?;
        retain_used(&mut with, references, scope.schema)?;
        if let Some(place) = properties::with_of(stmt) {
            *place = with;
        }
    }
    visit::statement(stmt, scope, &mut rule)
}

#[derive(Default)]
struct CorrelatedCte {
    copier: CopyCtes,
}

impl Visitor for CorrelatedCte {
    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let Some(with) = &mut query.with else {
            return Ok(());
        };
        if !is_correlated(with, outer)? {
            return Ok(());
        }
        let mut with = query.with.take();
        visit::select(query, &with_copies(with.as_ref(), outer), &mut self.copier)?;
        let references = TableReferences::within(query, outer.schema)?;
        retain_used(&mut with, references, outer.schema)?;
        query.with = with;
        Ok(())
    }
}

/// Returns a scope that contains only copies of the definitions of a WITH.
fn with_copies<'s>(with: Option<&With>, outer: &Scope<'s>) -> Scope<'s> {
    let mut scope = Scope::of(outer.schema);
    if let Some(with) = with {
        scope.declare_copies(with);
    }
    scope
}

/// Whether a definition refers to a column that is certainly not in scope where the WITH is written.
fn is_correlated(with: &mut With, outer: &Scope<'_>) -> Result<bool> {
    let mut scope = Scope::within(outer);
    scope.define(with);
    let mut unresolved = Unresolved(false);
    for table in &mut with.ctes {
        visit::select(&mut table.select, &scope, &mut unresolved)?;
    }
    Ok(unresolved.0)
}

struct Unresolved(bool);

impl Visitor for Unresolved {
    const ALIASES_IN_ON: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        self.0 |= match expr {
            Expr::Id(name) if !name.quoted_with('"') => {
                scope.lacks(name.as_str()) && !scope.is_alias(name.as_str())
            }
            Expr::Qualified(table, _) => scope.lacks_table(table.as_str()),
            _ => false,
        };
        Ok(Descend::Yes)
    }
}
