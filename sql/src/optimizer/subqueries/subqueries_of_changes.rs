//! The [optimizer](crate::optimizer) also applies to the subqueries of UPDATE and DELETE, unless they are correlated.
//!
//! ```sql
//! DELETE FROM book WHERE id IN (SELECT id FROM (SELECT id, shelf FROM book) WHERE shelf = 7)
//! DELETE FROM book WHERE id IN (SELECT book.id FROM book WHERE book.shelf = 7)
//! ```
//!
//! Each subquery is optimized as a statement of its own. A correlated one has names that cannot be resolved there, and
//! remains unchanged. The rule skips a statement with WITH, whose tables could be mistaken for those of the schema.

use turso_parser::ast::{OneSelect, Select, Stmt, Update};

use crate::ast::properties;
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Result, Visitor};
use crate::checks::expansion::Measured;
use crate::optimizer;
use crate::rule::Trace;

/// Each subquery has its own work limit, so only this many are optimized.
const MAX_SUBQUERIES: usize = 8;

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(
        stmt,
        Stmt::Update(Update { with: None, .. }) | Stmt::Delete { with: None, .. }
    )
}

pub(crate) fn rewrite(
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    measured: Measured,
    trace: Option<&Trace>,
) -> Result {
    let mut changed = stmt.clone();
    let mut rule = Subqueries {
        statement: scope,
        measured,
        trace,
        remaining: MAX_SUBQUERIES,
    };
    visit::statement(&mut changed, scope, &mut rule)?;
    if measured.check_rewritten(&changed, scope.schema).is_ok() {
        *stmt = changed;
    }
    Ok(())
}

struct Subqueries<'s> {
    statement: &'s Scope<'s>,
    measured: Measured,
    trace: Option<&'s Trace>,
    remaining: usize,
}

impl Visitor for Subqueries<'_> {
    const NEEDS_NAMES: bool = false;

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        if outer.depth_below(self.statement) > 0 || self.remaining == 0 {
            return Ok(());
        }
        self.remaining -= 1;
        let empty = properties::alone(OneSelect::Values(Vec::new()));
        let mut alone = Stmt::Select(std::mem::replace(query, empty));
        optimizer::rewrite(&mut alone, self.statement, self.measured, self.trace)?;
        if let Stmt::Select(optimized) = alone {
            *query = optimized;
        }
        Ok(())
    }
}
