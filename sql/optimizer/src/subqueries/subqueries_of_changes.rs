//! The [optimizer](crate) also applies to the subqueries of UPDATE and DELETE, unless they are correlated.
//!
//! ```sql
//! DELETE FROM book WHERE id IN (SELECT id FROM (SELECT id, shelf FROM book) WHERE shelf = 7)
//! DELETE FROM book WHERE id IN (SELECT book.id FROM book WHERE book.shelf = 7)
//! ```
//!
//! Each subquery is optimized as a statement of its own. A correlated one has names that cannot be resolved there, and
//! remains unchanged. The statement's WITH moves into the subquery that uses it. If there are several, or that one is
//! correlated, the WITH stays, and the subqueries that read it remain unchanged too, because its tables could be mistaken
//! for tables of the schema.

use ferrolite_sql_runtime::rule::Trace;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::expansion::Measured;
use turso_parser::ast::{Expr, Name, OneSelect, Stmt, With};

use super::columns::References;

/// Each subquery has its own work limit, so only this many are optimized.
const MAX_SUBQUERIES: usize = 8;

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(stmt, Stmt::Update(_) | Stmt::Delete { .. })
}

pub(crate) fn rewrite(
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    measured: Measured,
    trace: Option<&Trace>,
) -> Result {
    let mut changed = stmt.clone();
    move_with(&mut changed, scope)?;
    let with = properties::with_of(&mut changed).and_then(|it| it.as_ref());
    let defined = with.into_iter().flat_map(|it| &it.ctes);
    let defined: Vec<Name> = defined.map(|it| it.tbl_name.clone()).collect();
    let mut remaining = MAX_SUBQUERIES;
    visit::selects_done(&mut changed, scope, Mode::SYNTAX, |query, outer| {
        if outer.depth_below(scope) > 0 || remaining == 0 {
            return Ok(());
        }
        if !defined.is_empty() {
            let read = TableReferences::within(query, outer.schema)?;
            if defined.iter().any(|name| read.of(name) > 0) {
                return Ok(());
            }
        }
        remaining -= 1;
        let empty = properties::alone(OneSelect::Values(Vec::new()));
        let mut alone = Stmt::Select(std::mem::replace(query, empty));
        crate::rewrite(&mut alone, scope, measured, trace)?;
        if let Stmt::Select(optimized) = alone {
            *query = optimized;
        }
        Ok(())
    })?;
    if measured.check_rewritten(&changed, scope.schema).is_ok() {
        *stmt = changed;
    }
    Ok(())
}

/// Moves the statement's WITH into an uncorrelated subquery that has all references to it, if there is one.
fn move_with(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let Some(with) = properties::with_of(stmt).and_then(Option::take) else {
        return Ok(());
    };
    let references = TableReferences::in_statement(stmt, scope.schema)?;
    let references = count(&with, &references);
    let mut unmoved = Some(with);
    visit::exprs(stmt, scope, Mode::NAMES, |expr, inner| {
        let (Expr::Subquery(query) | Expr::Exists(query) | Expr::InSelect { rhs: query, .. }) =
            expr
        else {
            return Ok(Descend::Yes);
        };
        if let Some(with) = &unmoved
            && inner.depth_below(scope) == 0
            && query.with.is_none()
            && count(with, &TableReferences::within(query, inner.schema)?) == references
        {
            let mut moved = query.clone();
            moved.with = Some(with.clone());
            let names = References::of(&mut Expr::Exists(moved), inner)?;
            if !names.own && !names.outer && !names.unknown {
                query.with = unmoved.take();
            }
        }
        Ok(Descend::No)
    })?;
    if let Some(place) = properties::with_of(stmt) {
        *place = unmoved;
    }
    Ok(())
}

/// Returns the number of references to the tables of a WITH.
fn count(with: &With, references: &TableReferences) -> usize {
    with.ctes.iter().map(|it| references.of(&it.tbl_name)).sum()
}
